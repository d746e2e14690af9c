"""Warns when a test has frozen `ctx.now()` with freezegun or time-machine, and the workflow waits for time to pass.

A loop such as ``while ctx.now() < deadline: await ctx.sleep(1)`` never ends under a frozen clock. The test would hang
without any sign of the cause, so the run's log gets a warning with the fix.
"""

from osprotocol._foundation.clock import frozen_now
from osprotocol._runtime.core.claim import Claim

_WARNING = (
    "ctx.now() is frozen, and has returned the same time after a wait, so a loop that waits for a deadline never ends; "
    "pass tick=True to freeze_time or time_machine.travel, or use the osp fixture, whose virtual clock skips waits"
)


class FrozenNowCheck:
    """Detects that `ctx.now()` returns the same frozen time before and after a wait, within one pass.

    `context.py` calls `note_wait` and `note_time` as the workflow's code calls the operations.
    """

    __slots__ = ("_has_waited", "_previous_instant")

    def __init__(self) -> None:
        self._previous_instant: int | None = None
        self._has_waited = False

    def note_wait(self) -> None:
        """Note that the workflow sleeps, or waits for a person or a message."""
        self._has_waited = True

    def note_time(self, claim: Claim, instant: int) -> None:
        """Note a result of `ctx.now()`, in microseconds, and warn if the frozen time has not moved across a wait."""
        has_repeated = self._has_waited and instant == self._previous_instant
        # `frozen_now` is the time that freezegun or time-machine shows, and None if neither is active.
        if has_repeated and instant == frozen_now(claim.owner.clock):
            claim.warn_once(_WARNING)
        self._previous_instant = instant
        self._has_waited = False
