"""The records of one operation, and the pool of those that a retry may reuse."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any, Literal, NamedTuple

from osprotocol._lifecycle.formats import FIRST_FORMAT
from osprotocol._lifecycle.positions import is_beside
from osprotocol._lifecycle.state import START_STEP, Event
from osprotocol._values.json import decode
from osprotocol.errors import CorruptDatabaseError, StepCrashedError, StepTimedOutError
from osprotocol.protocol.events import STEPS_RUNNING

WHOLE = 16
"""So many characters of a digest are of all arguments."""
MARK = "~"
"""Ends the digests of a step's arguments, and begins those of its `Identity`. No release up to 62416b8 wrote it."""
CUT_OFF = "cutOff"
"""The field in which the failure of a step says whether its last try was cut off."""
_CUT_OFF_CODES = (StepTimedOutError.code, StepCrashedError.code)
"""The errors that stand for that field in the records of releases up to 0.4.0."""
_PROMPT_CHARACTERS = 80
_CALLS = ("step", "child")
"""Kinds of records that are reusable at any position."""
_OLD = -1
"""The size of a digest without a `MARK`."""


class Previous(NamedTuple):
    """The child run that a new one continues, and how. Only a ``retry`` keeps its decisions."""

    run_id: str
    how: Literal["retry", "again", "fork"]


@dataclass(slots=True)
class Recorded:
    """The journal's records of one operation.

    Attributes:
        code: the code version that started it; None if that was not recorded.
        begun: the newest record of its start: intent, retry, sleep, request or child.
        retries: failed tries of a step so far.
        completed: the record of its outcome.
        key: the idempotency key of a step, if it is not derived from its position.
        accepted: the other names and digests for which a person has accepted it.
        marks: the text that follows its digest; see `marks.py`.
        format: the newest that the worker knew which wrote its last record; the first if it was inherited.
        edition: as `code`, and also differs after an edit that keeps a workflow's version.
        borrowed: the record of another call, whose outcome a person has accepted for it in a retry.
        is_unverified: it is a late result of a release up to 0.4.0, which also stored those of steps that gave up.
    """

    kind: str
    name: str | None
    digest: str | None
    code: str | None = None
    begun: Event | None = None
    retries: int = 0
    completed: Event | None = None
    key: str | None = None
    accepted: set[tuple[str | None, str | None]] = field(default_factory=set)
    marks: str = ""
    format: int = FIRST_FORMAT
    edition: str | None = None
    borrowed: Recorded | None = None
    is_unverified: bool = False

    @property
    def marked_digest(self) -> str | None:
        """Its digest as a record has it."""
        return self.digest and self.digest + self.marks

    def add_marks(self, marks: str) -> None:
        """Let the record that reuses it carry further marks."""
        self.marks += marks

    def note_reuse_of(self, earlier: Recorded) -> None:
        """Set `borrowed` if the record whose outcome it has got had other arguments."""
        if (earlier.digest or "")[:WHOLE] != (self.digest or "")[:WHOLE]:
            self.borrowed = earlier

    def set_value(self, text: str) -> None:
        """Replace the placeholder in its outcome with the loaded value."""
        self.completed = self.last._replace(value=text)

    @property
    def last(self) -> Event:
        """The newest record of it."""
        last = self.completed or self.begun
        assert last is not None
        return last

    @property
    def position(self) -> str:
        """Its position in the code."""
        return self.last.position or ""

    @property
    def run_id(self) -> str | None:
        """The run that it has started, if it is a `ctx.run` or a `ctx.start`."""
        if self.kind != "child" and not (self.kind == "step" and (self.name or "").startswith(START_STEP)):
            return None
        if self.begun is not None:
            return str(decode(self.begun.value)["runId"])
        return str(decode(self.last.value)) if self.last.type == "step.completed" else None

    @property
    def failure(self) -> dict[str, Any] | None:
        """The details of its failure; None if it did not fail."""
        if self.completed is None or self.kind in ("sleep", "value") or self.completed.type == "step.completed":
            return None
        data = decode(self.completed.value)
        if not isinstance(data, dict) or (self.kind == "child" and "status" not in data):
            raise CorruptDatabaseError("journal", f"record {self.completed.number} has no outcome")
        if self.kind == "request":
            return data if data.get("expired") else None
        if self.kind == "step":
            return data
        return None if data["status"] == "completed" else {"terminal": is_decided(data)}

    @property
    def was_withdrawn(self) -> bool:
        """Whether it is a step or child run that was stopped because its caller no longer waited for it."""
        data = decode(self.last.value) if self.failure else {}
        return (data if self.kind == "step" else data.get("error") or {}).get("type") == "Withdrawn"

    @property
    def has_unknown_effect(self) -> bool:
        """Whether it is an at-most-once step that failed because it was cut off, and may have had its effect."""
        failure = self.failure if self.kind == "step" else None
        if failure is None or not failure.get("terminal"):
            return False
        return bool(failure.get(CUT_OFF, self.was_withdrawn or failure.get("code") in _CUT_OFF_CODES))

    def put_in_doubt(self) -> None:
        """Drop the failure of such a step, so that a person is asked for its outcome."""
        self.begun = self.last._replace(type="step.started", value=None)
        self.completed = None

    @property
    def reuse_warning(self) -> str:
        """What a retry logs when it keeps a result that `is_unverified`."""
        return (
            f"{self.description} returned after its timeout or cancel under osprotocol 0.4.0 or earlier, and this "
            f"retry keeps that result; if the step stops early when `cancelled` is set, check that its work is complete"
        )

    @property
    def is_tentative(self) -> bool:
        """Whether nothing depends on it: a step that has only failed, or a request whose answer no code saw."""
        begun = self.begun.type if self.begun is not None else ""
        return self.completed is None and (self.kind == "request" or begun in ("step.retrying", "step.postponed"))

    @property
    def is_interrupted(self) -> bool:
        """Whether it is a step of which the journal says only that it was running."""
        return self.completed is None and self.begun is not None and self.begun.type == STEPS_RUNNING

    @property
    def is_attention(self) -> bool:
        """Whether it only asks a person about the run that the code would start at its position."""
        return (self.kind, self.name) == ("request", "attention")

    @property
    def is_denied(self) -> bool:
        """Whether it is an approval that was rejected or expired."""
        if self.kind != "request" or self.name != "approval" or self.completed is None:
            return False
        return not decode(self.completed.value)["approved"]

    @property
    def is_in_doubt(self) -> bool:
        """Whether it is an at-most-once step that has started and has no known outcome."""
        begun = self.begun.type if self.begun is not None else ""
        return self.kind == "step" and self.completed is None and begun in ("step.started", "request.opened")

    @property
    def description(self) -> str:
        """The operation in words."""
        asked = decode(self.begun.value) if self.kind == "request" and self.begun is not None else {}
        return describe(self.kind, self.name, asked.get("prompt"))


