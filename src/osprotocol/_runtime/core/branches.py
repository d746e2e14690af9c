"""The branches of a workflow's code, the groups that they form, and the futures that they wait on.

A *branch* is one asyncio task of an attempt: the workflow's function (the *root*), or one member of a *group* (a
`ctx.gather`, a `ctx.map`, or a *race*, which is a `ctx.first`). Each branch numbers its own operations, so positions do
not depend on the order in which branches run. The tasks of the hosted code in a `ctx.host` are not branches, but each
operation that they call gets a branch and a group of its own.

This module only holds state. `Attempt.spawn` creates branches, `scheduler.py` suspends and resumes them, and
`operations/fan_out/combinators.py` runs groups. `scopes.py` has the state of their stops.
"""

import asyncio
from collections.abc import Callable, Coroutine, Iterable, Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from types import FrameType
from typing import Any, NamedTuple, Protocol
from weakref import WeakSet

from osprotocol._introspection.call_sites import CallSite
from osprotocol._introspection.stacks import application_frames, frames_of, frames_of_branch, frames_of_workflow
from osprotocol._runtime.core.claim import Claim, StepRef
from osprotocol._runtime.core.scopes import Member, Scope
from osprotocol._runtime.core.waits import Wait
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.stored.fingerprints import IdenticalCall

RELATED_POSITIONS = "__osp_beside__"
"""The name of an exception attribute that lists further positions for `causes_of`. On the error of a gather, these are
the failures after which its other branches cleaned up. An error that has left blocks of `ctx.saga` also lists their
positions."""


_SHIELDED_OPERATIONS = ("ctx.step", "ctx.start")
"""The operations that a stop does not interrupt in a cleanup block. It does interrupt waits, which may never end."""


class Join(Wait):
    """The wait of a branch for the branches of a group that it has started.

    Attributes:
        close_group: keeps the group from starting more branches, and returns those that have started.
    """

    def __init__(self, close_group: Callable[[], list[Branch]]) -> None:
        super().__init__()
        self.close_group = close_group


class StopWait(Wait):
    """The wait of a branch whose step has ended on its stop signal. Only the run's timeout or cancel ends the wait."""


class RollbackWait(Wait):
    """The wait for the undos of a `ctx.saga` block that the code is leaving. The wait outlasts a cancel."""


class HostedCode(Protocol):
    """What the interpreter needs of the code inside a `ctx.host`. `hosting/hosted.py` implements it.

    Attributes:
        claim: the claim of the attempt that hosts the code.
        main_task: the task whose result `ctx.host` returns.
        tasks: the tasks of the code, except those inside steps.
        may_continue: during a replay, the code may call another operation without receiving an outcome first.
    """

    claim: Claim
    main_task: asyncio.Task[Any] | None
    tasks: WeakSet[asyncio.Task[Any]]
    may_continue: bool

    @property
    def has_ended(self) -> bool:
        """Whether the `ctx.host` call has ended."""

    @property
    def operations(self) -> Iterable[Branch]:
        """The branches of the code's unfinished operations."""

    async def perform(self, call: CallSite, body: Callable[..., Coroutine[Any, Any, Any]], arguments: Any) -> Any:
        """Execute an operation for one of the code's tasks in a new branch, and return its result."""

    def branch_for(self, call: CallSite) -> Branch:
        """Return a branch that supplies the position of an operation that returns its result immediately."""

    def renumber(self, missing: Recorded) -> bool:
        """Assign an unclaimed record to an edited call of the code, and return whether there is such a call."""

    def catches_up(self) -> bool:
        """Hold the attempt briefly if the tasks have yet to react to an outcome, and return whether it is held."""

    def take_over_stop(self) -> None:
        """Cancel the code, because a group has stopped the branch that waits for it."""


hosted_code: ContextVar[HostedCode | None] = ContextVar("osprotocol_hosting", default=None)
"""The hosted code that the current task belongs to. It matters only if the task is not one of the attempt's
branches."""


