"""The branches of a run's code, and the positions that caused an error."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from osprotocol._lifecycle.commands import Entry
from osprotocol._runtime.core.driver import Wait
from osprotocol._runtime.signals import ChapterEnded

if TYPE_CHECKING:
    from osprotocol._runtime.core.groups import BranchGroup
    from osprotocol._runtime.core.host import StepRef
    from osprotocol._runtime.core.hosting import Hosted

BESIDE = "__osp_beside__"
"""An attribute of the error of a gather: the positions of the failures after which its other branches cleaned up."""


class Withdrawn(Exception):
    """A step was cancelled because the code that called it no longer waits for it."""

    def __str__(self) -> str:
        return "the code that asked for the step does not wait for it any more"


class Branch:
    """One thread of execution in a run's code: the workflow itself, or a coroutine in a gather.

    Attributes:
        code: the user's coroutine that it runs in a group; None if it is just one operation.
        operation: the name of the last operation that this code has called.
        handles_cancel: it was stopped, and that operation is inside a block that cleans up.
        is_shielded: it was stopped, but that operation is already part of a cleanup, and continues.
        starting: the start record of its at-most-once step, from when that is queued until the step begins.
        cancelled_at: the position at which it got its cancel. From then on, the groups around it do not affect it.
        hosted: the `ctx.host` that it waits for.
        last_wait: in a `ctx.first`, the number of its last operation that was a wait, and when that wait ended.
        marks: return the marks that the records of its steps carry; see `marks.py`.
    """

    __slots__ = (
        "blocked_s",
        "cancelled_at",
        "code",
        "count",
        "group",
        "handles_cancel",
        "hosted",
        "is_foreign",
        "is_joining",
        "is_shielded",
        "is_withdrawn",
        "last_wait",
        "marks",
        "operation",
        "parent",
        "prefix",
        "starting",
        "step",
        "task",
        "wait",
    )

    def __init__(self, prefix: str, parent: Branch | None, group: Any) -> None:
        self.prefix = prefix
        self.parent = parent
        self.group = group
        self.count = 0
        self.code: Any = None
        self.operation = self.cancelled_at = ""
        self.handles_cancel = self.is_shielded = False
        self.starting: Entry | None = None
        self.hosted: Hosted | None = None
        self.marks: tuple[Callable[[], str], ...] = () if parent is None else parent.marks
        self.step: StepRef | None = None
        self.task: asyncio.Task[Any] | None = None
        self.wait: Wait | None = None
        self.is_joining = False
        self.is_foreign = False
        self.blocked_s: float | None = None  # how long its async step has held the loop since its timeout began
        self.is_withdrawn = False
        self.last_wait: tuple[int, int] | None = None

    def next_position(self) -> str:
        self.count += 1
        return f"{self.prefix}{self.count}"

    @property
    def position(self) -> str:
        """The position of its newest operation."""
        return f"{self.prefix}{self.count}"

    @property
    def race(self) -> BranchGroup | None:
        """The outermost `ctx.first` in which it competes with other branches."""
        found, branch = None, self
        while branch.group is not None and branch.parent is not None:
            if branch.group.is_race and len(branch.group.outcomes) > 1:
                found = branch.group
            branch = branch.parent
        return found

    @property
    def ready_since(self) -> int | None:
        """In a `ctx.first`, when the wait ended that its current operation directly follows."""
        return self.last_wait[1] if self.last_wait is not None and self.last_wait[0] == self.count - 1 else None

    def hold_back(self) -> bool:
        """Note that it will not win its races. Return False, and note nothing, if no other branch can win one."""
        entries, branch = [], self
        while branch.group is not None and branch.parent is not None and not branch.cancelled_at:
            entries += [(branch.group, branch.prefix)] if branch.group.is_race else []
            branch = branch.parent
        for count, (group, prefix) in enumerate(entries, 1):
            if len(group.held_back | {prefix}) < len(group.outcomes):
                for inner, its in entries[:count]:
                    inner.held_back |= {its}
                return True
        return False

    def works_in(self, race: BranchGroup) -> bool:
        """Return whether it is part of that race, and waits neither for an outcome nor for other branches."""
        return not self.is_joining and (self.wait is None or self.wait.position is None) and self.race is race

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
