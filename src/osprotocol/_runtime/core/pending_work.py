"""Determines whether an attempt can make progress by itself, or waits for a person, a timer or another run.

The `Scheduler` counts each kind of work: branches that can run; *busy* work, such as steps and commits; *foreign
awaits*, in which the code awaits something other than a context operation; *lookups*, which are reads and commits that
may produce an outcome; and recorded outcomes that are queued for delivery. Which kinds matter depends on what the
caller is about to do, so every condition that combines the counts is defined here. In this table, an x marks the work
that makes a property true (for `is_idle` and `has_seen_outcomes`, false):

                             runnable  busy  foreign  pending  queued   what else
                             code      work  await    lookup   outcome
    is_code_running          x                                          hosted tasks that are settling
    has_work_in_flight                 x     x
    is_active                x         x     x
    is_idle                  x         x                       x        (no outcome counts while the run is paused)
    has_ready_work                                             x        a branch at the barrier; an arrived outcome
    has_seen_outcomes        x                                 x        the rest of the replay
    can_continue             x         x     x                 x        as in the two rows above; being out of time
    may_resume_by_itself                     x        x
    has_work_besides_slots   x               x        x                 any awaited outcome; hosted code
    may_call_unprompted                      x                          hosted code that may continue

`Eviction` uses these conditions to park a run, and `Attempt` to decide when it is idle. `Attempt.pump` and
`Attempt.begin_step` read the counts directly, because every step passes through them. In the `Scheduler`, the columns
are `runnable`, `busy`, `foreign`, `pending_lookups` and `deliveries`. A *queued* outcome is already in the journal,
whereas an *arrived* outcome is still in the `OutcomeQueue`, unrecorded.
"""

from typing import Protocol

from osprotocol._lifecycle.holds import is_overdue
from osprotocol._runtime.core.start_barrier import StartBarrier
from osprotocol._runtime.replay.cursor import ReplayCursor


class Upcoming(Protocol):
    """The timers and unrecorded outcomes that will resume a waiting run. `OutcomeQueue` implements this protocol."""

    @property
    def wake_at(self) -> int | None:
        """When the earliest timer ends; None if there is no timer."""

    @property
    def has_arrived(self) -> bool:
        """Whether an outcome other than a timer is waiting to be delivered."""

    def close(self) -> None:
        """Cancel the scheduled wakeup of the attempt."""


class PendingWork:
    """A read-only view of the work that an attempt still has to do by itself.

    Attributes:
        upcoming: the attempt's `OutcomeQueue`. It is None until the code waits for a timer or an outcome, and again
            after the code has ended.
    """

    upcoming: Upcoming | None = None

    def __init__(self, barrier: StartBarrier, cursor: ReplayCursor) -> None:
        self._scheduler = barrier.scheduler
        self._barrier = barrier
        self._cursor = cursor

    def watch(self, upcoming: Upcoming | None) -> None:
        """Set the timers and outcomes to take into account, so that a parked run is woken for them."""
        self.upcoming = upcoming

    # ---------------------------------------------------------- what happens now

    @property
    def is_code_running(self) -> bool:
        """Whether the workflow's code runs or is about to, so that no outcome may be delivered.

        The tasks of a `ctx.host` are not branches. They count as running while a cancel or an outcome spreads among
        them; see `StartBarrier.let_hosted_tasks_settle`.
        """
        return bool(self._scheduler.runnable) or "spreading" in self._barrier.holds

    @property
    def has_work_in_flight(self) -> bool:
        """Whether a step, a commit, a read or a foreign await is under way, whose end will resume the attempt."""
        return bool(self._scheduler.busy or self._scheduler.foreign)

    @property
    def is_active(self) -> bool:
        """Whether a branch can run, or work is in flight.

        This is not the opposite of `is_idle`. A foreign await counts here, because the code continues after it. A
        queued outcome does not, because a hold may keep it from ever being delivered.
        """
        return bool(self._scheduler.runnable) or self.has_work_in_flight

    @property
    def may_call_unprompted(self) -> bool:
        """Whether suspended code may call another operation without being given an outcome.

        A replay waits for such code before it concludes that a record will never be claimed.
        """
        return any(
            branch.is_in_foreign_await or (branch.hosted is not None and branch.hosted.may_continue)
            for branch in self._scheduler.branches.values()
        )

    # ---------------------------------------------------------- what comes next

    @property
    def wake_at(self) -> int | None:
        """When the code's next timer ends; None if the code has no timer."""
        return None if self.upcoming is None else self.upcoming.wake_at

    @property
    def has_ready_work(self) -> bool:
        """Whether suspended code can continue as soon as nothing holds the attempt."""
        if self._barrier.waiting or self._scheduler.deliveries:
            return True
        return self.upcoming is not None and self.upcoming.has_arrived

    @property
    def has_seen_outcomes(self) -> bool:
        """Whether the code has received every recorded outcome, replayed or new, and has reached its next waits."""
        return not (self._scheduler.runnable or self._scheduler.deliveries) and self._cursor.is_over

    @property
    def can_continue(self) -> bool:
        """Whether a run that is released now must be claimed again without waiting for a timer or an answer."""
        return self.has_work_in_flight or self.has_ready_work or not self.has_seen_outcomes or self._has_to_end()

    def _has_to_end(self) -> bool:
        """Return whether the attempt has a cancel to deliver, or is halted or out of time without a rollback.

        A *halted* attempt may only run the undos of its sagas. No timer would wake such a run, so it has to be claimed
        again in order to end.
        """
        if self._barrier.is_cancel_pending and not self._barrier.is_cancel_held_back:
            return True
        if not (self._barrier.is_halted or is_overdue(self._scheduler.claim.state)):
            return False
        return not any(branch.rolls_back for branch in self._scheduler.branches.values())

    # ------------------------------------------------- whether the run may leave

    @property
    def is_idle(self) -> bool:
        """Whether the attempt could be unwound now without losing work.

        A foreign await does not count: it may never end, and the next pass repeats it. Nor do the queued outcomes of
        a paused run, which are in the journal, and are not delivered before the pause ends.
        """
        scheduler = self._scheduler
        return not (scheduler.runnable or scheduler.busy or (scheduler.deliveries and not self._barrier.is_paused))

    @property
    def may_resume_by_itself(self) -> bool:
        """Whether a lookup or a foreign await could resume an idle attempt, which therefore cannot be kept warm."""
        return bool(self._scheduler.pending_lookups or self._scheduler.foreign)

    @property
    def has_work_besides_slots(self) -> bool:
        """Whether an attempt whose steps wait for this worker's slots is doing or awaiting anything else.

        A *slot* here is a free thread or process. `_engine/worker/capacity.py` moves a run to another worker only if it
        has no other work. The waits for slots count as `busy`, so that count is ignored here, and the caller has to
        compare it with the number of those waits.
        """
        scheduler = self._scheduler
        if scheduler.runnable or scheduler.pending_lookups or scheduler.waits:
            return True
        return any(branch.hosted or branch.is_in_foreign_await for branch in scheduler.branches.values())