class BranchGroup(Scope):
    """Branches that can stop each other: those of a gather, a map or a race.

    Attributes:
        position: the position of the group. For an operation of hosted code, the position of that operation.
        size: the number of branches.
        stops: whether the first failure of a branch will stop the group. This is an option, and not a state.
        is_race: the first outcome of any kind stops the group.
        failing: the number of failures that are recorded, but not delivered to their branches yet.
        winner: the index of the branch that won the race with a result; None if no branch has, or an error ended it.
        held_back: in a retry, the prefixes of the branches that wait to lose this race again; see `concede_race`.
        lag: in a race, how many microseconds after it happened the last outcome was delivered; see `outcome_queue.py`.
        event: the number of the event that recorded that last outcome.
        has_code: the group has several branches, and at least one of them is more than a single operation.
        final_error: what a group that failures do not stop raises once all its branches have ended.
        is_rollback: the group's only branch runs the undos of a `ctx.saga`.
        is_map: each branch is the call for one item of a `ctx.map`.
        indexes: for each branch of a gather or map, the index of its outcome among the results; None in other groups.
    """

    final_error: Exception | None = None
    is_rollback = False
    is_map = False
    indexes: Sequence[int] | None = None

    def __init__(self, position: str, size: int, *, stops: bool, is_race: bool) -> None:
        self.position, self.size, self.stops, self.is_race = position, size, stops, is_race
        self.winner: int | None = None
        self.lag = self.event = self.failing = 0
        self.held_back: frozenset[str] = frozenset()
        self.has_code = False

    @property
    def failure(self) -> BaseException | None:
        """The error that has stopped the group, if one has."""
        return None if self.stopped_by is None else self.stopped_by.error

    def raise_at_end(self, error: Exception) -> None:
        """Set the `final_error`, unless there is one."""
        self.final_error = self.final_error or error

    def note_lag(self, lag: int, event: int) -> None:
        """Store how late the race's newest outcome is delivered, and the number of the event that records it."""
        self.lag, self.event = lag, event


class Withdrawn(Exception):
    """The error of a step that was cancelled because the code that called it no longer waits for it."""

    def __str__(self) -> str:
        return "the code that asked for the step does not wait for it any more"


class EndedWait(NamedTuple):
    """A wait of a branch in a `ctx.first`, whose outcome the branch has received."""

    number: int  # The wait's number among the operations of the branch.
    ended_at: int


class OuterLevel(NamedTuple):
    """Where a branch was when it entered a `ctx.saga` block, and so where it continues after the block."""

    prefix: str  # The prefix of the positions outside the block.
    operations: int  # How many operations the branch had called under that prefix, including the block.


