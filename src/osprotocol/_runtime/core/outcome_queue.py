"""Orders the outcomes that an attempt waits for by when they happened: timers, answers and the ends of child runs.

An outcome enters the journal when it is next by its stored time, and not when a worker notices it. So a worker that
claims the run late delivers the same order as one that held it all along.

1. An operation calls `add_timer`, or `add` once its answer or the end of its child run has arrived.
2. Whenever all branches are suspended, `Attempt.pump` calls `deliver_next`. That records the earliest outcomes, and
   passes them to the `Scheduler`, which resumes their branches.
3. If only future timers are left, an *alarm* calls `pump` when the first ends.

The order matters most in a *race* (`ctx.first`), where it picks the winner. There, a branch whose step has ended also
queues up, and records its own outcome when its *turn* comes (`await_turn`).

The *lag* of a race is how long after it happened the last outcome was delivered, and it must not count against that
outcome's branch. For example, an answer arrives at 10:00, a competing timer ends at 10:05, and a worker claims the run
at 11:00. `_note_lag` measures one hour. `await_turn` therefore dates a one-minute step after the answer back to 10:01,
and `_wait_for_lag_first` keeps the timer back until 11:05, so the step still wins.
"""

import contextlib
import heapq
import itertools
from typing import Any, NamedTuple

from osprotocol._foundation.clock import Timer
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.state import Event
from osprotocol._runtime.core.branches import Branch, BranchGroup
from osprotocol._runtime.core.journal import Journal
from osprotocol._runtime.core.start_barrier import StartBarrier
from osprotocol._runtime.core.waits import Wait
from osprotocol._runtime.signals import BranchStopped, Unwind
from osprotocol._store.operations import Operation

_MAX_BATCH_SIZE = 200
"""At most this many outcomes are recorded before they are delivered, because a late worker may find thousands."""


class Moment(NamedTuple):
    """When an outcome happened. Moments sort by their fields, so the numbers break ties between equal instants.

    Attributes:
        at: the instant, in microseconds.
        event: the number of the run's event that records the outcome; for a timer, of the event that set the timer.
        message: the number of the message, if the outcome is one.
        is_early: the outcome happened before the code waited for it.
    """

    at: int
    event: int = 0
    message: int = 0
    is_early: bool = False


class _Queued(NamedTuple):
    """An entry of the queue: an outcome, or a timer that becomes an outcome when it ends.

    Attributes:
        number: the order in which outcomes were added. It is unique, so a comparison never reaches the later fields.
        entry: the journal record to append when the outcome is delivered; None if it needs none.
        value: the value with which the `wait` is resolved.
        until: for a timer, when it would end if the run were not paused later.
        paused_us: for a timer, the run's total pause time when the timer was set.
        is_retry: the timer is a retry delay, which a person can skip.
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
    """The scheduled call of the attempt's `pump`."""

    at: int
    timer: Timer  # A timer of the worker's clock.


