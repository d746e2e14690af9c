"""Executes a step: replay, retries, timeout, thread, and the record of its outcome."""

from __future__ import annotations

import asyncio
import contextvars
import sys
import threading
from collections.abc import Callable, Coroutine, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any, NoReturn

from osprotocol._definition.hooks import step_hooks
from osprotocol._foundation.clock import US_PER_MS, Timer
from osprotocol._foundation.tasks import within
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.formats import STABLE_REPLAY
from osprotocol._lifecycle.policy import step_backoff_us
from osprotocol._lifecycle.spending import is_limited
from osprotocol._lifecycle.state import Event
from osprotocol._runtime.calls.compare import Likeness, Match, uncertain_call_request
from osprotocol._runtime.calls.describe import Arguments, copied, had_iterators, unpacked
from osprotocol._runtime.compat import first_release
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch, Wait, Withdrawn
from osprotocol._runtime.core.driver import Stall
from osprotocol._runtime.core.pools.parts import StepParts
from osprotocol._runtime.core.pools.running_steps import RunningStep
from osprotocol._runtime.core.pools.slots import Slots
from osprotocol._runtime.core.spans import traced_try
from osprotocol._runtime.django_connections import DJANGO, close, released, released_async
from osprotocol._runtime.failures import error_info, summary_of, traceback_of
from osprotocol._runtime.operations.doubts import find_doubt, warn_of_new_id
from osprotocol._runtime.operations.interruption import is_worker_stopping
from osprotocol._runtime.operations.lookups import fetched
from osprotocol._runtime.operations.losses import report_losses
from osprotocol._runtime.operations.matching import check_recorded, load, record_reused
from osprotocol._runtime.operations.requests import ACCEPT, ask_attention
from osprotocol._runtime.operations.single_use import note_replayed
from osprotocol._runtime.operations.step_call import StepCall
from osprotocol._runtime.operations.step_failures import failure_of, record_of_failure
from osprotocol._runtime.operations.step_start import start_entry, wait_to_begin, withdraw_start
from osprotocol._runtime.operations.transactional import add_receipt, has_receipt_key
from osprotocol._runtime.records import Recorded
from osprotocol._runtime.redacted_errors import redacted_copy
from osprotocol._runtime.replay import KEY, POSTPONED
from osprotocol._runtime.signals import BranchStopped, Unwind
from osprotocol._runtime.step_hooks import with_hooks
from osprotocol._values.annex import LAST
from osprotocol._values.inspection.kinds import SCALARS
from osprotocol._values.json import decode, encode
from osprotocol._values.large import LARGE_BYTES
from osprotocol._values.serialization.codec import Stable
from osprotocol.errors import (
    InvalidValueError,
    NotAwaitedError,
    OSProtocolError,
    StepTimedOutError,
    TerminalError,
    WorkflowDefinitionError,
)
from osprotocol.protocol.events import STEPS_RUNNING
from osprotocol.protocol.retry import RetryLater
from osprotocol.workflow import running, step_definition

