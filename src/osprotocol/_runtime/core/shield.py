"""`Shield`: holds a run's cancel back while its code is in a `finally` block, for one cleanup period.

The journal needs no record of that: it has the block's steps, and then the delivery of the cancel.
"""

from __future__ import annotations

from collections.abc import Container, Iterator
from types import FrameType

from osprotocol._introspection.cleanup import has_more_to_handle, is_in_cancel_handler, is_in_cleanup, is_in_handler
from osprotocol._introspection.stacks import application_frames, current_line
from osprotocol._runtime.core.branches import Branch, Join, RollbackWait, StopWait, stack_of
from osprotocol._runtime.core.cleanup_clock import CleanupClock
from osprotocol._runtime.core.scheduler import Scheduler
from osprotocol._runtime.replay.history import History

_EFFECTS = ("ctx.step", "ctx.start", "ctx.run")


class Shield:
    """Decides which branches may continue although the run is cancelled.

    Args:
        children: the positions at which branches wait for child runs.
    """

    def __init__(self, scheduler: Scheduler, history: History, clock: CleanupClock, children: Container[str]) -> None:
        self._scheduler, self._history, self._clock = scheduler, history, clock
        self._children = children
        # Where the cancel found the code that it interrupts.
        self._exposed = {branch.position for branch in _leaves(scheduler) if not is_in_cleanup(stack_of(branch))}
        self._unfinished: list[Branch] = []

    def covers(self, branch: Branch) -> bool:
        """Return whether the current operation of a branch is part of a cleanup."""
        if branch.rolls_back:
            return True
        if branch.position in self._exposed or type(branch.wait) is StopWait:
            return False
        frames = stack_of(branch)
        # An error that leaves the block may enter a handler that the cancel would have entered.
        return is_in_cleanup(frames) or is_in_cancel_handler(frames)

    def is_needed(self) -> bool:
        """Return whether some cleanup can get further in the time that is left. All branches are suspended."""
        ends_at, now = self._clock.shield_ends_at, self._scheduler.claim.owner.clock.now()
        if ends_at is None:
            ends_at = now + self._clock.period_us
        if now >= ends_at:
            return False
        # One such branch is enough, so a large fan-out is not searched after each of its steps.
        while self._unfinished and not self._is_unfinished(self._unfinished[-1], ends_at):
            self._unfinished.pop()
        if not self._unfinished:
            self._unfinished = [branch for branch in _leaves(self._scheduler) if self._is_unfinished(branch, ends_at)]
        return bool(self._unfinished)

    def _is_unfinished(self, branch: Branch, ends_at: int) -> bool:
        if branch.task not in self._scheduler.branches or type(branch.wait) is Join:
            return False
        is_stopping = branch.step is not None and branch.has_pending_cancel
        if is_stopping and self._clock.is_timing_shield:
            return True  # a second cancel would interrupt the step's own cleanup
        return self.covers(branch) and (branch.is_foreign or not self._waits_in_vain(branch, ends_at))

    def _waits_in_vain(self, branch: Branch, ends_at: int) -> bool:
        scheduler, position = self._scheduler, branch.position
        if position in self._children:
            return position in self._history.answered and not scheduler.pending_lookups  # cancelled with this run
        if position in scheduler.answers or branch.operation.startswith("ctx.wait_for"):
            return True  # a cancelled run asks nobody
        return branch.operation == "ctx.sleep" and branch.wait is not None and branch.wait.due_at >= ends_at

    def retry_delays(self) -> Iterator[int]:
        """Yield the ends of the retry delays in which the cancel has found cleanup steps."""
        for branch in self._unfinished:
            if branch.operation == "ctx.step" and branch.wait is not None:
                yield branch.wait.due_at


def interrupted_cleanup(scheduler: Scheduler) -> str | None:
    """Say which cleanup the run's cancel interrupts if it is raised now; None if it interrupts none."""
    for branch in _leaves(scheduler):
        for stack in _stacks_of(branch):
            if (problem := _interrupted_in(branch, stack)) is not None:
                return f"the cancel interrupted {problem}"
    return None


def _stacks_of(branch: Branch) -> list[list[FrameType]]:
    """Return the stack of a branch; for a `ctx.host`, also with the frames of each task."""
    stack = stack_of(branch)
    tasks = () if branch.hosted is None else branch.hosted.tasks
    return [stack, *([*stack, *application_frames(task)] for task in tasks)]


def _interrupted_in(branch: Branch, stack: list[FrameType]) -> str | None:
    has_effect = branch.operation in _EFFECTS and not branch.is_foreign
    what = branch.operation
    if branch.step is not None:
        step_name, _ = branch.step
        what = f"step {step_name!r}"
    for depth, frame in enumerate(stack, 1):
        line = current_line(frame)
        where = f"in {line.code.co_qualname}, line {line.number}"
        if is_in_cleanup([frame]):
            return f"a `finally` or `async with` block {where}"
        if has_effect and is_in_handler([frame]):
            return f"{what} in an `except` block {where}"
        if has_more_to_handle(frame, stack[depth:]):
            return f"a wait in an `except` block {where}, so the rest of that block was skipped"
    return None


def _leaves(scheduler: Scheduler) -> list[Branch]:
    """Return the branches whose own operations a cancel interrupts."""
    branches = scheduler.branches.values()
    return [branch for branch in branches if type(branch.wait) not in (Join, RollbackWait) and not branch.rolls_back]