def is_decided(child: dict[str, Any]) -> bool:
    """Return whether a child run that did not complete must not be retried automatically."""
    details = (child.get("error") or {}).get("details") or {}
    return child["status"] == "cancelled" or bool(details.get("terminal"))


def describe(kind: str, name: str | None, prompt: str | None = None) -> str:
    """Return an operation in words; for a request, with the beginning of its prompt."""
    if kind == "request":
        return f"an {name}" if prompt is None else f"the {name} {prompt[:_PROMPT_CHARACTERS]!r}"
    return {"step": f"step {name}", "child": f"child run {name}", "sleep": "a sleep"}.get(kind, f"ctx.{name}()")


class ReusableRecords:
    """Records that lost their position. Each is taken once: first at the same position, then the oldest equal."""

    def __init__(self) -> None:
        self.by_id: dict[int, Recorded] = {}
        self._index: dict[Hashable, dict[int, Recorded]] = {}
        self._sizes: dict[int, None] = {}
        self.last_taken = "0"

    def __len__(self) -> int:
        return len(self.by_id)

    def __iter__(self) -> Iterator[Recorded]:
        """Oldest first."""
        return iter(sorted(self.by_id.values(), key=lambda one: one.last.number))

    def add(self, recorded: Recorded) -> None:
        """Make a record reusable."""
        self.by_id[id(recorded)] = recorded
        if recorded.kind == "step":
            self._sizes[_size_of(recorded.digest)] = None
        for key in _keys_of(recorded):
            self._index.setdefault(key, {})[id(recorded)] = recorded

    def remove(self, recorded: Recorded) -> None:
        """Remove a record that was reused."""
        del self.by_id[id(recorded)]
        self.last_taken = self.last_taken if recorded.kind == "value" else recorded.position
        for key in _keys_of(recorded):
            del self._index[key][id(recorded)]

    @property
    def has_old_steps(self) -> bool:
        """Whether a step among them may have the digest of an earlier release."""
        return _OLD in self._sizes

    def _under(self, *key: Hashable) -> Iterable[Recorded]:
        return self._index.get(key, {}).values()

    def at(self, position: str) -> list[Recorded]:
        """Return the records that had a position."""
        return list(self._under(position))

    def twin_of(self, other: Recorded) -> Recorded | None:
        """Return the record of the same call as another, from the same position."""
        same = self._under(other.kind, other.name, other.digest)
        return next((record for record in same if record.position == other.position), None)

    def with_name(self, kind: str, name: str) -> Iterable[Recorded]:
        """Return the records of one step or workflow, whatever their arguments."""
        return self._under(kind, name)

    def interrupted(self, name: str, position: str) -> list[Recorded]:
        """Return the interrupted calls of a step, except those in branches beside a position."""
        return [one for one in self._under(STEPS_RUNNING, name) if not is_beside(one.position, position)]

    def with_digest(self, name: str, digest: str) -> Iterable[Recorded]:
        """Return the steps with exactly this digest."""
        return self._under("step", name, digest)

    def with_arguments(self, name: str, whole: str, kind: str = "step") -> Iterable[Recorded]:
        """Return the calls whose arguments have this digest, whatever else differs."""
        return self._under(kind, name, whole, WHOLE)

    def with_other_parts(self, name: str, digest: str) -> Iterator[Recorded]:
        """Yield the steps whose arguments have more or fewer parts, or an earlier release's digest."""
        for size in sorted(self._sizes.keys() - {_size_of(digest)}):
            yield from self._under("step", name, size)

    def take_for(self, event: Event) -> Recorded | None:
        """Remove and return the record that an event has reused. Equal requests differ by their answers."""
        kind, position = event.type.partition(".")[0], event.position or ""
        answers = self._under(kind, event.name, event.digest) if kind == "request" else ()
        same = [one for one in answers if one.last.value == event.value]
        if not same:
            return self.take(position, kind, event.name, event.digest)
        self.remove(found := next((one for one in same if one.position == position), same[0]))
        return found

    def take(
        self,
        position: str,
        kind: str,
        name: str | None,
        digest: str | None,
        is_same: Callable[[Recorded], bool] | None = None,
    ) -> Recorded | None:
        """Remove and return the record that a call can reuse, if there is one.

        Args:
            position: of the call.
            kind: of the operation.
            name: of the operation.
            digest: of the call.
            is_same: whether a record of that kind, name and position is the same call; by default, by digest.
        """
        alike = self._index.get((kind, name, digest)) or {}
        if not alike and kind in _CALLS:  # a record of an earlier release has the digest of the arguments alone
            whole = (digest or "")[:WHOLE]
            same = self.with_arguments(name or "", whole) if kind == "step" else self._under(kind, name, whole)
            alike = {id(one): one for one in same if MARK not in (one.digest or "")}
        here = [one for one in self.at(position) if (one.kind, one.name) == (kind, name)]
        found = next((one for one in here if (id(one) in alike if is_same is None else is_same(one))), None)
        if found is None and (kind in _CALLS or (kind == "value" and digest)):
            found = next(iter(alike.values()), None)
        if found is not None:
            self.remove(found)
        return found


def _size_of(digest: str | None) -> int:
    return (digest or "").find(MARK)


def _keys_of(recorded: Recorded) -> set[Hashable]:
    kind, name, digest = recorded.kind, recorded.name, recorded.digest
    by_arguments = (kind, name, (digest or "")[:WHOLE], WHOLE), (kind, name, _size_of(digest))
    keys: set[Hashable] = {(recorded.position,), (kind, name), (kind, name, digest)}
    return keys.union(by_arguments if kind in _CALLS else (), [(STEPS_RUNNING, name)] * recorded.is_interrupted)
