"""Iterators and streams as arguments of steps: what one try reads from them, no other gets."""

from __future__ import annotations

import weakref
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, NamedTuple

from osprotocol._runtime.mismatch import Difference
from osprotocol._runtime.signals import Unwind
from osprotocol._values.streams import bookmark, is_single_use, sources_of
from osprotocol.errors import InvalidValueError

if TYPE_CHECKING:
    from osprotocol._runtime.attempt import Attempt
    from osprotocol._values.content import Content

_ADVICE = "pass a list or bytes instead, or open it in the step"


class Reader(NamedTuple):
    """The step that was given an iterator before.

    Attributes:
        iterator: gives it, if it still exists.
        is_replayed: the step was not executed here, so what it had read is still in the iterator.
    """

    iterator: Callable[[], Any]
    step: str
    is_replayed: bool


def iterators_in(content: Content) -> list[Any]:
    """Those parts of a call's arguments that can be read only once."""
    return [live for _, live in content.live if is_single_use(live)]


def note_replayed(attempt: Attempt, name: str, content: Content) -> None:
    """A step gets its result from the journal, and so reads nothing from its iterators."""
    for source in _sources(content):
        attempt.replay.readers[id(source)] = Reader(_reference(source), name, True)


def hand_over(attempt: Attempt, name: str, position: str, content: Content) -> None:
    """Give its iterators to a step that is about to be executed.

    Raises:
        Unwind: a replayed step has left items in one of them that it had read; a person is asked.
        InvalidValueError: that would be so after a replay, and the workflow is strict.
    """
    readers = attempt.replay.readers
    sources = _sources(content)
    known = [readers[id(one)] for one in sources if id(one) in readers and readers[id(one)].iterator() is one]
    replayed = next((reader for reader in known if reader.is_replayed), None)
    if replayed is not None:
        text = (
            f"At position {position}, step {name} gets an iterator that step {replayed.step} has read from, but a "
            f"replay does not read it again, so it would get the same items; {_ADVICE}"
        )
        attempt.differs(Difference(position, f"step {replayed.step}", f"step {name} with the same iterator", text, {}))
        raise Unwind
    if known:
        problem = f"is an iterator that step {known[0].step} has read from, so a replay cannot continue here; {_ADVICE}"
        error = InvalidValueError(f"an argument of step {name!r}", (("$", problem),))
        if attempt.workflow.strict:
            raise error
        attempt.worker.warn_once(attempt, str(error))
    for source in sources:
        readers[id(source)] = Reader(_reference(source), name, False)


class Bookmarks:
    """Where the iterators of a call stand before its first try."""

    def __init__(self, content: Content) -> None:
        self._marks = [(type(one).__name__, bookmark(one)) for one in iterators_in(content)]

    def rewind(self, *, is_still_reading: bool) -> str | None:
        """Bring them back for another try. Returns why that is not possible, or None."""
        used = next((kind for kind, restore in self._marks if is_still_reading or not restore()), None)
        return used and f"not tried again, because the last try may have read from its {used} argument; {_ADVICE}"


def _sources(content: Content) -> list[Any]:
    return [source for iterator in iterators_in(content) for source in sources_of(iterator)]


def _reference(iterator: Any) -> Callable[[], Any]:
    """A weak one where possible, so that files are closed when the workflow is done with them."""
    try:
        return weakref.ref(iterator)
    except TypeError:
        return lambda: iterator
