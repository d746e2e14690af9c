"""The branches of a gather, a map or a race, and how one of them stops the others."""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine, Iterable
from typing import TYPE_CHECKING, Any

from osprotocol._lifecycle.formats import STABLE_REPLAY
from osprotocol._lifecycle.positions import after, group_of, host_of
from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.core.cleanup import frames_of, frames_of_branch, handles_cancel, is_in_cleanup
from osprotocol._runtime.core.driver import Wait
from osprotocol._runtime.core.patches import take_own_patch
from osprotocol._runtime.replay import CLEANUP
from osprotocol._runtime.signals import BranchStopped

if TYPE_CHECKING:
    from osprotocol._runtime.core.attempt import Attempt
    from osprotocol._runtime.core.map_progress import MapProgress

_SHIELDED = ("ctx.step", "ctx.start")
"""A stop does not interrupt these in a cleanup block. Waits may never end, so it does interrupt those."""
_STOPPED = "another branch has finished first or failed"


class BranchGroup:
    """The branches of one gather, map or first.

    Attributes:
        position: of the group; for an operation of hosted code, of that operation.
        cleans_up: it was stopped, and its branches run their cleanup.
        is_interrupted: one of its branches was stopped before its end.
        stops: after the first failure, the other branches start nothing new.
        is_race: after the first outcome of any kind, what the other branches wait for is withdrawn.
        held_back: in a retry, the prefixes of the branches that wait to lose this race again.
        winner: the number of the branch with that outcome.
        lag: in a race, how late the last outcome was delivered, in microseconds.
        event: the number of the event that recorded that outcome.
        has_code: one of several branches is more than a single operation.
    """

    def __init__(
        self, size: int, stops: bool, map_progress: MapProgress | None = None, *, is_race: bool = False
    ) -> None:
        self.outcomes: list[Any] = [None] * size
        self.left = size
        self.stops = stops
        self.is_race = is_race
        self.winner: int | None = None
        self.lag = self.event = 0
        self.map_progress = map_progress
        self.position = ""
        self.held_back: frozenset[str] = frozenset()
        self.is_stopped = self.cleans_up = self.is_interrupted = False
        self.has_code = False
        self.is_closed = False
        self.failing = 0
        self.failure: BaseException | None = None
        self.branches: list[Branch] = []
        self.wait: Wait | None = None


def stop(attempt: Attempt, group: BranchGroup, only: Branch | None = None) -> None:
    """Stop the branches of a group. Waits end now; running steps finish first, or are killed.

    Args:
        attempt: has the branches.
        group: the group.
        only: the group's only branch, if that branch has spawned no others.
    """
    group.is_stopped, group.cleans_up = True, _cleans_up(attempt, group)
    branches: Iterable[Branch] = list(attempt.branches.values()) if only is None else (only,)
    for branch in branches:
        if branch.code is not None and branch.is_stopped and branch.may_clean_up and not branch.is_foreign:
            branch.is_shielded = branch.operation in _SHIELDED and is_in_cleanup(frames_of(branch.code))
            branch.handles_cancel = not branch.is_shielded and handles_cancel(branch.code)
        if not branch.is_stopped or branch.step is not None or branch.is_joining:
            continue
        wait, position = branch.wait, branch.position
        if branch.hosted is not None:
            branch.hosted.stop()
        elif branch.is_foreign:
            cancel_foreign_await(attempt, branch)
        elif wait is not None and position in attempt.draining:
            if branch.has_lost:
                attempt.draining[position].withdraw()
                attempt.agenda.withdraw(branch, wait)
        elif wait is not None and not (wait.is_queued or attempt.has_outcome(position)):
            attempt.throw(wait, BranchStopped())
    if group.is_race:
        attempt.worker.processes.stop_losers()


def _cleans_up(attempt: Attempt, group: BranchGroup) -> bool:
    """Return False if the group was first stopped without cleanup, as up to 0.2.0: it must not run late."""
    replay = attempt.replay
    if not replay.recorded or group.position in replay.cleaned_groups:
        return True
    cause = replay.last_delivered
    is_own = cause is not None and cause.position.startswith(f"{host_of(group.position) or group.position}.")
    is_from_release = cause is not None and is_own and cause.format < STABLE_REPLAY and not attempt.has_new_outcome
    return not (is_from_release or replay.has_passed(after(group.position)))


def begin_cleanup(attempt: Attempt, branch: Branch) -> None:
    """Note that a stopped branch gets its cancel now, and let it call operations again."""
    branch.cancelled_at = branch.position
    # One patch does for a group. Its other branches record theirs if they use the context again.
    if branch.hosted is not None or group_of(branch.position) not in attempt.replay.cleaned_groups:
        take_own_patch(attempt, branch.position, CLEANUP)


def cancel_foreign_await(attempt: Attempt, branch: Branch) -> None:
    """Cancel a stopped branch that awaits something like a queue, which may never be filled now."""
    if branch.may_clean_up:
        begin_cleanup(attempt, branch)
    elif attempt.replay.has_passed(after(branch.position)):
        return  # the await has ended by itself before
    assert branch.task is not None
    branch.task.cancel(_STOPPED)


async def cancellable(attempt: Attempt, branch: Branch, name: str, operation: Coroutine[Any, Any, Any]) -> Any:
    """Perform an operation for the code of a branch, and raise one `CancelledError` in it if the branch is stopped.

    A running step finishes first. Without a cleanup block around it, the code still gets the outcome, which it may need
    to compensate, and is cancelled at its next operation. Inside one, the cleanup has to see the cancel.
    """
    branch.operation, branch.handles_cancel = name, False
    if branch.is_stopped and branch.may_clean_up and name in _SHIELDED:
        branch.is_shielded = is_in_cleanup(frames_of_branch())
    try:
        try:
            value = await operation
        finally:
            branch.is_shielded = False
    except BranchStopped:
        if not branch.may_clean_up:
            raise
    except (Exception, asyncio.CancelledError) as error:
        if not branch.handles_cancel:
            raise
        begin_cleanup(attempt, branch)
        raise asyncio.CancelledError(_STOPPED) from error
    else:
        if not branch.handles_cancel:
            if attempt.replay.continuing and attempt.replay.is_left_behind(branch.position):
                text = f"a branch got the result of {name} after another had called ctx.continue_with"
                advice = "handle calls and messages in one loop, and end the chapter there"
                lost = f"chapter {attempt.replay.chapter + 1} lacks what it did with it"
                attempt.worker.warn_once(attempt, f"{text}, so {lost}; {advice}")
            return value
    begin_cleanup(attempt, branch)
    raise asyncio.CancelledError(_STOPPED)
