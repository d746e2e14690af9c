"""`ProcessSession`: the worker's handle on one process that executes steps with ``process=True``.

The worker sends the process one `CallRequest` at a time. The process (`_runtime/processes/child.py`) replies with
*events*, which are tuples of a kind, the number of the call, and details. ``began`` marks the start of the function,
and ``returned`` or ``raised`` its end. The other events forward log records and what the function does with
`current_step()`. `_runtime/processes/messages.py` defines these messages.

A step takes a session from `process_pool.py`, may call `load`, and then calls `call`. Later steps reuse the session,
unless it was stopped in one of these ways:

    method     the function                     a pending `call`
    stop       is interrupted, then killed      returns None once the process has died
    withhold   is interrupted, then killed      does not return until it is cancelled
    kill       is killed at once                returns None once the process has died

Events arrive on a reader thread of the process's `StepProcess`. The methods in the last section run on that thread, and
all others on the event loop. Only `kill` may be called from any thread.
"""

import asyncio
import contextvars
import logging
import os
import sys
import warnings
from collections.abc import Callable
from contextlib import suppress
from typing import Any, NamedTuple

from osprotocol._client.current import Target
from osprotocol._foundation.packages import application_packages
from osprotocol._lifecycle.state import Starters
from osprotocol._runtime import application_logging
from osprotocol._runtime.core.pools.running_steps import RunningStep
from osprotocol._runtime.processes.django_setup import describe_django
from osprotocol._runtime.processes.exceptions import pack_error, unpack_fields
from osprotocol._runtime.processes.messages import CallRequest, Environment, ModuleSource, ProcessEvent, frame
from osprotocol._runtime.processes.process import StepProcess
from osprotocol._tracing.provider import current_tracer
from osprotocol.errors import NoClientError, OSProtocolError

_CLEANUP_S = 2.0
"""How long a stopped step may clean up, between the exception that interrupts it and the kill of its process."""
_MAX_RECENT_CALLS = 8
"""For how many of a process's latest calls events are accepted. A step may leave threads that report later."""


class _Receiver(NamedTuple):
    """Where the events of one call go.

    Attributes:
        step: receives what the function reports through `current_step()`.
        variables: the step's context variables, in which its log records are handled.
    """

    step: RunningStep
    variables: contextvars.Context


