"""Keeps the replay of a run with sagas from overtaking the end of the code in a `ctx.host`.

The end of such *hosted code* has no record, and takes a few iterations of the event loop. If the replay delivered a
later outcome first, and that outcome stopped the branch, the replay would miss a step or an undo, or roll back a block
that had completed.

So `HostEnds` infers the end from the journal: hosted code had ended before the operation that follows it began.
`hosting/hosted.py` reports when the code begins (`add`) and ends (`remove`). `Attempt.pump` makes two checks before it
replays each outcome:

1. `HostEnds.is_any_late`: the journal proves that some hosted code had ended before this outcome. The replay waits for
   as long as that code can continue.
2. `HostEnds.let_catch_up`: the journal proves nothing, but some hosted code has received all its outcomes, and so may
   be about to end. The replay waits for a few iterations of the event loop.

For example, the `ctx.host` at position ``1.1.1`` has events up to number 7, and step ``1.1.2`` has event 9. The hosted
code had ended by event 9, so the outcome of a sibling branch in event 10 has to wait for that end.
"""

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
class _EventSpan:
    """The part of the journal that an operation or a group covers.

    Attributes:
        first: the number of its first event.
        last: the number of its last event.
        started_at: when it began. Most steps are recorded only at their end, so this can be long before `first`.
    """

    first: int
    last: int
    started_at: int

    def began_before(self, event: Event) -> bool:
        """Return whether the operation began before an event, by the order of the journal or by the clock."""
        return self.first < event.number or self.started_at < event.at


class _OperationKey(NamedTuple):
    """A position, split so that the operations of a branch sort in the order of their calls."""

    branch: str  # The position without its last number.
    number: int


class _Bounds(NamedTuple):
    """The records between which hosted code had ended."""

    last_own: int  # The number of the last event of the hosted code's operations; 0 if it has none.
    following: _EventSpan  # The span of the next operation after the `ctx.host`.


class HostEnds:
    """Tracks the hosted code that is running in a replay, and decides whether the next outcome must wait for it."""

    def __init__(self, cursor: ReplayCursor) -> None:
        self._cursor = cursor
        # The running hosted code that a recorded operation follows.
        self._bounds_by_host: dict[HostedCode, _Bounds] = {}
        # The running hosted code that no group stopped in an earlier pass, with the number of its last event.
        self._last_event_by_unstopped: dict[HostedCode, int] = {}
        # Each record extends its own span, and the spans of all groups around it.
        self._span_by_operation: dict[_OperationKey, _EventSpan] = {}
        for position, record in cursor.history.recorded.items():
            first, last = record.start_record.number, record.last.number
            for operation in _levels_of(position):
                span = self._span_by_operation.setdefault(operation, _EventSpan(first, last, record.started_at))
                span.first = min(span.first, first)
                span.last = max(span.last, last)
                span.started_at = min(span.started_at, record.started_at)
        self._operations = sorted(self._span_by_operation)

    def add(self, hosted: HostedCode, position: str) -> None:
        """Note that hosted code begins in the `ctx.host` at a position."""
        host_operation = next(_levels_of(position))
        host_span = self._span_by_operation.get(host_operation)
        last_event = 0 if host_span is None else host_span.last
        following = self._span_after(position)
        if following is not None:
            self._bounds_by_host[hosted] = _Bounds(last_event, following)
        # A `Cleanup` marker shows that a group stopped the code in an earlier pass, so it did not end by itself.
        if not self._cursor.history.markers.has(position, Cleanup()):
            self._last_event_by_unstopped[hosted] = last_event
        self._update_cursor()

    def _update_cursor(self) -> None:
        """Turn the replay's fast path off while any hosted code is tracked, because that path skips these checks."""
        self._cursor.set_awaits_hosts(bool(self._bounds_by_host or self._last_event_by_unstopped))

    def _span_after(self, position: str) -> _EventSpan | None:
        """Return the span of the next recorded operation after a position; None if there is none.

        If the position is the last of its branch, the search continues after each group around it.
        """
        for operation in _levels_of(position):
            index = bisect_right(self._operations, operation)
            if index < len(self._operations) and self._operations[index].branch == operation.branch:
                return self._span_by_operation[self._operations[index]]
        return None

    def remove(self, hosted: HostedCode) -> None:
        """Note that hosted code has ended."""
        self._bounds_by_host.pop(hosted, None)
        self._last_event_by_unstopped.pop(hosted, None)
        self._update_cursor()

    def let_catch_up(self) -> bool:
        """Give hosted code a few loop iterations in which to end, and return whether the replay has to wait for that.

        This applies once some code that no group stopped has received all its outcomes. The journal does not always
        show when that code ended. Its end may also depend on another branch, so the wait is bounded.
        """
        expected = self._cursor.expected  # The next record to be replayed.
        if expected is None:
            return False
        if all(last_event >= expected.last.number for last_event in self._last_event_by_unstopped.values()):
            return False  # All such code still has outcomes to receive.
        # `catches_up` holds the attempt for those iterations, and returns True only once after each outcome.
        return any(hosted.catches_up() for hosted in (*self._last_event_by_unstopped, *self._bounds_by_host))

    @property
    def is_any_late(self) -> bool:
        """Whether the next record has to wait for hosted code that had already ended when it was written.

        Code that cannot continue, for example because it was edited, does not hold the replay up.
        """
        return any(hosted.may_continue and self._had_ended(bounds) for hosted, bounds in self._bounds_by_host.items())

    def _had_ended(self, bounds: _Bounds) -> bool:
        """Return whether the hosted code with these bounds had ended before the next record to be replayed."""
        last_own, following = bounds.last_own, bounds.following
        if self._cursor.next_position == CANCEL:
            # A cancel has no record with a position, so compare with the number of its event.
            return max(last_own, following.first) < self._cursor.history.cancel.event_number
        expected = self._cursor.expected
        if expected is None:
            return False
        has_all_outcomes = last_own < expected.last.number
        return has_all_outcomes and following.began_before(expected.last)


def _levels_of(position: str) -> Iterator[_OperationKey]:
    """Yield the operation at a position, and then each group around it, innermost first.

    For ``3.2.4``, that is ``("3.2", 4)`` and ``("", 3)``.
    """
    for level in (position, *groups_around(position)):
        branch, _, number = level.rpartition(".")
        yield _OperationKey(branch, int(number))
