"""Decides whether a run's cancel has to wait for a cleanup that the code has already begun.

asyncio would raise a cancel in the middle of a *cleanup*: a `finally` block, or the exit of an `async with`. A durable
run can stay in such a block for days. So if a cancel finds a branch there, the cancel is held back, and the branches
that the `Shield` *covers* continue meanwhile. They get one *period* (the run's graceful timeout), which
`cleanup_clock.py` extends or restarts for waits such as a step's retry delay. The journal needs no record of that: it
has the block's steps, followed by the delivery of the cancel.

1. `Cancellation.hold_back_for_cleanup` creates a `Shield` when the cancel is due, and keeps it if `is_needed`.
2. `Attempt` stops the steps outside the cleanup at once, although their code receives the cancel only later.
3. `StartBarrier` asks `covers` for each branch that wants to start an operation.
4. `Attempt` asks `is_needed` again whenever nothing else can be delivered, and delivers the cancel once that is false.

Cleanups are recognized from the code's frames (`_introspection/cleanup.py`). An `except` block that the cancel finds
the code in is not shielded, because it may be a fallback that the cancel is meant to stop; `interrupted_cleanup`
reports it instead.
"""

from collections.abc import Container, Iterator
from types import FrameType

from osprotocol._introspection.cleanup import has_more_to_handle, is_in_cancel_handler, is_in_cleanup, is_in_handler
from osprotocol._introspection.stacks import application_frames, current_line
from osprotocol._runtime.core.branches import Branch, Join, RollbackWait, StopWait, stack_of
from osprotocol._runtime.core.cleanup_clock import CleanupClock
from osprotocol._runtime.core.scheduler import Scheduler
from osprotocol._runtime.replay.history import History

_OPERATIONS_WITH_EFFECTS = ("ctx.step", "ctx.start", "ctx.run")
"""The operations that have an effect outside the run, as opposed to those that only wait."""


class Shield:
    """Decides which branches may continue although the run is cancelled.

    Args:
        children: the positions at which branches wait for child runs (`Cancellation.draining`).
    """

    def __init__(self, scheduler: Scheduler, history: History, clock: CleanupClock, children: Container[str]) -> None:
        self._scheduler, self._history, self._clock = scheduler, history, clock
        self._child_positions = children
        # The positions of the operations that were outside any cleanup when the cancel arrived. They are never covered.
        self._unshielded_positions = {
            branch.position for branch in _leaf_branches(scheduler) if not is_in_cleanup(stack_of(branch))
        }
        self._unfinished: list[Branch] = []
        """The branches whose cleanup could still make progress when `is_needed` last searched for them."""

    def covers(self, branch: Branch) -> bool:
        """Return whether the current operation of a branch is part of a cleanup."""
        # The undos of a saga may always start. They are no reason to hold the cancel back; see `_leaf_branches`.
        if branch.rolls_back:
            return True
        # In a `StopWait`, the branch's step has ended because it was told to stop, and the branch waits only for the
        # cancel.
        if branch.position in self._unshielded_positions or type(branch.wait) is StopWait:
            return False
        frames = stack_of(branch)
        # An error may leave the `finally` block and enter a handler of a `try` statement that would also have caught
        # the cancel. Such a handler is covered too.
        return is_in_cleanup(frames) or is_in_cancel_handler(frames)

    def is_needed(self) -> bool:
        """Return whether some cleanup can still make progress in the time that is left.

        Call this only while all branches are suspended. Before the shield's period has begun, a full period is assumed.
        """
        ends_at, now = self._clock.shield_ends_at, self._scheduler.claim.owner.clock.now()
        if ends_at is None:
            ends_at = now + self._clock.period_us
        if now >= ends_at:
            return False
        # One unfinished branch is enough, so check those from the last search first. Otherwise a large fan-out would be
        # searched again after each of its steps.
        while self._unfinished and not self._is_unfinished(self._unfinished[-1], ends_at):
            self._unfinished.pop()
        if not self._unfinished:
            self._unfinished = [
                branch for branch in _leaf_branches(self._scheduler) if self._is_unfinished(branch, ends_at)
            ]
        return bool(self._unfinished)

    def _is_unfinished(self, branch: Branch, ends_at: int) -> bool:
        """Return whether the cancel has to wait for a branch, given that the shield's period ends at `ends_at`."""
        # The branch has ended, or waits only for the branches of a group, which are judged by themselves.
        if branch.task not in self._scheduler.branches or type(branch.wait) is Join:
            return False
        # `has_pending_cancel` is about the branch's asyncio task, which is cancelled to stop its step.
        is_stopping = branch.step is not None and branch.has_pending_cancel
        # Once the run's cancel is held back (`is_timing_shield`), it also waits for the steps that are stopping, even
        # outside the cleanup. Before that, such a step is no reason to hold it back.
        if is_stopping and self._clock.is_timing_shield:
            return True  # Cancelling the task again would interrupt the step's own cleanup.
        # A foreign await is of something other than a `ctx` operation. `_waits_in_vain` cannot judge that, so it gets
        # time. So does a `ctx.host`, whose tasks may await anything.
        return self.covers(branch) and (branch.is_in_foreign_await or not self._waits_in_vain(branch, ends_at))

    def _waits_in_vain(self, branch: Branch, ends_at: int) -> bool:
        """Return whether a branch waits for something that will not let its cleanup continue before `ends_at`."""
        scheduler, position = self._scheduler, branch.position
        if position in self._child_positions:
            # `answered` says that the child run has ended. Unless a read that may still yield its outcome is in flight
            # (`pending_lookups`), the branch would have continued by now, so the child was cancelled together with this
            # run.
            return position in self._history.answered and not scheduler.pending_lookups
        # Apart from child runs, only requests have answer handlers.
        if position in scheduler.answer_handlers or branch.operation.startswith("ctx.wait_for"):
            return True  # Nobody answers the requests of a cancelled run.
        return branch.operation == "ctx.sleep" and branch.wait is not None and branch.wait.due_at >= ends_at

    def retry_delays(self) -> Iterator[int]:
        """Yield the instant at which each cleanup step's retry delay ends; 0 for a step that waits for something else.

        `Cancellation.hold_back_for_cleanup` extends the period by these delays; 0 is in the past, and adds nothing.
        This uses the branches that the last call of `is_needed` found.
        """
        for branch in self._unfinished:
            if branch.operation == "ctx.step" and branch.wait is not None:
                yield branch.wait.due_at