_NOT_STARTED = object()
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
    arguments, definition, replay = call.arguments, call.definition, attempt.replay
    recorded = check_recorded(attempt, call.position, call) if replay.recorded or replay.crashes else None
    if recorded is not None and replay.reusable.by_id:
        attempt.matcher.note_divergence(call.position)
    if recorded is not None and recorded.completed is not None:
        event = recorded.completed
        if recorded.code is None and not definition.origin and call.caller.inherited_closure is None:
            call.caller.note_inherited_closure(call.name)
            warn_of_new_id(attempt)
        if event.value is not None and event.value[:1] == " ":
            event = event._replace(value=await fetched(attempt, branch, event.value))
        if not attempt.journal.replayed(branch, call.position):
            await attempt.scheduler.outcome(branch, call.position)
        return _replayed(call, event, may_have_read=arguments.has_iterator or had_iterators(recorded))
    if recorded is None and (replay.reusable.by_id or replay.undone.by_id):
        call.respell()
    call.complete()
    if (recorded is None or recorded.is_interrupted) and call.identity is not None and call.identity.is_restated:
        attempt.out.require_format(STABLE_REPLAY)
    uncertain = None
    if recorded is None and replay.reusable.by_id:
        await attempt.pass_boundary(branch, durable=False)
        uncertain = attempt.matcher.find_reusable(call)
        if uncertain is not None and uncertain.likeness is Likeness.SAME:
            recorded, uncertain = uncertain.recorded, None
            replay.reusable.remove(recorded)
            await record_reused(attempt, branch, call.position, recorded)
            if recorded.completed is not None:
                return _replayed(call, recorded.completed)
        elif uncertain is None:
            attempt.matcher.note_divergence(call.position)
    may_repeat = (
        replay.reusable.by_id
        or replay.undone.by_id
        or ((replay.recorded or replay.retry_event) and attempt.matcher.lent)
    )
    if may_repeat and recorded is None and uncertain is None and attempt.matcher.find_undone(call) is None:
        uncertain = await find_doubt(attempt, branch, call)
    if recorded is not None or replay.undone.by_id or replay.displaced or definition.title is not None:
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


def _text_of(attempt: Attempt, data: bytes) -> str:
    """Return a result as its record stores it. A large one is committed off the event loop."""
    if data[-1:] in LAST:  # saves a call for most steps
        attempt.out.require_format_of(data)
    return data.decode() if len(data) <= LARGE_BYTES else attempt.out.storable(data)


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
    asked = attempt.replay.recorded.get(position)
    if uncertain is None and asked is not None and asked.is_attention:
        begun = asked.begun  # the step is from an earlier attempt, so its position has only the request
    is_opened = begun is not None and begun.type == "request.opened"
    answer = await ask_attention(attempt, branch, position, prompt, payload, call.definition.result, is_opened)
    if uncertain is None:
        attempt.worker.running.parts.discard(StepParts(attempt.journal, call.name, position, 1))
    if answer is None:
        return None
    if not answer.startswith(ACCEPT):
        entry = call.entry("step.completed", _text_of(attempt, answer.encode()))
        await attempt.journal.conclude(branch, entry)
        return entry
    accepted = attempt.matcher.take_accepted(position, call, answer.removeprefix(ACCEPT))
    await record_reused(attempt, branch, position, accepted)
    return accepted.completed


