"""Signal handling: an orderly shutdown on SIGTERM, early notice of Ctrl-C, and clean handlers after a fork.

- **SIGTERM** by default ends a process at once, in the middle of its steps. `connect.py` calls `stop_on_sigterm` for an
  engine that has a worker, and `unregister_engine` when it closes. If the program has no handler of its own, the signal
  then leads through `_on_sigterm`, `_close_and_terminate` and `_terminate`: the engines close first, and then the
  signal ends the process.
- **Ctrl-C**, like SIGTERM, may also kill the subprocess of a step. `note_interruption` sets a flag for the whole
  process (`is_interrupted`), so that the worker attributes the failure of such a step to the signal.
- **A forked child** inherits Python's signal handlers, which would act on its parent's engines. So importing this
  module registers fork hooks that reset the handlers in the child.

*Our* handlers are those installed with `set_handler`: the two in this module, and that of `cli/interrupt.py`, which
handles all `STOP_SIGNALS` for the command `osp`. Any other handler is the *program's*.
"""

import asyncio
import os
import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import FrameType
from typing import Any, NoReturn

from osprotocol._foundation.exit import CLEANUP_S, process_exit
from osprotocol._foundation.platform import STOP_SIGNALS, at_fork
from osprotocol._runtime.operations.steps.interruption import is_interrupted, note_interruption
from osprotocol.context import CurrentStep
from osprotocol.workflow import running
lazy from osprotocol._engine.engine import EmbeddedEngine

_DEFAULT_HANDLER_BY_SIGNAL: dict[signal.Signals, Any] = dict.fromkeys(STOP_SIGNALS, signal.SIG_DFL)
"""The handler that each stop signal has in a new Python process."""
_DEFAULT_HANDLER_BY_SIGNAL[signal.SIGINT] = signal.default_int_handler
_SIGTERM_EXIT_CODE = 128 + signal.SIGTERM
"""The exit code that shells report for a process that SIGTERM has ended."""

_our_handler_by_signal: dict[signal.Signals, Callable[..., None]] = {}
"""The handlers that `set_handler` has installed, to tell them from those of the program."""
_engines: list[EmbeddedEngine] = []
"""The engines to close on SIGTERM."""
_terminating = threading.Event()
"""Set once a SIGTERM has begun the shutdown."""
_fork_state = threading.local()
"""What `_before_fork` passes to the hooks after the fork: `is_for_step`, and the signal `mask` to restore."""
_step_has_forked = False
"""Whether any step of this process has ever forked; see `_before_fork`."""


def set_handler(number: signal.Signals, handler: Callable[[int, FrameType | None], None]) -> Any:
    """Install a signal handler that forked children do not keep, and return the previous handler.

    Unlike a handler that is added to the event loop, it runs even while code blocks the loop.
    """
    _our_handler_by_signal[number] = handler
    return signal.signal(number, handler)


