"""Orders the outcomes that an attempt waits for by when they happened: timers, answers and the ends of child runs.

An outcome enters the journal when it is next by its stored time, not when a worker notices it. So a worker that claims
the run late delivers the same order as one that held it all along.
"""

from __future__ import annotations

import contextlib
import heapq
import itertools
from typing import Any, NamedTuple

from osprotocol._foundation.clock import Timer
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.state import Event
from osprotocol._runtime.core.branches import Branch, BranchGroup, Wait
from osprotocol._runtime.core.journal import Journal
from osprotocol._runtime.core.start_barrier import StartBarrier
from osprotocol._runtime.signals import BranchStopped, Unwind
from osprotocol._store.transaction import Operation

_BATCH_SIZE = 200
"""At most so many outcomes are recorded before they are delivered: a late worker may find thousands."""


class Moment(NamedTuple):
    """When something happened. At the same instant, the lower numbers come first.

    Attributes:
        event: the number of the run's event that records it; for a timer, of the event that set the timer.
        message: the number of the message, if it is one.
        is_early: it happened before the code waited for it.
    """

    at: int
    event: int = 0
    message: int = 0
    is_early: bool = False


class _Item(NamedTuple):
    """An outcome, or a timer that becomes one.

    Attributes:
        entry: the record to write when it is delivered.
        until: for a timer, its end without later pauses.
        paused_us: for a timer, the run's total pause time when it was set.
    """

    moment: Moment
    number: int
    branch: Branch
    wait: Wait
    entry: c.Entry | None = None
    value: Any = None
    until: int = 0
    paused_us: int = 0
    is_retry: bool = False


class _Alarm(NamedTuple):
    """The next `pump` of the attempt that the queue has scheduled."""

    at: int
    timer: Timer  # of the worker's clock


