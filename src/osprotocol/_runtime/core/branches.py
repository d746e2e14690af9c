"""The branches of a run's code, and the positions that caused an error."""

from __future__ import annotations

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
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.signals import ChapterEnded
from osprotocol._runtime.stored.fingerprints import IdenticalCall

BESIDE = "__osp_beside__"
"""An attribute of the error of a gather: the positions of the failures after which its other branches cleaned up.
An error that has left blocks of `ctx.saga` also has their positions there."""


_SHIELDED = ("ctx.step", "ctx.start")
"""A stop does not interrupt these in a cleanup block. Waits may never end, so it does interrupt those."""


class Wait(asyncio.Future[Any]):
    """The future that a branch waits on. It is resolved through the scheduler, which counts runnable branches.

    Attributes:
        position: of the operation whose outcome it is, if it is one.
        is_queued: that outcome is in the journal, and waits for its turn.
        due_at: when a timer resolves it; 0 if none does.
    """

    position: str | None = None
    is_queued = False
    due_at = 0

    def expect_at(self, at: int) -> None:
        """Note when its timer ends."""
        self.due_at = at


class Join(Wait):
    """The wait of a branch for the branches of its group. `close_group` lets no more start, and returns them."""

    def __init__(self, close_group: Callable[[], list[Branch]]) -> None:
        super().__init__()
        self.close_group = close_group


class StopWait(Wait):
    """The wait of a branch whose step was told to stop, and has. Only the run's timeout or cancel ends it."""


class RollbackWait(Wait):
    """The wait of code that leaves a block of `ctx.saga` for its undos. It outlasts a cancel."""


class HostedCode(Protocol):
    """The code of a `ctx.host`, which creates its own tasks; see `hosting/hosted.py`."""

    claim: Claim
    tasks: WeakSet[asyncio.Task[Any]]
    may_continue: bool
    is_over: bool

    async def perform(self, call: CallSite, body: Callable[..., Coroutine[Any, Any, Any]], arguments: Any) -> Any: ...
    def branch_for(self, call: CallSite) -> Branch: ...
    def renumber(self, missing: Recorded) -> bool: ...
    def catches_up(self) -> bool: ...
    def stop(self) -> None: ...


hosted_code: ContextVar[HostedCode | None] = ContextVar("osprotocol_hosting", default=None)
"""The `ctx.host` whose code runs in this task, if the task is not one of the attempt's branches."""


class BranchGroup:
    """Branches that can stop each other: those of a gather, a map or a race.

    Attributes:
        position: of the group; for an operation of hosted code, of that operation.
        cleans_up: it was stopped, and its branches run their cleanup.
        stops: after the first failure, the other branches start nothing new.
        is_race: after the first outcome of any kind, what the other branches wait for is withdrawn.
        held_back: in a retry, the prefixes of the branches that wait to lose this race again.
        winner: the number of the branch with that outcome.
        lag: in a race, how late the last outcome was delivered, in microseconds.
        event: the number of the event that recorded that outcome.
        has_code: one of several branches is more than a single operation.
        is_rollback: its only branch runs the undos of a `ctx.saga`.
        is_map: each branch is the call for one item of a `ctx.map`.
        indexes: for each branch of a gather or map, the index of its outcome among the results; None in other groups.
    """

    is_rollback = False
    is_map = False
    indexes: Sequence[int] | None = None

    def __init__(self, position: str, size: int, *, stops: bool, is_race: bool) -> None:
        self.position, self.size, self.stops, self.is_race = position, size, stops, is_race
        self.winner: int | None = None
        self.failure: BaseException | None = None
        self.lag = self.event = self.failing = 0
        self.held_back: frozenset[str] = frozenset()
        self.is_stopped = self.cleans_up = self.has_code = False

    def note_stop(self, *, cleans_up: bool) -> None:
        """Let its branches start nothing new."""
        self.is_stopped, self.cleans_up = True, cleans_up

    def inherit_cause(self, is_race: bool, failure: BaseException | None) -> None:
        """Take over why the hosted code around it is stopped."""
        self.is_race, self.failure = is_race, failure

    def note_lag(self, lag: int, event: int) -> None:
        """Note how late the outcome that an event records is delivered."""
        self.lag, self.event = lag, event