@contextmanager
def noting_ctrl_c() -> Iterator[None]:
    """Within the block, record a Ctrl-C before the handler of `asyncio.run` stops the program.

    The terminal also sends the signal to the subprocesses of steps, so those steps would fail before their worker
    begins to stop. Enter the block in the main thread.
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
        del _our_handler_by_signal[signal.SIGINT]
        if not _terminating.is_set():
            # False clears the flag, because the program may catch the `KeyboardInterrupt`, and execute more runs.
            note_interruption(False)


def stop_on_sigterm(engine: EmbeddedEngine) -> None:
    """Arrange for an engine to be closed before SIGTERM ends the process, unless the program handles the signal."""
    # Only the main thread can set a handler. Elsewhere, the program's own shutdown closes the client.
    if threading.current_thread() is threading.main_thread():
        _engines.append(engine)
        if signal.getsignal(signal.SIGTERM) is signal.SIG_DFL:
            set_handler(signal.SIGTERM, _on_sigterm)
        engine.worker.processes.is_sure_of_no_sigterm = _is_sure_of_no_sigterm


def _is_sure_of_no_sigterm() -> bool:
    """Return whether this process has certainly not received a SIGTERM.

    The pool of step processes (`process_pool.py`) asks when one of those gets a SIGTERM. With True, the signal was
    meant for that process alone, and the pool terminates it. With False, the worker's shutdown decides when the step
    ends.

    The answer can be True only if the handler is ours. A program with its own handler, such as a web server, may stop
    its worker long after the signal.
    """
    # Our handler may also be that of `osp`. The default is not None, which `getsignal` returns for a handler set in C.
    is_handled_by_us = signal.getsignal(signal.SIGTERM) == _our_handler_by_signal.get(signal.SIGTERM, _on_sigterm)
    return is_handled_by_us and not is_interrupted()


def unregister_engine(engine: object) -> None:
    """Unregister a closed engine. If it was the last one, restore the default handling of SIGTERM."""
    _engines[:] = [other for other in _engines if other is not engine]
    is_unused = signal.getsignal(signal.SIGTERM) is _on_sigterm and not _engines and not _terminating.is_set()
    if is_unused and threading.current_thread() is threading.main_thread():
        signal.signal(signal.SIGTERM, signal.SIG_DFL)


def _on_sigterm(number: int, frame: FrameType | None) -> None:
    """Begin to close the engines, and set a deadline for the process to exit. Repeated signals are ignored."""
    if _terminating.is_set():
        return
    _terminating.set()
    engines = [engine for engine in _engines if engine.worker.loop.is_running()]
    if not engines:
        _terminate()
    # Record this at once, because a step may fail from the same signal before the event loop begins the shutdown.
    note_interruption()
    # `is_ours` tells `_foundation/exit.py` that osprotocol, and not the program, ends the process. It does so by force
    # if the engines have not closed by the deadline.
    process_exit.is_ours = True
    process_exit.set_deadline(max(engine.shutdown.grace_s for engine in engines) + CLEANUP_S, _SIGTERM_EXIT_CODE)
    # Only engines of the main thread are registered, so this loop runs there, as `_terminate` requires.
    asyncio.run_coroutine_threadsafe(_close_and_terminate(engines), engines[0].worker.loop)


async def _close_and_terminate(engines: list[EmbeddedEngine]) -> None:
    """Close the engines, and then end the process even if that has failed."""
    try:
        # Begin every shutdown before waiting for any, so that the grace periods run concurrently.
        for engine in engines:
            engine.shutdown.begin()
        for engine in engines:
            await engine.close()
    finally:
        _terminate()


def _terminate() -> NoReturn:
    """Release the remaining runs to other workers, and end the process as an unhandled SIGTERM would."""
    try:
        # This hands over the runs whose steps still execute, so the process must end right afterward.
        process_exit.release_runs()
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
        signal.raise_signal(signal.SIGTERM)
    finally:
        os._exit(_SIGTERM_EXIT_CODE)  # Linux ignores that signal in process 1, the first of a container


def _before_fork() -> None:
    """Record whether the fork is for a step, and block the stop signals until the fork is over."""
    global _step_has_forked
    # `running` is the context variable that says whose code is executing.
    is_in_step = isinstance(running.get(), CurrentStep)
    if is_in_step:
        _step_has_forked = True
    # A process pool that a step has created replaces its processes from a thread of its own, which lacks the step's
    # context. So once any step has forked, every fork outside the main thread is taken to be for a step.
    may_be_pool = _step_has_forked and threading.current_thread() is not threading.main_thread()
    _fork_state.is_for_step = is_in_step or may_be_pool
    # A pool may terminate the child right away. A signal that came before the child has reset its handlers would be
    # lost, whereas a blocked signal is delivered afterward. The dict serves as the set of its keys.
    _fork_state.mask = signal.pthread_sigmask(signal.SIG_BLOCK, _DEFAULT_HANDLER_BY_SIGNAL)


def _restore_signal_mask() -> None:
    """Unblock the signals that `_before_fork` has blocked."""
    signal.pthread_sigmask(signal.SIG_SETMASK, _fork_state.mask)


def _after_fork_in_child() -> None:
    """Reset the signal handlers and this module's state in a forked child.

    Our inherited handlers could stop the parent, or keep the child alive after a signal. In the child of a step, the
    same goes for the program's own handlers, so those are reset too.
    """
    for number, default in _DEFAULT_HANDLER_BY_SIGNAL.items():
        handler = signal.getsignal(number)
        if callable(handler) and (_fork_state.is_for_step or handler == _our_handler_by_signal.get(number)):
            signal.signal(number, default)
    if _fork_state.is_for_step:
        # The child shares this descriptor, so its signals would otherwise reach the parent's event loop.
        signal.set_wakeup_fd(-1)
    _engines.clear()
    _terminating.clear()
    process_exit.reset()
    _restore_signal_mask()


at_fork(before=_before_fork, after_in_parent=_restore_signal_mask, after_in_child=_after_fork_in_child)
