"""`CleanupClock`: the time that a cancelled run has for its cleanup, and the waits that do not use it up."""

from __future__ import annotations

from osprotocol._foundation.clock import US_PER_MS, US_PER_S, Timer
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.policy import Policy, parse_policy
from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.core.scheduler import Scheduler
from osprotocol._runtime.core.write_buffer import WriteBuffer

NEVER_US = 365 * 86_400 * US_PER_S
_RETRY_DELAYS_US = 3_600 * US_PER_S
"""Under the default limit, the retry delays of steps do not count until they add up to this."""


def _has_default_limit(state: RunState) -> bool:
    has_ten_seconds = parse_policy(state.policy).graceful_timeout_ms == Policy().graceful_timeout_ms
    return has_ten_seconds and not state.has_own_cleanup_timeout


def _allowed_delays_us(state: RunState) -> int:
    return _RETRY_DELAYS_US if _has_default_limit(state) else 0


class CleanupClock:
    """Moves the stored deadline, at which the run ends. A `Shield` has one period before that of the handlers.

    Attributes:
        shield_ends_at: when the cancel is raised in shielded code; None unless `is_timing_shield`.
    """

    def __init__(self, scheduler: Scheduler, write_buffer: WriteBuffer) -> None:
        self._scheduler, self._write_buffer, self._claim = scheduler, write_buffer, write_buffer.claim
        self.period_us = parse_policy(write_buffer.claim.state.policy).graceful_timeout_ms * US_PER_MS
        self._delays_left_us = _allowed_delays_us(write_buffer.claim.state)
        self._delayed_until = 0
        self._restarted_at = 0
        self.shield_ends_at: int | None = None
        self._alarm: Timer | None = None

    @property
    def is_set_by_program(self) -> bool:
        """Whether the run has a ``graceful_timeout_ms`` of its own."""
        return not _has_default_limit(self._claim.state)

    @property
    def is_timing_shield(self) -> bool:
        """Whether the period of shielded code has begun and not ended.

        Unlike `StartBarrier.is_cancel_held_back`, this ends with the workflow's code, so that no alarm outlasts the attempt.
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
        """Return when the time is up for a cleanup that has no stored deadline, because a `ctx.saga` is open."""
        return max(since, self._restarted_at, self._delayed_until) + self.period_us

    def begin_shield(self) -> None:
        """Start the period of the shielded code. `restart` stores that."""
        self._end_shield_at(self._claim.owner.clock.now() + self.period_us)

    def end_shield(self) -> None:
        """End that period, with the retry delays in it."""
        self._end_shield_at(None)
        self._delayed_until = 0

    def restart(self, until: int, abandoned_step: str | None = None) -> None:
        """Begin the current period again after a wait, which has no end while a step's thread keeps the run's slot."""
        until = max(until, self._delayed_until)
        if self.is_timing_shield:
            period_us = self.period_us if abandoned_step is None else NEVER_US
            until = max(until, self._claim.owner.clock.now()) + period_us
            self._end_shield_at(until)
        self._restarted_at = max(until, self._claim.owner.clock.now()) + (0 if abandoned_step is None else NEVER_US)
        self._write_buffer.send(c.AwaitStopped(self._claim.epoch, abandoned_step, until))

    def exclude_retry_delay(self, until: int) -> None:
        """Extend the current period by a step's retry delay. Delays that overlap are added once."""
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
        """Return until when to wait for a cancelled child run, whose retry delays do not count here either."""
        delays_us = min(_allowed_delays_us(self._claim.state), _allowed_delays_us(child))
        return min(child.cancel_deadline or 0, since + self.period_us + delays_us)

    def _end_shield_at(self, at: int | None) -> None:
        if self._alarm is not None:
            self._alarm.cancel()
        self.shield_ends_at = at
        self._alarm = None if at is None else self._claim.owner.clock.call_at(at, self._scheduler.pump)