class ProcessSession:
    """One step process, which is started at once, and executes calls one after the other.

    Args:
        target: the worker's database.
        on_sigterm: called on the event loop when the process has received its first SIGTERM, which does not end it.

    Attributes:
        has_begun: the function of the current call has been called.
        is_used: the process has called or loaded a function, so it has started successfully.
        is_stopped: the process is about to end, and the outcome of its call does not count.
        is_withheld: `call` does not return until it is cancelled, because its run is about to leave the worker.
        has_sigterm: the process gets no further call, because of a SIGTERM that may be meant for it alone.
        call_count: how many calls the process has been given.
        loaded_steps: the names of the steps for which `load` has succeeded.
        _is_executing: the function is running now. The reader thread sets this, ahead of the event loop.
        _outcome: the future for the last event of the current request; None between requests.
        _receiver_by_call: where the events of the latest calls go, by the number of the call.
    """

    def __init__(self, target: Target | None, on_sigterm: Callable[[ProcessSession], None]) -> None:
        self.has_begun = self.is_used = self.is_stopped = self.is_withheld = self._is_executing = False
        self.has_sigterm = False
        self._target = target
        self._loop = asyncio.get_running_loop()
        self.call_count = 0
        self.loaded_steps: set[str] = set()
        self._receiver_by_call: dict[int, _Receiver] = {}
        self._outcome: asyncio.Future[ProcessEvent | None] | None = None
        self._on_begin: Callable[[], None] | None = None
        # The second callback reports a SIGTERM. If the process dies, `_finish` gets None in place of an event.
        self.process = StepProcess(self._on_event, lambda: self._on_loop(on_sigterm, self))
        self.process.ended.add_done_callback(lambda _: self._on_loop(self._finish, None))

    async def call(
        self, step: RunningStep, payload: bytes, modules: dict[str, ModuleSource], on_begin: Callable[[], None] | None
    ) -> ProcessEvent | None:
        """Execute a call in the process. If this coroutine is cancelled, it stops the process and waits for its end.

        Args:
            step: the try, which receives what the function reports.
            payload: the pickled function and arguments, from `dump_call`.
            modules: where the process finds the modules that the payload names.
            on_begin: called on the event loop when the function begins.

        Returns:
            The call's ``returned`` or ``raised`` event; None if the process has died.
        """
        self.call_count += 1
        number = self.call_count
        self._receiver_by_call[number] = _Receiver(step, contextvars.copy_context())
        self._receiver_by_call.pop(number - _MAX_RECENT_CALLS, None)
        self.has_begun, self._on_begin = False, on_begin
        idempotency_key, starters = step.idempotency_key, step._starters
        tracer = current_tracer()
        span = None if tracer is None else (tracer.current_context(), dict(tracer.current_attributes))
        request = CallRequest(
            number=number,
            name=step.name,
            attempt=step.attempt,
            idempotency_key=idempotency_key,
            payload=payload,
            modules=modules,
            environment=_environment(),
            starters=starters,
            span=span,
            run_id=step.run_id,
            labels=step._labels,
            target=self._target,
            checkpoint=step.checkpoint_json,
            checkpoint_conflict=step.checkpoint_conflict,
            exits_after_saves=step.exits_after_saves,
        )
        return await self._exchange(request, step)

    async def load(self, name: str, payload: bytes, modules: dict[str, ModuleSource]) -> None:
        """Make the process import what a call needs, without executing the call.

        Failures are ignored, because the call itself will report them. `loaded_steps` has `name` after a success.
        """
        self.has_begun = False
        request = CallRequest(
            name=name,
            payload=payload,
            modules=modules,
            environment=_environment(),
            target=self._target,
            only_loads=True,
            # The other fields describe a try, and there is none.
            number=0,
            attempt=0,
            idempotency_key="",
            starters=Starters(),
            span=None,
            run_id="",
            labels="{}",
        )
        with suppress(OSError):  # the process has died
            event = await self._exchange(request, None)
            if event is not None and event.kind == "returned":
                self.loaded_steps.add(name)
                self.is_used = True

    async def _exchange(self, request: CallRequest, step: RunningStep | None) -> ProcessEvent | None:
        """Send a request, and return its last event; None if the process has died. `step` is None for `load`."""
        self._outcome = self._loop.create_future()
        try:
            if self.process.ended.done():
                return None
            await self.process.send(frame(request))
            return await self._outcome
        except asyncio.CancelledError, OSError:
            self._on_begin = None
            # After a timeout, the function gets the timeout's error. Otherwise that is None, and it gets a
            # `CancelledError`.
            self.stop(None if step is None else step.timeout_error)
            # The step must not continue beside whatever follows it, so wait for the process, even if cancelled again.
            while not self.process.ended.done():
                with suppress(asyncio.CancelledError):  # the caller finds out for itself why it was cancelled
                    await asyncio.wrap_future(self.process.ended)
            raise
        finally:
            self._outcome = self._on_begin = None

    def kill(self) -> None:
        """Kill the process and its process group, without waiting."""
        self.is_stopped = True
        self.process.kill()

    def note_sigterm(self) -> None:
        """Take no further call, since the process has received a SIGTERM."""
        self.has_sigterm = True

    def withhold(self) -> None:
        """Stop the call without giving it an outcome, because its run is about to leave the worker."""
        self.is_withheld = True
        self.stop()

    def stop(self, error: BaseException | None = None) -> None:
        """Interrupt the function with `error`, or by default with a `CancelledError`, and end the process.

        The process group is killed when the function has ended, or after `_CLEANUP_S`. If no function is running, it is
        killed at once.
        """
        was_stopped = self.is_stopped
        self.is_stopped = True
        if not self._is_executing:
            self.process.kill()
        elif not was_stopped:
            self.process.interrupt(error or asyncio.CancelledError("the step was stopped"))
            self.process.call_later_if_alive(_CLEANUP_S, self.process.kill)

    def _begin(self) -> None:
        """On the event loop, note that the function of the current call has begun."""
        self.has_begun = self.is_used = True
        if self._on_begin is not None:
            self._on_begin()

    def _finish(self, event: ProcessEvent | None) -> None:
        """End the current request with its last event, or with None because the process has died."""
        if self.is_withheld:
            return
        if self.is_stopped and event is not None:
            return  # The result of a stopped function is ignored, so that its caller waits for the process to die.
        if self._outcome is not None and not self._outcome.done():
            self._outcome.set_result(event)

    # ------------------------------------------------------ on the process's thread

    def _on_loop(self, function: Callable[..., None], *args: Any) -> None:
        """Schedule a function on the event loop, from any thread."""
        with suppress(RuntimeError):  # the loop is closed, so nobody waits
            self._loop.call_soon_threadsafe(function, *args)

    def _on_event(self, event: ProcessEvent) -> object:
        """Handle an event from the process. Return the reply for ``callback_url``, and None for all other kinds."""
        kind, call_number, details = event
        receiver = None if call_number is None else self._receiver_by_call.get(call_number)
        if kind == "began":
            self._is_executing = True
            self._on_loop(self._begin)
        elif kind in ("returned", "raised"):
            self._is_executing = False
            if receiver is not None:
                # Note the time here, so that a busy event loop cannot make the function miss its timeout.
                receiver.step._note_return()
            if self.is_stopped:
                # The interrupted function has ended, so the rest of `_CLEANUP_S` is not needed.
                self.process.kill()
            self._on_loop(self._finish, event)
        elif kind == "record":  # a record of `logging`
            packed_record, structured_message = details
            record = logging.makeLogRecord(unpack_fields(packed_record))
            if structured_message is not None:
                record.msg = unpack_fields(structured_message)
            variables = contextvars.Context() if receiver is None else receiver.variables
            variables.run(logging.getLogger(record.name).handle, record)
        elif kind == "callback_url":
            [arguments] = details
            return _callback_url(receiver, **unpack_fields(arguments))
        elif receiver is not None:
            _forward_to_step(receiver.step, kind, details)
        return None


