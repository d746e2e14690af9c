"""Executes one try of a step: on the event loop, in a thread or in a process, and under the step's timeouts.

`execute.py` creates a `Try` and awaits `execute`. Its core, `_run`, calls `_begin`, then the function, and then one of
`_accept` (the function returned), `_on_error` (it raised) and `_raise_cause_of_cancel` (the wait was cancelled). After
an error, `execute.py` asks for the `ending`. `Try` only observes; `ending.py` decides, and its `TryObservation` tells
*cancelled*, *stopped* and *withdrawn* apart.

A try is *cut off* if something interrupted its function. Python cannot stop a thread, so such a try *abandons* its
thread, whose outcome is then recorded *late*: the journal shows that outcome, but only a retry of the run can use it.

The engine interrupts a step by cancelling the asyncio task of its branch. The task outlives the try, and asyncio counts
its cancels (`Task.cancelling`). That count is the only evidence that an async function has caught a `CancelledError`.
So a cancel stays pending until the last decision that needs it, and is then taken back with `Branch.uncancel`, or it
would be held against the branch's next step. Each call takes back one cancel, if one is pending:

- The `CancelledError` comes out of the function: `Try._raise_cause_of_cancel`, at once.
- The function catches its own timeout and returns: `Try._accept`, after the ending is decided.
- The function catches the run's cancel or stop: `execute.py`, when it acts on the ending.
- An undo is withdrawn: `Branch.end_withdrawal`, before the next undo.
"""

import asyncio
import contextvars
import sys
import threading
from collections.abc import Callable, Coroutine
from functools import partial
from typing import Any, assert_never

from osprotocol._foundation.tasks import within
from osprotocol._introspection.finished_frames import clear_finished_frames
from osprotocol._lifecycle import commands as c
from osprotocol._runtime.core.branches import Withdrawn
from osprotocol._runtime.core.pools.running_steps import RunningStep
from osprotocol._runtime.core.pools.slots import Slots
from osprotocol._runtime.core.spans import traced_try
from osprotocol._runtime.django_connections import (
    DJANGO_MODULE,
    await_and_close_connections,
    close,
    closing_connections,
)
from osprotocol._runtime.failures import error_info
from osprotocol._runtime.operations.losses import report_losses
from osprotocol._runtime.operations.steps.abandoned_threads import report_thread
from osprotocol._runtime.operations.steps.call import StepCall
from osprotocol._runtime.operations.steps.discarded_results import warn_started_retry
from osprotocol._runtime.operations.steps.ending import (
    CancelCause,
    Ending,
    FunctionExit,
    TryObservation,
    cancel_cause_of,
    ending_of,
)
from osprotocol._runtime.operations.steps.interruption import (
    is_worker_stopping,
    may_come_from_sigterm,
    wait_for_stop_notice,
)
from osprotocol._runtime.operations.steps.retries import has_error_callbacks
from osprotocol._runtime.operations.steps.start import withdraw_start
from osprotocol._runtime.operations.steps.timeouts import TryTimer
from osprotocol._runtime.signals import StoppedEarly, Unwind
from osprotocol._values.inspection.kinds import SCALARS
from osprotocol._values.json import encode
from osprotocol._values.serialization.codec import StableDump
from osprotocol.errors import OSProtocolError, StepCrashedError, StepTimedOutError
from osprotocol.workflow import running
lazy from osprotocol._runtime.operations.steps.process import execute_in_process

_NOT_STARTED = sentinel("_NOT_STARTED")
"""What a thread returns instead of calling the function, if its try was abandoned before the thread started."""


