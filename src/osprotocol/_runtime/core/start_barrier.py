"""`StartBarrier`: may this branch start something new? The reasons to hold an attempt are one set.

The barrier also knows whether the run's cancel has yet to reach the code. `Cancellation` takes it through these
stages, and every other part asks the barrier:

    stage                              is_cancel_pending  is_cancel_held_back  which branches may start something
    the run is not cancelling          False              False                all
    the cancel waits for its turn      True               False                none
    the cancel waits for a cleanup     True               True                 those that the `shield` covers
    the code has received the cancel   False              False                all: whatever they start is cleanup
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Literal, Protocol, TypeAlias, get_args

from osprotocol._lifecycle.holds import Hold, hold_on
from osprotocol._lifecycle.transition import is_out_of_time
from osprotocol._runtime.core.branches import Branch, Wait
from osprotocol._runtime.core.pacing import FEW
from osprotocol._runtime.core.scheduler import Scheduler
from osprotocol._runtime.replay.cursor import ReplayCursor

Reason: TypeAlias = Hold | Literal["shutdown", "cancel", "spreading", "mismatch", "check", "interrupt", "halt"]
"""Beside the holds of the run itself: its worker stops; its cancel is not delivered yet; a cancel spreads among the
tasks of a `ctx.host`; its code does not fit the journal; it is only replayed, for `osp check`; `osp run` asks
what to do after Ctrl-C; it ends as soon as the undos of its sagas have run."""
_PAUSES = frozenset((*get_args(Hold), "shutdown"))
_ONLY_STOP_STARTS = frozenset(("queue", "shutdown"))
"""In a paused queue or a stopping worker, a run may end if it needs no further step."""
_NONE: frozenset[Reason] = frozenset()
QUIET_ROUNDS = 25
"""An outcome spreads between tasks within a few loop iterations, however busy the machine is."""


class CancelShield(Protocol):
    """The cleanup for which a run's cancel is held back; see `shield.py`."""

    def covers(self, branch: Branch) -> bool:
        """Return whether the current operation of a branch is part of a cleanup."""

    def is_needed(self) -> bool:
        """Return whether some cleanup can get further in the time that is left."""


