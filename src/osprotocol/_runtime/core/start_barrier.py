"""Decides whether a branch may start something new, and queues the branches that may not.

Nothing new may start during a replay, or while the attempt has a *hold*: a reason such as a pause, a stopping worker or
a cancel that the code has yet to receive. Several holds can apply at once, so they form a set. `Attempt.pass_boundary`
checks `is_blocked` and calls `enqueue`, and `Attempt.pump` calls `admit` once the barrier is open.

A *halt* is the hold that never ends: only the undos of sagas still run, and then the attempt ends. A *cleanup* is code
such as a `finally` block, for which a cancel may be held back (`shield.py`).

A blocked branch waits in one of these places. When it is resumed, it checks the barrier again.

    what blocks the branch                    where it waits          what resumes it
    a halt                                    nowhere                 nothing
    a cancel that waits for another cleanup   `_waiting_for_cancel`   `stop_holding_back_cancel`, and then `admit`
    a predicate of `block_matching`           `_waits_by_predicate`   `unblock_matching`
    anything else                             `waiting`               `admit`

`RunScope` sets the holds ``cancel`` and ``halt`` and the `shield` from its state (`scopes.py`):

    state                              which branches may start something
    `OPEN`, `CANCELLED`                all
    `CANCEL_DUE`                       none
    `CANCEL_HELD_BACK`                 those that the `shield` covers
    `STOPPED`, also if cancelled       those that run undos
"""

from collections.abc import Callable
from functools import partial
from typing import Literal, Protocol, TypeAlias, get_args

from osprotocol._lifecycle.holds import Hold, hold_reason_of
from osprotocol._lifecycle.transition import is_out_of_time
from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.core.pacing import MIN_BATCH_SIZE
from osprotocol._runtime.core.scheduler import Scheduler
from osprotocol._runtime.core.waits import Wait
from osprotocol._runtime.replay.cursor import ReplayCursor

HoldReason: TypeAlias = Hold | Literal["shutdown", "cancel", "spreading", "mismatch", "check", "interrupt", "halt"]
"""A reason to hold an attempt.

`Hold` (`_lifecycle/holds.py`) has the reasons of the run itself. `update` derives the first three from the run's state:

- ``pause``: the run is paused.
- ``request``: an open request holds the whole run, such as one for attention.
- ``timeout``: the run is out of time.
- ``queue``: the run's queue or workflow is paused. The worker sets this hold.
- ``expiry``: applies only before a claim, and so never to an attempt.

The other reasons exist only in this worker:

- ``shutdown``: the run has to leave the worker, which is stopping or has too many hanging threads.
- ``cancel``: the code has yet to receive the run's cancel.
- ``spreading``: a cancel or an outcome is passing between the tasks of a `ctx.host`; see `let_hosted_tasks_settle`.
- ``mismatch``: the code does not match the journal.
- ``check``: the attempt is a replay check, which must have no effects.
- ``interrupt``: `osp run` is asking the user what to do after Ctrl-C.
- ``halt``: the attempt ends as soon as the undos of its sagas have run.

A new reason blocks every branch, including undos and cleanups, unless `is_open` exempts it. Decide whether it belongs
in the two sets below, and in the tests of `holds` in `eviction.py`, which choose how a held run leaves the worker.
"""
_PAUSING_HOLDS = frozenset((*get_args(Hold), "shutdown"))
"""The holds that may last long. They also keep new outcomes from being delivered, and let the run be parked."""
_HOLDS_THAT_LET_FINISH = frozenset(("queue", "shutdown"))
"""The holds under which a run may still end, if it needs no further step: a paused queue and a stopping worker."""
_NO_HOLDS: frozenset[HoldReason] = frozenset()
SETTLE_ITERATIONS = 25
"""How many loop iterations the tasks of a `ctx.host` get to pass an outcome or a cancel on to each other.

The bound is in iterations and not in time, so it holds however busy the machine is.
"""


class CancelShield(Protocol):
    """The cleanup for which a run's cancel is held back; see `shield.py`.

    The barrier asks `covers`. `Attempt` asks `is_needed`, to decide when to deliver the cancel.
    """

    def covers(self, branch: Branch) -> bool:
        """Return whether the current operation of a branch is part of a cleanup."""

    def is_needed(self) -> bool:
        """Return whether some cleanup can still make progress."""


