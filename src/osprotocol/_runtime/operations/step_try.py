"""One try of a step: its timeout, its thread or process, and whether it finished, failed or was cut off."""

from __future__ import annotations

import asyncio
import contextvars
import sys
import threading
from collections.abc import Callable, Coroutine
from enum import Enum, auto
from functools import partial
from typing import Any

from osprotocol._foundation.tasks import within
from osprotocol._introspection.finished_frames import clear_finished_frames
from osprotocol._lifecycle import commands as c
from osprotocol._runtime.core.branches import Withdrawn
from osprotocol._runtime.core.pools.running_steps import RunningStep
from osprotocol._runtime.core.pools.slots import Slots
from osprotocol._runtime.core.spans import traced_try
from osprotocol._runtime.django_connections import DJANGO, close, released, released_async
from osprotocol._runtime.failures import error_info
from osprotocol._runtime.operations.abandoned_threads import report_thread
from osprotocol._runtime.operations.discarded_results import warn_earlier_retry
from osprotocol._runtime.operations.interruption import is_worker_stopping, may_come_from_sigterm, wait_for_stop_notice
from osprotocol._runtime.operations.losses import report_losses
from osprotocol._runtime.operations.step_call import StepCall
from osprotocol._runtime.operations.step_retries import has_error_callbacks
from osprotocol._runtime.operations.step_start import withdraw_start
from osprotocol._runtime.operations.step_timeouts import TryTimer
from osprotocol._runtime.signals import StoppedEarly, Unwind
from osprotocol._values.inspection.kinds import SCALARS
from osprotocol._values.json import encode
from osprotocol._values.serialization.codec import Stable
from osprotocol.errors import (
    OSProtocolError,
    StepCrashedError,
)
from osprotocol.workflow import running

_NOT_STARTED = object()


class Ending(Enum):
    """How a try ended. After `CUT_OFF`, nobody knows how much of its work is done."""

    FINISHED = auto()
    FAILED = auto()
    CUT_OFF = auto()


