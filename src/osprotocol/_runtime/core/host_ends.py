"""When the code of a `ctx.host` has to end in a replay of a run with sagas.

That end has no record, and takes some turns of the loop. If a later outcome overtook it and stopped its branch, the
replay would miss a step or an undo, or roll back a block that has completed.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterator
from dataclasses import dataclass
from typing import NamedTuple

from osprotocol._lifecycle.positions import groups_around
from osprotocol._lifecycle.state import Event
from osprotocol._runtime.core.branches import HostedCode
from osprotocol._runtime.replay.cursor import ReplayCursor
from osprotocol._runtime.stored.events import CANCEL
from osprotocol._runtime.stored.markers import Cleanup


@dataclass
class _Span:
    """The first and last event of an operation or group, and when it began. Most steps are recorded only at the end."""

    first: int
    last: int
    started_at: int

    def began_before(self, event: Event) -> bool:
        return self.first < event.number or self.started_at < event.at


class _Operation(NamedTuple):
    """A position, split so that the operations of a branch sort in the order of their calls."""

    branch: str  # the position without its last number
    number: int


class _Bounds(NamedTuple):
    """The records between which hosted code had ended."""

    last_own: int  # the number of the last event of its own operations; 0 if it has none
    following: _Span  # of the next operation behind it


class HostEnds:
    """Hosted code had ended before the next operation behind it began."""

    def __init__(self, cursor: ReplayCursor) -> None:
        self._cursor = cursor
        self._bounds_by_host: dict[HostedCode, _Bounds] = {}
        self._last_event_by_unstopped: dict[HostedCode, int] = {}
        self._span_by_operation: dict[_Operation, _Span] = {}
        for position, record in cursor.history.recorded.items():
            first, last = record.start_record.number, record.last.number
            for operation in _levels_of(position):
                span = self._span_by_operation.setdefault(operation, _Span(first, last, record.started_at))
                span.first = min(span.first, first)
                span.last = max(span.last, last)
                span.started_at = min(span.started_at, record.started_at)
        self._operations = sorted(self._span_by_operation)

    def add(self, hosted: HostedCode, position: str) -> None:
        """Note that hosted code begins at a position."""
        own = self._span_by_operation.get(next(_levels_of(position)))
        last_event = 0 if own is None else own.last
        following = self._span_behind(position)
        if following is not None:
            self._bounds_by_host[hosted] = _Bounds(last_event, following)
        if not self._cursor.history.markers.has(position, Cleanup()):
            self._last_event_by_unstopped[hosted] = last_event
        self._tell_cursor()

    def _tell_cursor(self) -> None:
        self._cursor.set_awaits_hosts(bool(self._bounds_by_host or self._last_event_by_unstopped))

    def _span_behind(self, position: str) -> _Span | None:
        for operation in _levels_of(position):
            index = bisect_right(self._operations, operation)
            if index < len(self._operations) and self._operations[index].branch == operation.branch:
                return self._span_by_operation[self._operations[index]]
        return None

    def remove(self, hosted: HostedCode) -> None:
        """Note that hosted code has ended."""
        self._bounds_by_host.pop(hosted, None)
        self._last_event_by_unstopped.pop(hosted, None)
        self._tell_cursor()

    def let_catch_up(self) -> bool:
        """Give some turns to code that no group stopped, and that has all its outcomes. Return whether it gets any.

        The journal does not always show when it ended. It may depend on another branch, so this wait is bounded.
        """
        expected = self._cursor.expected
        if expected is None:
            return False
        if all(last >= expected.last.number for last in self._last_event_by_unstopped.values()):
            return False
        return any(hosted.catches_up() for hosted in (*self._last_event_by_unstopped, *self._bounds_by_host))

    @property
    def is_any_late(self) -> bool:
        """Whether the next record has to wait. Changed code that cannot get to its end holds nothing up."""
        return any(hosted.may_continue and self._had_ended(bounds) for hosted, bounds in self._bounds_by_host.items())

    def _had_ended(self, bounds: _Bounds) -> bool:
        last_own, following = bounds.last_own, bounds.following
        if self._cursor.next_position == CANCEL:
            return max(last_own, following.first) < self._cursor.history.cancel.event
        expected = self._cursor.expected
        return expected is not None and last_own < expected.last.number and following.began_before(expected.last)


def _levels_of(position: str) -> Iterator[_Operation]:
    """Yield the operation at a position, and each group around it."""
    for level in (position, *groups_around(position)):
        branch, _, number = level.rpartition(".")
        yield _Operation(branch, int(number))