@dataclass(slots=True, eq=False, repr=False)
class Branch(Member):
    """One thread of execution in a run's code: the workflow's function, or a member of a group.

    Attributes:
        identical_calls: functions that return the marks to store in the records of the branch's steps. A replay uses
            the marks to distinguish identical calls of hosted code.
        coroutine: the outermost coroutine that the driver runs for the branch; None until the task has begun.
        calling_task: the task of hosted code for which the branch performs an operation.
        count: how many operations the branch has called under its current `prefix`.
        code: the user's coroutine that the branch runs in a group; None for the root, and for a branch that is a single
            operation.
        operation: the name of the last operation that the branch has called, such as ``ctx.step``.
        hosted: the hosted code that the branch waits for in `ctx.host`.
        last_wait: in a race, the branch's last operation that was a wait.
        outer_levels: for each `ctx.saga` block that the branch is in, outermost first, where the branch continues
            afterward.
        task: the asyncio task that runs the branch.
        wait: the wait on which the branch is suspended.
        step: the step that the branch is executing.
        is_in_foreign_await: the branch awaits something other than a context operation.
    """

    identical_calls: tuple[Callable[[], IdenticalCall], ...] = ()
    coroutine: Any = None
    calling_task: asyncio.Task[Any] | None = None
    count: int = 0
    code: Any = None
    operation: str = ""
    hosted: HostedCode | None = None
    last_wait: EndedWait | None = None
    outer_levels: tuple[OuterLevel, ...] = ()
    # Only the scheduler assigns the following fields.
    task: asyncio.Task[Any] | None = None
    wait: Wait | None = None
    step: StepRef | None = None
    is_in_foreign_await: bool = False

    # ----------------------------------------------------------------- positions

    @property
    def position(self) -> str:
        """The position of the branch's newest operation. Unlike `next_position`, this allocates nothing."""
        return f"{self.prefix}{self.count}"

    def next_position(self) -> str:
        """Allocate and return the position of the branch's next operation."""
        self.count += 1
        return f"{self.prefix}{self.count}"

    def move_to(self, position: str) -> None:
        """Renumber the branch, so that its next operation gets `position`, which must end in ``.1``.

        `hosting/renumbering.py` uses this to give an edited call of hosted code the position of its record.
        """
        self.prefix = position[:-1]  # For example, "3.2.1" has the prefix "3.2.".
        self.count = 0

    def release_position(self) -> None:
        """Undo `next_position`, so that the next operation gets the same position."""
        self.count -= 1

    def enter_block(self, prefix: str) -> None:
        """Enter a `ctx.saga` block, whose operations are numbered from 1 under a `prefix` of their own."""
        self.outer_levels += (OuterLevel(self.prefix, self.count),)
        self.prefix, self.count = prefix, 0
        # `last_wait` has an operation's number under the old prefix, which means nothing under the new one.
        self.last_wait = None

    def leave_block(self) -> None:
        """Leave the innermost `ctx.saga` block, and continue the numbering outside of it.

        If the branch received its cancel inside the block, what follows the block is still its cleanup.
        """
        was_cancelled_inside = self.cancelled_at.startswith(self.prefix)
        self.prefix, self.count = self.outer_levels[-1]
        self.outer_levels = self.outer_levels[:-1]
        self.last_wait = None
        # Move `cancelled_at` to the position of the block.
        if was_cancelled_inside:
            self.note_cancel_at(self.position)

    @property
    def base_prefix(self) -> str:
        """The branch's `prefix` outside of all `ctx.saga` blocks."""
        return self.outer_levels[0].prefix if self.outer_levels else self.prefix

    # ------------------------------------------------------ what the branch runs

    @property
    def rolls_back(self) -> bool:
        """Whether the branch runs the undos of a `ctx.saga`."""
        return self.group is not None and self.group.is_rollback

    def set_coroutine(self, coroutine: Coroutine[Any, Any, Any]) -> None:
        """Store the coroutine that the branch's task has begun to run."""
        self.coroutine = coroutine

    def set_code(self, code: Coroutine[Any, Any, Any]) -> None:
        """Note that the branch runs a coroutine of the user, and not just a single operation."""
        self.code = code

    def note_operation(self, name: str) -> None:
        """Store the name of the operation that the branch is calling."""
        self.operation = name

    def set_calling_task(self, task: asyncio.Task[Any] | None) -> None:
        """Set the task of hosted code that waits for the branch's operation; None once no task does."""
        self.calling_task = task

    def set_hosted(self, hosted: HostedCode | None) -> None:
        """Set the hosted code that the branch waits for; None once that code has ended."""
        self.hosted = hosted

    def add_identical_calls(self, identical_calls: tuple[Callable[[], IdenticalCall], ...]) -> None:
        """Add marks of identical calls, to be stored in the records of the branch's steps."""
        self.identical_calls += identical_calls

    # ---------------------------------------------- receiving a stop or a cancel

    @property
    def may_be_shielded(self) -> bool:
        """Whether the branch is stopped, and its newest operation is of a kind that continues in a cleanup block."""
        return self.operation in _SHIELDED_OPERATIONS and self.is_stopped and self.may_clean_up

    def withdraw_step(self) -> None:
        """Cancel the branch's executing step, for which no code waits any more."""
        assert self.task is not None
        self.note_withdrawal(is_withdrawn=True)
        self.task.cancel()

    def end_withdrawal(self) -> None:
        """Undo the cancel of `withdraw_step`, so that the branch can execute further steps."""
        self.note_withdrawal(is_withdrawn=False)
        self.uncancel()

    @property
    def has_pending_cancel(self) -> bool:
        """Whether the branch's task was cancelled, and `uncancel` has not undone that."""
        return self.task is not None and self.task.cancelling() > 0

    def uncancel(self) -> bool:
        """Undo the task's cancel after it has ended the branch's step, and return whether the task had a cancel."""
        if self.task is None or not self.task.cancelling():
            return False
        self.task.uncancel()
        return True

    # --------------------------------------------------------------------- races

    @property
    def race(self) -> BranchGroup | None:
        """The outermost race in which the branch competes with other branches; None if there is none."""
        outermost, branch = None, self
        while branch.group is not None and branch.parent is not None:
            if branch.group.is_race and branch.group.size > 1:
                outermost = branch.group
            branch = branch.parent
        return outermost

    def note_wait(self, ended_at: int) -> None:
        """Note that the branch's newest operation was a wait in a race, and when that wait ended."""
        self.last_wait = EndedWait(self.count, ended_at)

    @property
    def ready_since(self) -> int | None:
        """In a race, when the wait ended that directly precedes the current operation; None if no wait does.

        A sleep counts from this instant, so that the late delivery of the previous outcome does not lengthen it.
        """
        last_wait = self.last_wait
        if last_wait is None or last_wait.number != self.count - 1:
            return None
        return last_wait.ended_at

    def concede_race(self) -> bool:
        """Note that the branch waits to lose a race, as it did before a retry, and return whether it may wait.

        In a retry, a loser's reused outcome is available at once, so it would beat, for example, a sleep that starts
        again. The branch therefore concedes the innermost race that another branch can still win, and all races inside
        that one. If there is no such race, it would wait forever, so nothing is noted and the result is False.
        """
        # Collect the races around the branch, innermost first, each with the prefix of the competing branch.
        races, branch = [], self
        while branch.group is not None and branch.parent is not None and not branch.cancelled_at:
            if branch.group.is_race:
                races.append((branch.group, branch.base_prefix))
            branch = branch.parent
        for depth, (group, prefix) in enumerate(races, 1):
            can_another_win = len(group.held_back | {prefix}) < group.size
            if can_another_win:
                for inner_race, inner_prefix in races[:depth]:
                    inner_race.held_back |= {inner_prefix}
                return True
        return False

    def is_working_in(self, race: BranchGroup) -> bool:
        """Return whether the branch is in this race and at work, as in a step, so that it may still produce an outcome.

        A branch that waits for an outcome or for nested branches is not at work.
        """
        if type(self.wait) is Join:
            return False
        awaits_outcome = self.wait is not None and self.wait.position is not None
        return not awaits_outcome and self.race is race

    # ------------------------------------ the state of the branch and its groups

    @property
    def is_suspended(self) -> bool:
        """Whether the branch waits or executes a step, so that a cancel can be raised in it."""
        return self.step is not None or self.is_in_foreign_await or (self.wait is not None and not self.wait.done())

    @property
    def has_concurrent_code(self) -> bool:
        """Whether the workflow's code may run in another branch while this one executes a step."""
        return any(group.has_code for group in self._groups())

    @property
    def has_lost_to_result(self) -> bool:
        """Whether another branch has won a race around this one with a result, and not with an error."""
        return any(group.winner is not None for group in self._groups())

    @property
    def may_be_stopped(self) -> bool:
        """Whether a failure that will stop a group around the branch is recorded, but not delivered yet."""
        return self.group is not None and any(group.failing for group in self._groups())

    @contextmanager
    def undelivered_failure(self, is_failure: bool) -> Iterator[None]:
        """Count a recorded failure in the branch's group during this block, in which the failure awaits delivery.

        The sibling branches start nothing meanwhile; see `may_be_stopped`. Nothing is counted unless `is_failure` is
        true and failures stop the group.
        """
        group = self.group if is_failure and self.group is not None and self.group.stops else None
        if group is not None:
            group.failing += 1
        try:
            yield
        finally:
            if group is not None:
                group.failing -= 1


