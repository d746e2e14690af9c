"""Decides whether a branch may start something new, and queues the branches that may not.

Nothing new may start during a replay, or while the attempt has a *hold*: a reason such as a pause, a stopping worker or
a cancel that the code has yet to receive. Several holds can apply at once, so they form a set. `Attempt.pass_boundary`
checks `is_blocked` and calls `enqueue`, and `Attempt.pump` calls `admit` once the barrier is open.

The barrier also knows whether the run's cancel has reached the code. `Cancellation` moves it through these stages, and
every other part reads them from the barrier:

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

from osprotocol._lifecycle.holds import Hold, hold_reason_of
from osprotocol._lifecycle.transition import is_out_of_time
from osprotocol._runtime.core.branches import Branch, Wait
from osprotocol._runtime.core.pacing import MIN_BATCH_SIZE
from osprotocol._runtime.core.scheduler import Scheduler
from osprotocol._runtime.replay.cursor import ReplayCursor

Reason: TypeAlias = Hold | Literal["shutdown", "cancel", "spreading", "mismatch", "check", "interrupt", "halt"]
"""A reason to hold an attempt: a `Hold` of the run itself, or one of these.

- ``shutdown``: the worker is stopping.
- ``cancel``: the code has yet to receive the run's cancel.
- ``spreading``: a cancel or an outcome is passing between the tasks of a `ctx.host`.
- ``mismatch``: the code does not match the journal.
- ``check``: the attempt is a replay check, which must have no effects.
- ``interrupt``: `osp run` is asking the user what to do after Ctrl-C.
- ``halt``: the attempt ends as soon as the undos of its sagas have run.
"""
_PAUSING_HOLDS = frozenset((*get_args(Hold), "shutdown"))
"""The holds that may last long. They also keep new outcomes from being delivered, and let the run be parked."""
_START_ONLY_HOLDS = frozenset(("queue", "shutdown"))
"""The holds under which a run may still end, if it needs no further step: a paused queue and a stopping worker."""
_NO_HOLDS: frozenset[Reason] = frozenset()
SETTLE_ITERATIONS = 25
"""How many loop iterations the tasks of a `ctx.host` get to pass an outcome or a cancel on to each other.

The bound is in iterations and not in time, so it holds however busy the machine is.
"""


class CancelShield(Protocol):
    """What the barrier needs to know of the cleanup for which a run's cancel is held back; see `shield.py`."""

    def covers(self, branch: Branch) -> bool:
        """Return whether the current operation of a branch is part of a cleanup."""

    def is_needed(self) -> bool:
        """Return whether some cleanup can still make progress in the time that is left."""


