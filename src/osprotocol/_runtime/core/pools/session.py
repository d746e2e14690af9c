"""`Session`: the worker's side of the calls in one step process."""

from __future__ import annotations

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
from osprotocol._runtime import own_logging
from osprotocol._runtime.core.pools.running_steps import RunningStep
from osprotocol._runtime.processes.django_setup import describe_django
from osprotocol._runtime.processes.exceptions import pack_error, unpack_fields
from osprotocol._runtime.processes.messages import Environment, Event, Module, Request, frame
from osprotocol._runtime.processes.process import StepProcess
from osprotocol._tracing.provider import current_tracer
from osprotocol.errors import NoClientError, OSProtocolError

_CLEANUP_S = 2.0
"""A step that is stopped has this long between its exception and the kill."""
_RECENT_CALLS = 8
"""Threads that a step has left behind can report for it during so many later calls of its process."""


class _Receiver(NamedTuple):
    """Where the events of a call go."""

    step: RunningStep
    variables: contextvars.Context


class Session:
    """A step process, and the calls that it gets one after the other.

    Args:
        target: the worker's database.
        on_sigterm: called on the event loop when the process has got its first SIGTERM, which does not end it.

    Attributes:
        has_begun: the function of the current call was called.
        is_used: a function was called in this process, so its imports have worked.
        is_stopped: the process is about to end, and the outcome of its call does not count.
        is_withheld: the call ends only when it is cancelled, because its run is about to leave the worker.
        has_sigterm: it gets no further call, because of a SIGTERM that may be meant for it alone.
        calls: how many it was given.
        loaded_steps: the names of those for which `load` has succeeded.
    """

    def __init__(self, target: Target | None, on_sigterm: Callable[[Session], None]) -> None:
        self.has_begun = self.is_used = self.is_stopped = self.is_withheld = self._is_executing = False
        self.has_sigterm = False
        self._target = target
        self._loop = asyncio.get_running_loop()
        self.calls = 0
        self.loaded_steps: set[str] = set()
        self._receivers: dict[int, _Receiver] = {}
        self._outcome: asyncio.Future[Event | None] | None = None
        self._on_begin: Callable[[], None] | None = None
        self.process = StepProcess(self._on_event, lambda: self._on_loop(on_sigterm, self))
        self.process.ended.add_done_callback(lambda _: self._on_loop(self._finish, None))

    async def call(
        self, step: RunningStep, payload: bytes, modules: dict[str, Module], on_begin: Callable[[], None] | None
    ) -> Event | None:
        """Execute a call. Returns its last event, or None if the process has died. If cancelled, it stops it."""
        number = self.calls = self.calls + 1
        self._receivers[number] = _Receiver(step, contextvars.copy_context())
        self._receivers.pop(number - _RECENT_CALLS, None)
        self.has_begun, self._on_begin = False, on_begin
        key, starters = step.idempotency_key, step._starters
        tracer = current_tracer()
        span = None if tracer is None else (tracer.current_context(), dict(tracer.current_attributes))
        request = Request(
            number,
            step.name,
            step.attempt,
            key,
            payload,
            modules,
            _environment(),
            starters,
            span,
            step.run_id,
            step._labels,
            self._target,
            checkpoint=step.checkpoint_json,
            checkpoint_conflict=step.checkpoint_conflict,
            exits_after_saves=step.exits_after_saves,
        )
        return await self._exchange(request, step)

    async def load(self, name: str, payload: bytes, modules: dict[str, Module]) -> None:
        """Import what a call needs, without executing it. The call itself reports whatever fails here."""
        self.has_begun = False
        request = Request(0, name, 0, "", payload, modules, _environment(), (), None, "", "{}", self._target, True)
        with suppress(OSError):  # the process has died
            event = await self._exchange(request, None)
            if event is not None and event[0] == "returned":
                self.loaded_steps.add(name)
                self.is_used = True

    async def _exchange(self, request: Request, step: RunningStep | None) -> Event | None:
        self._outcome = self._loop.create_future()
        try:
            if self.process.ended.done():
                return None
            await self.process.send(frame(request))
            return await self._outcome
        except (asyncio.CancelledError, OSError):
            self._on_begin = None
            self.stop(None if step is None else step.timeout_error)
            while not self.process.ended.done():
                with suppress(asyncio.CancelledError):  # the caller looks at the reason itself
                    await asyncio.wrap_future(self.process.ended)
            raise
        finally:
            self._outcome = self._on_begin = None

    def kill(self) -> None:
        """Kill the process and its group, without waiting."""
        self.is_stopped = True
        self.process.kill()

    def note_sigterm(self) -> None:
        """Take no further call, since the process has received a SIGTERM."""
        self.has_sigterm = True

    def withhold(self) -> None:
        """Stop the call, whose run is about to leave the worker."""
        self.is_withheld = True
        self.stop()

    def stop(self, error: BaseException | None = None) -> None:
        """Raise an error or a cancel in the function. Kill the group when that has ended, or after the cleanup time."""
        was_stopped, self.is_stopped = self.is_stopped, True
        if not self._is_executing:
            self.process.kill()
        elif not was_stopped:
            self.process.interrupt(error or asyncio.CancelledError("the step was stopped"))
            self.process.unless_ended_after(_CLEANUP_S, self.process.kill)

    def _begin(self) -> None:
        self.has_begun = self.is_used = True
        if self._on_begin is not None:
            self._on_begin()

    def _finish(self, event: Event | None) -> None:
        counts = not self.is_withheld and (event is None or not self.is_stopped)
        if counts and self._outcome is not None and not self._outcome.done():
            self._outcome.set_result(event)

    # ------------------------------------------------------ on the process's thread

    def _on_loop(self, function: Callable[..., None], *args: Any) -> None:
        with suppress(RuntimeError):  # the loop is closed, so nobody waits
            self._loop.call_soon_threadsafe(function, *args)

    def _on_event(self, event: Event) -> object:
        kind, number, *details = event
        receiver = self._receivers.get(number)
        if kind == "began":
            self._is_executing = True
            self._on_loop(self._begin)
        elif kind in ("returned", "raised"):
            self._is_executing = False
            if receiver is not None:
                receiver.step._note_return()
            if self.is_stopped:
                self.process.kill()
            self._on_loop(self._finish, event)
        elif kind == "record":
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
            _report(receiver.step, kind, details)
        return None


def _report(step: RunningStep, kind: str, details: list[Any]) -> None:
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
        case _:
            step.send_part(*details)


def _callback_url(receiver: _Receiver | None, name: str) -> tuple[str | None, object]:
    try:
        if receiver is None:
            advice = "call it before the step returns"
            raise NoClientError("callback_url() was called after its step had ended")._advising(advice)
        return receiver.step.callback_url(name), None
    except (OSProtocolError, TimeoutError) as error:
        return None, pack_error(error)


def _environment() -> Environment:
    root = logging.getLogger()
    loggers = list(root.manager.loggerDict.items())
    levels = {name: one.level for name, one in loggers if isinstance(one, logging.Logger) and one.level}
    try:
        directory = os.getcwd()
    except FileNotFoundError:
        directory = None
    path, argv = list(map(str, sys.path)), list(map(str, sys.argv))
    levels[""] = root.level
    disabled, logs_warnings = root.manager.disable, getattr(warnings.showwarning, "__module__", "") == "logging"
    own = own_logging.lowest_level, set(application_packages)
    return Environment(directory, dict(os.environ), path, argv, levels, disabled, own, logs_warnings, describe_django())