class Try:
    """One call of a step's function.

    Attributes:
        step: what its code sees of it. None until the function is about to be called.
        abandoned_thread: ends with the thread that outlasts the try, if one does.
    """

    __slots__ = (
        "_call", "_has_thread", "_has_timeout", "_is_cleanup", "_is_discarded", "_number", "_slots", "abandoned_thread",
        "started_at", "step",
    )  # fmt: skip

    def __init__(self, call: StepCall, slots: Slots | None, number: int) -> None:
        self._call, self._slots, self._number = call, slots, number
        self.started_at = call.attempt.worker.clock.now()
        self.step: RunningStep | None = None
        self._is_cleanup = call.attempt.cancellation.is_delivered
        self.abandoned_thread: asyncio.Future[Any] | None = None
        self._has_thread = self._is_discarded = False
        self._has_timeout = call.definition.options.has_timeout

    # --------------------------------------------------------------- the verdict

    def ending(self, error: BaseException | None) -> Ending:
        """Return how the try ended, given what it raised; None if its function returned. Only this decides that."""
        step = self.step
        if step is None:
            return Ending.FAILED
        attempt, branch = self._call.attempt, self._call.branch
        is_unwanted = step.is_stopped or branch.is_withdrawn or attempt.claim.is_over or self.is_cancelled
        if error is not None:
            has_died = isinstance(error, StepCrashedError) or is_worker_stopping(attempt)
            return Ending.CUT_OFF if is_unwanted or has_died or step.timeout_error else Ending.FAILED
        if not (is_unwanted or self.abandoned_thread is not None):
            return Ending.FINISHED  # also if it has caught its own timeout, and chosen this result
        return Ending.CUT_OFF if step.has_seen_stop or self._has_caught_cancel() else Ending.FINISHED

    def _has_caught_cancel(self) -> bool:
        """Return whether a function that has returned was cancelled. No exception reaches a thread."""
        branch = self._call.branch
        return self.abandoned_thread is None and (branch.is_withdrawn or branch.has_pending_cancel)

    @property
    def is_cancelled(self) -> bool:
        """Whether the run's code has received a cancel since the try began. None reaches an undo."""
        return self._call.attempt.cancellation.is_delivered and not (self._is_cleanup or self._call.branch.rolls_back)

    @property
    def is_stopped(self) -> bool:
        """Whether its run has told it to stop, ahead of a timeout or a cancel."""
        return self.step is not None and self.step.is_stopped

    def failure_entry(self, error: BaseException) -> c.Entry:
        """Return the record of a failure that no code will see."""
        kind = c.DISCARDED_RESULT if self._is_discarded else "step.failed"
        return self._call.entry(kind, encode(error_info(error)), self.started_at)

    def _discard_result(self) -> None:
        """Record that the function has returned although it was cut off, so that a retry which repeats it says so."""
        call = self._call
        self._is_discarded = not call.definition.options.at_most_once  # or else a person decides, and needs no warning
        is_recorded_by_cancel = self.is_cancelled and self.abandoned_thread is None
        if is_recorded_by_cancel:
            return
        call.attempt.out.record_late(self.failure_entry(StoppedEarly()))
        if self._is_discarded:
            warn_earlier_retry(call)

    # ----------------------------------------------------------------- executing

    async def execute(self) -> tuple[bytes, Any]:
        """Call the function, and release its slot. Return the result as it is stored, and as the workflow gets it.

        Raises:
            StoppedEarly: the function returned, but was cut off.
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
        attempt, branch, definition = self._call.attempt, self._call.branch, self._call.definition
        step, timer, variables = self._begin(enter_span)
        function, args, kwargs = step.call
        outcome: tuple[bytes, Any] | None = None
        try:
            if definition.options.process:
                return (outcome := await within(variables, _in_process(self._call, step, timer, args, kwargs)))
            if timer is not None:
                timer.start()
            if definition.is_async:
                awaited = released_async if DJANGO in sys.modules else within
                value = await awaited(variables, variables.run(function, *args, **kwargs))
                value = value if type(value) in SCALARS else variables.run(definition.result.drain, value)
            else:
                value = await self._in_thread(step, variables)
            return (outcome := self._accept(step, value))
        except (SystemExit, KeyboardInterrupt) as error:
            raise RuntimeError(f"the step raised {type(error).__name__}: {error}") from error
        except asyncio.CancelledError as error:
            self._raise_reason_of_cancel(step, error)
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
                step.store_checkpoint()

    def _begin(self, enter_span: Callable[[], None] | None) -> tuple[RunningStep, TryTimer | None, contextvars.Context]:
        """Register the step as running. Return it with its timer and its context variables."""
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
        variables = contextvars.copy_context()  # what the step sets stays in it, as it does on replay
        variables.run(running.set, step)
        if enter_span is not None:
            variables.run(enter_span)
        return step, timer, variables

    def _accept(self, step: RunningStep, value: Any) -> tuple[bytes, Any]:
        """Encode what the function has returned, if that is the result of finished work."""
        attempt, definition = self._call.attempt, self._call.definition
        if self.ending(None) is Ending.CUT_OFF:
            self._discard_result()
            raise StoppedEarly
        if step.timeout_error is not None:
            self._call.branch.uncancel()
            text = f"step {step.name} caught its timeout and returned, so it counts as finished, even in a retry"
            attempt.claim.warn_once(f"{text}; if work is left, raise the CancelledError again")
        outcome = definition.result.dump(value, partial(report_losses, attempt))
        if type(outcome) is Stable and attempt.claim.workflow._is_task:
            attempt.keep_task_result(definition, outcome)
        return outcome

    def _raise_reason_of_cancel(self, step: RunningStep, error: asyncio.CancelledError) -> None:
        """Raise why the wait for the function was cancelled, unless that was the run's cancel."""
        attempt, branch = self._call.attempt, self._call.branch
        step.give_up()
        if attempt.claim.is_over:
            raise Unwind from None
        branch.uncancel()
        if step.timeout_error is not None:
            raise step.timeout_error from None
        if attempt.cancellation.is_delivered and not branch.rolls_back:
            return
        if branch.is_withdrawn:
            raise Withdrawn from None
        if step.is_stopped:
            raise StoppedEarly from None
        raise RuntimeError(f"the step cancelled itself: {error}") from error

    async def _wait_if_terminated(self, step: RunningStep, timer: TryTimer | None, error: Exception) -> None:
        """Delay the verdict on a try whose subprocess may have got a deploy's SIGTERM before the worker."""
        if not may_come_from_sigterm(error) or self.ending(error) is Ending.CUT_OFF:
            return
        if timer is not None:
            timer.cancel()
        try:
            await wait_for_stop_notice(self._call.attempt)
        except asyncio.CancelledError as cancel:
            self._raise_reason_of_cancel(step, cancel)
            raise

    def _on_error(self, step: RunningStep) -> None:
        attempt, branch = self._call.attempt, self._call.branch
        if branch.is_withdrawn and (branch.rolls_back or not attempt.cancellation.is_delivered):
            raise Withdrawn from None
        if is_worker_stopping(attempt):
            attempt.worker.running.record_now((step,))

    # ------------------------------------------------------------------- threads

    async def _in_thread(self, step: RunningStep, variables: contextvars.Context) -> Any:
        """Run a synchronous function in a thread. If the wait is cancelled, the thread is abandoned."""
        attempt = self._call.attempt
        if self._has_timeout:
            attempt.worker.threads.hurry_next()
        call_function = self._call_with_django if DJANGO in sys.modules else self._call_function
        future = attempt.worker.loop.run_in_executor(attempt.worker.threads, partial(call_function, step, variables))
        if attempt.claim.state.line is not None or attempt.claim.state.parent is not None:
            attempt.cancellation.watch_thread(future, step.ref)
        try:
            value = await asyncio.shield(future)
        except asyncio.CancelledError:
            self._abandon(future)
            raise
        return await released_async(variables, value) if isinstance(value, Coroutine) else value

    def _call_with_django(self, step: RunningStep, variables: contextvars.Context) -> Any:
        with released():  # not as a decorator, whose frame would be in the step's traceback
            return self._call_function(step, variables, has_django=True)

    def _call_function(self, step: RunningStep, variables: contextvars.Context, *, has_django: bool = False) -> Any:
        self._has_thread = True  # each side sets its flag before it reads the other's
        if self.abandoned_thread is not None:
            return _NOT_STARTED  # the thread was slow to start; by now the step may have been executed elsewhere
        definition = self._call.definition
        function, args, kwargs = step.call
        threads, thread = self._call.attempt.worker.threads, threading.get_native_id()
        threads.busy_since[thread] = self.started_at
        value = None
        try:
            value = variables.run(function, *args, **kwargs)
            # A cursor belongs to its thread, and a generator may block.
            is_read = type(value) in SCALARS or isinstance(value, Coroutine)
            return value if is_read else variables.run(definition.result.drain, value)
        except BaseException as error:
            self._clean_up_thread(error)
            if isinstance(error, StopIteration):  # a future cannot carry it: it would silently end the coroutine
                raise RuntimeError(f"the step raised StopIteration({error.value!r})") from error
            raise
        finally:
            if self._has_timeout and not isinstance(value, Coroutine):
                step._note_return()
            del threads.busy_since[thread]
            if step.is_told_to_stop:
                threads.retire_current()
            if not has_django and DJANGO in sys.modules:
                close()  # the step itself has set Django up

    def _clean_up_thread(self, error: BaseException) -> None:
        """In the thread of a function that raised, leave nothing of it behind that nobody will look at.

        The event loop clears the frames too, but by then a burst of failures has piled up its variables.
        """
        self._call.attempt.worker.threads.retire_current()
        # The traceback of a `NameError` suggests a variable with a similar name.
        needs_variables = has_error_callbacks(self._call) or isinstance(error, NameError)
        if not needs_variables:
            clear_finished_frames(error)

    def _abandon(self, future: asyncio.Future[Any]) -> None:
        """Leave the thread running. Its outcome is recorded late, and only a retry can use it."""
        call, attempt = self._call, self._call.attempt
        self.abandoned_thread = future
        attempt.worker.threads.abandon(future, attempt.claim.id, call.name)
        future.add_done_callback(self._record_late)
        is_unwanted = call.branch.is_withdrawn or self.is_cancelled or self.is_stopped  # or else it timed out
        if is_unwanted and not self._has_thread:
            withdraw_start(call)
        report_thread(attempt, (call.name, call.position), self._number, future)
        if attempt.claim.is_over:
            return
        has_successor_in_code = is_unwanted and not (call.branch.rolls_back or attempt.gate.is_halted)
        if has_successor_in_code or attempt.cancellation.has_concurrency_limit():
            attempt.cancellation.add_thread(call.position, call.name, future)

    def _record_late(self, done: asyncio.Future[Any]) -> None:
        if done.cancelled():
            return
        call, error = self._call, done.exception()
        if error is None and done.result() is _NOT_STARTED:
            return
        if error is None and self.ending(None) is Ending.CUT_OFF:
            self._discard_result()
            return
        if error is not None:
            entry = self.failure_entry(error)
            clear_finished_frames(error)
        else:
            try:
                entry = call.result_entry(call.definition.result.dump(done.result())[0], self.started_at)
            except OSProtocolError as unstorable:
                entry = self.failure_entry(unstorable)
        call.attempt.out.record_late(entry)


async def _in_process(
    call: StepCall, current: RunningStep, timer: TryTimer | None, args: tuple[Any, ...], kwargs: dict[str, Any]
) -> tuple[bytes, Any]:
    from osprotocol._runtime.operations.step_process import execute_in_process  # most workers never need it

    on_begin = None if timer is None else timer.start
    execute, around = partial(execute_in_process, call, current, on_begin), call.definition.around
    return await (execute(*args, **kwargs) if around is None else around(execute, *args, **kwargs))
