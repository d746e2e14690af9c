"""Runs the branches of `ctx.gather`, `ctx.map` and `ctx.first`, and joins them."""

from __future__ import annotations

import asyncio
import traceback
from collections import deque
from collections.abc import Callable, Coroutine
from contextvars import copy_context
from functools import partial
from typing import Any

from osprotocol._foundation import limits
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.awaitables import ContextOperation, hosting
from osprotocol._runtime.core.branches import BESIDE, Branch, causes_of
from osprotocol._runtime.core.driver import Wait
from osprotocol._runtime.core.groups import BranchGroup, stop
from osprotocol._runtime.core.hosting import host
from osprotocol._runtime.core.pacing import FEW
from osprotocol._runtime.failures import summary_of
from osprotocol._runtime.signals import BranchStopped, ChapterEnded, Unwind
from osprotocol.errors import LimitExceededError

_WITH_CODE = ("ctx.first", "ctx.gather", "ctx.host")


async def run_group(
    attempt: Attempt,
    branch: Branch,
    group: BranchGroup,
    make: Callable[[int], Coroutine[Any, Any, Any]],
    max_concurrency: int | None,
) -> list[Any]:
    """Start a branch for each operation of a group, wait until all have ended, and return their outcomes."""
    size = group.left
    check_size(size)
    position = group.position = branch.next_position()
    if branch.is_stopped and branch.may_clean_up and branch.code:
        raise BranchStopped
    waiting: deque[int] = deque()
    slots = max_concurrency or size

    def spawn(number: int) -> None:
        coroutine = _run_branch(attempt, group, number, make, begin_next)
        group.branches.append(attempt.spawn(coroutine, f"{position}.{number + 1}.", branch, group))

    def begin(numbers: list[int], *, is_replayed: bool = False) -> None:
        if attempt.pacer is not None or (is_replayed and len(numbers) > FEW):
            run = copy_context().run
            attempt.pace(partial(run, spawn, number) for number in numbers)
        else:
            for number in numbers:
                spawn(number)

    def begin_next() -> None:
        if group.is_stopped or group.is_closed or attempt.unwinding:
            group.left -= len(waiting)
            waiting.clear()
        if waiting:
            begin([waiting.popleft() for _ in range(min(len(waiting), len(waiting) - group.left + slots))])

    recorded, first = attempt.replay.recorded, []
    for number in range(size):
        # A branch that is in the journal has already started: it needs no slot, even if the limit is now lower.
        if max_concurrency is not None and f"{position}.{number + 1}.1" not in recorded:
            waiting.append(number)
        else:
            first.append(number)
    begin(first, is_replayed=not attempt.replay.is_over or f"{position}.1.1" in recorded)
    begin_next()
    try:
        if group.left:
            await _join(attempt, branch, group)
    finally:
        # No more start. Break both reference cycles, so that the outcomes are freed once the code drops them.
        group.branches.clear()
        waiting.clear()
        begin = None  # type: ignore[assignment]
        if attempt.draws is not None:
            attempt.draws.join(position)
    if group.is_interrupted and not group.is_stopped and branch.is_stopped and branch.may_clean_up:
        raise BranchStopped
    if group.failure is not None:
        raise group.failure
    return group.outcomes


async def _run_branch(
    attempt: Attempt,
    group: BranchGroup,
    number: int,
    make: Callable[[int], Coroutine[Any, Any, Any]],
    begin_next: Callable[[], None],
) -> None:
    branch = attempt.branch_here()
    assert branch is not None
    try:
        if attempt.unwinding:
            raise Unwind
        operation = make(number)
        if not isinstance(operation, ContextOperation) or operation.name_and_arguments[0] in _WITH_CODE:
            group.has_code = len(group.outcomes) > 1
        if hosting.get() is not None and not isinstance(operation, ContextOperation):
            # It may create its own tasks, like the hosted code around it.
            operation = ContextOperation(attempt, "ctx.host", host, operation, None)
        branch.code = None if type(operation) is ContextOperation else operation
        group.outcomes[number] = await operation
        if group.is_race and not group.is_stopped:
            group.winner = number
            stop(attempt, group)
    except (BranchStopped, Unwind) as signal:
        group.is_interrupted = True
        # Release the operations that the code called and never awaited now, while that is not a misuse.
        traceback.clear_frames(signal.__traceback__)
        signal.__traceback__ = None  # breaks a cycle: its frames refer to the wait that refers to it
    except (Exception, asyncio.CancelledError, ChapterEnded) as error:  # noqa: BLE001 - the user's code may raise anything
        group.outcomes[number] = error
        stops = isinstance(error, ChapterEnded) or (group.stops and not isinstance(error, asyncio.CancelledError))
        if stops and not group.is_stopped:
            group.failure = error
            stop(attempt, group)
        elif branch.cancelled_at or (branch.code and group.is_stopped):
            _note_stopped_by(attempt, branch, error)
    finally:
        if (continuing := attempt.replay.continuing) and not isinstance(group.failure, ChapterEnded):
            attempt.replay.continuing = tuple(at for at in continuing if not at.startswith(branch.prefix))
        group.left -= 1
        if group.map_progress is not None:
            group.map_progress.count()
        begin_next()
        if group.left == 0 and group.wait is not None:
            if attempt.pacer is None:
                attempt.resolve(group.wait)
            else:  # after the branches that are already queued to start
                attempt.pace([partial(attempt.resolve, group.wait)])


async def _join(attempt: Attempt, branch: Branch, group: BranchGroup) -> None:
    cancelled: BaseException | None = None
    while group.left:
        group.wait = Wait(loop=attempt.loop)
        branch.is_joining = True
        try:
            await attempt.wait_on(branch, group.wait)
        except asyncio.CancelledError as error:
            cancelled = error
            group.is_closed = True
            for other in group.branches:
                attempt.cancel_branch(other)
        finally:
            branch.is_joining = False
    if cancelled is not None:
        raise cancelled


def _note_stopped_by(attempt: Attempt, branch: Branch, error: BaseException) -> None:
    """Handle the error with which the code of a stopped branch ends. Its group does not raise it."""
    group = branch.group
    group.is_interrupted = True
    traceback.clear_frames(error.__traceback__)  # as for `BranchStopped`
    if group.failure is not None and not group.is_race:
        vars(group.failure).setdefault(BESIDE, []).extend(causes_of(error, {id(group.failure)}))
    if branch.cancelled_at and isinstance(error, Exception):
        attempt.worker.warn_once(attempt, f"the cleanup of a stopped branch failed: {summary_of(error)}")


def check_size(size: int) -> None:
    limit = limits.BRANCHES_PER_GATHER
    if size > limit:
        raise LimitExceededError("branches of ctx.gather or ctx.map", size, "BRANCHES_PER_GATHER", limit)
