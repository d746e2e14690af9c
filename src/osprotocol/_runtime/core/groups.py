"""How one branch of a gather, a map or a race stops the others."""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine, Iterable
from functools import partial
from typing import Any

from osprotocol._introspection.cleanup import handles_cancel, is_before_finally, is_in_cleanup, is_in_handler
from osprotocol._introspection.stacks import frames_of, frames_of_branch
from osprotocol._lifecycle.formats import FINISHED_WORK, STABLE_REPLAY, STOPPED_WORK
from osprotocol._lifecycle.positions import after, host_of
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch, BranchGroup, Join, StopEffect
from osprotocol._runtime.core.cancellation import STOPPED
from osprotocol._runtime.signals import BranchStopped
from osprotocol._runtime.stored.markers import FinishingStep, ResolvedClauses


def stop(attempt: Attempt, group: BranchGroup, only: Branch | None = None) -> None:
    """Stop the branches of a group. Waits end now; running steps finish first, or are killed.

    Args:
        attempt: has the branches.
        group: the group.
        only: the group's only branch, if that branch has spawned no others.
    """
    group.note_stop(cleans_up=_cleans_up(attempt, group))
    branches: Iterable[Branch] = list(attempt.scheduler.branches.values()) if only is None else (only,)
    for branch in branches:
        branch.note_stop(partial(_judge_stop, attempt))
        if attempt.sagas is not None and branch.is_stopped:
            _keep_step_through_crash(attempt, branch)
        if branch.is_stopped and branch.step is None and type(branch.wait) is not Join:
            _end_wait(attempt, branch)
    if group.is_race:
        attempt.worker.processes.stop_losers()


def _judge_stop(attempt: Attempt, branch: Branch) -> StopEffect:
    """Return whether the operation of a stopped branch continues, and whether its code then has to get the cancel.

    Releases up to 0.5.0 judged `except` clauses by their spelling, and the stops that they recorded replay in that way.
    """
    resolved = _read_blocks(branch, by_spelling=False)
    spelled = _read_blocks(branch, by_spelling=True)
    if resolved == spelled or attempt.claim.is_over or _is_spelled_in_journal(attempt, branch.position):
        return spelled
    attempt.write_buffer.require_format(FINISHED_WORK)
    attempt.journal.mark(branch.position, ResolvedClauses())  # the records that a retry inherits have no format
    return resolved


def _read_blocks(branch: Branch, *, by_spelling: bool) -> StopEffect:
    frames = list(frames_of(branch.code))
    # Before a `finally` block, the step that was already called returns its result, as in earlier releases.
    if branch.may_be_shielded and (is_in_cleanup(frames) or is_before_finally(frames, by_spelling=by_spelling)):
        return StopEffect(is_shielded=True, handles_cancel=False)
    return StopEffect(is_shielded=False, handles_cancel=handles_cancel(branch.code, by_spelling=by_spelling))


def _is_spelled_in_journal(attempt: Attempt, position: str) -> bool:
    """Return whether a release up to 0.5.0 has recorded the stop of the operation at a position."""
    history, cause = attempt.history, attempt.cursor.last_delivered
    is_replayed = not attempt.journal.has_new_outcome and history.has_passed(position)
    has_new_cause = cause is not None and cause.format >= FINISHED_WORK
    return is_replayed and not has_new_cause and not history.markers.has(position, ResolvedClauses())


def _end_wait(attempt: Attempt, branch: Branch) -> None:
    wait, position = branch.wait, branch.position
    if branch.hosted is not None:
        branch.hosted.stop()
    elif branch.is_foreign:
        attempt.cancellation.cancel_foreign_await(branch)
    elif wait is not None and position in attempt.cancellation.draining:
        if branch.has_lost:
            attempt.cancellation.draining[position].withdraw()
            attempt.outcome_queue.withdraw(branch, wait)
    elif wait is not None and not (wait.is_queued or attempt.journal.has_outcome(position)):
        attempt.scheduler.throw(wait, BranchStopped())


def _keep_step_through_crash(attempt: Attempt, branch: Branch) -> None:
    """Let the running step of a stopped branch in a nested group finish, even if that takes another pass.

    If a replay dropped it, its group would end earlier than it did, and stop sagas beside it that have gone on.
    """
    is_nested = branch.parent is not None and branch.parent.group is not None
    if not is_nested or host_of(branch.position) or attempt.claim.is_over:
        return
    if branch.step is not None:
        attempt.journal.mark(branch.position, FinishingStep())
    elif branch.operation == "ctx.step" and attempt.history.markers.has(branch.position, FinishingStep()):
        recorded = attempt.history.recorded.get(branch.position)
        has_ended = recorded is not None and (recorded.completed is not None or recorded.is_tentative)
        if not has_ended:
            branch.let_step_finish()


def _cleans_up(attempt: Attempt, group: BranchGroup) -> bool:
    """Return False if the group was first stopped without cleanup, as up to 0.2.0: it must not run late."""
    history = attempt.history
    if not history.recorded or history.markers.has_cleanup_in(group.position):
        return True
    # A retry's copies look as old as that, and it has dropped the cleanups of the sagas that it begins again.
    cause = attempt.cursor.last_delivered if attempt.sagas is None else None
    is_own = cause is not None and cause.position.startswith(f"{host_of(group.position) or group.position}.")
    is_old = cause is not None and is_own and cause.format < STABLE_REPLAY and not attempt.journal.has_new_outcome
    return not (is_old or history.has_passed(after(group.position)))


def _may_begin(attempt: Attempt, branch: Branch) -> bool:
    """Return whether a stopped branch may begin the step that it is calling, which is true in a cleanup block."""
    frames = list(frames_of_branch())
    if is_in_cleanup(frames):
        return True
    if not is_before_finally(frames, by_spelling=True):
        return False
    if is_in_handler(frames):
        return True  # it got the failure of its step instead of a cancel, and may be compensating
    # Releases up to 0.4.0 also began the remaining steps of the `try` block.
    has_begun = after(branch.position) in attempt.history.recorded
    if not has_begun:
        attempt.write_buffer.require_format(STOPPED_WORK)
    return has_begun


async def cancellable(attempt: Attempt, branch: Branch, name: str, operation: Coroutine[Any, Any, Any]) -> Any:
    """Perform an operation for the code of a branch, and raise one `CancelledError` in it if the branch is stopped.

    A running step finishes first. Without a cleanup block around it, the code still gets the outcome, which it may need
    to compensate, and is cancelled at its next operation. Inside one, the cleanup has to see the cancel.
    """
    try:
        value = await branch.perform(operation, is_shielded=branch.may_be_shielded and _may_begin(attempt, branch))
    except BranchStopped:
        if not branch.may_clean_up:
            raise
    except (Exception, asyncio.CancelledError) as error:
        if not branch.handles_cancel:
            raise
        attempt.cancellation.begin_cleanup(branch)
        raise asyncio.CancelledError(STOPPED) from error
    else:
        if not branch.handles_cancel:
            if attempt.cursor.continuing and attempt.cursor.is_left_behind(branch.position):
                text = f"a branch got the result of {name} after another had called ctx.continue_with"
                advice = "handle calls and messages in one loop, and end the chapter there"
                lost = f"chapter {attempt.history.chapter + 1} lacks what it did with it"
                attempt.claim.warn_once(f"{text}, so {lost}; {advice}")
            return value
    attempt.cancellation.begin_cleanup(branch)
    raise asyncio.CancelledError(STOPPED)
