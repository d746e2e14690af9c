"""`TryTimer`: the timeout and the idle timeout of one try."""

from __future__ import annotations

from osprotocol._definition.options import StepOptions
from osprotocol._foundation import debugger
from osprotocol._foundation.clock import US_PER_MS, Timer
from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.core.driver import Stall
from osprotocol._runtime.core.pools.running_steps import RunningStep

_LATE_US = 100 * US_PER_MS
"""A timer that fires later than this has waited for a blocked loop."""


class TryTimer:
    """Cancels the branch that waits for a step when one of its timeouts expires, unless the step returned in time."""

    def __init__(self, step: RunningStep, branch: Branch, options: StepOptions, stall: Stall) -> None:
        self._branch, self._blocked_s = branch, stall.blocked_s
        self._deadlines = [
            _Deadline(step, branch, timeout.ms, stall, is_idle=is_idle)
            for timeout, is_idle in ((options.timeout, False), (options.idle_timeout, True))
            if timeout is not None
        ]

    def start(self) -> None:
        """Start the timer, as the function starts."""
        self._blocked_s[self._branch] = 0.0
        for deadline in self._deadlines:
            deadline.start()

    def cancel(self) -> None:
        """Stop the timer, as the try has ended."""
        self._blocked_s.pop(self._branch, None)
        for deadline in self._deadlines:
            deadline.cancel()


class _Deadline:
    """One timeout of a try. An idle one counts from the step's last checkpoint or report of progress."""

    def __init__(self, step: RunningStep, branch: Branch, ms: int, stall: Stall, *, is_idle: bool) -> None:
        self._step, self._branch, self._blocked_s = step, branch, stall.blocked_s
        self._ms, self._is_idle = ms, is_idle
        self._clock = step.run.owner.clock
        self._timer: Timer | None = None
        self._since = 0
        self._may_extend = step.slots is None

    def start(self) -> None:
        self._count_from(self._clock.now())

    def cancel(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    @property
    def _due_at(self) -> int:
        return self._since + self._ms * US_PER_MS

    def _count_from(self, since: int) -> None:
        self._since, self._last_stop = since, debugger.last_stop()
        self._blocked_before_s = self._blocked_s[self._branch]
        self._timer = self._clock.call_at(self._due_at, self._fire)

    def _fire(self) -> None:
        step = self._step
        has_returned_in_time = step.returned_at is not None and step.returned_at <= self._due_at
        if has_returned_in_time or step.timeout_error is not None:
            return
        if debugger.is_stopped() or debugger.last_stop() != self._last_stop:
            self.start()  # a retry would execute the step a second time, beside the one at the breakpoint
        elif self._is_idle and step.active_at > self._since:
            self._may_extend = step.slots is None
            self._count_from(step.active_at)  # here, so that a save does not have to wake the event loop
        elif self._may_extend and self._has_waited_for_loop():
            self._may_extend = False  # an async step cannot return while the loop is blocked
            self.start()
        else:
            step.time_out(self._ms, is_idle=self._is_idle)
            assert self._branch.task is not None
            self._branch.task.cancel()

    def _has_waited_for_loop(self) -> bool:
        """Return whether other code has blocked the event loop past the deadline."""
        is_own_fault = (self._blocked_s[self._branch] - self._blocked_before_s) * 1_000 > self._ms / 2
        return not is_own_fault and self._clock.now() - self._due_at > _LATE_US