class OutcomeQueue:
    """The timers of an attempt, and the outcomes that have happened but are not in its journal yet.

    In a race, outcomes are delivered one at a time, so that a branch can reach its next wait before a later outcome of
    another branch is delivered.
    """

    def __init__(self, journal: Journal, barrier: StartBarrier) -> None:
        self._journal, self._barrier, self._scheduler = journal, barrier, barrier.scheduler
        self._claim, self._clock = journal.claim, journal.claim.owner.clock
        # From now on, a run that is parked is woken for the timers of this queue.
        journal.eviction.pending_work.watch(self)
        self._numbers = itertools.count()
        # Two heaps: the timers, and all other outcomes.
        self._timers: list[_Queued] = []
        self._arrived: list[_Queued] = []
        # The waits of branches that already have an outcome, and only wait for their turn to record it.
        self._turn_waits: set[Wait] = set()
        # The waits for child runs that have lost a race, each with that race.
        self._race_by_withdrawn_wait: dict[Wait, BranchGroup | None] = {}
        self._alarm: _Alarm | None = None
        # Every outcome that was stored up to this instant is known to this process; see `_check_store_first`.
        self._checked_at = 0

    # ----------------------------------------------------------------------- adding

    def add(self, moment: Moment, branch: Branch, wait: Wait, entry: c.Entry | None, value: Any) -> None:
        """Add an outcome that a branch waits for. On delivery, `entry` is recorded and `wait` receives `value`."""
        # The end of a withdrawn child run sorts first, because its time must not affect the race.
        if wait in self._race_by_withdrawn_wait:
            moment = Moment(0, is_early=True)
        heapq.heappush(self._arrived, _Queued(moment, next(self._numbers), branch, wait, entry, value))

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
        """Add a timer that resolves a wait. Later pauses of the run postpone the timer.

        Args:
            until: when the timer ends if the run is not paused.
            paused_us: the run's total pause time when the timer was set. Any pause time beyond that is added to
                `until`.
            event: the number of the event that set the timer.
            branch: the branch that waits.
            wait: the wait to resolve.
            entry: the record to append when the timer ends, if any.
            is_retry: whether the timer is a retry delay, which a person can skip.
        """
        timer = _Queued(
            Moment(until, event), next(self._numbers), branch, wait, entry, None, until, paused_us, is_retry
        )
        heapq.heappush(self._timers, self._shifted(timer))

    def shift_timers(self) -> None:
        """Recalculate when the timers end, after a pause has ended or retry delays were skipped."""
        # A sorted list is a valid heap.
        self._timers = sorted(map(self._shifted, self._timers))

    def _shifted(self, timer: _Queued) -> _Queued:
        """Return a timer with its end adjusted for pauses and skipped delays, and store that end in its wait."""
        shifts, until, paused_us = self._journal.history.timer_shifts, timer.until, timer.paused_us
        # Add all pauses since the timer was set, and then take back those that came too late. For example, a timer ends
        # at 10:05, and the run is paused from 10:10 to 10:30. The sum is 10:25, which is taken back to 10:05. A pause
        # from 10:00 to 10:20 would leave it at 10:25.
        ends_at = until + self._claim.state.paused_us - paused_us
        for paused_at, resumed_at in reversed(shifts.pauses):
            if ends_at <= resumed_at:  # The timer was already due before this pause, so the pause does not postpone it.
                ends_at = max(until, ends_at - (resumed_at - paused_at))
        # A skip ends only the retry delays that had begun before it.
        if timer.is_retry and shifts.skip_event is not None and shifts.skip_event.number >= timer.moment.event:
            ends_at = min(ends_at, shifts.skip_event.at)
        timer.wait.set_due_at(ends_at)
        return timer if ends_at == timer.moment.at else timer._replace(moment=timer.moment._replace(at=ends_at))

    def withdraw(self, branch: Branch, wait: Wait) -> None:
        """Mark the child run that a branch waits for as the loser of a race.

        The race still waits for the child run to end, but the time of that end does not affect the order.
        """
        self._race_by_withdrawn_wait[wait] = branch.race
        # If the child's end is already queued, add it again, so that it sorts first.
        for queued in [queued for queued in self._arrived if queued.wait is wait]:
            self._arrived.remove(queued)
            heapq.heapify(self._arrived)
            self.add(queued.moment, branch, wait, queued.entry, queued.value)

    async def await_turn(self, branch: Branch, race: BranchGroup, outcome: c.Entry) -> None:
        """Suspend a branch whose step has ended in a race, until all earlier outcomes are in the journal.

        If the wait is interrupted, the step's `outcome` is stored as a *late result*, a note that only a retry may use.
        """
        # Nothing can precede the step if no answer is awaited, no read is in flight and nothing is due.
        if not (self._scheduler.answer_handlers or self._scheduler.pending_lookups or self._next_due()):
            return
        # In a race that lags, the step counts as having ended earlier by that lag. The event number only breaks ties:
        # it is that of the race's last outcome, or else newer than all known events.
        event = race.event if race.lag else self._claim.last_seen_event + 1
        try:
            await self._wait_for_turn(Moment(self._clock.now() - race.lag, event), branch)
        except BaseException:
            self._journal.write_buffer.record_late(outcome)
            raise

    async def await_original_turn(self, branch: Branch, outcome: Event) -> None:
        """Suspend a branch that reuses an outcome in a retry, until the outcomes that preceded it are delivered.

        The order matters only for a branch that runs the user's code or is in a race, so other branches do not wait.
        """
        if branch.code is not None or branch.race is not None:
            await self._wait_for_turn(Moment(outcome.at, outcome.number, is_early=True), branch)

    async def _wait_for_turn(self, moment: Moment, branch: Branch) -> None:
        """Suspend a branch until everything that happened before a moment has been delivered."""
        wait = Wait()
        # A turn has no record to append and no value. Its wait is busy, which keeps the run from being parked.
        self.add(moment, branch, wait, None, None)
        self._turn_waits.add(wait)
        try:
            # If the branch loses the race meanwhile, its outcome is still recorded.
            with contextlib.suppress(BranchStopped):
                await self._scheduler.wait_on(branch, wait, is_busy=True)
        finally:
            self._turn_waits.discard(wait)

    # ------------------------------------------------------------------ delivering

    @property
    def has_arrived(self) -> bool:
        """Whether an outcome other than a timer is waiting to be delivered."""
        return _peek(self._arrived) is not None

    @property
    def wake_at(self) -> int | None:
        """When the earliest timer ends; None if there is no timer."""
        timer = _peek(self._timers)
        return None if timer is None else timer.moment.at

    def _next_due(self) -> _Queued | None:
        """Return the earliest arrived outcome or ended timer, without removing it; None if there is none."""
        arrived = _peek(self._arrived)
        timer = _peek(self._timers) if self._timers else None
        if timer is None or timer.moment.at > self._clock.now():
            return arrived
        return timer if arrived is None else min(arrived, timer)

    def deliver_next(self) -> bool:
        """Record the outcomes that are due, queue them for their branches, and return whether there were any.

        Call this only while all branches are suspended. If it runs out of due outcomes, it schedules a `pump` for the
        next timer.
        """
        has_delivered = False
        if self._barrier.is_paused and not self._turn_waits:
            # A paused run gets no outcomes, unless a finished step has to be recorded after those that preceded it.
            return False
        remaining = _MAX_BATCH_SIZE
        # A read that is still in flight may produce an earlier outcome.
        while not self._scheduler.pending_lookups and (queued := self._next_due()) is not None:
            race = queued.branch.race
            # An outcome in a race is delivered alone, and only once no earlier outcome can still turn up.
            if race is not None and (
                has_delivered or self._check_store_first(queued) or self._wait_for_lag_first(queued, race)
            ):
                return has_delivered
            has_arrived = self._arrived and self._arrived[0] is queued
            heapq.heappop(self._arrived if has_arrived else self._timers)
            self._deliver(queued, race)
            has_delivered = True
            remaining -= 1
            # A branch that competes, or has to record its own outcome, must run before anything later is recorded.
            if race is not None or queued.wait in self._turn_waits or self._claim.is_over or not remaining:
                return True
        if self._timers or self._alarm:
            self._set_alarm(None if self._scheduler.pending_lookups else self.wake_at)
        return has_delivered

    def _deliver(self, queued: _Queued, race: BranchGroup | None) -> None:
        """Record an outcome and pass it to the scheduler, or resume a branch that records its own outcome."""
        was_withdrawn = self._race_by_withdrawn_wait.pop(queued.wait, None) is not None
        if race is not None and not was_withdrawn:
            self._note_lag(queued, race)
        self._journal.eviction.activate()
        if queued.wait in self._turn_waits:
            self._scheduler.resolve(queued.wait)
            return
        with contextlib.suppress(Unwind):  # Recording the outcome may stop the run.
            self._journal.deliver(queued.wait, queued.value, queued.entry)

    def _note_lag(self, queued: _Queued, race: BranchGroup) -> None:
        """Store how late an outcome is delivered, so that the delay does not count against the rest of its branch."""
        branch = queued.branch
        happened_at, event, _, is_early = queued.moment
        pauses = self._journal.history.timer_shifts.pauses
        # An outcome that arrived during a pause counts from the end of that pause.
        for paused_at, resumed_at in pauses:
            if paused_at <= happened_at < resumed_at:
                happened_at = resumed_at
                break
        lag = max(0, self._clock.now() - happened_at)
        # An outcome that was there before the code waited for it cannot increase the lag.
        race.note_lag(min(lag, race.lag) if is_early else lag, event)
        # Store when the wait ended, because a sleep that directly follows it counts from then.
        previous_wait_ended_at = branch.ready_since
        if queued.entry is None:
            return  # This is not a wait of the code, but for example the turn of a step.
        if is_early and previous_wait_ended_at is None:
            return  # The wait ended as soon as it began, and when it began is unknown.
        # A wait ends no earlier than the wait before it, and no earlier than the run's last pause.
        ended_at = max(happened_at, previous_wait_ended_at or happened_at)
        if pauses:
            _, last_resumed_at = pauses[-1]
            ended_at = max(ended_at, last_resumed_at)
        branch.note_wait(ended_at)

    def _check_store_first(self, queued: _Queued) -> bool:
        """Return whether an outcome has to wait because the store may have an earlier one, and if so, start a check.

        Another process may have answered a request, or a request may have expired. The check is a command whose commit
        applies the expiries and returns the run's newest state. The attempt is pumped again after that commit.
        """
        happened_at = queued.moment.at
        # Without `answer_handlers`, no branch waits for a request or a child run.
        if happened_at <= self._checked_at or not self._scheduler.answer_handlers:
            return False
        expiries = (request.expires_at for request in self._claim.state.requests if request.is_open)
        # The known state is newer than the outcome, and has no expiry to apply before it.
        if happened_at <= self._claim.state.updated_at and not any(
            expires_at is not None and expires_at <= happened_at for expires_at in expiries
        ):
            return False
        now = self._clock.now()

        def on_checked(operation: Operation) -> None:
            self._checked_at = max(happened_at, now)
            if operation.error is not None:
                self._claim.lose(operation.error)
            self._scheduler.pump()

        # `ends_cleanup=False` keeps the command from also cutting off a cleanup that is out of time. Until its commit,
        # the run is not parked (`is_busy`) and `deliver_next` delivers nothing (`for_outcome`).
        self._journal.write_buffer.send(
            c.TimerDue(ends_cleanup=False), self._scheduler.track_work(on_checked, is_busy=True, for_outcome=True)
        )
        return True

    def _wait_for_lag_first(self, queued: _Queued, race: BranchGroup) -> bool:
        """Return whether an outcome has to wait because work in its race could still beat it, allowing for the lag.

        If so, schedule a `pump` for the instant after which no such work can come first.
        """
        scheduler = self._scheduler
        # Work that ends after this instant is later than the outcome, even when it is dated back by the lag.
        until = queued.moment.at + race.lag
        if not race.lag or until < self._clock.now():
            return False
        if self._turn_waits:
            return False  # A step has finished and is in the queue, behind this outcome.
        # A child run that has lost an inner race is still ending, and its branch continues afterward.
        has_ending_child = any(
            its_race is race and not wait.done() for wait, its_race in self._race_by_withdrawn_wait.items()
        )
        may_be_beaten = has_ending_child or (
            scheduler.busy and any(branch.is_working_in(race) for branch in scheduler.branches.values())
        )
        if not may_be_beaten:
            return False
        # One microsecond later, so that the test of `until` above lets the outcome pass.
        self._set_alarm(until + 1)
        return True

    def _set_alarm(self, at: int | None) -> None:
        """Schedule a `pump` of the attempt for an instant, in place of any earlier schedule. None only cancels."""
        if self._alarm is None or self._alarm.at != at:
            self.close()
            if at is not None:
                self._alarm = _Alarm(at, self._clock.call_at(at, self._on_alarm))

    def _on_alarm(self) -> None:
        self._alarm = None
        self._scheduler.pump()

    def close(self) -> None:
        """Cancel the scheduled `pump`. The outcomes stay in the queue, so a warm attempt can continue to use it."""
        if self._alarm is not None:
            self._alarm.timer.cancel()
            self._alarm = None


def _peek(heap: list[_Queued]) -> _Queued | None:
    """Return the earliest entry of a heap that a branch still waits for, and drop the ended waits before it."""
    while heap and heap[0].wait.done():
        heapq.heappop(heap)
    return heap[0] if heap else None