class Withdrawn(Exception):
    """A step was cancelled because the code that called it no longer waits for it."""

    def __str__(self) -> str:
        return "the code that asked for the step does not wait for it any more"


class EndedWait(NamedTuple):
    """A wait of a branch in a `ctx.first`, whose outcome the branch has received."""

    number: int  # of the wait among the branch's operations
    ended_at: int


class OuterLevel(NamedTuple):
    """Where a branch was when it entered a block of `ctx.saga`, and so where it continues after the block."""

    prefix: str  # of the positions around the block
    operations: int  # how many the branch had called under that prefix, including the block


class StopEffect(NamedTuple):
    """What the stop of a group means for the current operation of one of its branches."""

    is_shielded: bool  # the operation continues
    handles_cancel: bool  # the code has to get the cancel, even if the operation ends by itself


@dataclass(slots=True, eq=False, repr=False)
class Branch:
    """One thread of execution in a run's code: the workflow itself, or a coroutine in a gather.

    Attributes:
        coroutine: all that its task runs, once that has begun.
        calling_task: the task of hosted code for which it performs an operation.
        code: the user's coroutine that it runs in a group; None if it is just one operation.
        operation: the name of the last operation that it has called.
        handles_cancel: it was stopped, and that operation is inside a block that cleans up.
        is_shielded: it was stopped, but that operation is already part of a cleanup, and continues.
        cancelled_at: the position at which it got its cancel. From then on, the groups around it do not affect it.
        hosted: the `ctx.host` that it waits for.
        last_wait: in a `ctx.first`, its last operation that was a wait.
        identical_calls: return the twins that the records of its steps carry.
        outside: for each block of `ctx.saga` that it is in, from the outermost, where it was around that block.
    """

    prefix: str
    parent: Branch | None
    group: Any
    identical_calls: tuple[Callable[[], IdenticalCall], ...] = ()
    coroutine: Any = None
    calling_task: asyncio.Task[Any] | None = None
    count: int = 0
    code: Any = None
    operation: str = ""
    cancelled_at: str = ""
    handles_cancel: bool = False
    is_shielded: bool = False
    is_withdrawn: bool = False
    hosted: HostedCode | None = None
    last_wait: EndedWait | None = None
    outside: tuple[OuterLevel, ...] = ()
    # These belong to the scheduler.
    task: asyncio.Task[Any] | None = None
    wait: Wait | None = None
    step: StepRef | None = None
    is_foreign: bool = False

    def next_position(self) -> str:
        self.count += 1
        return f"{self.prefix}{self.count}"

    def move_to(self, position: str) -> None:
        """Begin again as the branch whose first operation has that position."""
        self.prefix, self.count = position[:-1], 0

    def return_position(self) -> None:
        """Take back `next_position`, so that its next operation gets the same one."""
        self.count -= 1

    def enter_block(self, prefix: str) -> None:
        """Give its next operations positions inside its newest one."""
        self.outside += (OuterLevel(self.prefix, self.count),)
        self.prefix, self.count = prefix, 0
        self.last_wait = None

    def leave_block(self) -> None:
        """Continue after the innermost block. If it got its cancel in there, what follows is still its cleanup."""
        was_cancelled_inside = self.cancelled_at.startswith(self.prefix)
        self.prefix, self.count = self.outside[-1]
        self.outside = self.outside[:-1]
        self.last_wait = None
        if was_cancelled_inside:
            self.note_cancel()

    @property
    def own_prefix(self) -> str:
        """Its `prefix` outside of all blocks."""
        return self.outside[0].prefix if self.outside else self.prefix

    @property
    def rolls_back(self) -> bool:
        """Whether it runs the undos of a `ctx.saga`."""
        return self.group is not None and self.group.is_rollback

    def begin(self, coroutine: Coroutine[Any, Any, Any]) -> None:
        """Note what its task has begun to run."""
        self.coroutine = coroutine

    def run_code(self, code: Coroutine[Any, Any, Any]) -> None:
        """Note that it runs the user's coroutine, and not just one operation."""
        self.code = code

    def note_operation(self, name: str) -> None:
        """Note which operation it calls."""
        self.operation = name

    def serve(self, task: asyncio.Task[Any] | None) -> None:
        """Note the task of hosted code that waits for its operation."""
        self.calling_task = task

    def host(self, hosted: HostedCode | None) -> None:
        """Note the `ctx.host` that it waits for, or that this has ended."""
        self.hosted = hosted

    def add_identical_calls(self, identical_calls: tuple[Callable[[], IdenticalCall], ...]) -> None:
        """Let the records of its steps carry further twins."""
        self.identical_calls += identical_calls

    def note_wait(self, ended_at: int) -> None:
        """Note that its newest operation was a wait in a `ctx.first`."""
        self.last_wait = EndedWait(self.count, ended_at)

    @property
    def may_be_shielded(self) -> bool:
        """Whether it was stopped, and its newest operation would continue in a cleanup block."""
        return self.operation in _SHIELDED and self.is_stopped and self.may_clean_up

    async def perform(self, operation: Coroutine[Any, Any, Any], *, is_shielded: bool) -> Any:
        """Await an operation of its code."""
        self.handles_cancel = False
        self.is_shielded = is_shielded
        try:
            return await operation
        finally:
            self.is_shielded = False

    def note_stop(self, judge: Callable[[Branch], StopEffect]) -> None:
        """After a group was stopped, set `is_shielded` and `handles_cancel` to what `judge` returns for its code."""
        if self.code is not None and self.is_stopped and self.may_clean_up and not self.is_foreign:
            self.is_shielded, self.handles_cancel = judge(self)

    def let_step_finish(self) -> None:
        """Exempt its current step from the stop, as if that were executing."""
        self.is_shielded = True

    def note_cancel(self) -> None:
        """Note that it was stopped and gets its cancel now, so that it may call operations again."""
        self.cancelled_at = self.position

    def withdraw_step(self) -> None:
        """Cancel its running step, for which no code waits any more."""
        assert self.task is not None
        self.is_withdrawn = True
        self.task.cancel()

    def end_withdrawal(self) -> None:
        """Let it execute further steps after one was withdrawn."""
        self.is_withdrawn = False
        self.uncancel()

    @property
    def has_pending_cancel(self) -> bool:
        """Whether its task was cancelled, and that was not taken back."""
        return self.task is not None and self.task.cancelling() > 0

    def uncancel(self) -> bool:
        """Take back the cancel that has ended its step, and return whether its task had one."""
        if self.task is None or not self.task.cancelling():
            return False
        self.task.uncancel()
        return True

    @property
    def position(self) -> str:
        """The position of its newest operation."""
        return f"{self.prefix}{self.count}"

    @property
    def race(self) -> BranchGroup | None:
        """The outermost `ctx.first` in which it competes with other branches."""
        found, branch = None, self
        while branch.group is not None and branch.parent is not None:
            if branch.group.is_race and branch.group.size > 1:
                found = branch.group
            branch = branch.parent
        return found

    @property
    def ready_since(self) -> int | None:
        """In a `ctx.first`, when the wait ended that its current operation directly follows."""
        last_wait = self.last_wait
        return last_wait.ended_at if last_wait is not None and last_wait.number == self.count - 1 else None

    def hold_back(self) -> bool:
        """Note that it will not win its races. Return False, and note nothing, if no other branch can win one."""
        entries, branch = [], self
        while branch.group is not None and branch.parent is not None and not branch.cancelled_at:
            entries += [(branch.group, branch.own_prefix)] if branch.group.is_race else []
            branch = branch.parent
        for count, (group, prefix) in enumerate(entries, 1):
            if len(group.held_back | {prefix}) < group.size:
                for inner, its in entries[:count]:
                    inner.held_back |= {its}
                return True
        return False

    def works_in(self, race: BranchGroup) -> bool:
        """Return whether it is part of that race, and waits neither for an outcome nor for other branches."""
        return type(self.wait) is not Join and (self.wait is None or self.wait.position is None) and self.race is race

    @property
    def is_suspended(self) -> bool:
        """Whether it waits or executes a step, so that a cancel can be raised in it."""
        return self.step is not None or self.is_foreign or (self.wait is not None and not self.wait.done())

    @property
    def is_stopped(self) -> bool:
        """Whether a group around it was stopped, so that it may start nothing new."""
        return self.group is not None and any(group.is_stopped for group in self._groups())

    @property
    def is_cleaning_up(self) -> bool:
        """Whether it, or a branch around it, was stopped and has received its cancel."""
        return bool(self.cancelled_at) or (self.parent is not None and self.parent.is_cleaning_up)

    @property
    def may_clean_up(self) -> bool:
        """Whether the groups that have stopped it let it run its cleanup."""
        return all(group.cleans_up for group in self._groups() if group.is_stopped)

    @property
    def has_code_beside(self) -> bool:
        """Whether the workflow's code may run in another branch while this one executes a step."""
        return any(group.has_code for group in self._groups())

    @property
    def has_lost(self) -> bool:
        """Whether another branch won a race, so that what this one waits for is withdrawn."""
        return any(group.is_stopped and group.is_race for group in self._groups())

    @property
    def is_beaten(self) -> bool:
        """Whether another branch has won a `ctx.first` with a result, and not with an error."""
        return any(group.winner is not None for group in self._groups())

    @property
    def may_be_stopped(self) -> bool:
        """Whether a failure in one of its groups is recorded, and the code has not reacted to it yet."""
        return self.group is not None and any(group.failing for group in self._groups())

    @property
    def ended_chapter(self) -> ChapterEnded | None:
        """The signal with which a sibling branch ended the chapter, if one did."""
        failures = (group.failure for group in self._groups())
        return next((one for one in failures if isinstance(one, ChapterEnded)), None)

    @contextmanager
    def failing(self, fails: bool) -> Iterator[None]:
        """Mark the group, for this block, as having a recorded failure that the code has not seen."""
        group = self.group if fails and self.group is not None and self.group.stops else None
        if group is not None:
            group.failing += 1
        try:
            yield
        finally:
            if group is not None:
                group.failing -= 1

    def _groups(self) -> Iterator[Any]:
        branch: Branch | None = self
        while branch is not None and branch.group is not None and not (branch.cancelled_at or branch.is_shielded):
            yield branch.group
            branch = branch.parent


