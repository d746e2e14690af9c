"""Tracks the time that a cancelled run has for its cleanup, and excludes the waits that must not use it up.

A cancelled run gets one *period* (``graceful_timeout_ms``) for its *handlers*: the code that runs once the cancel is
raised in the workflow. Some waits are not the cleanup's fault, so `Cancellation` (`cancellation.py`) reports them to
this clock. After a wait for stopped work or a free slot, a full period begins again (`restart`). The delay before a
step's retry is only added to the current period (`exclude_retry_delay`).

The clock ends nothing itself. It moves three deadlines, on which others act:

1. The *stored deadline*, `RunState.cancel_deadline`, at which the run is cut off. `cleanup_deadline` in
   `_lifecycle/completion.py` computes it, and lists when there is none. The clock moves it with two commands:
   `RestartCleanupDeadline` replaces it with ``max(until, now) + period``, and `ExtendCleanup` adds to it.
2. The *end of the shield*, `shield_ends_at`. If the cancel finds the code already in a cleanup, such as a `finally`
   block, that code is *shielded* (see `shield.py`): it gets a period of its own, and only then receives the cancel.
3. The *saga's deadline*, `deadline_after`. While a `ctx.saga` is open, the run has no stored deadline, because no timer
   may end the run before its undos. `operations/sagas/supervisor.py` enforces this deadline instead.

For example, with a period of 10 s and a cancel at 0 s that finds the code in a `finally` block:

    at    what happens                   calls                          end of the shield  stored deadline
    0 s   the cancel is held back        begin_shield(), restart(NOW)   10 s               20 s
    2 s   a step waits 3 s for a retry   exclude_retry_delay(5 s)       13 s               23 s
    6 s   the block ends                 end_shield(), restart(NOW)     none               16 s
    7 s   a step waits for a thread      stop()                         none               a year ahead
    9 s   the step gets the thread       restart(NOW)                   none               19 s
"""

from osprotocol._foundation.clock import US_PER_MS, US_PER_S, Timer
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.policy import Policy, parse_policy
from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.core.scheduler import Scheduler
from osprotocol._runtime.core.write_buffer import WriteBuffer

NEVER_US = 365 * 86_400 * US_PER_S
"""One year, which stands for a wait without a known end. It is a number because `RestartCleanupDeadline` needs an
instant."""
NOW = 0
"""An instant in the past. As the end of a wait, it means that the wait is over."""
_MAX_RETRY_DELAYS_US = 3_600 * US_PER_S
"""Under the default period, the retry delays of steps do not count as cleanup time until they add up to this."""


def _has_default_period(state: RunState) -> bool:
    """Return whether the run has the default cleanup period, and its program has not set that value explicitly."""
    # The stored policy looks the same whether the default value was set or left out, so a flag tells the two apart.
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
        self._scheduler = scheduler
        self._write_buffer = write_buffer
        self._claim = write_buffer.claim
        self.period_us = parse_policy(write_buffer.claim.state.policy).graceful_timeout_ms * US_PER_MS
        self._delays_left_us = _allowed_delays_us(write_buffer.claim.state)
        """How much more retry delay may be excluded. The shielded code and the cancel's handlers share this amount."""
        self._delayed_until = NOW
        """The end of the last retry delay that was excluded. No time counts before this instant."""
        self._period_begins_at = NOW
        """When the period of the cancel's handlers begins, according to the last `restart`."""
        self.shield_ends_at: int | None = None
        self._shield_timer: Timer | None = None

    @property
    def is_set_by_program(self) -> bool:
        """Whether the program has set ``graceful_timeout_ms`` for this run, instead of using the default."""
        return not _has_default_period(self._claim.state)

    @property
    def is_timing_shield(self) -> bool:
        """Whether the period of shielded code has begun and not ended.

        This becomes false when the workflow's code ends, so that no timer outlasts the attempt. The similar
        `StartBarrier.is_cancel_held_back` stays true then.
        """
        return self.shield_ends_at is not None

    @property
    def is_stopped(self) -> bool:
        """Whether no time counts until the next `restart`: after `stop`, or a `restart` with an abandoned step."""
        # Both put the beginning of the period `NEVER_US` ahead. Compare with half of that, since time has passed.
        return self._period_begins_at > self._claim.owner.clock.now() + NEVER_US // 2

    def stop(self) -> None:
        """Count no time until the next `restart`, by reporting a wait that ends in a year."""
        self.restart(self._claim.owner.clock.now() + NEVER_US)

    def deadline_after(self, since: int) -> int:
        """Return the saga's deadline for a cleanup that began at `since`.

        That is one period after the latest of `since`, the last restart, and the end of the last retry delay. So a
        retry delay gives a saga a full new period, whereas it extends the other two deadlines only by its own length.
        """
        return max(since, self._period_begins_at, self._delayed_until) + self.period_us

    def begin_shield(self) -> None:
        """Start the period of the shielded code.

        Call `restart` next, with the current waits. It moves the shield behind those waits, and the stored deadline
        behind the shield.
        """
        self._end_shield_at(self._claim.owner.clock.now() + self.period_us)

    def end_shield(self) -> None:
        """End the period of the shielded code. If the run continues, call `restart` next, for the cancel's handlers."""
        self._end_shield_at(None)
        # The cancel interrupts a retry delay that is under way, so nothing waits for its end.
        self._delayed_until = NOW

    def restart(self, until: int, abandoned_step: str | None = None) -> None:
        """Give the cleanup a full period again after a wait, and replace the stored deadline.

        Args:
            until: when the wait ends. An instant in the past, such as `NOW`, begins the period at once.
            abandoned_step: the name of a step whose thread is still executing and keeps the run's slot under a
                concurrency limit. The run then shows that name, and has no stored deadline until the next restart.
        """
        waits_for_thread = abandoned_step is not None
        wait_ends_at = max(until, self._delayed_until)
        if self.is_timing_shield:
            # The shielded code gets the new period first, and the cancel's handlers get theirs after it.
            shield_us = NEVER_US if waits_for_thread else self.period_us
            handlers_begin_at = max(wait_ends_at, self._claim.owner.clock.now()) + shield_us
            self._end_shield_at(handlers_begin_at)
        else:
            handlers_begin_at = wait_ends_at
        self._period_begins_at = max(handlers_begin_at, self._claim.owner.clock.now())
        if waits_for_thread:
            # Stop the clock in memory too. With a shield this is a second year, which means the same as one.
            self._period_begins_at += NEVER_US
        self._write_buffer.send(
            # The store treats an instant in the past as now, so `until` needs no lower bound.
            c.RestartCleanupDeadline(self._claim.epoch, step=abandoned_step, until=handlers_begin_at)
        )

    def exclude_retry_delay(self, until: int) -> None:
        """Postpone the stored deadline and the end of the shield by a step's retry delay that ends at `until`."""
        # Overlapping delays count once, so skip the part that an earlier delay has covered.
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

        That is the child's own deadline, but at most one period after `since`. If both runs allow retry delays, that
        bound is longer by the smaller allowance. The result is `NOW` if the child has no deadline.
        """
        delays_us = min(_allowed_delays_us(self._claim.state), _allowed_delays_us(child))
        return min(child.cancel_deadline or NOW, since + self.period_us + delays_us)

    def _end_shield_at(self, at: int | None) -> None:
        """Set `shield_ends_at`, and schedule a `pump` for that instant, which delivers the cancel. None clears both."""
        if self._shield_timer is not None:
            self._shield_timer.cancel()
        self.shield_ends_at = at
        self._shield_timer = None if at is None else self._claim.owner.clock.call_at(at, self._scheduler.pump)
