"""Outcomes that lost their place in the journal, and are given to code that asks for the same again.

A retry executes again what failed. What the code did after it had seen the failure may not be what it does now, so it
has no place any more; but whatever of it the code asks for again was done, and is not done a second time.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator
from typing import TYPE_CHECKING

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.positions import host_of
from osprotocol._runtime.arguments import MARK, WHOLE
from osprotocol._runtime.operations.large import fetched_event

if TYPE_CHECKING:
    from osprotocol._runtime.core.attempt import Attempt
    from osprotocol._runtime.core.branches import Branch
    from osprotocol._runtime.core.mismatch import Asked
    from osprotocol._runtime.replay import Recorded, Replay

_MOVING = ("step", "child")
"""What counts wherever it is asked for again. An answer, an instant and a sleep only count in their place."""
_OLD = -1
"""The size of a digest without a `MARK`."""


class Offers:
    """Each is taken once: first the one from the same place, then the oldest of the same call."""

    def __init__(self) -> None:
        self._all: dict[int, Recorded] = {}
        self._index: dict[Hashable, dict[int, Recorded]] = {}
        self._sizes: dict[int, None] = {}

    def __bool__(self) -> bool:
        return bool(self._all)

    def __iter__(self) -> Iterator[Recorded]:
        """Oldest first."""
        return iter(sorted(self._all.values(), key=lambda one: one.last.number))

    def add(self, recorded: Recorded) -> None:
        """Offer what is known of an operation."""
        self._all[id(recorded)] = recorded
        if recorded.kind == "step":
            self._sizes[_size_of(recorded.digest)] = None
        for key in _keys_of(recorded):
            self._index.setdefault(key, {})[id(recorded)] = recorded

    def remove(self, recorded: Recorded) -> None:
        """Offer it no more."""
        del self._all[id(recorded)]
        for key in _keys_of(recorded):
            del self._index[key][id(recorded)]

    @property
    def has_old_steps(self) -> bool:
        """Whether a step among them may have the digest of an earlier release."""
        return _OLD in self._sizes

    def _under(self, *key: Hashable) -> Iterable[Recorded]:
        return self._index.get(key, {}).values()

    def at(self, position: str) -> list[Recorded]:
        """The offers that were recorded at a position."""
        return list(self._under(position))

    def with_digest(self, name: str, digest: str) -> Iterable[Recorded]:
        """The steps whose digest is exactly this one."""
        return self._under("step", name, digest)

    def with_arguments(self, name: str, whole: str) -> Iterable[Recorded]:
        """The steps whose arguments have this digest, whatever else differs."""
        return self._under("step", name, whole, WHOLE)

    def with_other_parts(self, name: str, digest: str) -> Iterator[Recorded]:
        """The steps whose arguments have more or fewer parts, or whose digest is of an earlier release."""
        for size in sorted(self._sizes.keys() - {_size_of(digest)}):
            yield from self._under("step", name, size)

    def take(
        self,
        position: str,
        kind: str,
        name: str | None,
        digest: str | None,
        is_same: Callable[[Recorded], bool] | None = None,
    ) -> Recorded | None:
        """What is offered to code that asks for this, which is then offered no more.

        Args:
            position: where it asks.
            kind: of the operation.
            name: of the operation.
            digest: of the call.
            is_same: whether something of that kind and name in the same place is the same call; by default, by digest.
        """
        alike = self._index.get((kind, name, digest)) or {}
        if not alike and kind in _MOVING:  # a record of an earlier release has the digest of the arguments alone
            whole = (digest or "")[:WHOLE]
            same = self.with_arguments(name or "", whole) if kind == "step" else self._under(kind, name, whole)
            alike = {id(one): one for one in same if MARK not in (one.digest or "")}
        here = [one for one in self.at(position) if (one.kind, one.name) == (kind, name)]
        found = next((one for one in here if (id(one) in alike if is_same is None else is_same(one))), None)
        if found is None and kind in _MOVING:
            found = next(iter(alike.values()), None)
        if found is not None:
            self.remove(found)
        return found


def _size_of(digest: str | None) -> int:
    return (digest or "").find(MARK)


def _keys_of(recorded: Recorded) -> set[Hashable]:
    kind, name, digest = recorded.kind, recorded.name, recorded.digest
    by_arguments = (kind, name, (digest or "")[:WHOLE], WHOLE), (kind, name, _size_of(digest))
    return {(recorded.position,), (kind, name, digest), *(by_arguments if kind == "step" else ())}


async def take_offered(attempt: Attempt, branch: Branch, position: str, asked: Asked) -> Recorded | None:
    """What is offered to the operation that the code asks for; its outcome, if it had one, is recorded anew."""
    if not attempt.replay.offers:
        return None
    await attempt.pass_boundary(branch, durable=False)
    if asked.kind == "request" and host_of(position) in attempt.replay.diverged:
        return None  # the step that it allowed would be executed a second time
    found = attempt.replay.offers.take(position, asked.kind, asked.name, asked.digest, asked.takes)
    if found is not None:
        await record_anew(attempt, branch, position, found)
    return found


def note_divergence(replay: Replay, position: str) -> None:
    """A step of hosted code stands, or is about to be executed, where the outcome of another is still offered."""
    if (host := host_of(position)) and any(one.failure is None for one in replay.offers.at(position)):
        replay.diverged.add(host)


async def record_anew(attempt: Attempt, branch: Branch, position: str, taken: Recorded) -> None:
    """Record at a position the outcome of an offer that was taken, if it has one."""
    if taken.completed is None:
        return
    if taken.completed.value is not None and taken.completed.value[:1] == " ":
        taken.completed = await fetched_event(attempt, branch, taken.completed)
    # Without an instant at which it began: so whoever reads the journal knows that nothing was done here.
    last = taken.completed
    entry = c.Entry(last.type, position, taken.name, taken.marked_digest, None, last.value, title=last.title)
    await attempt.agenda.await_old_turn(branch, last)
    await attempt.conclude(branch, entry)
