"""Executes a step: replay, retries, and the record of its outcome."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any, NoReturn

from osprotocol._definition.hooks import step_hooks
from osprotocol._foundation import debugger
from osprotocol._foundation.clock import US_PER_MS
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.formats import STABLE_REPLAY
from osprotocol._lifecycle.policy import step_backoff_us
from osprotocol._lifecycle.state import Event
from osprotocol._runtime.calls.compare import Likeness, Match, uncertain_call_request
from osprotocol._runtime.calls.describe import Arguments, had_iterators, unpacked
from osprotocol._runtime.compat import first_release
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch, Wait, Withdrawn
from osprotocol._runtime.core.pools.parts import StepParts
from osprotocol._runtime.core.pools.slots import Slots
from osprotocol._runtime.failures import error_info, summary_of, traceback_of
from osprotocol._runtime.operations.doubts import find_doubt, warn_of_new_id
from osprotocol._runtime.operations.interruption import is_worker_stopping
from osprotocol._runtime.operations.lookups import fetched
from osprotocol._runtime.operations.matching import check_recorded, load, record_reused
from osprotocol._runtime.operations.requests import ACCEPT, ask_attention
from osprotocol._runtime.operations.single_use import note_replayed
from osprotocol._runtime.operations.step_call import StepCall
from osprotocol._runtime.operations.step_failures import failure_of, record_of_failure
from osprotocol._runtime.operations.step_start import begins_at_once, start_entry, wait_to_begin
from osprotocol._runtime.operations.step_try import Ending, Try
from osprotocol._runtime.operations.transactional import add_receipt, has_receipt_key
from osprotocol._runtime.records import CUT_OFF, Recorded
from osprotocol._runtime.redacted_errors import redacted_copy
from osprotocol._runtime.signals import BranchStopped, Unwind
from osprotocol._runtime.step_hooks import with_hooks
from osprotocol._runtime.stored.events import KEY, POSTPONED
from osprotocol._values.json import decode, encode
from osprotocol._values.large import has_large_value
from osprotocol.errors import (
    InvalidValueError,
    NotAwaitedError,
    StepTimedOutError,
    TerminalError,
    WorkflowDefinitionError,
)
from osprotocol.protocol.events import STEPS_RUNNING
from osprotocol.protocol.retry import RetryLater
from osprotocol.workflow import step_definition

NOT_BEFORE = "__osp_delay_us__"
"""An attribute of an error: the minimum delay before the next try."""
_NEVER_RETRIED = (TerminalError, InvalidValueError, WorkflowDefinitionError, Withdrawn)


async def execute_step(
    attempt: Attempt, branch: Branch, fn: Callable[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any]
) -> Any:
    """Return the result of a step: from the journal, or by executing it until it succeeds or fails for good."""
    if isinstance(fn, partial):
        inner, all_args, all_kwargs = unpacked(fn, args, kwargs)
        call = StepCall(attempt, branch, step_definition(inner), Arguments(all_args, all_kwargs))
        call.match_first_release(fn, args, kwargs)
    else:
        call = StepCall(attempt, branch, step_definition(fn), Arguments(args, kwargs))
    arguments, definition, history = call.arguments, call.definition, attempt.history
    recorded = check_recorded(attempt, call.position, call) if history.recorded or history.crashes else None
    if recorded is not None and history.reusable.by_id:
        attempt.matcher.note_divergence(call.position)
    if recorded is not None and recorded.completed is not None:
        event = recorded.completed
        if recorded.code is None and not definition.origin and call.caller.inherited_closure is None:
            call.caller.note_inherited_closure(call.name)
            warn_of_new_id(attempt)
        if has_large_value(event.value):
            event = event._replace(value=await fetched(attempt, branch, event.value))
        if not attempt.journal.replayed(branch, call.position):
            await attempt.scheduler.outcome(branch, call.position)
        return _replayed(call, event, may_have_read=arguments.has_iterator or had_iterators(recorded))
    if recorded is None and (history.reusable.by_id or history.undone.by_id):
        call.respell()
    call.complete()
    if (recorded is None or recorded.is_interrupted) and call.identity is not None and call.identity.is_restated:
        attempt.out.require_format(STABLE_REPLAY)
    uncertain = None
    if recorded is None and history.reusable.by_id:
        await attempt.pass_boundary(branch, durable=False)
        uncertain = attempt.matcher.find_reusable(call)
        if uncertain is not None and uncertain.likeness is Likeness.SAME:
            recorded, uncertain = uncertain.recorded, None
            history.reusable.remove(recorded)
            await record_reused(attempt, branch, call.position, recorded)
            if recorded.completed is not None:
                return _replayed(call, recorded.completed)
        elif uncertain is None:
            attempt.matcher.note_divergence(call.position)
    may_repeat = (
        history.reusable.by_id
        or history.undone.by_id
        or ((history.recorded or history.retry_event) and attempt.matcher.lent)
    )
    if may_repeat and recorded is None and uncertain is None and attempt.matcher.find_undone(call) is None:
        uncertain = await find_doubt(attempt, branch, call)
    if recorded is not None or history.undone.by_id or history.displaced or definition.title is not None:
        call.label(recorded)
    if recorded is not None or uncertain is not None:
        outcome = await _resume(call, recorded, uncertain)
        if outcome is not None:
            return _replayed(call, outcome)
    originals = None if call.identity is None else call.watch_arguments()
    try:
        return await _execute(call, 0 if recorded is None else recorded.retries)
    finally:
        if attempt.out.retrying:
            attempt.out.set_retrying(call.position, None)
        if originals is not None and not attempt.claim.is_over:
            originals.warn_of_changes(attempt, branch, call.name)


def _replayed(call: StepCall, outcome: Event | c.Entry, *, may_have_read: bool = True) -> Any:
    """Return the result of a step that was not executed in this pass, or raise its failure."""
    if may_have_read:
        note_replayed(call.attempt, call.name, call.identify())
    if outcome.type == "step.completed":
        what = f"result of step {call.name}"
        return load(call.attempt, call.position, what, call.load, outcome.value or "null", call.definition.result)
    raise failure_of(call, decode(outcome.value))


async def _resume(call: StepCall, recorded: Recorded | None, uncertain: Match | None) -> Event | c.Entry | None:
    """Resume a step that had started or may have run: wait out its retry delay, or ask a person for its outcome.

    Return the outcome that the person chose, or None if the step must be executed.
    """
    attempt, branch, position = call.attempt, call.branch, call.position
    begun = None if recorded is None else recorded.begun
    if (begun is None or begun.type in (POSTPONED, STEPS_RUNNING)) and uncertain is None:
        return None
    if begun is not None and begun.type == "step.retrying":
        data = decode(begun.value)
        with _retrying(call, begun.at, data):
            await attempt.pass_boundary(branch, durable=False)
            await _delay(call, data["until"], data["paused"], begun.number)
        return None
    await attempt.pass_boundary(branch, durable=False)
    is_transactional = call.definition.options.transaction is not None and has_receipt_key(call)
    if is_transactional and uncertain is None and begun is not None and begun.type == "step.started":
        return None  # its receipt tells whether it had its effect
    if uncertain is not None:
        attempt.journal.record(start_entry(call))
        prompt, payload = uncertain_call_request(uncertain, position, call.name)
    else:
        prompt = (
            f"Step {call.name!r} was interrupted while it was running, so it may or may not have had its effect. "
            """Answer 'retry' to run it again, or {"action": "skip", "value": ...} to give its result instead."""
        )
        payload = {"reason": "interrupted", "step": call.name, "key": position}
    asked = attempt.history.recorded.get(position)
    if uncertain is None and asked is not None and asked.is_attention:
        begun = asked.begun  # the step is from an earlier attempt, so its position has only the request
    is_opened = begun is not None and begun.type == "request.opened"
    answer = await ask_attention(attempt, branch, position, prompt, payload, call.definition.result, is_opened)
    if uncertain is None:
        attempt.worker.running.parts.discard(StepParts(attempt.journal, call.name, position, 1))
    if answer is None:
        return None
    if not answer.startswith(ACCEPT):
        entry = call.result_entry(answer.encode())
        await attempt.journal.conclude(branch, entry)
        return entry
    accepted = attempt.matcher.take_accepted(position, call, answer.removeprefix(ACCEPT))
    await record_reused(attempt, branch, position, accepted)
    return accepted.completed


async def _execute(call: StepCall, failures: int) -> Any:
    """Try a step until it finishes or fails for good."""
    attempt = call.attempt
    slots = await _prepare(call)
    while True:
        if not begins_at_once(call, slots) and (denied := await wait_to_begin(call, slots)) is not None:
            await _fail(call, record_of_failure(call, denied, failures), attempt.worker.clock.now())
        current = Try(call, slots, failures + 1)
        try:
            data, result = await current.execute()
        except NotAwaitedError:
            raise  # its code misused the context: repaired code executes it again
        except Exception as error:  # noqa: BLE001 - the user's code may raise anything
            is_cut_off = current.ending(error) is Ending.CUT_OFF
            if is_cut_off and await _leaves_no_outcome(call, current, error):
                continue
            failures += 1
            trace = _trace_of_try(call, error, failures)
            if await _tries_again(call, error, failures, trace):
                continue
            info = {**record_of_failure(call, error, failures), "traceback": trace, CUT_OFF: is_cut_off}
            copy = redacted_copy(error)
        else:
            outcome = call.result_entry(data, current.started_at)
            if current.is_cancelled:
                await _end_cancelled(call, outcome)
            if call.branch.group is not None:
                await attempt.await_turn(call.branch, outcome)
            await attempt.journal.conclude(call.branch, outcome)
            return result
        # Outside the handler, so that the error has no `__context__`, as on replay.
        await _fail(call, info, current.started_at, copy)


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
        return attempt.worker.processes.slots
    if step_hooks:
        call.redefine(with_hooks(call.definition, tuple(step_hooks.values())))
    return None if call.definition.is_async else attempt.worker.threads.slots


async def _leaves_no_outcome(call: StepCall, cut_off: Try, error: Exception) -> bool:
    """Handle a try that its run or its worker cut off. Return False if it was cut off alone, and so is a failure.

    Raises:
        CancelledError, Unwind: the run is cancelled, or leaves this worker.
    """
    attempt = call.attempt
    if cut_off.is_cancelled:
        await _end_cancelled(call, cut_off.failure_entry(error))
    if attempt.claim.is_over:
        raise Unwind from None
    if cut_off.is_stopped:
        call.branch.uncancel()
        await attempt.cancellation.wait_for_stop(call.branch)
    if isinstance(error, StepTimedOutError) or not is_worker_stopping(attempt):
        return False
    if attempt.scheduler.busy:  # the run is parked when its other steps have ended
        attempt.gate.hold("shutdown")
        return True
    attempt.out.transact(attempt.claim.hand_over)  # the next worker executes the step again
    attempt.residence.leave(None)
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


async def _end_cancelled(call: StepCall, outcome: c.Entry) -> None:
    """Record the late outcome of a step that ended although its run was cancelled, and deliver the cancel.

    Raises:
        CancelledError: always.
    """
    call.attempt.out.record_late(outcome)
    has_caught_cancel = call.branch.uncancel()
    if not has_caught_cancel and "spreading" in call.attempt.gate.holds:
        # It is on its way through hosted code, which must not get it twice.
        await call.attempt.scheduler.wait_on(call.branch, call.attempt.gate.enqueue())
    raise asyncio.CancelledError(call.attempt.claim.state.cancel_reason or "cancelled")


async def _tries_again(call: StepCall, error: Exception, failures: int, trace: str | None) -> bool:
    """Return whether the step is tried again. If so, journal its retry delay and wait for it first."""
    attempt, retry = call.attempt, call.definition.options.retry
    _log_failed_try(call, error, failures, trace)
    is_final = isinstance(error, _NEVER_RETRIED) or debugger.is_quit(error)
    if retry is None or failures > retry.attempts or is_final:
        return False
    call_back = partial(attempt.worker.call_back, attempt.claim.key)
    if isinstance(error, RetryLater):
        delay = error.after_ms * US_PER_MS
    elif retry.should_retry is None or await call_back("should_retry", retry.should_retry, error):
        backoff_us = first_release.step_backoff_us if attempt.claim.state.is_from_first_release else step_backoff_us
        delay = backoff_us(retry, failures, attempt.worker.ids.fraction())
        delay = max(delay, vars(error).get(NOT_BEFORE, 0))
    else:
        return False
    if not call.rewind(error):
        attempt.claim.log("warning", f"step {call.name} is {call.remark}", (call.name, call.position))
        return False
    until = attempt.worker.clock.now() + delay
    data = {"attempt": failures, "error": error_info(error), "until": until, "paused": attempt.claim.state.paused_us}
    if call.key is not None:
        data[KEY] = call.key
    with _retrying(call, until - delay, data):
        attempt.journal.record(call.entry("step.retrying", encode(data | call.excerpt(failures))))
        paused_us, event = attempt.claim.state.paused_us, attempt.claim.seen + 1
        if retry.on_retry is not None:
            await call_back("on_retry", retry.on_retry, error, failures)
        await _delay(call, until, paused_us, event)
    return True


def _log_failed_try(call: StepCall, error: Exception, number: int, trace: str | None) -> None:
    ref = call.name, call.position
    if isinstance(error, RetryLater) and not error._is_last:
        call.attempt.claim.log("info", f"step {call.name} {error} (try {number})", ref)
    else:
        text = f"step {call.name} failed (try {number}): {summary_of(error)}"
        call.attempt.claim.log("warning", text, ref, {"traceback": trace} if trace else {})


@contextmanager
def _retrying(call: StepCall, failed_at: int, data: dict[str, Any]) -> Iterator[None]:
    """Show a failure on the run during the delay in this block and the next try, unless the step is stopped."""
    attempt, shown = call.attempt, {"attempt": data["attempt"], "error": data["error"]}
    failed = c.FailedTry(failed_at, data["until"] - data["paused"], call.name, shown)
    attempt.out.set_retrying(call.position, failed)
    try:
        yield
    finally:
        attempt.out.set_retrying(call.position, None)
    now = attempt.worker.clock.now()
    attempt.out.set_retrying(call.position, failed._replace(until=now - attempt.claim.state.paused_us))


async def _delay(call: StepCall, until: int, paused_us: int, event: int) -> None:
    attempt = call.attempt
    if call.branch.is_stopped:
        raise BranchStopped
    if call.branch.race is None and until + attempt.claim.state.paused_us - paused_us <= attempt.worker.clock.now():
        return
    wait = Wait()
    attempt.agenda.add_timer(until, paused_us, event, call.branch, wait, is_retry=True)
    if attempt.cancellation.is_cleaning_up:
        attempt.cancellation.clock.exclude_retry_delay(wait.due_at)
    await attempt.scheduler.outcome(call.branch, call.position, wait)