def stack_of(branch: Branch | None) -> list[FrameType]:
    """Return the frames of all code that waits for a branch's operation, outermost first."""
    stack: list[FrameType] = []
    while branch is not None:
        stack[:0] = own_frames(branch)
        branch = branch.parent
    return stack


def own_frames(branch: Branch) -> Iterable[FrameType]:
    """Return the frames of one branch without those of its parents, outermost first."""
    if branch.calling_task is not None:
        return application_frames(branch.calling_task)
    # The frames of a running coroutine are on the call stack, and not in its chain of awaits.
    if branch.coroutine is not None and branch.coroutine.cr_running:
        return reversed(list(frames_of_branch()))
    return frames_of_workflow(branch.coroutine) if branch.parent is None else frames_of(branch.code)


class StoppedBranchFailures(set[str]):
    """The positions of the failed operations with which stopped branches have ended in this pass.

    They tell the failures under `RELATED_POSITIONS` from the sagas there. The exception cannot carry this, because its
    attributes are part of the fingerprint of a step that receives it.
    """


def causes_of(error: BaseException, seen: set[int] | None = None, *, with_related: bool = True) -> list[str]:
    """Return the positions of the failed steps, child runs or inputs that led to an error.

    The search follows the chain of causes to the first exception that has a position. For an exception group, it
    returns the positions of all members. Positions that an exception on the way lists under `RELATED_POSITIONS` are
    added, so the failure of a gather also stands for the failures of its other branches.

    Args:
        error: the error that the code raised.
        seen: the ids of the exceptions to skip. A member that was raised again leads back to its group, so the search
            would otherwise never end.
        with_related: whether to add the positions under `RELATED_POSITIONS`.
    """
    seen = set() if seen is None else seen
    current: BaseException | None = error
    related_positions: list[str] = []
    while current is not None and id(current) not in seen:
        seen.add(id(current))
        # The runtime sets this attribute on the error that a failed operation raises in the code.
        position: str | None = getattr(current, "__osp_position__", None)
        if with_related:
            related_positions += vars(current).get(RELATED_POSITIONS, ())
        if position is not None:
            return list(dict.fromkeys((position, *related_positions)))
        if isinstance(current, BaseExceptionGroup):
            member_positions = [
                position
                for member in current.exceptions
                for position in causes_of(member, seen, with_related=with_related)
            ]
            if member_positions:
                return list(dict.fromkeys((*member_positions, *related_positions)))
        current = current.__cause__ or (None if current.__suppress_context__ else current.__context__)
    return related_positions
