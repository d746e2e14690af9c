"""Makes a step process report SIGTERM to its worker, which decides whether the process ends.

During a deploy, a platform may send SIGTERM to every process, and a step must still get its grace period. A watchdog
sends it to one process, which must then end. Only the worker can distinguish the two cases, by whether it has
received a SIGTERM too (`_on_sigterm` in `_runtime/core/pools/process_pool.py`). `guard.py` calls `report_sigterm` when
the step process starts.

SIGTERM keeps its usual effect when the process sends it to itself, and in the children that a step forks.
"""

import faulthandler
import os
import signal
import threading
from typing import Final
lazy import ctypes

from osprotocol._foundation.platform import at_fork

_original_kill: Final = os.kill
_original_raise_signal: Final = signal.raise_signal


class _SigtermReporter:
    """The Python handler of SIGTERM. Unlike ``SIG_IGN``, it is not inherited by programs that a step starts."""

    def __init__(self, descriptor: int) -> None:
        self._descriptor = descriptor

    def __call__(self, *_: object) -> None:
        faulthandler.dump_traceback(self._descriptor, all_threads=False)


def report_sigterm(descriptor: int) -> None:
    """Handle each later SIGTERM by writing the Python stack to a socket, unless this process has sent it.

    This replaces `os.kill` and `signal.raise_signal` for the whole process.
    """
    # Two handlers are installed, and the second takes over. This one is what `signal.signal` returns to code that
    # installs its own, so that such code can restore the reporting later.
    signal.signal(signal.SIGTERM, _SigtermReporter(descriptor))
    # This handler does the same in C, so it also works while a step hangs in C code. It interrupts no system call.
    faulthandler.register(signal.SIGTERM, descriptor, all_threads=False)
    # A handler cannot know who sent its signal. So a step's own watchdog is detected when it sends the signal.
    os.kill, signal.raise_signal = kill, raise_signal
    _restore_default_in_forks()


def kill(pid: int, number: int, /) -> None:
    """Send a signal like `os.kill`, but let a SIGTERM to this process terminate it."""
    if pid == os.getpid():
        _restore_default_for(number)
    _original_kill(pid, number)


def raise_signal(number: int, /) -> None:
    """Raise a signal like `signal.raise_signal`, but let a SIGTERM terminate this process."""
    _restore_default_for(number)
    _original_raise_signal(number)


def _restore_default_for(number: int) -> None:
    """Restore the default action if the signal is SIGTERM, unless the step has installed its own handler."""
    if number == signal.SIGTERM and _has_reporting_handler():
        # This is the C equivalent of ``signal.signal(SIGTERM, SIG_DFL)``.
        ctypes.pythonapi.PyOS_setsig(int(signal.SIGTERM), ctypes.c_void_p(signal.SIG_DFL))


def _has_reporting_handler() -> bool:
    """Return whether SIGTERM still has the reporting handler. A step may have installed its own."""
    return isinstance(signal.getsignal(signal.SIGTERM), _SigtermReporter)


def _restore_default_in_forks() -> None:
    """Register fork handlers that give each forked child the default action for SIGTERM."""
    forking = threading.local()

    def block() -> None:
        # A pool may terminate its child right after the fork, while the child still has the reporting handler. Blocking
        # the signal delays it until the default action is restored.
        forking.mask = signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})

    def unblock() -> None:
        signal.pthread_sigmask(signal.SIG_SETMASK, forking.mask)

    def restore_default() -> None:
        if _has_reporting_handler():
            signal.signal(signal.SIGTERM, signal.SIG_DFL)
        unblock()

    at_fork(before=block, after_in_parent=unblock, after_in_child=restore_default)
