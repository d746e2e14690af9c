"""Signal handlers: an orderly stop on a SIGTERM that the program does not handle, and none in forked children."""

from __future__ import annotations

import asyncio
import os
import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import FrameType
from typing import TYPE_CHECKING, Any, NoReturn

from osprotocol._foundation.exit import CLEANUP_S, process_exit
from osprotocol._foundation.platform import STOP_SIGNALS, at_fork
from osprotocol._runtime.operations.steps.interruption import is_interrupted, note_interruption
from osprotocol.context import CurrentStep
from osprotocol.workflow import running

if TYPE_CHECKING:
    from osprotocol._engine.engine import EmbeddedEngine

_DEFAULTS: dict[signal.Signals, Any] = dict.fromkeys(STOP_SIGNALS, signal.SIG_DFL)
_DEFAULTS[signal.SIGINT] = signal.default_int_handler
_TERMINATED = 128 + signal.SIGTERM

_ours: dict[signal.Signals, Callable[..., None]] = {}
_engines: list[EmbeddedEngine] = []
_terminating = threading.Event()
_forking = threading.local()
_step_has_forked = False


def set_handler(number: signal.Signals, handler: Callable[[int, FrameType | None], None]) -> Any:
    """Handle a signal, even while code blocks the event loop, but not in forked children. Returns the old handler."""
    _ours[number] = handler
    return signal.signal(number, handler)


@contextmanager
def noting_ctrl_c() -> Iterator[None]:
    """Note a Ctrl-C before the handler of `asyncio.run` stops the program. Enter it in the main thread.

    The terminal also sends it to the subprocesses of steps, which would fail before their worker begins to stop.
    """
    stop_program: Any = signal.getsignal(signal.SIGINT)

    def on_ctrl_c(number: int, frame: FrameType | None) -> None:
        note_interruption()
        stop_program(number, frame)

    set_handler(signal.SIGINT, on_ctrl_c)
    try:
        yield
    finally:
        if signal.getsignal(signal.SIGINT) is on_ctrl_c:
            signal.signal(signal.SIGINT, stop_program)
        del _ours[signal.SIGINT]
        if not _terminating.is_set():
            note_interruption(False)  # the program may catch the `KeyboardInterrupt`, and execute more runs


def stop_on_sigterm(engine: EmbeddedEngine) -> None:
    """Close an engine before SIGTERM ends the process, unless the program handles the signal itself."""
    # Only the main thread can set a handler. Elsewhere, the program's own shutdown closes the client.
    if threading.current_thread() is threading.main_thread():
        _engines.append(engine)
        if signal.getsignal(signal.SIGTERM) is signal.SIG_DFL:
            set_handler(signal.SIGTERM, _on_sigterm)
        engine.worker.processes.is_sure_of_no_sigterm = _is_sure_of_no_sigterm


def _is_sure_of_no_sigterm() -> bool:
    """A host with its own handler, such as a web server, may stop its worker long after the signal."""
    is_handled_by_us = signal.getsignal(signal.SIGTERM) == _ours.get(signal.SIGTERM, _on_sigterm)
    return is_handled_by_us and not is_interrupted()


def forget(engine: object) -> None:
    """An engine is closed. With the last one, our handler goes."""
    _engines[:] = [one for one in _engines if one is not engine]
    is_unused = signal.getsignal(signal.SIGTERM) is _on_sigterm and not _engines and not _terminating.is_set()
    if is_unused and threading.current_thread() is threading.main_thread():
        signal.signal(signal.SIGTERM, signal.SIG_DFL)


def _on_sigterm(number: int, frame: FrameType | None) -> None:
    if _terminating.is_set():
        return
    _terminating.set()
    engines = [one for one in _engines if one.worker.loop.is_running()]
    if not engines:
        _terminate()
    note_interruption()  # now: a step may fail from the same signal before the loop begins the stop
    process_exit.is_ours = True
    process_exit.set_deadline(max(one.shutdown.grace_s for one in engines) + CLEANUP_S, _TERMINATED)
    asyncio.run_coroutine_threadsafe(_stop(engines), engines[0].worker.loop)


async def _stop(engines: list[EmbeddedEngine]) -> None:
    try:
        for engine in engines:
            engine.shutdown.begin()
        for engine in engines:
            await engine.close()
    finally:
        _terminate()


def _terminate() -> NoReturn:
    try:
        process_exit.release_runs()
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
        signal.raise_signal(signal.SIGTERM)
    finally:
        os._exit(_TERMINATED)  # Linux ignores that signal in process 1, the first of a container


def _before_fork() -> None:
    global _step_has_forked
    is_in_step = isinstance(running.get(), CurrentStep)
    if is_in_step:
        _step_has_forked = True
    # A step's pool replaces its processes from a thread of its own, which lacks the step's context.
    may_be_pool = _step_has_forked and threading.current_thread() is not threading.main_thread()
    _forking.is_for_step = is_in_step or may_be_pool
    # A pool may end its process right away. Until the child has its own handlers, a signal would be lost.
    _forking.mask = signal.pthread_sigmask(signal.SIG_BLOCK, _DEFAULTS)


def _after_fork() -> None:
    signal.pthread_sigmask(signal.SIG_SETMASK, _forking.mask)


def _after_fork_in_child() -> None:
    """Our handlers must not stop the parent or keep the child alive; in a step, neither must those of the program."""
    for number, default in _DEFAULTS.items():
        handler = signal.getsignal(number)
        if callable(handler) and (_forking.is_for_step or handler == _ours.get(number)):
            signal.signal(number, default)
    if _forking.is_for_step:
        signal.set_wakeup_fd(-1)
    _engines.clear()
    _terminating.clear()
    process_exit.reset()
    _after_fork()


at_fork(before=_before_fork, after_in_parent=_after_fork, after_in_child=_after_fork_in_child)
