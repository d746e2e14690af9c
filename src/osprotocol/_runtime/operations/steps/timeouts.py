"""Enforces the timeout and the idle timeout of one try of a step.

The *timeout* counts from the start of the function. The *idle timeout* counts from the step's last checkpoint or report
of progress. `Try` in `step_try.py` starts and cancels a `TryTimer`, which has a `_Deadline` for each of the two. When
either expires, it cancels the asyncio task that waits for the step, and `Try` raises the timeout's error.

A step should not time out for a delay that is not its fault. So a timer starts over after a stop in a debugger, and
once if other code has blocked the event loop past the deadline of an async step. `Countdown` detects both cases, also
for `call_timeouts.py`.
"""

from collections.abc import Callable

from osprotocol._definition.options import StepOptions
from osprotocol._foundation import debugger
from osprotocol._foundation.clock import US_PER_MS, Clock, Timer
from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.core.driver import LoopUsage
from osprotocol._runtime.core.pools.running_steps import RunningStep

_LATE_US = 100 * US_PER_MS
"""A timer that fires more than this after its deadline is assumed to have waited for a blocked event loop."""


class Countdown:
    """A timer on the worker's clock that can tell whether a debugger or a blocked event loop has used up its time.

    Attributes:
        started_at: the instant from which the timer counts, in microseconds.
        due_at: the instant at which the timer fires.
    """

    def __init__(self, clock: Clock, ms: int) -> None:
        self._clock = clock
        self._ms = ms
        self._timer: Timer | None = None
        self._last_debugger_stop = 0.0
        self.started_at = 0
        self.due_at = 0

    def start(self, since: int, on_due: Callable[[], None]) -> None:
        """Count from the instant `since`, and then call `on_due`, which may start the countdown again."""
        self.started_at = since
        self.due_at = since + self._ms * US_PER_MS
        self._last_debugger_stop = debugger.last_stop()
        self._timer = self._clock.call_at(self.due_at, on_due)

    def cancel(self) -> None:
        """Stop counting."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def was_debugged(self) -> bool:
        """Return whether a debugger has stopped the process since the start."""
        return debugger.is_stopped() or debugger.last_stop() != self._last_debugger_stop

    def is_late(self) -> bool:
        """Return whether the event loop was blocked past the deadline. This is only meaningful inside `on_due`."""
        return self._clock.now() - self.due_at > _LATE_US


class TryTimer:
    """Cancels the branch that waits for a step when one of the step's timeouts expires.

    Args:
        step: the try to time.
        branch: the branch whose asyncio task is cancelled.
        options: the step's options, with its timeouts.
        stall: adds the seconds for which a branch blocks the event loop to that branch's entry in `stall.blocked_s`.
            It measures only branches that have an entry, so `start` adds one and `cancel` removes it.
    """

    def __init__(self, step: RunningStep, branch: Branch, options: StepOptions, stall: LoopUsage) -> None:
        self._branch, self._blocked_s_by_branch = branch, stall.blocked_s
        self._deadlines = [
            _Deadline(step, branch, timeout.ms, stall, is_idle=is_idle)
            for timeout, is_idle in ((options.timeout, False), (options.idle_timeout, True))
            if timeout is not None
        ]

    def start(self) -> None:
        """Start counting. Call this when the function starts."""
        self._blocked_s_by_branch[self._branch] = 0.0
        for deadline in self._deadlines:
            deadline.start()

    def cancel(self) -> None:
        """Stop counting. Call this when the try has ended."""
        self._blocked_s_by_branch.pop(self._branch, None)
        for deadline in self._deadlines:
            deadline.cancel()


class _Deadline:
    """One timeout of a try. An idle timeout counts from the step's last checkpoint or report of progress."""

    def __init__(self, step: RunningStep, branch: Branch, ms: int, stall: LoopUsage, *, is_idle: bool) -> None:
        self._step, self._branch, self._blocked_s_by_branch = step, branch, stall.blocked_s
        self._ms, self._is_idle = ms, is_idle
        self._clock = step.run.owner.clock
        self._countdown = Countdown(self._clock, ms)
        # Only a step that runs on the event loop (`slots` is None) gets more time after the loop was blocked, and only
        # once.
        self._may_extend = step.slots is None

    def start(self) -> None:
        self._count_from(self._clock.now())

    def cancel(self) -> None:
        self._countdown.cancel()

    def _count_from(self, since: int) -> None:
        """Count from the instant `since`, and note for how long the step had blocked the event loop until now."""
        self._blocked_before_s = self._blocked_s_by_branch[self._branch]
        self._countdown.start(since, self._fire)

    def _fire(self) -> None:
        """Time the step out, unless it has returned in time or there is a reason to count again."""
        step, countdown = self._step, self._countdown
        # A thread or process may have returned in time, although the event loop has not received its result yet.
        has_returned_in_time = step.returned_at is not None and step.returned_at <= countdown.due_at
        # If `timeout_error` is set, the try has already timed out, as by its other deadline.
        if has_returned_in_time or step.timeout_error is not None:
            return
        if countdown.was_debugged():
            self.start()  # a retry would execute the step a second time, beside the one at the breakpoint
        elif self._is_idle and step.active_at > countdown.started_at:
            self._may_extend = step.slots is None
            # The deadline moves only now, so that a report of activity does not have to wake the event loop.
            self._count_from(step.active_at)
        elif self._may_extend and self._has_waited_for_loop():
            self._may_extend = False  # an async step cannot return while the loop is blocked
            self.start()
        else:
            step.time_out(self._ms, is_idle=self._is_idle)
            assert self._branch.task is not None
            self._branch.task.cancel()  # `Try` catches this, and raises `step.timeout_error` instead

    def _has_waited_for_loop(self) -> bool:
        """Return whether other code has blocked the event loop past the deadline.

        A step that has itself blocked the loop for more than half of its timeout is held responsible, and gets no more
        time.
        """
        blocked_by_step_ms = (self._blocked_s_by_branch[self._branch] - self._blocked_before_s) * 1_000
        is_own_fault = blocked_by_step_ms > self._ms / 2
        return not is_own_fault and self._countdown.is_late()
