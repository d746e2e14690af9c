"""The main loop of a step process, which executes one call at a time on its main thread.

A step process executes the steps with ``process=True`` for one worker, and is reused for many calls. `guard.py` calls
`serve`. For each `CallRequest`, `_CallExecutor.execute` applies the worker's environment, imports the step, sends the
event ``began``, calls the function, and sends ``returned`` or ``raised``. The result is serialized here, so generators
and codecs work as they do in a thread.

`messages.py` defines these requests and events, which are unrelated to a run's. The other side is `ProcessSession` in
`_runtime/core/pools/session.py`. To stop a call, it sends an exception and a signal, and `StepInterrupter`
(`interrupter.py`) raises that exception in the function, or cancels an async function.
"""

import asyncio
import contextvars
import io
import os
import select
import sys
from collections.abc import Callable, Coroutine
from concurrent.futures import Future
from contextlib import nullcontext
from functools import lru_cache
from types import FunctionType
from typing import Any, NoReturn

from osprotocol._client import current
from osprotocol._client.engine_access import engine_of
from osprotocol._definition.options import StepOptions
from osprotocol._foundation.exit import flush_output
from osprotocol._introspection.finished_frames import clear_finished_frames
from osprotocol._runtime import django_connections
from osprotocol._runtime.failures import REMOTE_TRACEBACK, summary_of, traceback_of
from osprotocol._runtime.processes.calls import ProcessCall, load_call
from osprotocol._runtime.processes.django_setup import set_up_django
from osprotocol._runtime.processes.exceptions import pack_error
from osprotocol._runtime.processes.imports import MAIN_GUARD_ADVICE
from osprotocol._runtime.processes.interrupter import StepInterrupter
from osprotocol._runtime.processes.messages import CallRequest, Environment, EventKind, MessageReader
from osprotocol._runtime.processes.reporting import EventSender, LogForwarder, ProcessStep
from osprotocol._runtime.step_hooks import HookStack
from osprotocol._tracing.provider import current_tracer
from osprotocol._values.serialization.roundtrip import Loss
from osprotocol.errors import NoClientError, WorkflowDefinitionError
from osprotocol.workflow import StepDefinition, define_step, running
lazy from osprotocol.client import Client
lazy from osprotocol.engine import Engine


class _ProgramStarted(BaseException):
    """Aborts an import that connects a client, which suggests that the import is running the user's whole program.

    It is not an `Exception`, so that the program's error handling does not catch it and continue.
    """


def serve(requests: int, events: int) -> None:
    """Execute calls until the worker closes the socket `requests`. Both arguments are file descriptors."""
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(line_buffering=True)  # or a kill would lose what the step has printed
    django_connections.pools.are_only_for_steps = True
    readable = select.poll()
    readable.register(requests, select.POLLIN)
    # The worker also uses the request socket for the exception that stops a call. A signal handler reads that, so it
    # gets a second reader, which does not wait for data.
    reader = MessageReader(requests)
    errors = MessageReader(requests, wait=lambda: bool(readable.poll(0)))
    executor = _CallExecutor(EventSender(events), errors)
    # `current` has the process-wide hooks of the client. This one lets a step start runs without connecting first.
    current.engine_for_start = executor.open_engine
    while True:
        try:
            request = reader.read()
        except EOFError:
            return
        if not isinstance(request, CallRequest):
            return  # this is the exception with which the worker has stopped a call that had just ended
        executor.execute(request)
        # Free the pickled arguments while the process waits for the next call.
        del request