class StartBarrier:
    """Keeps branches from starting anything while the attempt is held, or replays.

    Attributes:
        holds: nothing starts unless it is empty.
        is_paused: one of them may last, so new outcomes are not delivered either, and the run can be parked.
        waiting: the branches at the gate.
        is_cancel_pending: the run is cancelling, and its code has yet to receive the cancel.
        shield: the cleanup that the pending cancel waits for; None unless the cancel is held back.
    """

    is_cancel_pending = False
    shield: CancelShield | None = None
    _waiting_for_cancel: list[Wait]  # the branches that the shield does not cover; set with the shield
    _barred: dict[Callable[[Branch], bool], list[Wait]] | None = None

    def __init__(self, scheduler: Scheduler, cursor: ReplayCursor) -> None:
        self.scheduler, self._claim, self._cursor = scheduler, scheduler.claim, cursor
        self._stored, self._spreading = hold_on(self._claim.state), 0
        self.holds = _NONE if self._stored is None else _NONE | {self._stored}
        self.is_paused = self._stored is not None
        self.waiting: list[Wait] | None = None
        if self._claim.state.due_at is not None:
            self.update()

    def hold(self, reason: Reason, applies: bool = True) -> None:
        """Add a reason, or remove it if it no longer `applies`."""
        self.holds = self.holds | {reason} if applies else self.holds - {reason}
        self.is_paused = not _PAUSES.isdisjoint(self.holds)
        self.is_cancel_pending = "cancel" in self.holds

    def update(self) -> None:
        """Apply the hold that the run's state has now, or that of a timeout which its worker has yet to record."""
        state = self._claim.state
        before, self._stored = self._stored, hold_on(state)
        if self._stored is None and state.due_at is not None and is_out_of_time(state, self._claim.owner.clock.now()):
            self._stored = "timeout"
        if self._stored == "timeout" and self.is_halted:
            self._stored = None  # the undos outlast it
        if before is not None:
            self.hold(before, applies=False)
        if self._stored is not None:
            self.hold(self._stored)
        if "interrupt" in self.holds:
            self.set_interrupted(True)

    def halt(self) -> None:
        """From now on, let only the branches pass that run undos."""
        self.hold("halt")
        self.update()

    @property
    def is_halted(self) -> bool:
        """See `halt`."""
        return "halt" in self.holds

    def _is_shut_out(self, branch: Branch) -> bool:
        return self.is_halted and not branch.rolls_back

    def set_interrupted(self, is_interrupted: bool) -> None:
        """Hold the run after Ctrl-C, or let it continue. The cleanup of a cancel is not held: it has a deadline."""
        self.hold("interrupt", is_interrupted and self._claim.state.cancel != "cancelling")

    def let_cancel_spread(self, then: Callable[[], None] = lambda: None) -> None:
        """Let nothing start, and deliver nothing, while a cancel spreads from task to task."""

        def count_down(rounds: int) -> None:
            if rounds:
                self.scheduler.loop.call_soon(count_down, rounds - 1)
                return
            then()
            self._spreading -= 1
            self.hold("spreading", self._spreading > 0)
            self.scheduler.pump()

        self._spreading += 1
        self.hold("spreading")
        count_down(QUIET_ROUNDS)

    def is_blocked(self, branch: Branch) -> bool:
        """Return whether the branch may start nothing now, even if everything is committed."""
        if self.holds and (not self.is_open or self._awaits_cancel(branch) or self._is_shut_out(branch)):
            return True
        if self._claim.is_over or not self._cursor.is_caught_up:
            return True
        if self._barred and self._waits_at_bar(branch) is not None:
            return True
        return branch.group is not None and (branch.is_stopped or branch.may_be_stopped)

    def bar(self, includes: Callable[[Branch], bool]) -> None:
        """Let some branches start nothing until `unbar`, while the others go on. They are not `waiting` meanwhile."""
        self._barred = {**(self._barred or {}), includes: []}

    def unbar(self, includes: Callable[[Branch], bool]) -> None:
        """End a `bar`, and let its branches check the gate again."""
        assert self._barred is not None
        for wait in self._barred.pop(includes):
            self.scheduler.resolve(wait)

    def _waits_at_bar(self, branch: Branch) -> list[Wait] | None:
        """Return the waits at the first bar that includes a branch; None if no bar does."""
        return next((waits for includes, waits in (self._barred or {}).items() if includes(branch)), None)

    @property
    def is_open(self) -> bool:
        """Whether the holds let any branch pass."""
        holds = self.holds and self.holds - {"halt"}
        return not holds or (self.is_cancel_held_back and holds == {"cancel"})

    @property
    def is_cancel_held_back(self) -> bool:
        """Whether the pending cancel waits for a cleanup that the code had already reached.

        This stays true if the code ends during that cleanup, and so never receives the cancel.
        """
        return self.shield is not None

    def hold_back_cancel(self, shield: CancelShield) -> None:
        """Let the branches that a shield covers pass the pending cancel. The others are not `waiting` meanwhile."""
        self.shield = shield
        self._waiting_for_cancel = []

    def stop_holding_back_cancel(self) -> None:
        """Treat all branches alike again. Those that the shield did not cover go to the front of the queue."""
        self.shield = None
        self.waiting = [*self._waiting_for_cancel, *(self.waiting or ())]

    def _awaits_cancel(self, branch: Branch) -> bool:
        """Return whether the cancel is held back for the cleanup of other branches than this one."""
        return self.shield is not None and not self.shield.covers(branch)

    @property
    def lets_finish(self) -> bool:
        """Whether code may see the outcome of its step in spite of the holds, so that its run can end."""
        return self.holds <= _ONLY_STOP_STARTS and not self.waiting

    def enqueue(self, branch: Branch | None = None) -> Wait:
        """Return a wait that `admit` resolves."""
        if branch is not None and self._is_shut_out(branch):
            return Wait()  # never admitted
        if branch is not None and self._awaits_cancel(branch):
            self._waiting_for_cancel.append(Wait())
            return self._waiting_for_cancel[-1]
        if branch is not None and (barred := self._waits_at_bar(branch)) is not None:
            barred.append(Wait())
            return barred[-1]
        self.waiting = self.waiting or []
        self.waiting.append(Wait())
        return self.waiting[-1]

    def admit(self) -> None:
        """Resume the waiting branches, in order."""
        scheduler, waits, self.waiting = self.scheduler, self.waiting or (), None
        if len(waits) > FEW and self._cursor.history.recorded:
            scheduler.pace(partial(scheduler.resolve, wait) for wait in waits)
        else:
            for wait in waits:
                scheduler.resolve(wait)