def stack_of(branch: Branch | None) -> list[FrameType]:
    """Return the frames of all code that waits for a branch's operation, from the outermost."""
    stack: list[FrameType] = []
    while branch is not None:
        stack[:0] = _own_frames(branch)
        branch = branch.parent
    return stack


def _own_frames(branch: Branch) -> Iterable[FrameType]:
    if branch.calling_task is not None:
        return application_frames(branch.calling_task)
    if branch.coroutine is not None and branch.coroutine.cr_running:
        return reversed(list(frames_of_branch()))
    return frames_of_workflow(branch.coroutine) if branch.parent is None else frames_of(branch.code)


def causes_of(error: BaseException, seen: set[int] | None = None) -> list[str]:
    """Return the positions of the failed steps, child runs or inputs that led to an error.

    That is the latest one in the chain of causes, and for an exception group those of all members. A member that was
    raised again leads back to its group, so errors in `seen` are skipped. The failure of a gather also stands for
    those of its other branches.
    """
    seen = set() if seen is None else seen
    current: BaseException | None = error
    beside: list[str] = []
    while current is not None and id(current) not in seen:
        seen.add(id(current))
        position: str | None = getattr(current, "__osp_position__", None)
        beside += vars(current).get(BESIDE, ())
        if position is not None:
            return list(dict.fromkeys((position, *beside)))
        if isinstance(current, BaseExceptionGroup):
            found = [position for member in current.exceptions for position in causes_of(member, seen)]
            if found:
                return list(dict.fromkeys((*found, *beside)))
        current = current.__cause__ or (None if current.__suppress_context__ else current.__context__)
    return beside