class Try:
    """One call of a step's function.

    Args:
        call: the call of the step, which all its tries share.
        slots: the pool in which the caller has taken a slot for the try; None on the event loop.
        number: the number of the try, from 1.

    Attributes:
        started_at: when the try began, in microseconds on the worker's clock.
        step: what `current_step()` returns to the function. None until the function is about to be called.
        abandoned_thread: the future of the function's thread, if the try has stopped waiting for that thread.
    """

    __slots__ = (
        "_call", "_has_thread", "_has_timeout", "_is_cleanup", "_is_discarded", "_number", "_slots", "abandoned_thread",
        "started_at", "step",
    )  # fmt: skip

    def __init__(self, call: StepCall, slots: Slots | None, number: int) -> None:
        self._call, self._slots, self._number = call, slots, number
        self.started_at = call.attempt.worker.clock.now()
        self.step: RunningStep | None = None
        # A try that begins after the run's code has received its cancel is part of the cleanup.
        self._is_cleanup = call.attempt.scope.is_cancelled
        self.abandoned_thread: asyncio.Future[Any] | None = None
        self._has_thread = False  # whether a thread has picked up the call
        self._is_discarded = False  # whether `failure_entry` records a discarded result, of which a retry warns
        self._has_timeout = call.definition.options.has_timeout

    # ----------------------------------------------------------------- observing

    def ending(self, error: BaseException | None) -> Ending:
        """Return how the try ended.

        Args:
            error: what the try raised; None if its function returned.
        """
        if self.step is None:
            return ending_of(FunctionExit.NOT_CALLED, TryObservation())
        return ending_of(self._exit_for(error), self._observe(self.step))

    def _exit_for(self, error: BaseException | None) -> FunctionExit:
        if error is None:
            return FunctionExit.RETURNED if self.abandoned_thread is None else FunctionExit.RETURNED_LATE
        if isinstance(error, StepTimedOutError):
            return FunctionExit.RAISED_TIMEOUT
        return FunctionExit.CRASHED if isinstance(error, StepCrashedError) else FunctionExit.RAISED

    def _observe(self, step: RunningStep) -> TryObservation:
        """Return what has happened to the try so far. Any `await` makes the observation stale."""
        attempt, branch = self._call.attempt, self._call.branch
        return TryObservation(
            is_cancelled=self.is_cancelled,
            is_cleanup=self._is_cleanup and not branch.rolls_back,
            is_claim_over=attempt.claim.is_over,
            is_stopped=step.is_stopped,
            is_withdrawn=branch.is_withdrawn,
            has_timed_out=step.timeout_error is not None,
            is_worker_stopping=is_worker_stopping(attempt),
            has_seen_stop=step.has_seen_stop,
            has_pending_cancel=branch.has_pending_cancel,
        )

    @property
    def is_cancelled(self) -> bool:
        """Whether the run's code has received its cancel since the try began. No cancel reaches a saga's undo."""
        return self._call.attempt.scope.is_cancelled and not (self._is_cleanup or self._call.branch.rolls_back)

    # ----------------------------------------------------------------- recording

    def failure_entry(self, error: BaseException) -> c.Entry:
        """Return the journal entry for a failure that is recorded late, and that the workflow will not see."""
        kind = c.DISCARDED_RESULT if self._is_discarded else "step.failed"
        return self._call.entry(kind, encode(error_info(error)), self.started_at)

    def _discard_result(self) -> None:
        """Record that the function returned although it was cut off, so that a retry warns before repeating it."""
        call = self._call
        # An at-most-once step needs no warning, because a retry asks a person before repeating it.
        self._is_discarded = not call.definition.options.at_most_once
        is_recorded_by_cancel = self.is_cancelled and self.abandoned_thread is None
        if is_recorded_by_cancel:  # `execute.py` records `failure_entry` as it delivers the cancel
            return
        call.attempt.write_buffer.record_late(self.failure_entry(StoppedEarly()))
        if self._is_discarded:
            warn_started_retry(call)

    # ----------------------------------------------------------------- executing

    async def execute(self) -> tuple[bytes, Any]:
        """Call the function, and release the slot. Return the result as it is stored, and as the workflow gets it.

        Raises:
            Exception: what the function raised, or what cut it off. Pass the error to `ending`.
            StoppedEarly: the function returned, but was cut off; or its run told it to stop.
            CancelledError, Unwind: the run is cancelled, or leaves this worker.
        """
        call, slots, claim = self._call, self._slots, self._call.attempt.claim
        try:
            if claim.state.trace_context is None:
                return await self._run(None)
            return await traced_try(claim, call.name, call.position, self._number, self._run)
        finally:
            if slots is not None:
                slots.release()
                if slots.on_step_end is not None:
                    slots.on_step_end(claim, self.started_at)

    async def _run(self, enter_span: Callable[[], None] | None) -> tuple[bytes, Any]:
        """Call the function where its options require, under its timeouts. Return and raise as `execute` does.

        `enter_span` makes the try's tracing span the current span; it is None if the run is not traced.
        """
        attempt, branch, definition = self._call.attempt, self._call.branch, self._call.definition
        step, timer, variables = self._begin(enter_span)
        function, args, kwargs = step.call
        outcome: tuple[bytes, Any] | None = None  # stays None if the try raises
        try:
            if definition.options.process:
                # The process encodes the result, and the timer starts once the process has imported the function.
                outcome = await within(variables, _in_process(self._call, step, timer, args, kwargs))
                return outcome
            if timer is not None:
                timer.start()
            if definition.is_async:
                await_in_context = await_and_close_connections if DJANGO_MODULE in sys.modules else within
                value = await await_in_context(variables, variables.run(function, *args, **kwargs))
                # A lazy result, such as a generator, has to be consumed as part of the step.
                if type(value) not in SCALARS:
                    value = variables.run(definition.result.drain, value)
            else:
                value = await self._in_thread(step, variables)
            outcome = self._accept(step, value)
            return outcome
        except (SystemExit, KeyboardInterrupt) as error:  # asyncio would let these end the event loop
            raise RuntimeError(f"the step raised {type(error).__name__}: {error}") from error
        except asyncio.CancelledError as error:
            self._raise_cause_of_cancel(step, error)
            raise
        except Exception as error:
            await self._wait_if_terminated(step, timer, error)
            self._on_error(step)
            raise
        finally:
            if timer is not None:
                timer.cancel()
            attempt.end_step(branch, step, has_failed=outcome is None and not self.is_cancelled)
            if outcome is None or self.is_cancelled:
                step.store_checkpoint()  # otherwise the step completes, which deletes its checkpoint

    def _begin(self, enter_span: Callable[[], None] | None) -> tuple[RunningStep, TryTimer | None, contextvars.Context]:
        """Register the try as running. Return the `RunningStep`, its timer if it has a timeout, and its context."""
        call = self._call
        attempt, definition = call.attempt, call.definition
        if not definition.result.is_checked:
            definition.result.check()  # a type that cannot be stored fails before the effect
        args, kwargs = call.arguments_for_try()
        self.step = step = RunningStep(
            attempt.worker.running,
            attempt.journal,
            (call.name, call.position),
            self._number,
            self.started_at,
            call,
            (definition.function, args, kwargs),
            self._slots,
        )
        timer = TryTimer(step, call.branch, definition.options, attempt.worker.stall) if self._has_timeout else None
        attempt.begin_step(call.branch, step)
        # The step gets a copy, so that the workflow never sees variables that the step sets. A replay would not set
        # them.
        variables = contextvars.copy_context()
        variables.run(running.set, step)
        if enter_span is not None:
            variables.run(enter_span)
        return step, timer, variables

    def _accept(self, step: RunningStep, value: Any) -> tuple[bytes, Any]:
        """Return the function's result as it is stored, and as the workflow gets it.

        Raises:
            StoppedEarly: the result is discarded. A cancel that the function caught stays pending, for `execute.py`.
        """
        attempt, branch, definition = self._call.attempt, self._call.branch, self._call.definition
        # `TryObservation.is_unwanted`, without the cost of an observation for every step.
        is_unwanted = step.is_stopped or branch.is_withdrawn or attempt.claim.is_over or self.is_cancelled
        if is_unwanted and self.ending(None) is Ending.DISCARDED:
            self._discard_result()
            raise StoppedEarly
        if step.timeout_error is not None:
            branch.uncancel()  # the timer's cancel; only after `ending`, which looks for a pending one
            text = f"step {step.name} caught its timeout and returned, so it counts as finished, even in a retry"
            attempt.claim.warn_once(f"{text}; if work is left, raise the CancelledError again")
        outcome = definition.result.dump(value, partial(report_losses, attempt))
        # A task's result is that of its only step, so the run can reuse this JSON instead of serializing it again.
        if type(outcome) is StableDump and attempt.claim.workflow._is_task:
            attempt.keep_task_result(definition, outcome)
        return outcome

    def _raise_cause_of_cancel(self, step: RunningStep, error: asyncio.CancelledError) -> None:
        """Raise the error that says why the wait for the function was cancelled.

        Return if the cause is the run's cancel, for which the caller raises `error` again.
        """
        # Set the stop signal, for a function that is still executing in a thread.
        step.give_up()
        cause = cancel_cause_of(self._observe(step))
        if cause is not CancelCause.CLAIM_OVER:
            self._call.branch.uncancel()  # the task continues, with a retry, a handler or a cleanup
        match cause:
            case CancelCause.CLAIM_OVER:
                raise Unwind from None
            case CancelCause.TIMED_OUT:
                assert step.timeout_error is not None
                raise step.timeout_error from None
            case CancelCause.RUN_CANCELLED:
                return
            case CancelCause.WITHDRAWN:
                raise Withdrawn from None
            case CancelCause.STOPPED:
                raise StoppedEarly from None
            case CancelCause.SELF_CANCELLED:
                raise RuntimeError(f"the step cancelled itself: {error}") from error
            case _:
                assert_never(cause)

    async def _wait_if_terminated(self, step: RunningStep, timer: TryTimer | None, error: Exception) -> None:
        """Delay the ending of a try whose subprocess may have got a deploy's SIGTERM before the worker.

        If the worker gets the signal meanwhile, the try ends as `WORKER_STOPPING` instead of `FAILED`.
        """
        if not may_come_from_sigterm(error) or self.ending(error) is not Ending.FAILED:
            return
        if timer is not None:
            timer.cancel()  # the function has ended in time
        try:
            await wait_for_stop_notice(self._call.attempt)
        except asyncio.CancelledError as cancel:
            self._raise_cause_of_cancel(step, cancel)
            raise

    def _on_error(self, step: RunningStep) -> None:
        """Prepare for the function's error to leave the try.

        Raises:
            Withdrawn: instead of that error, for which no code waits.
        """
        observed = self._observe(step)
        if observed.is_withdrawn and not observed.has_run_cancel:
            raise Withdrawn from None
        if observed.is_worker_stopping:
            # The try may leave no outcome, so the journal has to say that the step was running.
            self._call.attempt.worker.running.record_now((step,))

    # ------------------------------------------------------------------- threads

    async def _in_thread(self, step: RunningStep, variables: contextvars.Context) -> Any:
        """Run a synchronous function in a thread. If the wait is cancelled, the thread is abandoned."""
        attempt = self._call.attempt
        if self._has_timeout:
            # The timeout is already running, so the call must get its thread at once.
            attempt.worker.threads.hurry_next()
        call_function = self._call_with_django if DJANGO_MODULE in sys.modules else self._call_function
        future = attempt.worker.loop.run_in_executor(attempt.worker.threads, partial(call_function, step, variables))
        # A run in a limit's queue, or its child, must not free its slot while this thread is still executing.
        may_have_concurrency_limit = attempt.claim.state.line is not None or attempt.claim.state.parent is not None
        if may_have_concurrency_limit:
            attempt.scope.watch_thread(future, step.ref)
        try:
            value = await asyncio.shield(future)
        except asyncio.CancelledError:
            self._abandon(step, future)
            raise
        return await await_and_close_connections(variables, value) if isinstance(value, Coroutine) else value

    def _call_with_django(self, step: RunningStep, variables: contextvars.Context) -> Any:
        """Call the function in the current thread, and release Django's database connections afterward."""
        with closing_connections():  # not as a decorator, whose frame would be in the step's traceback
            return self._call_function(step, variables, has_django=True)

    def _call_function(self, step: RunningStep, variables: contextvars.Context, *, has_django: bool = False) -> Any:
        """Call the function in the current thread, and return its result, or `_NOT_STARTED`."""
        # This races with `_abandon` on the event loop. Each side sets its own attribute before it reads the other's,
        # so `_abandon` never concludes that a function was not called when it is.
        self._has_thread = True
        if self.abandoned_thread is not None:
            return _NOT_STARTED  # the thread was slow to start; by now the step may have been executed elsewhere
        definition = self._call.definition
        function, args, kwargs = step.call
        threads, thread_id = self._call.attempt.worker.threads, threading.get_native_id()
        threads.busy_since[thread_id] = self.started_at
        value = None
        try:
            value = variables.run(function, *args, **kwargs)
            # Consume a lazy result in this thread: a database cursor belongs to its thread, and a generator may block.
            needs_no_drain = type(value) in SCALARS or isinstance(value, Coroutine)
            return value if needs_no_drain else variables.run(definition.result.drain, value)
        except BaseException as error:
            self._clean_up_thread(error)
            if isinstance(error, StopIteration):  # a future cannot carry it: it would silently end the coroutine
                raise RuntimeError(f"the step raised StopIteration({error.value!r})") from error
            raise
        finally:
            if self._has_timeout and not isinstance(value, Coroutine):
                # Note the time here in the thread, because the event loop may learn of the return much later.
                step._note_return()
            del threads.busy_since[thread_id]
            # End the thread after this call, because the interrupted function may have left thread-local state behind.
            if step.is_told_to_stop:
                threads.retire_current()
            if not has_django and DJANGO_MODULE in sys.modules:
                close()  # the step itself has set Django up

    def _clean_up_thread(self, error: BaseException) -> None:
        """Retire the thread of a function that raised, and free the local variables that its traceback holds.

        The event loop clears the frames too, but a burst of failures would pile up their variables until it gets to
        them.
        """
        self._call.attempt.worker.threads.retire_current()
        # The user's callbacks may inspect the variables, and the traceback of a `NameError` suggests a similar name.
        needs_variables = has_error_callbacks(self._call) or isinstance(error, NameError)
        if not needs_variables:
            clear_finished_frames(error)

    def _abandon(self, step: RunningStep, future: asyncio.Future[Any]) -> None:
        """Stop waiting for the thread, which keeps running. Its outcome is recorded late, for a retry of the run."""
        call, attempt = self._call, self._call.attempt
        self.abandoned_thread = future  # before `_has_thread` is read; see `_call_function`
        attempt.worker.threads.abandon(future, attempt.claim.id, call.name)
        attempt.worker.running.note_abandoned(attempt.claim.id, (call.name, call.position), future)
        future.add_done_callback(self._record_late)
        # If this is False, the wait has ended because the step timed out or the claim is over.
        is_stopped_by_run = call.branch.is_withdrawn or self.is_cancelled or step.is_stopped
        if is_stopped_by_run and not self._has_thread:
            # The function will never be called, so an at-most-once step has had no effect.
            withdraw_start(call)
        # A saga's undos may have to wait for the thread; see `abandoned_threads.py`.
        report_thread(attempt, (call.name, call.position), self._number, future)
        if attempt.claim.is_over:
            return
        # Whether workflow code continues after this step, as a cleanup does. A rollback waits for threads by itself,
        # and halted code never continues.
        has_successor_in_code = is_stopped_by_run and not (call.branch.rolls_back or attempt.scope.is_stopped)
        if has_successor_in_code or attempt.scope.has_concurrency_limit():
            attempt.scope.add_thread(call.position, call.name, future)  # what follows waits for the thread

    def _record_late(self, future: asyncio.Future[Any]) -> None:
        """Record the outcome of an abandoned thread that has ended."""
        if future.cancelled():
            return
        call, error = self._call, future.exception()
        if error is None and future.result() is _NOT_STARTED:
            return
        if error is None and self.ending(None) is Ending.DISCARDED:
            self._discard_result()
            return
        if error is not None:
            entry = self.failure_entry(error)
            clear_finished_frames(error)
        else:
            try:
                data, _ = call.definition.result.dump(future.result())
                entry = call.result_entry(data, self.started_at)
            except OSProtocolError as unstorable:
                entry = self.failure_entry(unstorable)
        call.attempt.write_buffer.record_late(entry)


async def _in_process(
    call: StepCall, step: RunningStep, timer: TryTimer | None, args: tuple[Any, ...], kwargs: dict[str, Any]
) -> tuple[bytes, Any]:
    """Execute the try in a step process, inside the wrapper that `testing.verify` may have installed."""
    on_begin = None if timer is None else timer.start
    execute, around = partial(execute_in_process, call, step, on_begin), call.definition.around
    return await (execute(*args, **kwargs) if around is None else around(execute, *args, **kwargs))
