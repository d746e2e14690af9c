"""Tracks the time that a cancelled run has for its cleanup, and excludes the waits that must not use it up.

A cancelled run gets one *period* (``graceful_timeout_ms``) to clean up, and is cut off at a deadline that is stored
with the run. Waiting for stopped work, for a free slot or for a step's retry is not the cleanup's fault, so
`Cancellation` uses this clock to postpone the deadline.

If the cancel finds the code already in a cleanup, such as a `finally` block, that code is *shielded* (see `shield.py`).
It gets a period of its own, and the period of the cancel's handlers follows.
"""

from __future__ import annotations

from osprotocol._foundation.clock import US_PER_MS, US_PER_S, Timer
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.policy import Policy, parse_policy
from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.core.scheduler import Scheduler
from osprotocol._runtime.core.write_buffer import WriteBuffer

NEVER_US = 365 * 86_400 * US_PER_S
"""One year, which stands for a wait without an end."""
_MAX_RETRY_DELAYS_US = 3_600 * US_PER_S
"""Under the default period, the retry delays of steps do not count as cleanup time until they add up to this."""


def _has_default_period(state: RunState) -> bool:
    """Return whether the run has the default cleanup period, and its program has not set that value explicitly."""
    equals_default = parse_policy(state.policy).graceful_timeout_ms == Policy().graceful_timeout_ms
    return equals_default and not state.has_own_cleanup_timeout


def _allowed_delays_us(state: RunState) -> int:
    """Return how much retry delay may extend the run's cleanup. A period that the program has set is not extended."""
    return _MAX_RETRY_DELAYS_US if _has_default_period(state) else 0


class CleanupClock:
    """Postpones the stored deadline of a run's cleanup, and times the period of shielded code.

    Attributes:
        period_us: the length of one cleanup period.
        shield_ends_at: when the cancel is raised in the shielded code; None unless `is_timing_shield`.
    """

    def __init__(self, scheduler: Scheduler, write_buffer: WriteBuffer) -> None:
        self._scheduler, self._write_buffer, self._claim = scheduler, write_buffer, write_buffer.claim
        self.period_us = parse_policy(write_buffer.claim.state.policy).graceful_timeout_ms * US_PER_MS
        self._delays_left_us = _allowed_delays_us(write_buffer.claim.state)
        self._delayed_until = 0
        """The end of the last retry delay that was excluded from the period."""
        self._restarted_at = 0
        """The instant from which `restart` last made the time count. It is far in the future while the clock is
        stopped."""
        self.shield_ends_at: int | None = None
        self._shield_timer: Timer | None = None

    @property
    def is_set_by_program(self) -> bool:
        """Whether the program has set ``graceful_timeout_ms`` for this run, instead of using the default."""
        return not _has_default_period(self._claim.state)

    @property
    def is_timing_shield(self) -> bool:
        """Whether the period of shielded code has begun and not ended.

        Unlike `StartBarrier.is_cancel_held_back`, this becomes false when the workflow's code ends, so that no timer
        outlasts the attempt.
        """
        return self.shield_ends_at is not None

    @property
    def is_stopped(self) -> bool:
        """Whether the last `restart` was for a wait without an end."""
        return self._restarted_at > self._claim.owner.clock.now() + NEVER_US // 2

    def stop(self) -> None:
        """Count no time until the next `restart`."""
        self.restart(self._claim.owner.clock.now() + NEVER_US)

    def deadline_after(self, since: int) -> int:
        """Return the deadline of a cleanup that began at `since`, allowing for restarts and retry delays.

        Use this while a `ctx.saga` is open, because the run has no stored deadline then.
        """
        return max(since, self._restarted_at, self._delayed_until) + self.period_us

    def begin_shield(self) -> None:
        """Start the period of the shielded code. Call `restart` afterward, to postpone the stored deadline too."""
        self._end_shield_at(self._claim.owner.clock.now() + self.period_us)

    def end_shield(self) -> None:
        """End the period of the shielded code, and forget the retry delays that extended it."""
        self._end_shield_at(None)
        self._delayed_until = 0

    def restart(self, until: int, abandoned_step: str | None = None) -> None:
        """Give the cleanup a full period again after a wait, and store the new deadline.

        Args:
            until: when the wait ends. An instant in the past, such as 0, begins the period now.
            abandoned_step: the name of a step whose thread is still executing and keeps the run's slot under a
                concurrency limit. The time then does not count until the next restart.
        """
        until = max(until, self._delayed_until)
        # The shielded code gets the new period. The stored deadline follows one period later, for the cancel's
        # handlers.
        if self.is_timing_shield:
            period_us = self.period_us if abandoned_step is None else NEVER_US
            until = max(until, self._claim.owner.clock.now()) + period_us
            self._end_shield_at(until)
        self._restarted_at = max(until, self._claim.owner.clock.now()) + (0 if abandoned_step is None else NEVER_US)
        self._write_buffer.send(c.AwaitStopped(self._claim.epoch, abandoned_step, until))

    def exclude_retry_delay(self, until: int) -> None:
        """Extend the current period by a step's retry delay that ends at `until`. Overlapping delays count once."""
        since = max(self._claim.owner.clock.now(), self._delayed_until)
        delay_us = min(until - since, self._delays_left_us)
        if delay_us <= 0:
            return
        self._delays_left_us -= delay_us
        self._delayed_until = since + delay_us
        if self.shield_ends_at is not None:
            self._end_shield_at(self.shield_ends_at + delay_us)
        self._write_buffer.send(c.ExtendCleanup(self._claim.epoch, delay_us))

    def end_of_wait_for(self, child: RunState, since: int) -> int:
        """Return until when to wait for a child run that was cancelled at `since`.

        That is the child's own deadline, but at most one period plus the retry delays that both runs allow. The result
        is 0 if the child has no deadline.
        """
        delays_us = min(_allowed_delays_us(self._claim.state), _allowed_delays_us(child))
        return min(child.cancel_deadline or 0, since + self.period_us + delays_us)

    def _end_shield_at(self, at: int | None) -> None:
        """Set `shield_ends_at`, and schedule a `pump` for that instant, which delivers the cancel. None clears both."""
        if self._shield_timer is not None:
            self._shield_timer.cancel()
        self.shield_ends_at = at
        self._shield_timer = None if at is None else self._claim.owner.clock.call_at(at, self._scheduler.pump)