class StartBarrier:
    """Keeps branches from starting anything while the attempt is held or is replaying.

    Attributes:
        holds: the reasons why nothing may start. `is_open` has the exceptions.
        is_paused: one of the `_PAUSING_HOLDS` applies, which need not be a pause. New outcomes are then not delivered
            either, and the run can be parked.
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
        self._state_hold = hold_reason_of(self._claim.state)  # The hold that comes from the run's state, if any.
        self._spreading = 0  # How many calls of `let_hosted_tasks_settle` are still counting down.
        self.holds = _NO_HOLDS if self._state_hold is None else _NO_HOLDS | {self._state_hold}
        self.is_paused = self._state_hold is not None
        self.waiting: list[Wait] | None = None
        # The lines above are a cheap form of `update`. Only a run with a deadline may also be out of time already.
        if self._claim.state.due_at is not None:
            self.update()

    def hold(self, reason: HoldReason, applies: bool = True) -> None:
        """Add a reason to the `holds`, or remove it if `applies` is false.

        This resumes no branch. After removing a reason, make sure that `Scheduler.pump` is called.
        """
        self.holds = self.holds | {reason} if applies else self.holds - {reason}
        self.is_paused = not _PAUSING_HOLDS.isdisjoint(self.holds)
        self.is_cancel_pending = "cancel" in self.holds

    def update(self) -> None:
        """Replace the hold that comes from the run's state, after that state has changed.

        A timeout holds the attempt as soon as it is due, even before the worker has recorded it.
        """
        # `hold_reason_of` sees only a recorded timeout. The second test finds one that is due.
        state = self._claim.state
        previous_hold = self._state_hold
        self._state_hold = hold_reason_of(state)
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
        if "interrupt" in self.holds and self._claim.state.cancel == "cancelling":
            self.hold("interrupt", applies=False)  # See `set_interrupted`.

    def halt(self) -> None:
        """Block all branches for the rest of the attempt, except those that run the undos of a saga."""
        self.hold("halt")
        self.update()

    @property
    def is_halted(self) -> bool:
        """Whether only the branches that run the undos of a saga may still start anything."""
        return "halt" in self.holds

    def _is_blocked_by_halt(self, branch: Branch) -> bool:
        """Return whether the attempt is halted, and the branch is not the one that runs a saga's undos."""
        return self.is_halted and not branch.rolls_back

    def set_interrupted(self, is_interrupted: bool) -> None:
        """Hold the run after Ctrl-C, or let it continue.

        A run that is cancelling is not held, so that its cleanup finishes.
        """
        self.hold("interrupt", is_interrupted and self._claim.state.cancel != "cancelling")

    def let_hosted_tasks_settle(self, then: Callable[[], None] = lambda: None) -> None:
        """Start and deliver nothing for `SETTLE_ITERATIONS` loop iterations, and then call `then`.

        The tasks of a `ctx.host` are not branches, so the scheduler cannot see when they have all reacted to a cancel
        or an outcome. This hold gives them the time. Calls may overlap, and the hold ends with the last one.
        """

        def count_down(iterations_left: int) -> None:
            if iterations_left:
                self.scheduler.loop.call_soon(count_down, iterations_left - 1)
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
        # Every step gets here, so the attempts without holds skip the three calls.
        if self.holds and (not self.is_open or self._awaits_cancel(branch) or self._is_blocked_by_halt(branch)):
            return True
        # The run has left this worker, or the replay is not over.
        if self._claim.is_over or not self._cursor.is_caught_up:
            return True
        if self._waits_by_predicate and self._predicate_waits_for(branch) is not None:
            return True
        # Only the root has no group. `is_stopped` means that a sibling has failed or won a race, and `may_be_stopped`
        # that such a failure is recorded but not delivered yet.
        return branch.group is not None and (branch.is_stopped or branch.may_be_stopped)

    def block_matching(self, predicate: Callable[[Branch], bool]) -> None:
        """Block the branches for which a predicate is true until `unblock_matching`, while the other branches continue.

        `hosting/parallel_calls.py` uses this while the error of an agent's tool waits for the parallel tool calls. The
        blocked branches are not among the `waiting` ones, so `admit` does not resume them.
        """
        self._waits_by_predicate = {**(self._waits_by_predicate or {}), predicate: []}

    def unblock_matching(self, predicate: Callable[[Branch], bool]) -> None:
        """Remove a predicate of `block_matching`, and resume its branches, which check the barrier again."""
        assert self._waits_by_predicate is not None
        for wait in self._waits_by_predicate.pop(predicate):
            self.scheduler.resolve(wait)

    def _predicate_waits_for(self, branch: Branch) -> list[Wait] | None:
        """Return the list of waits of the first `block_matching` predicate that blocks a branch; None if none does."""
        for predicate, waits in (self._waits_by_predicate or {}).items():
            if predicate(branch):
                return waits
        return None

    @property
    def is_open(self) -> bool:
        """Whether the holds let at least some branches pass.

        A halt lets undos pass, and a cancel that is held back lets the shielded cleanup pass. `is_blocked` decides for
        a particular branch.
        """
        if not self.holds:
            return True
        other_holds = self.holds - {"halt"}
        if not other_holds:
            return True
        return self.is_cancel_held_back and other_holds == {"cancel"}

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
        # A branch in `waiting` wants to start something, so the run cannot end yet.
        return self.holds <= _HOLDS_THAT_LET_FINISH and not self.waiting

    def enqueue(self, branch: Branch | None = None) -> Wait:
        """Queue a blocked branch, and return the wait to suspend it on.

        The module's docstring lists the queues. Without a `branch`, the wait always joins the `waiting` ones.
        """
        wait = Wait()
        if branch is not None and self._is_blocked_by_halt(branch):
            pass  # Nothing resolves this wait, because a halt never ends.
        elif branch is not None and self._awaits_cancel(branch):
            self._waiting_for_cancel.append(wait)
        elif branch is not None and (predicate_waits := self._predicate_waits_for(branch)) is not None:
            predicate_waits.append(wait)
        else:
            self.waiting = self.waiting or []
            self.waiting.append(wait)
        return wait

    def admit(self) -> None:
        """Resume the `waiting` branches in order. Each of them has to check the barrier again."""
        scheduler = self.scheduler
        waits = self.waiting or ()
        self.waiting = None
        # A pass that had records to replay may leave thousands of branches here. Resume them in batches, to keep the
        # event loop responsive.
        if len(waits) > MIN_BATCH_SIZE and self._cursor.history.recorded:
            scheduler.pace(partial(scheduler.resolve, wait) for wait in waits)
        else:
            for wait in waits:
                scheduler.resolve(wait)