async def _execute(call: StepCall, failures: int) -> Any:
    if call.attempt.intercept is not None:
        call.redefine(call.attempt.intercept(call.definition))
    if call.definition.options.transaction is not None:
        add_receipt(call)
        await call.attempt.pass_boundary(call.branch, durable=False)
        call.attempt.journal.record(start_entry(call))
    if step_hooks and not call.definition.options.process:
        call.redefine(with_hooks(call.definition, tuple(step_hooks.values())))
    attempt, branch, definition = call.attempt, call.branch, call.definition
    slots = None if definition.is_async else attempt.worker.threads.slots
    if definition.options.process:
        slots = attempt.worker.processes.slots
    while True:
        state = attempt.claim.state
        is_plain = not (definition.options.at_most_once or state.expires_at or is_limited(state.policy))
        is_ready = is_plain and attempt.may_begin(branch)
        if not is_ready or (slots is not None and (attempt.worker.threads.is_exhausted or not slots.take())):
            budget_error = await wait_to_begin(call, slots)
            if budget_error is not None:
                await _fail(call, record_of_failure(call, budget_error, failures), attempt.worker.clock.now())
        started_at, is_cleanup = attempt.worker.clock.now(), attempt.cancellation.is_delivered
        try:
            try:
                if attempt.claim.state.trace_context is None:
                    data, result = await _try(call, slots, failures + 1, started_at)
                else:
                    try_once = partial(_try, call, slots, failures + 1, started_at)
                    data, result = await traced_try(attempt.claim, call.name, call.position, failures + 1, try_once)
            finally:
                if slots is not None:
                    slots.release()
                    if slots.on_step_end is not None:
                        slots.on_step_end(attempt.claim, started_at)
        except NotAwaitedError:
            raise  # its code misused the context: repaired code executes it again
        except Exception as error:  # noqa: BLE001 - the user's code may raise anything
            if attempt.cancellation.is_delivered and not is_cleanup:
                await _end_cancelled(call, call.entry("step.failed", encode(error_info(error)), started_at))
            if is_worker_stopping(attempt) and not isinstance(error, StepTimedOutError):
                if attempt.scheduler.busy:  # the run is parked when its other steps have ended
                    attempt.gate.hold("shutdown")
                    continue
                attempt.out.transact(attempt.claim.hand_over)  # the next worker executes the step again
                attempt.residence.leave(None)
                raise Unwind from None
            failures += 1
            if isinstance(error, RetryLater):
                error._is_last = False  # for the traceback, as in a step process; the object may be raised repeatedly
            trace = traceback_of(error)
            if isinstance(error, RetryLater):
                error._is_last = definition.options.retry is None or failures > definition.options.retry.attempts
            if await _tries_again(call, error, failures, trace):
                continue
            info = {**record_of_failure(call, error, failures), "traceback": trace}
            copy = redacted_copy(error)
        else:
            outcome = call.entry("step.completed", _text_of(attempt, data), started_at)
            if attempt.cancellation.is_delivered and not is_cleanup:
                await _end_cancelled(call, outcome)
            if branch.group is not None:
                await attempt.await_turn(branch, outcome)
            await attempt.journal.conclude(branch, outcome)
            return result
        await _fail(call, info, started_at, copy)  # outside the handler, so it has no `__context__`, as on replay


async def _fail(call: StepCall, info: dict[str, Any], started_at: int, copy: BaseException | None = None) -> NoReturn:
    """Record that the step failed, and raise the error that the workflow receives."""
    outcome = call.entry("step.failed", encode(info), started_at)
    await call.attempt.await_turn(call.branch, outcome)
    await call.attempt.journal.conclude(call.branch, outcome)
    raise failure_of(call, info, copy)


async def _end_cancelled(call: StepCall, outcome: c.Entry) -> None:
    """Record the late outcome of a step that finished although its run was cancelled, and deliver the cancel.

    Raises:
        CancelledError: always.
    """
    call.attempt.out.record_late(outcome)
    task = call.branch.task
    if task is not None and task.cancelling():
        task.uncancel()
    elif "spreading" in call.attempt.gate.holds:  # it is on its way through hosted code, which must not get it twice
        await call.attempt.scheduler.wait_on(call.branch, call.attempt.gate.enqueue())
    raise asyncio.CancelledError(call.attempt.claim.state.cancel_reason or "cancelled")


_LATE_US = 100 * US_PER_MS
"""A timer that fires later than this has waited for a blocked loop."""


