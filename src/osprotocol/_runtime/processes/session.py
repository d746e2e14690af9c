"""`Session`: the worker's side of the calls in one step process."""

from __future__ import annotations

import asyncio
import contextvars
import logging
import os
import signal
import sys
from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING, Any, NamedTuple

from osprotocol._runtime.failures import REMOTE_TRACEBACK, is_users
from osprotocol._runtime.operations.losses import report_losses
from osprotocol._runtime.processes.calls import dump_call
from osprotocol._runtime.processes.exceptions import pack_error, unpack_error, unpack_fields
from osprotocol._runtime.processes.messages import Environment, Event, Module, Request, frame
from osprotocol._runtime.processes.process import Exit, StepProcess
from osprotocol._runtime.signals import BranchStopped
from osprotocol.errors import NoClientError, OSProtocolError, StepCrashedError

if TYPE_CHECKING:
    from osprotocol._runtime.core.running_steps import RunningStep
    from osprotocol._runtime.operations.step_call import StepCall

_RECENT_CALLS = 8
"""Threads that a step has left behind can report for it during so many later calls of its process."""
_STOP_SIGNALS = (signal.SIGTERM, signal.SIGINT, signal.SIGHUP)
_STOP_NOTICE_S = 0.25


class _Receiver(NamedTuple):
    """Where the events of a call go."""

    step: RunningStep
    variables: contextvars.Context


class Session:
    """A step process, and the calls that it gets one after the other.

    Attributes:
        has_begun: the function of the current call was called.
        is_used: a function was called in this process, so its imports have worked.
    """

    def __init__(self) -> None:
        self.has_begun = self.is_used = self.is_killed = False
        self._loop = asyncio.get_running_loop()
        self._number = 0
        self._receivers: dict[int, _Receiver] = {}
        self._outcome: asyncio.Future[Event | None] | None = None
        self._on_begin: Callable[[], None] | None = None
        self.process = StepProcess(self._on_event)
        self.process.ended.add_done_callback(lambda _: self._on_loop(self._finish, None))

    async def call(
        self, step: RunningStep, payload: bytes, modules: dict[str, Module], on_begin: Callable[[], None] | None
    ) -> Event | None:
        """Execute a call. Returns its last event, or None if the process has died. If cancelled, it kills it."""
        number = self._number = self._number + 1
        self._receivers[number] = _Receiver(step, contextvars.copy_context())
        self._receivers.pop(number - _RECENT_CALLS, None)
        self._outcome = self._loop.create_future()
        self.has_begun, self._on_begin = False, on_begin
        key, starters = step.idempotency_key, step._starters
        request = Request(number, step.name, step.attempt, key, payload, modules, _environment(), starters)
        try:
            if self.process.ended.done():
                return None
            await self.process.send(frame(request))
            return await self._outcome
        except (asyncio.CancelledError, OSError):
            self._on_begin = None
            await self.end()
            raise
        finally:
            self._outcome = self._on_begin = None

    def kill(self) -> None:
        """Kill the process and its group, without waiting."""
        self.is_killed = True
        self.process.kill()

    async def end(self) -> None:
        """Kill the process, and wait until it is dead. A cancel in the meantime is left to the task's next await."""
        self.kill()
        while not self.process.ended.done():
            with suppress(asyncio.CancelledError):  # the caller is about to raise, and looks at the reason itself
                await asyncio.wrap_future(self.process.ended)

    def _begin(self) -> None:
        self.has_begun = self.is_used = True
        if self._on_begin is not None:
            self._on_begin()

    def _finish(self, event: Event | None) -> None:
        if self._outcome is not None and not self._outcome.done():
            self._outcome.set_result(event)

    # ------------------------------------------------------ on the process's thread

    def _on_loop(self, function: Callable[..., None], *args: Any) -> None:
        with suppress(RuntimeError):  # the loop is closed, so nobody waits
            self._loop.call_soon_threadsafe(function, *args)

    def _on_event(self, event: Event) -> object:
        kind, number, *details = event
        receiver = self._receivers.get(number)
        if kind == "began":
            self._on_loop(self._begin)
        elif kind in ("returned", "raised"):
            self._on_loop(self._finish, event)
        elif kind == "record":
            record = logging.makeLogRecord(unpack_fields(details[0]))
            variables = contextvars.Context() if receiver is None else receiver.variables
            variables.run(logging.getLogger(record.name).handle, record)
        elif kind == "callback_url":
            return _callback_url(receiver, **unpack_fields(details[0]))
        elif receiver is not None:
            _report(receiver.step, kind, details)
        return None


def _report(step: RunningStep, kind: str, details: list[Any]) -> None:
    match kind:
        case "log":
            step.log(unpack_fields(details[0])["message"], **unpack_fields(details[1]))
        case "progress":
            step.report_progress(*details)
        case "spend":
            step.add_spent((details[0], details[1]))
        case _:
            step.send_part(details[0])


def _callback_url(receiver: _Receiver | None, name: str) -> tuple[str | None, object]:
    try:
        if receiver is None:
            raise NoClientError("callback_url() was called after its step had ended")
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
    return Environment(directory, dict(os.environ), path, argv, levels | {"": root.level}, root.manager.disable)


async def execute_in_process(
    call: StepCall, step: RunningStep, on_begin: Callable[[], None] | None, /, *args: Any, **kwargs: Any
) -> tuple[bytes, Any]:
    """Try a step once in a process. Returns the result as it is stored, and as the workflow gets it.

    Args:
        call: of the step, which holds a slot.
        step: gets what the function reports.
        on_begin: called when the function begins, after the process has started and imported it.
        *args: for the function.
        **kwargs: for the function.

    Raises:
        StepCrashedError: the process died.
        BranchStopped: the step has lost a race, so its process was killed.
    """
    attempt, branch, codec = call.attempt, call.branch, call.definition.result
    payload, modules = dump_call(call.definition, args, kwargs)
    while True:
        session = attempt.worker.processes.take(branch)
        was_idle = session.is_used
        try:
            event = await session.call(step, payload, modules, on_begin)
            if event is not None and not session.has_begun:
                session.kill()  # it may have half of a module
                await asyncio.wrap_future(session.process.ended)
        finally:
            attempt.worker.processes.give_back(branch)
        if event is not None:
            break
        if branch.has_lost:
            raise BranchStopped
        if session.has_begun or not was_idle:  # else it died while idle, which is no fault of this step
            raise await _crash(call, session.process.ended.result(), session.has_begun)
    kind, _, *details = event
    if kind == "raised":
        raise unpack_error(details[0])
    data, losses = details
    if losses:
        report_losses(attempt, codec.what, losses)
    return data, codec.load(data)


async def _crash(call: StepCall, end: Exit, has_begun: bool) -> StepCrashedError:
    if -end.code in _STOP_SIGNALS:
        # A service manager may signal all processes at once. If the worker stops too, the try does not count.
        await asyncio.sleep(_STOP_NOTICE_S)
    if end.code >= 0:
        reason = f"exited with code {end.code}"
    else:
        names = {one.value: one.name for one in signal.Signals}
        reason = f"was killed by {names.get(-end.code, f'signal {-end.code}')}"
        reason += ", perhaps for lack of memory" if -end.code == signal.SIGKILL else f" ({signal.strsignal(-end.code)})"
    error = StepCrashedError(call.attempt.id, call.name, reason if has_begun else f"{reason} before the function began")
    frames = [line for line in end.fault.splitlines() if is_users(line.strip().removeprefix('File "'))]
    vars(error)[REMOTE_TRACEBACK] = "\n".join(line for line in frames if '"<string>"' not in line) or None
    return error