class StartBarrier:
    """Keeps branches from starting anything while the attempt is held or is replaying.

    Attributes:
        holds: the reasons why nothing may start. `is_open` has the exceptions.
        is_paused: one of the holds may last long, so new outcomes are not delivered either, and the run can be parked.
        waiting: the waits of the branches that `admit` resumes, in order; None or empty if there are none.
        is_cancel_pending: the run is cancelling, and its code has yet to receive the cancel.
        shield: the cleanup that the pending cancel waits for; None unless the cancel is held back.
    """

    is_cancel_pending = False
    shield: CancelShield | None = None
    _waiting_for_cancel: list[Wait]  # The waits of the branches that the shield does not cover. Set with `shield`.
    _waits_by_predicate: dict[Callable[[Branch], bool], list[Wait]] | None = None
    """For each predicate that was passed to `block_matching`, the waits of the branches that it blocks."""

    def __init__(self, scheduler: Scheduler, cursor: ReplayCursor) -> None:
        self.scheduler, self._claim, self._cursor = scheduler, scheduler.claim, cursor
        # `_state_hold` is the hold that comes from the run's state. `_spreading` counts the calls of
        # `let_hosted_tasks_settle` that are still counting down.
        self._state_hold, self._spreading = hold_reason_of(self._claim.state), 0
        self.holds = _NO_HOLDS if self._state_hold is None else _NO_HOLDS | {self._state_hold}
        self.is_paused = self._state_hold is not None
        self.waiting: list[Wait] | None = None
        # The run may already be out of time.
        if self._claim.state.due_at is not None:
            self.update()

    def hold(self, reason: Reason, applies: bool = True) -> None:
        """Add a reason to the `holds`, or remove it if `applies` is false."""
        self.holds = self.holds | {reason} if applies else self.holds - {reason}
        self.is_paused = not _PAUSING_HOLDS.isdisjoint(self.holds)
        self.is_cancel_pending = "cancel" in self.holds

    def update(self) -> None:
        """Replace the hold that comes from the run's state, after that state has changed.

        A timeout holds the attempt as soon as it is due, even before the worker has recorded it.
        """
        state = self._claim.state
        previous_hold, self._state_hold = self._state_hold, hold_reason_of(state)
        if (
            self._state_hold is None
            and state.due_at is not None
            and is_out_of_time(state, self._claim.owner.clock.now())
        ):
            self._state_hold = "timeout"
        if self._state_hold == "timeout" and self.is_halted:
            self._state_hold = None  # The undos of a halted attempt must run in spite of the timeout.
        if previous_hold is not None:
            self.hold(previous_hold, applies=False)
        if self._state_hold is not None:
            self.hold(self._state_hold)
        # Check the hold again, because it ends once the run is cancelling.
        if "interrupt" in self.holds:
            self.set_interrupted(True)

    def halt(self) -> None:
        """Block all branches for the rest of the attempt, except those that run the undos of a saga."""
        self.hold("halt")
        self.update()

    @property
    def is_halted(self) -> bool:
        """Whether only the branches that run the undos of a saga may still start anything."""
        return "halt" in self.holds

    def _is_blocked_by_halt(self, branch: Branch) -> bool:
        return self.is_halted and not branch.rolls_back

    def set_interrupted(self, is_interrupted: bool) -> None:
        """Hold the run after Ctrl-C, or let it continue.

        A run that is cancelling is not held, because its cleanup has a deadline.
        """
        self.hold("interrupt", is_interrupted and self._claim.state.cancel != "cancelling")

    def let_hosted_tasks_settle(self, then: Callable[[], None] = lambda: None) -> None:
        """Start and deliver nothing for `SETTLE_ITERATIONS` loop iterations, and then call `then`.

        The tasks of a `ctx.host` are not branches, so the scheduler cannot see when they have all reacted to a cancel
        or an outcome. This hold gives them the time. Calls may overlap, and the hold ends with the last one.
        """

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
        count_down(SETTLE_ITERATIONS)

    def is_blocked(self, branch: Branch) -> bool:
        """Return whether a branch may start nothing now, even if all earlier writes are committed."""
        if self.holds and (not self.is_open or self._awaits_cancel(branch) or self._is_blocked_by_halt(branch)):
            return True
        if self._claim.is_over or not self._cursor.is_caught_up:
            return True
        if self._waits_by_predicate and self._predicate_waits_for(branch) is not None:
            return True
        # After a sibling's failure is recorded, nothing may start, even before that failure has stopped the group.
        return branch.group is not None and (branch.is_stopped or branch.may_be_stopped)

    def block_matching(self, includes: Callable[[Branch], bool]) -> None:
        """Block the branches for which a predicate is true until `unblock_matching`, while the other branches continue.

        The blocked branches are not among the `waiting` ones, so `admit` does not resume them.
        """
        self._waits_by_predicate = {**(self._waits_by_predicate or {}), includes: []}

    def unblock_matching(self, includes: Callable[[Branch], bool]) -> None:
        """Remove a predicate of `block_matching`, and resume its branches, which check the barrier again."""
        assert self._waits_by_predicate is not None
        for wait in self._waits_by_predicate.pop(includes):
            self.scheduler.resolve(wait)

    def _predicate_waits_for(self, branch: Branch) -> list[Wait] | None:
        """Return the list of waits of the first `block_matching` predicate that blocks a branch; None if none does."""
        return next((waits for includes, waits in (self._waits_by_predicate or {}).items() if includes(branch)), None)

    @property
    def is_open(self) -> bool:
        """Whether the holds let at least some branches pass.

        A halt lets undos pass, and a cancel that is held back lets the shielded cleanup pass. `is_blocked` decides for
        a particular branch.
        """
        holds = self.holds and self.holds - {"halt"}
        return not holds or (self.is_cancel_held_back and holds == {"cancel"})

    @property
    def is_cancel_held_back(self) -> bool:
        """Whether the pending cancel waits for a cleanup that the code had already reached.

        This stays true if the code ends during that cleanup, and so never receives the cancel.
        """
        return self.shield is not None

    def hold_back_cancel(self, shield: CancelShield) -> None:
        """Let the branches that a shield covers start operations in spite of the pending cancel.

        The other branches are queued apart from the `waiting` ones, until `stop_holding_back_cancel`.
        """
        self.shield = shield
        self._waiting_for_cancel = []

    def stop_holding_back_cancel(self) -> None:
        """Remove the shield. The branches that it did not cover move to the front of the queue."""
        self.shield = None
        self.waiting = [*self._waiting_for_cancel, *(self.waiting or ())]

    def _awaits_cancel(self, branch: Branch) -> bool:
        """Return whether the cancel is held back for a cleanup that this branch is not part of."""
        return self.shield is not None and not self.shield.covers(branch)

    @property
    def lets_finish(self) -> bool:
        """Whether the code may receive the outcome of its step in spite of the holds, so that the run can end."""
        return self.holds <= _START_ONLY_HOLDS and not self.waiting

    def enqueue(self, branch: Branch | None = None) -> Wait:
        """Queue a blocked branch, and return the wait to suspend it on.

        The queue depends on what blocks the branch. Without a `branch`, the wait always joins those that `admit`
        resolves.
        """
        if branch is not None and self._is_blocked_by_halt(branch):
            return Wait()  # Nothing resolves this wait, because a halt never ends.
        if branch is not None and self._awaits_cancel(branch):
            self._waiting_for_cancel.append(Wait())
            return self._waiting_for_cancel[-1]
        if branch is not None and (barred := self._predicate_waits_for(branch)) is not None:
            barred.append(Wait())
            return barred[-1]
        self.waiting = self.waiting or []
        self.waiting.append(Wait())
        return self.waiting[-1]

    def admit(self) -> None:
        """Resume the `waiting` branches in order. Each of them has to check the barrier again."""
        scheduler, waits, self.waiting = self.scheduler, self.waiting or (), None
        # A replay may leave thousands of branches here. Resume them in batches, to keep the event loop responsive.
        if len(waits) > MIN_BATCH_SIZE and self._cursor.history.recorded:
            scheduler.pace(partial(scheduler.resolve, wait) for wait in waits)
        else:
            for wait in waits:
                scheduler.resolve(wait)