class _CallExecutor:
    """Executes the calls of this process, and holds the state that lasts from one call to the next.

    Args:
        events: sends events to the worker.
        errors: reads the exceptions with which the worker stops a call.

    Attributes:
        _client_task: the task that connects the current call's client, once the call has needed one.
        _worker_environ: the worker's environment variables as of the last request.
        _worker_path: the worker's `sys.path` as of the last request.
        _imported: the modules that earlier requests have loaded.
        _loop: the event loop for async steps, created on first use.
        _span_flush: the last export of tracing spans, which may still be under way.
        _has_connected: whether the current request's imports have tried to connect a client.
        _has_django: whether Django has been set up.
    """

    def __init__(self, events: EventSender, errors: MessageReader) -> None:
        self._interrupter = StepInterrupter(errors, events)
        self._client_task: asyncio.Task[Client] | None = None
        self._events = events
        self._log_forwarder = LogForwarder(events)
        self._worker_environ = dict(os.environ)
        self._worker_path: list[str] = list(sys.path)
        self._imported: set[str] = set()
        self._loop: asyncio.AbstractEventLoop | None = None
        self._span_flush: Future[None] | None = None
        self._has_connected = self._has_django = False

    def execute(self, request: CallRequest) -> None:
        """Execute a call, and send the worker its result or exception."""
        step = ProcessStep(self._events, request)
        # The worker's database, for a step that starts runs.
        current.worker_target = request.target
        kind: EventKind
        details: tuple[Any, ...]
        try:
            call = self._load(request)
            step.call = call.function, call.args, call.kwargs
            definition = _define(call, request.name)
            # Reject an unusable result type before the function has any effect.
            definition.result.check()
            # The worker only wants the imports done ahead of the real call.
            if request.only_loads:
                self._events.send("returned", request.number)
                return
            variables = contextvars.copy_context()
            variables.run(running.set, step)
            if request.span is not None and (tracer := current_tracer()) is not None:
                variables.run(tracer.enter, *request.span)
            # The worker can interrupt the call only inside this block.
            with django_connections.closing_connections(), self._interrupter.armed(step):
                self._events.send("began", request.number)
                details = variables.run(self._call, definition, call)
                kind = "returned"
        except BaseException as error:  # noqa: BLE001 - the user's code may raise anything
            kind = "raised"
            details = (pack_error(_as_failure(error)),)
            clear_finished_frames(error)
        flush_output()
        if self._events.is_forked:
            os._exit(0)  # the step has forked, and this copy must not take calls
        # Close the client that `open_engine` has opened for this call, if any.
        client_task, self._client_task = self._client_task, None
        if client_task is not None and client_task.done() and client_task.exception() is None:
            client_task.get_loop().run_until_complete(client_task.result().close())
        # The last progress must reach the worker before the outcome does.
        step.flush_progress()
        self._events.send(kind, request.number, *details)
        if (tracer := current_tracer()) is not None and (self._span_flush is None or self._span_flush.done()):
            self._span_flush = tracer.flush()  # now, because this process may be killed at any time

    async def open_engine(self) -> Engine:
        """Return the engine with which the step starts runs, as in ``task.delay(...)``.

        That is the engine of the step's own client, if it has connected one. Otherwise a client is opened, and kept
        until the call ends.

        Raises:
            NoClientError: the step has no client, and the caller is not on this process's event loop for steps.
        """
        if current.connected() is not None:
            return current.current_engine()
        if asyncio.get_running_loop() is not self._loop:
            raise NoClientError("a step process has no client on this event loop, where task.delay(...) needs none")
        self._client_task = self._client_task or asyncio.create_task(_connect(), context=contextvars.Context())
        # Several tasks may wait for the same connection, so one caller's cancellation must not cancel it.
        return engine_of(await asyncio.shield(self._client_task))

    def _load(self, request: CallRequest) -> ProcessCall:
        """Apply the worker's environment, import the step's modules, and return the unpickled call.

        Raises:
            WorkflowDefinitionError: an import or the unpickling has failed, or an import has tried to connect a client.
        """
        self._apply_environment(request.environment)
        django = None if self._has_django else request.environment.django
        has_new_imports = django is not None or not self._imported.issuperset(request.modules)
        self._has_connected = False
        current.before_connect = self._reject_connect
        try:
            with self._log_forwarder.importing(request.environment) if has_new_imports else nullcontext():
                if django is not None:
                    set_up_django(django)
                    self._has_django = True
                call = load_call(request.payload, request.modules)
            # The imported code may have swallowed `_ProgramStarted`.
            if self._has_connected:
                raise _ProgramStarted
        except BaseException as error:  # noqa: BLE001 - an import may raise anything, SystemExit too
            if self._has_connected:
                problem = f"with process=True, another process imports its module, which connects; {MAIN_GUARD_ADVICE}"
            else:
                problem = f"its process cannot load the function or its arguments: {summary_of(error)}"
            failure = WorkflowDefinitionError(f"step {request.name!r}", problem)
            vars(failure)[REMOTE_TRACEBACK] = traceback_of(error)
            raise failure from None
        finally:
            current.before_connect = None
        self._imported.update(request.modules)
        return call

    def _reject_connect(self) -> NoReturn:
        """Abort the current import, which is about to connect a client."""
        self._has_connected = True
        raise _ProgramStarted("the import connects to a database")

    def _apply_environment(self, environment: Environment) -> None:
        """Apply the worker's working directory, environment variables, path, arguments and log levels.

        Variables and the path are updated only where the worker's have changed since the last request. So the changes
        that imports have made in this process stay, as they do in the worker.
        """
        if environment.directory is not None:
            os.chdir(environment.directory)
        if environment.variables != self._worker_environ:
            for name in self._worker_environ.keys() - environment.variables.keys():
                os.environ.pop(name, None)
            os.environ.update(environment.variables.items() - self._worker_environ.items())
            self._worker_environ = environment.variables
        if environment.path != self._worker_path:
            sys.path[:] = self._worker_path = environment.path
        sys.argv[:] = environment.argv
        self._log_forwarder.set_levels(environment)

    def _call(self, definition: StepDefinition, call: ProcessCall) -> tuple[bytes, list[Loss]]:
        """Call the step's function inside its hooks. Return the serialized result, and what serializing lost."""

        async def on_loop() -> Any:
            return await call.function(*call.args, **call.kwargs)

        with HookStack(call.hooks) as hooks:
            value = on_loop() if definition.is_async else call.function(*call.args, **call.kwargs)
            if isinstance(value, Coroutine):
                # All calls share one loop, as in the worker, because a global client may be bound to it.
                self._loop = self._loop or asyncio.new_event_loop()
                awaited = django_connections.await_and_close_connections(contextvars.copy_context(), value)
                # The interrupter cancels this task to stop the step.
                self._interrupter.task = self._loop.create_task(awaited)
                value = self._loop.run_until_complete(self._interrupter.task)
            drained = definition.result.drain(value)  # a generator executes here, so still inside the hooks
            # The `@around_step` hooks receive this as the block ends.
            hooks.result = value
        losses: list[Loss] = []
        data, _ = definition.result.dump(drained, lambda _, new_losses: losses.extend(new_losses))
        return data, losses