def _forward_to_step(step: RunningStep, kind: str, details: tuple[Any, ...]) -> None:
    """Repeat on the worker's `RunningStep` a call that the function has made on `current_step()` in its process."""
    match kind:
        case "log":
            message, fields = details
            step.log(unpack_fields(message)["message"], **unpack_fields(fields))
        case "progress":
            step.report_progress(*details)
        case "checkpoint":
            step.keep_checkpoint(*details)
        case "wait":
            step._note_wait(*details)
        case "spend":
            step.add_spent(*details)
        case _:  # a part from `send`
            step.send_part(*details)


def _callback_url(receiver: _Receiver | None, name: str) -> tuple[str | None, object]:
    """Return the reply to a process's `callback_url` call: the URL and None, or None and the packed error."""
    try:
        if receiver is None:
            advice = "call it before the step returns"
            raise NoClientError("callback_url() was called after its step had ended")._with_advice(advice)
        return receiver.step.callback_url(name), None
    except (OSProtocolError, TimeoutError) as error:
        return None, pack_error(error)


def _environment() -> Environment:
    """Return the worker's current settings that a step process adopts before each call."""
    root = logging.getLogger()
    loggers = list(root.manager.loggerDict.items())
    level_by_logger = {
        name: logger.level for name, logger in loggers if isinstance(logger, logging.Logger) and logger.level
    }
    try:
        directory = os.getcwd()
    except FileNotFoundError:
        directory = None
    # The empty name stands for the root logger.
    level_by_logger[""] = root.level
    return Environment(
        directory=directory,
        variables=dict(os.environ),
        path=list(map(str, sys.path)),
        argv=list(map(str, sys.argv)),
        log_levels=level_by_logger,
        log_disabled=root.manager.disable,
        own_logging=(application_logging.lowest_level, set(application_packages)),
        # `logging.captureWarnings` replaces this function.
        logs_warnings=getattr(warnings.showwarning, "__module__", "") == "logging",
        django=describe_django(),
    )