class _TryTimer:
    """The timeout of one try. It cancels the branch that waits for the step, unless that returned in time."""

    def __init__(self, step: RunningStep, branch: Branch, ms: int, stall: Stall) -> None:
        self.ms = ms
        self._step, self._branch, self._blocked_s = step, branch, stall.blocked_s
        self._timer: Timer | None = None
        self._due_at, self._may_extend = 0, step.slots is None

    def start(self) -> None:
        """Start the timer, as the function starts."""
        clock = self._step.run.owner.clock
        self._blocked_s[self._branch] = 0.0
        self._due_at = clock.now() + self.ms * US_PER_MS
        self._timer = clock.call_at(self._due_at, self._fire)

    def cancel(self) -> None:
        """Stop the timer, as the try has ended."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
            del self._blocked_s[self._branch]

    def _fire(self) -> None:
        if self._step.returned_at is not None and self._step.returned_at <= self._due_at:
            return
        is_own_fault = self._blocked_s[self._branch] * 1_000 > self.ms / 2
        if self._may_extend and not is_own_fault and self._step.run.owner.clock.now() - self._due_at > _LATE_US:
            self._may_extend = False  # an async step cannot return while the loop is blocked
            self.start()
            return
        self._step.time_out(self.ms)
        assert self._branch.task is not None
        self._branch.task.cancel()


async def _try(
    call: StepCall, slots: Slots | None, number: int, started_at: int, enter_span: Callable[[], None] | None = None
) -> tuple[bytes, Any]:
    """Call the function once."""
    attempt, branch, definition = call.attempt, call.branch, call.definition
    if not definition.result.is_checked:
        definition.result.check()  # a type that cannot be stored fails before the effect
    args, kwargs = call.copies or (call.arguments.args, call.arguments.kwargs)
    if definition.options.retry is not None and call.copies is not None:
        args, kwargs = copied(args, kwargs)
    steps, ref, given = attempt.worker.running, (call.name, call.position), (definition.function, args, kwargs)
    timeout, task = definition.options.timeout, branch.task
    timeout_ms = None if timeout is None else timeout.ms
    current = RunningStep(steps, attempt.journal, ref, number, started_at, call, given, slots, timeout_ms)
    timer = None if timeout is None else _TryTimer(current, branch, timeout.ms, attempt.worker.stall)
    attempt.begin_step(branch, current)
    variables = contextvars.copy_context()  # what the step sets stays in it, as it does on replay
    variables.run(running.set, current)
    if enter_span is not None:
        variables.run(enter_span)
    outcome: tuple[bytes, Any] | None = None
    is_cleanup = attempt.cancellation.is_delivered
    try:
        if definition.options.process:
            return (outcome := await within(variables, _in_process(call, current, timer, args, kwargs)))
        if timer is not None:
            timer.start()
        if definition.is_async:
            awaited = released_async if DJANGO in sys.modules else within
            value = await awaited(variables, variables.run(definition.function, *args, **kwargs))
            value = value if type(value) in SCALARS else variables.run(definition.result.drain, value)
        else:
            value = await _in_thread(call, variables, args, kwargs, current)
        if branch.is_withdrawn and not attempt.cancellation.is_delivered:
            raise Withdrawn  # the step has caught its cancellation
        outcome = definition.result.dump(value, partial(report_losses, attempt))
        if type(outcome) is Stable and attempt.claim.workflow._is_task:
            attempt.keep_task_result(definition, outcome)
        return outcome
    except (SystemExit, KeyboardInterrupt) as error:
        raise RuntimeError(f"the step raised {type(error).__name__}: {error}") from error
    except asyncio.CancelledError as error:
        current.give_up()
        if attempt.claim.is_over:
            raise Unwind from None
        if task is not None and task.cancelling():
            task.uncancel()
        if current.timeout_error is not None:
            raise current.timeout_error from None
        if attempt.cancellation.is_delivered:
            raise
        if branch.is_withdrawn:
            raise Withdrawn from None
        raise RuntimeError(f"the step cancelled itself: {error}") from error
    except Exception:
        if branch.is_withdrawn and not attempt.cancellation.is_delivered:
            raise Withdrawn from None
        if is_worker_stopping(attempt):
            steps.record_now((current,))
        raise
    finally:
        if timer is not None:
            timer.cancel()
        is_cancelled = attempt.cancellation.is_delivered and not is_cleanup
        attempt.end_step(branch, current, has_failed=outcome is None and not is_cancelled)


async def _in_process(
    call: StepCall, current: RunningStep, timer: _TryTimer | None, args: tuple[Any, ...], kwargs: dict[str, Any]
) -> tuple[bytes, Any]:
    from osprotocol._runtime.operations.step_process import execute_in_process  # most workers never need it

    on_begin = None if timer is None else timer.start
    execute, around = partial(execute_in_process, call, current, on_begin), call.definition.around
    return await (execute(*args, **kwargs) if around is None else around(execute, *args, **kwargs))


async def _in_thread(
    call: StepCall, variables: contextvars.Context, args: tuple[Any, ...], kwargs: dict[str, Any], step: RunningStep
) -> Any:
    """Run a synchronous function in a thread. If the wait is cancelled, its result is recorded late and not used."""
    attempt, started_at = call.attempt, step.started_at
    has_thread, is_abandoned, is_cleanup = False, False, attempt.cancellation.is_delivered

    def run() -> Any:
        nonlocal has_thread
        has_thread = True  # each side sets its flag before it reads the other's
        if is_abandoned:
            return _NOT_STARTED  # the thread was slow to start; by now the step may have been executed elsewhere
        thread = threading.get_native_id()
        attempt.worker.threads.busy_since[thread] = started_at
        value = None
        try:
            value = variables.run(call.definition.function, *args, **kwargs)
            # A cursor belongs to its thread, and a generator may block.
            is_read = type(value) in SCALARS or isinstance(value, Coroutine)
            return value if is_read else variables.run(call.definition.result.drain, value)
        except StopIteration as stop:
            # A future cannot carry it: it would silently end the awaiting coroutine.
            raise RuntimeError(f"the step raised StopIteration({stop.value!r})") from stop
        finally:
            if call.definition.options.timeout is not None and not isinstance(value, Coroutine):
                step._note_return()
            del attempt.worker.threads.busy_since[thread]
            if not has_django and DJANGO in sys.modules:
                close()  # the step itself has set Django up

    def run_and_release() -> Any:
        with released():  # not as a decorator, whose frame would be in the step's traceback
            return run()

    has_django = DJANGO in sys.modules
    if call.definition.options.timeout is not None:
        attempt.worker.threads.hurry_next()
    future = attempt.worker.loop.run_in_executor(attempt.worker.threads, run_and_release if has_django else run)
    if attempt.claim.state.line is not None or attempt.claim.state.parent is not None:
        attempt.cancellation.watch_thread(future, step.ref)
    try:
        value = await asyncio.shield(future)
    except asyncio.CancelledError:
        is_abandoned = True
        attempt.worker.threads.abandon(future, attempt.claim.id, call.name)
        future.add_done_callback(lambda done: _record_late(call, done, started_at))
        is_stopped = call.branch.is_withdrawn or (attempt.cancellation.is_delivered and not is_cleanup)  # or timed out
        if is_stopped and not has_thread:
            withdraw_start(call)
        if not attempt.claim.is_over and (is_stopped or attempt.cancellation.has_concurrency_limit()):
            attempt.cancellation.add_thread(call.position, call.name, future)
        raise
    return await released_async(variables, value) if isinstance(value, Coroutine) else value


def _record_late(call: StepCall, done: asyncio.Future[Any], started_at: int) -> None:
    if done.cancelled():
        return
    error = done.exception()
    if error is None and done.result() is _NOT_STARTED:
        return
    if error is None:
        try:
            data = call.definition.result.dump(done.result())[0]
            call.attempt.out.record_late(call.entry("step.completed", _text_of(call.attempt, data), started_at))
            return
        except OSProtocolError as dump_error:
            error = dump_error
    call.attempt.out.record_late(call.entry("step.failed", encode(error_info(error)), started_at))


async def _tries_again(call: StepCall, error: Exception, failures: int, trace: str | None) -> bool:
    """Return whether the step is tried again. If so, journal its retry delay and wait for it first."""
    attempt, retry = call.attempt, call.definition.options.retry
    text, ref = f"step {call.name} failed (try {failures}): {summary_of(error)}", (call.name, call.position)
    attempt.claim.log("warning", text, ref, {"traceback": trace} if trace else {})
    if retry is None or failures > retry.attempts or isinstance(error, _NEVER_RETRIED):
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
        attempt.claim.log("warning", f"step {call.name} is {call.remark}", ref)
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
    await attempt.scheduler.outcome(call.branch, call.position, wait)