def interrupted_cleanup(scheduler: Scheduler) -> str | None:
    """Describe the cleanup that the run's cancel would interrupt if it were raised now; None if there is none."""
    for branch in _leaf_branches(scheduler):
        for stack in _stacks_of(branch):
            if (problem := _interrupted_in(branch, stack)) is not None:
                return f"the cancel interrupted {problem}"
    return None


def _stacks_of(branch: Branch) -> list[list[FrameType]]:
    """Return the stack of a branch and, for a `ctx.host`, that stack extended by the frames of each hosted task."""
    stack = stack_of(branch)
    tasks = () if branch.hosted is None else branch.hosted.tasks
    return [stack, *([*stack, *application_frames(task)] for task in tasks)]


def _interrupted_in(branch: Branch, stack: list[FrameType]) -> str | None:
    """Describe the outermost cleanup or `except` block in a stack that a cancel would interrupt, or return None."""
    has_effect = branch.operation in _OPERATIONS_WITH_EFFECTS and not branch.is_in_foreign_await
    operation = branch.operation
    if branch.step is not None:
        step_name, _ = branch.step
        operation = f"step {step_name!r}"
    for depth, frame in enumerate(stack, 1):
        line = current_line(frame)
        location = f"in {line.code.co_qualname}, line {line.number}"
        if is_in_cleanup([frame]):
            return f"a `finally` or `async with` block {location}"
        if has_effect and is_in_handler([frame]):
            return f"{operation} in an `except` block {location}"
        # The frame awaits in an `except` block that has another await to come.
        if has_more_to_handle(frame, stack[depth:]):
            return f"a wait in an `except` block {location}, so the rest of that block was skipped"
    return None


def _leaf_branches(scheduler: Scheduler) -> list[Branch]:
    """Return the branches whose own operations a cancel interrupts.

    That excludes the branches that only wait for a group or a rollback, and those that run undos. The time for undos is
    enforced by `operations/sagas/supervisor.py`.
    """
    branches = scheduler.branches.values()
    return [branch for branch in branches if type(branch.wait) not in (Join, RollbackWait) and not branch.rolls_back]