class OutcomeQueue:
    """The undelivered outcomes and the timers of an attempt.

    In a `ctx.first` they are delivered one at a time, so a branch can reach its next wait before a later one arrives.
    """

    def __init__(self, journal: Journal, barrier: StartBarrier) -> None:
        self._journal, self._barrier, self._scheduler = journal, barrier, barrier.scheduler
        self._claim, self._clock = journal.claim, journal.claim.owner.clock
        journal.eviction.pending_work.watch(self)
        self._numbers = itertools.count()
        self._timers: list[_Item] = []
        self._arrived: list[_Item] = []
        self._steps: set[Wait] = set()
        self._withdrawn: dict[Wait, BranchGroup | None] = {}
        self._alarm: _Alarm | None = None
        self._checked_at = 0

    # ----------------------------------------------------------------------- adding

    def add(self, moment: Moment, branch: Branch, wait: Wait, entry: c.Entry | None, value: Any) -> None:
        """Add an outcome that a branch waits for."""
        moment = Moment(0, is_early=True) if wait in self._withdrawn else moment
        heapq.heappush(self._arrived, _Item(moment, next(self._numbers), branch, wait, entry, value))

    def add_timer(
        self,
        until: int,
        paused_us: int,
        event: int,
        branch: Branch,
        wait: Wait,
        entry: c.Entry | None = None,
        *,
        is_retry: bool = False,
    ) -> None:
        """Resolve a wait at `until`, postponed by the time that the run is paused beyond `paused_us`."""
        item = _Item(Moment(until, event), next(self._numbers), branch, wait, entry, None, until, paused_us, is_retry)
        heapq.heappush(self._timers, self._shifted(item))

    def shift(self) -> None:
        """Move the timers after a pause has ended, or retry delays were skipped."""
        self._timers = sorted(map(self._shifted, self._timers))

    def _shifted(self, timer: _Item) -> _Item:
        shifts, until, paused_us = self._journal.history.shifts, timer.until, timer.paused_us
        end = until + self._claim.state.paused_us - paused_us
        for began, ended in reversed(shifts.pauses):
            if end <= ended:  # the timer was due before that pause, but had not been noticed
                end = max(until, end - (ended - began))
        if timer.is_retry and shifts.skipped is not None and shifts.skipped.number >= timer.moment.event:
            end = min(end, shifts.skipped.at)
        timer.wait.expect_at(end)
        return timer if end == timer.moment.at else timer._replace(moment=timer.moment._replace(at=end))

    def withdraw(self, branch: Branch, wait: Wait) -> None:
        """Mark a child run as the loser of a `ctx.first`. The race waits for it, but its end time does not count."""
        self._withdrawn[wait] = branch.race
        for item in [item for item in self._arrived if item.wait is wait]:
            self._arrived.remove(item)
            heapq.heapify(self._arrived)
            self.add(item.moment, branch, wait, item.entry, item.value)

    async def await_turn(self, branch: Branch, race: BranchGroup, outcome: c.Entry) -> None:
        """After a step has ended in a `ctx.first`, wait until all earlier outcomes are in the journal."""
        if not (self._scheduler.answers or self._scheduler.pending_lookups or self._next()):
            return
        event = race.event if race.lag else self._claim.seen + 1
        try:
            await self._await(Moment(self._clock.now() - race.lag, event), branch)
        except BaseException:
            self._journal.write_buffer.record_late(outcome)
            raise

    async def await_old_turn(self, branch: Branch, outcome: Event) -> None:
        """Before a retry reuses an outcome where the order matters, wait for those that originally preceded it."""
        if branch.code is not None or branch.race is not None:
            await self._await(Moment(outcome.at, outcome.number, is_early=True), branch)

    async def _await(self, moment: Moment, branch: Branch) -> None:
        wait = Wait()
        self.add(moment, branch, wait, None, None)
        self._steps.add(wait)
        try:
            with contextlib.suppress(BranchStopped):  # the branch has lost, but its outcome is still recorded
                await self._scheduler.wait_on(branch, wait, is_busy=True)
        finally:
            self._steps.discard(wait)

    # ------------------------------------------------------------------ delivering

    @property
    def has_arrived(self) -> bool:
        """Whether an outcome other than a timer is undelivered."""
        return _first(self._arrived) is not None

    @property
    def wake_at(self) -> int | None:
        """When the earliest timer ends."""
        timer = _first(self._timers)
        return None if timer is None else timer.moment.at

    def _next(self) -> _Item | None:
        arrived, timer = _first(self._arrived), _first(self._timers) if self._timers else None
        if timer is None or timer.moment.at > self._clock.now():
            return arrived
        return timer if arrived is None else min(arrived, timer)

    def deliver_next(self) -> bool:
        """Record and queue the next outcomes, and return whether there were any. All branches are suspended."""
        has_moved = False
        if self._barrier.is_paused and not self._steps:
            return False  # a step's outcome must be recorded even then, after all that preceded it
        left = _BATCH_SIZE
        while not self._scheduler.pending_lookups and (item := self._next()) is not None:
            race = item.branch.race
            if race is not None and (has_moved or self._must_check(item) or self._must_wait(item, race)):
                return has_moved
            heapq.heappop(self._arrived if self._arrived and self._arrived[0] is item else self._timers)
            self._deliver(item, race)
            has_moved, left = True, left - 1
            if race is not None or item.wait in self._steps or self._claim.is_over or not left:
                return True
        if self._timers or self._alarm:
            self._set_alarm(None if self._scheduler.pending_lookups else self.wake_at)
        return has_moved

    def _deliver(self, item: _Item, race: BranchGroup | None) -> None:
        if self._withdrawn.pop(item.wait, None) is None and race is not None:
            self._note_lag(item, race)
        self._journal.eviction.activate()
        if item.wait in self._steps:
            self._scheduler.resolve(item.wait)
            return
        with contextlib.suppress(Unwind):  # the run was stopped meanwhile
            self._journal.deliver(item.wait, item.value, item.entry)

    def _note_lag(self, item: _Item, race: BranchGroup) -> None:
        """Note how late an outcome is delivered, so that the delay does not count against the rest of its branch."""
        branch, (at, event, _, is_early) = item.branch, item.moment
        pauses = self._journal.history.shifts.pauses
        at = next((ended for began, ended in pauses if began <= at < ended), at)
        lag = max(0, self._clock.now() - at)
        race.note_lag(min(lag, race.lag) if is_early else lag, event)
        before = branch.ready_since
        if item.entry is not None and (before is not None or not is_early):
            _, resumed_at = pauses[-1] if pauses else (at, at)
            branch.note_wait(max(at, before or at, resumed_at))

    def _must_check(self, item: _Item) -> bool:
        """Return whether an earlier outcome may be stored that this process has not seen; if so, commit to see."""
        at = item.moment.at
        if at <= self._checked_at or not self._scheduler.answers:
            return False
        expiries = (request.expires_at for request in self._claim.state.requests if request.is_open)
        if at <= self._claim.state.updated_at and not any(end is not None and end <= at for end in expiries):
            return False
        now = self._clock.now()

        def checked(operation: Operation) -> None:
            self._checked_at = max(at, now)
            if operation.error is not None:
                self._claim.lose(operation.error)
            self._scheduler.pump()

        self._journal.write_buffer.send(
            c.TimerDue(ends_cleanup=False), self._scheduler.expect(checked, is_busy=True, for_outcome=True)
        )
        return True

    def _must_wait(self, item: _Item, race: BranchGroup) -> bool:
        """Return whether the steps of a lagging race could still finish before this outcome, but for the lag."""
        scheduler, until = self._scheduler, item.moment.at + race.lag
        if not race.lag or until < self._clock.now() or self._steps:
            return False  # the next item is no later than a step that has ended
        is_ending = any(its is race and not wait.done() for wait, its in self._withdrawn.items())
        if not is_ending and not (scheduler.busy and any(one.works_in(race) for one in scheduler.branches.values())):
            return False
        self._set_alarm(until + 1)
        return True

    def _set_alarm(self, at: int | None) -> None:
        """Schedule a `pump` of the attempt for an instant, or none."""
        if self._alarm is None or self._alarm.at != at:
            self.close()
            if at is not None:
                self._alarm = _Alarm(at, self._clock.call_at(at, self._on_alarm))

    def _on_alarm(self) -> None:
        self._alarm = None
        self._scheduler.pump()

    def close(self) -> None:
        """Cancel the alarm."""
        if self._alarm is not None:
            self._alarm.timer.cancel()
            self._alarm = None


def _first(heap: list[_Item]) -> _Item | None:
    """Return the earliest item that a branch still waits for."""
    while heap and heap[0].wait.done():
        heapq.heappop(heap)
    return heap[0] if heap else None
