"""`ctx.step`: replays a step, reuses its outcome (`reuse.py`), or executes it in tries (`step_try.py`)."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple, NoReturn, TypeGuard

from osprotocol._definition.hooks import step_hooks
from osprotocol._foundation.platform import check_posix
from osprotocol._introspection.finished_frames import clear_finished_frames
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.state import Event
from osprotocol._runtime.calls.describe import Arguments, had_iterators, unpacked
from osprotocol._runtime.compat import first_release
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.core.pools.slots import Slots
from osprotocol._runtime.failures import traceback_of
from osprotocol._runtime.operations.matching.recorded_calls import check_recorded, load, replay_outcome
from osprotocol._runtime.operations.requests.uncertain_calls import warn_of_new_id
from osprotocol._runtime.operations.requests.unread_rejections import pass_rejections
from osprotocol._runtime.operations.steps.call import StepCall
from osprotocol._runtime.operations.steps.checkpoint import load_checkpoint
from osprotocol._runtime.operations.steps.ending import Ending
from osprotocol._runtime.operations.steps.failures import failure_of, record_of_failure
from osprotocol._runtime.operations.steps.limit import (
    LimitedTries,
    leave_earlier_queue,
    pause_ms_of,
    pause_without_limit,
)
from osprotocol._runtime.operations.steps.retries import PlannedRetry, plan_retry, wait_for_retry
from osprotocol._runtime.operations.steps.reuse import reuse_earlier_work
from osprotocol._runtime.operations.steps.single_use import note_replayed
from osprotocol._runtime.operations.steps.start import begins_at_once, start_entry, wait_to_begin
from osprotocol._runtime.operations.steps.step_try import Try
from osprotocol._runtime.operations.steps.task_call import PlainTaskCall
from osprotocol._runtime.operations.steps.transactional import add_receipt
from osprotocol._runtime.redacted_errors import redacted_copy
from osprotocol._runtime.replay.records import CUT_OFF, Recorded
from osprotocol._runtime.signals import Unwind
from osprotocol._runtime.step_hooks import with_hooks
from osprotocol._values.json import decode, encode
from osprotocol.errors import NotAwaitedError, WorkflowDefinitionError
from osprotocol.protocol.retry import RetryLater
from osprotocol.workflow import step_definition


async def execute_step(
    attempt: Attempt, branch: Branch, fn: Callable[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any]
) -> Any:
    """Return the result of a step, or raise its failure: replay it, reuse it, or execute it."""
    call = _describe(attempt, branch, fn, args, kwargs)
    recorded = _claim_record(call)
    if attempt.diagnostics.unread_rejections:
        await pass_rejections(attempt, branch, call.description, is_new=recorded is None)

    # Replay it: the journal has its outcome at this position.
    if recorded is not None and recorded.completed is not None:
        outcome = await replay_outcome(attempt, branch, call.position, recorded.completed)
        return _result_of(call, outcome, may_have_read=call.arguments.has_iterator or had_iterators(recorded))

    # Reuse it: an earlier attempt has made the same call, or a person gives its outcome.
    call.prepare_records(recorded)
    try:
        earlier = await reuse_earlier_work(call, recorded)
        if earlier.outcome is None and attempt.history.markers.stored:
            await load_checkpoint(call)
    except BaseException:
        leave_earlier_queue(call)  # it was stopped before it could ask again
        raise
    if earlier.outcome is not None:
        return _result_of(call, earlier.outcome)

    # Execute it.
    originals = call.watch_arguments()
    try:
        return await execute_tries(call, earlier.failures)
    finally:
        call.end_execution(originals)


def _describe(
    attempt: Attempt, branch: Branch, fn: Callable[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any]
) -> StepCall:
    """Return the call at the next position of a branch. What a `functools.partial` holds are arguments too."""
    if not isinstance(fn, partial):
        definition = step_definition(fn)
        if attempt.caller.reload_input is not None and PlainTaskCall.fits(attempt, definition):
            return PlainTaskCall(attempt, branch, definition, (args, kwargs))
        return StepCall(attempt, branch, definition, Arguments(args, kwargs))
    inner, all_args, all_kwargs = unpacked(fn, args, kwargs)
    call = StepCall(attempt, branch, step_definition(inner), Arguments(all_args, all_kwargs))
    old = first_release.partial_step(
        attempt.history, call.position, fn, lambda: Arguments(args, kwargs).old_digests.first_release
    )
    if old is not None:
        call.describe_as(old, Arguments(args, kwargs))
    return call


def _claim_record(call: StepCall) -> Recorded | None:
    """Return the record of a call at its position; None if it is new there. It raises as `check_recorded` does."""
    attempt, history = call.attempt, call.attempt.history
    if not (history.recorded or history.crashes):
        return None
    recorded = check_recorded(attempt, call.position, call)
    if recorded is None:
        return None
    if history.reusable.by_id:
        attempt.matcher.note_divergence(call.position)
    is_inherited = recorded.code is None and recorded.completed is not None
    if is_inherited:
        _note_inherited(call)
    return recorded


def _note_inherited(call: StepCall) -> None:
    """Note an outcome from another run. A closure or an object may have held the id of that run."""
    is_plain_function = call.definition.origin is not None
    if not is_plain_function and call.caller.inherited_closure is None:
        call.caller.note_inherited_closure(call.name)
        warn_of_new_id(call.attempt)


def _result_of(call: StepCall, outcome: Event | c.Entry, *, may_have_read: bool = True) -> Any:
    """Return the result of a step that was not executed in this pass, or raise its failure.

    If it `may_have_read` an iterator, that is not where the step has left it.
    """
    if may_have_read:
        note_replayed(call.attempt, call.name, call.identify())
    if outcome.type == "step.completed":
        what = f"result of step {call.name}"
        return load(call.attempt, call.position, what, call.load, outcome.value or "null", call.definition.result)
    raise failure_of(call, decode(outcome.value))


class _Failure(NamedTuple):
    """What remains of the error with which a step fails for good: its record, and a redacted copy for the log."""

    info: dict[str, Any]
    copy: BaseException


async def execute_tries(call: StepCall, failures: int) -> Any:
    """Try a step until it finishes or fails for good."""
    attempt, handled_by_workflow = call.attempt, sys.exception()
    limited = None
    if call.definition.options.limit is not None or attempt.history.queued_steps:
        limited = await _limit_of(call, failures)
    slots = await _prepare(call)
    while True:
        if limited is not None:
            denied = await limited.leaving_unless_it_begins(wait_to_begin(call, slots, limited))
        else:
            denied = None if begins_at_once(call, slots) else await wait_to_begin(call, slots)
        if denied is not None:
            await _fail(call, record_of_failure(call, denied, failures), attempt.worker.clock.now())
        current = Try(call, slots, failures + 1)
        try:
            data, result = await (current.execute() if limited is None else _execute_limited(current, limited))
        except BaseException as error:  # noqa: BLE001 - the user's code may raise anything
            try:
                if not _is_step_error(error):
                    raise
                verdict = await _judge_error(call, current, error, failures + 1)
            finally:
                clear_finished_frames(error, spared=handled_by_workflow)  # a retry may need the locks that they hold
        else:
            outcome = call.result_entry(data, current.started_at)
            if current.is_cancelled:
                await _end_cancelled(call, outcome)
            if call.branch.group is not None:
                await attempt.await_turn(call.branch, outcome)
            if call.checkpoints is not None:
                call.checkpoints.delete()
            await attempt.journal.conclude(call.branch, outcome)
            return result
        # Outside the handler, so that the error is released, and the workflow's has no `__context__`, as on replay.
        if isinstance(verdict, _Failure):
            await _fail(call, verdict.info, current.started_at, verdict.copy)
        if verdict is not None:
            failures += 1
            await wait_for_retry(call, verdict)


async def _limit_of(call: StepCall, failures: int) -> LimitedTries | None:
    """Return what the tries of a step wait for; None if it has no limit. The step fails if the key function does."""
    attempt, limit = call.attempt, call.definition.options.limit
    if limit is None:
        leave_earlier_queue(call, has_lost_limit=True)
        return None
    try:
        return LimitedTries(call, limit)
    except WorkflowDefinitionError as error:
        info = {**record_of_failure(call, error, failures), "traceback": traceback_of(error)}
    await attempt.pass_boundary(call.branch, durable=False)
    leave_earlier_queue(call)
    await _fail(call, info, attempt.worker.clock.now())


async def _execute_limited(current: Try, limited: LimitedTries) -> tuple[bytes, Any]:
    raised = None
    try:
        return await current.execute()
    except RetryLater as error:
        raised = error
        raise
    finally:
        limited.end_try(raised, current.abandoned_thread)
        del raised  # a reference cycle


def _is_step_error(error: BaseException) -> TypeGuard[Exception]:
    """Return False for a cancel or a signal, and for a misuse of the context, which repaired code executes again."""
    return isinstance(error, Exception) and not isinstance(error, NotAwaitedError)


async def _judge_error(call: StepCall, failed: Try, error: Exception, failures: int) -> _Failure | PlannedRetry | None:
    """Act on the ending of a try that raised.

    Args:
        call: the call of the step.
        failed: the try.
        error: what the try raised.
        failures: how many tries have failed, including this one.

    Returns:
        The step's failure or its next retry. None if the try does not count, and the step begins again.

    Raises:
        CancelledError, Unwind, BranchStopped: the run is cancelled, leaves this worker, or has stopped the branch.
    """
    ending = failed.ending(error)
    match ending:
        case Ending.RUN_CANCELLED:
            await _end_cancelled(call, failed.failure_entry(error))
        case Ending.CLAIM_OVER:
            raise Unwind from None
        case Ending.STOPPED:
            call.branch.uncancel()  # the stop's cancel, which is still pending if the function has caught it
            await call.attempt.cancellation.wait_for_stop(call.branch)
        case Ending.WORKER_STOPPING:
            _leave_to_next_worker(call.attempt)
            return None
        case _:
            pass  # a failure of the step itself
    is_cut_off = ending is Ending.CUT_OFF_ALONE
    if pause_ms_of(error) is not None and call.definition.options.limit is None:
        error = pause_without_limit(call, error)
    trace = _trace_of_try(call, error, failures)
    if (retry := await plan_retry(call, error, failures, trace)) is not None:
        return retry
    info = {**record_of_failure(call, error, failures), "traceback": trace, CUT_OFF: is_cut_off}
    return _Failure(info, redacted_copy(error))


async def _prepare(call: StepCall) -> Slots | None:
    """Wrap the function as its options require. Return the pool in which it runs; None for the event loop."""
    attempt = call.attempt
    if attempt.intercept is not None:
        call.redefine(attempt.intercept(call.definition))
    if call.definition.options.transaction is not None:
        add_receipt(call)
        await attempt.pass_boundary(call.branch, durable=False)
        attempt.journal.record(start_entry(call))
    if call.definition.options.process:
        check_posix(f"process=True, as in step {call.name},")  # before the first try: no other would do better
        return attempt.worker.processes.slots
    if step_hooks:
        call.redefine(with_hooks(call.definition, tuple(step_hooks.values())))
    return None if call.definition.is_async else attempt.worker.threads.slots


def _leave_to_next_worker(attempt: Attempt) -> None:
    """Give up the run of a step that the worker's shutdown has cut off, now or when its other steps have ended.

    Raises:
        Unwind: the run leaves this worker now.
    """
    if attempt.scheduler.busy:  # the run is parked when its other steps have ended
        attempt.barrier.hold("shutdown")
        return
    attempt.write_buffer.transact(attempt.claim.hand_over)  # the next worker executes the step again
    attempt.eviction.leave(None)
    raise Unwind from None


def _trace_of_try(call: StepCall, error: Exception, failures: int) -> str | None:
    """Return the traceback of a failed try. Afterward, a `RetryLater` says whether it was the last."""
    if not isinstance(error, RetryLater):
        return traceback_of(error)
    error._is_last = False  # as in a step process; the object may be raised repeatedly
    trace = traceback_of(error)
    retry = call.definition.options.retry
    error._is_last = retry is None or failures > retry.attempts
    return trace


async def _fail(call: StepCall, info: dict[str, Any], started_at: int, copy: BaseException | None = None) -> NoReturn:
    """Record that the step failed, and raise the error that the workflow receives."""
    outcome = call.entry("step.failed", encode(info), started_at)
    await call.attempt.await_turn(call.branch, outcome)
    await call.attempt.journal.conclude(call.branch, outcome)
    raise failure_of(call, info, copy)


async def _end_cancelled(call: StepCall, outcome: c.Entry) -> NoReturn:
    """Record the late outcome of a step that ended although its run was cancelled, and deliver the cancel.

    Raises:
        CancelledError: always.
    """
    call.attempt.write_buffer.record_late(outcome)
    # A cancel that is still pending has reached the step, so `Try` must not take back one that the function caught.
    has_caught_cancel = call.branch.uncancel()
    if not has_caught_cancel and "spreading" in call.attempt.barrier.holds:
        # The cancel is on its way through hosted code, which must not get it twice.
        await call.attempt.scheduler.wait_on(call.branch, call.attempt.barrier.enqueue())
    raise asyncio.CancelledError(call.attempt.claim.state.cancel_reason or "cancelled")