async def _connect() -> Client:
    """Open a client without a worker, for the runs that the current call starts."""
    assert current.connect is not None
    client: Client = current.connect(worker=False)
    await client._open_unlisted()
    return client


def _define(call: ProcessCall, name: str) -> StepDefinition:
    """Rebuild a step's definition from its call. The definition of a plain function without a codec is cached."""
    if call.codec is None and type(call.function) is FunctionType:
        return _define_function(call.function, name, call.is_task_kept)
    return define_step(call.function, StepOptions(name, codec=call.codec), call.is_task_kept)


@lru_cache(maxsize=1_024)
def _define_function(function: Callable[..., Any], name: str, is_task_kept: bool | None) -> StepDefinition:
    return define_step(function, StepOptions(name), is_task_kept)


def _as_failure(error: BaseException) -> BaseException:
    """Convert an exception that would end the worker's own coroutine, such as `SystemExit`, to a `RuntimeError`.

    A step in a thread fails with the same errors. Any other exception is returned unchanged.
    """
    match error:
        case SystemExit() | KeyboardInterrupt():
            failure = RuntimeError(f"the step raised {type(error).__name__}: {error}")
        case StopIteration():
            failure = RuntimeError(f"the step raised StopIteration({error.value!r})")
        case asyncio.CancelledError():
            failure = RuntimeError(f"the step cancelled itself: {error}")
        case _:
            return error
    failure.__cause__ = error
    return failure
