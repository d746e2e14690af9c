"""Small parts of a `History` that summarize the events which are not records of operations.

They count the events, and track pauses, the delivery of a cancel, and accepts. An *accept* is a person's decision that
a run may continue although its code differs from the journal. `reader.py` updates these summaries as it reads.
"""

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from osprotocol._lifecycle.formats import NEWEST_FORMAT
from osprotocol._lifecycle.retries import DELAY_SKIPPED
from osprotocol._lifecycle.state import Event
from osprotocol._runtime.stored.events import ACCEPTED, PATCH
from osprotocol._values.large import large_value_in

_CHILD_TRACKING_EVENTS = ("child.waiting", "child.moving")
"""The events that only report that a child run has begun or stopped waiting."""
_WAKEUP_EVENTS = ("run.claimed", "run.status", "run.progress", "run.parked")
"""The events that one wakeup of a parked run may add."""


class EventCounts:
    """The number of events of each type in a chapter. Index it by event type.

    Attributes:
        size: the total length of the events' JSON values. For a placeholder, the size of its large value is added.
    """

    __slots__ = ("_by_type", "size")

    def __init__(self) -> None:
        self._by_type: dict[str, int] = {}
        self.size = 0

    def __getitem__(self, type: str) -> int:
        return self._by_type.get(type, 0)

    def add(self, events: Iterable[Event]) -> None:
        """Add events to the counts and to `size`."""
        by_type = self._by_type
        for event in events:
            by_type[event.type] = by_type.get(event.type, 0) + 1
            if event.value:
                self.size += len(event.value)
                if (large := large_value_in(event.value)) is not None:
                    self.size += large.size

    @property
    def exempt_from_limit(self) -> int:
        """The number of events that do not count toward the limit on a journal's length, which `Journal` enforces.

        These are the ``patch.taken`` events (patches and markers), accepts, the events that track the waits of child
        runs, and the events of one wakeup for each child run that has ended.
        """
        # Each child run's end may wake the parent once, so it excuses at most one event of each of these types.
        wakeup_events = min(sum(self[type] for type in _WAKEUP_EVENTS), self["child.ended"] * len(_WAKEUP_EVENTS))
        return wakeup_events + sum(self[type] for type in (PATCH, ACCEPTED, *_CHILD_TRACKING_EVENTS))


class EndedPause(NamedTuple):
    """A pause of a run that has ended. Both instants are in microseconds."""

    began_at: int
    ended_at: int


class TimerShifts(NamedTuple):
    """The pauses and skipped retry delays that move the deadlines of a run's timers.

    Attributes:
        pauses: the start and end time of each pause that has ended.
        paused_at: when the newest pause was requested or took effect; None if the run was never paused.
        skip_event: the newest event with which someone cut short the retry delays that had begun; None if nobody has.
    """

    pauses: tuple[EndedPause, ...] = ()
    paused_at: int | None = None
    skip_event: Event | None = None

    def with_event(self, event: Event) -> TimerShifts:
        """Return a copy that includes one more event, whose type is one of `TIMER_SHIFTS`."""
        if event.type == DELAY_SKIPPED:
            return self._replace(skip_event=event)
        # What remains besides a resume is "run.paused" (requested) and "run.pause-settled" (in effect).
        if event.type != "run.resumed":
            return self._replace(paused_at=event.at)
        if self.paused_at is None:
            return self
        return self._replace(pauses=(*self.pauses, EndedPause(self.paused_at, event.at)))


class DeliveredCancel(NamedTuple):
    """The delivery of a cancel to the code in an earlier pass. The defaults mean that there was none.

    Attributes:
        at: when the cancel was delivered.
        format: the newest journal format known to the worker that delivered it.
        event_number: the number of the ``cancel.delivered`` event.
    """

    at: int | None = None
    format: int = NEWEST_FORMAT
    event_number: int = 0


class Accept(NamedTuple):
    """A person's accept of one record for a call that differs from it.

    Attributes:
        source_version: the source version of the code that stopped and asked.
        value: the JSON of the event. It has the field ``edit`` if the accept covers the same change of the code at
            every position (`Edit` in `_runtime/calls/edits.py`).
    """

    source_version: str | None
    value: str


class Accepts(NamedTuple):
    """What people have accepted in a run, besides what `Recorded.accepted` keeps for each record.

    Attributes:
        covers_input: whether the run may continue without the input fields that the code does not know.
        renames: a ``(ACCEPTED_RENAME, digest)`` pair for each renamed field that may take its default.
        unused: the accepts on which the run has yet to act, by position: it has recorded no operation since.
    """

    covers_input: bool = False
    renames: tuple[tuple[str, str | None], ...] = ()
    unused: Mapping[str, Accept] = frozendict()
