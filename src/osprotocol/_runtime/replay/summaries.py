"""The small parts of a history that sum up events other than the records of operations."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from types import MappingProxyType
from typing import NamedTuple

from osprotocol._lifecycle.formats import NEWEST_FORMAT
from osprotocol._lifecycle.retries import DELAY_SKIPPED
from osprotocol._lifecycle.state import Event
from osprotocol._runtime.stored.events import ACCEPTED, PATCH
from osprotocol._values.large import large_value_in

_OF_CHILDREN = ("child.waiting", "child.moving")
_OF_A_WAKE = ("run.claimed", "run.status", "run.progress", "run.parked")


class EventCounts:
    """How many events of each type a chapter has.

    Attributes:
        size: of their values, as JSON. A placeholder also counts as its large value.
    """

    __slots__ = ("_by_type", "size")

    def __init__(self) -> None:
        self._by_type: dict[str, int] = {}
        self.size = 0

    def __getitem__(self, type: str) -> int:
        return self._by_type.get(type, 0)

    def add(self, events: Iterable[Event]) -> None:
        """Count further events."""
        by_type = self._by_type
        for event in events:
            by_type[event.type] = by_type.get(event.type, 0) + 1
            if event.value:
                self.size += len(event.value)
                if (large := large_value_in(event.value)) is not None:
                    self.size += large.size

    @property
    def exempt_from_limit(self) -> int:
        """How many events are patches and accepts, or only track child runs: their waits, and a wake for each."""
        wakes = min(sum(self[type] for type in _OF_A_WAKE), self["child.ended"] * len(_OF_A_WAKE))
        return wakes + sum(self[type] for type in (PATCH, ACCEPTED, *_OF_CHILDREN))


class EndedPause(NamedTuple):
    """A pause of a run that has ended. Both instants are in microseconds."""

    began_at: int
    ended_at: int


class TimerShifts(NamedTuple):
    """What has moved the ends of a run's timers.

    Attributes:
        pauses: the start and end of each pause that has ended.
        paused_at: when the newest pause was requested or took effect.
        skipped: the last event with which somebody ended the retry delays that had begun.
    """

    pauses: tuple[EndedPause, ...] = ()
    paused_at: int | None = None
    skipped: Event | None = None

    def after(self, event: Event) -> TimerShifts:
        """Return them with one more event of `TIMER_SHIFTS`."""
        if event.type == DELAY_SKIPPED:
            return self._replace(skipped=event)
        if event.type != "run.resumed":
            return self._replace(paused_at=event.at)
        if self.paused_at is None:
            return self
        return self._replace(pauses=(*self.pauses, EndedPause(self.paused_at, event.at)))


class DeliveredCancel(NamedTuple):
    """When an earlier pass received the cancel, if one has, the newest format of its worker, and the event."""

    at: int | None = None
    format: int = NEWEST_FORMAT
    event: int = 0


class Accept(NamedTuple):
    """A person's `accept` for one record.

    Attributes:
        source_version: of the code that asked.
        value: JSON, which has the `edit` if they accepted that at every position.
    """

    source_version: str | None
    value: str


class Accepts(NamedTuple):
    """What people have accepted, beyond what each record keeps.

    Attributes:
        covers_input: the run may continue without the input fields that the code does not know.
        renames: the name and digest of each renamed field that may take its default.
        unused: by position, those since the run last recorded an operation.
    """

    covers_input: bool = False
    renames: tuple[tuple[str, str | None], ...] = ()
    unused: Mapping[str, Accept] = MappingProxyType({})
