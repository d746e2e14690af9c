"""In a step process: SIGTERM is reported to the worker, which decides whether the process ends.

A platform may send SIGTERM to every process of a deploy, and a step must still get its grace period then. A watchdog
sends it to one process, which must end. Only the worker can tell the two apart.
"""

from __future__ import annotations

import faulthandler
import os
import signal
import threading
from typing import Final

from osprotocol._foundation.platform import at_fork

_kill: Final = os.kill
_raise_signal: Final = signal.raise_signal


class _Reporter:
    """The handler of SIGTERM. Unlike ``SIG_IGN``, a handler is not inherited by the programs that a step starts."""

    def __init__(self, descriptor: int) -> None:
        self._descriptor = descriptor

    def __call__(self, *_: object) -> None:
        faulthandler.dump_traceback(self._descriptor, all_threads=False)


def report_sigterm(descriptor: int) -> None:
    """From now on, answer SIGTERM by writing the Python stack to a socket, unless this process has sent it itself."""
    signal.signal(signal.SIGTERM, _Reporter(descriptor))  # for code that replaces the handler, and later restores it
    # This one does the same in C, so it also works while a step hangs there. It interrupts no system call.
    faulthandler.register(signal.SIGTERM, descriptor, all_threads=False)
    # A handler is not told who sent its signal, so a step's own guard is noticed as it sends.
    os.kill, signal.raise_signal = kill, raise_signal
    _restore_default_in_forks()


def kill(pid: int, number: int, /) -> None:
    """`os.kill`, with which this process can still terminate itself."""
    if pid == os.getpid():
        _obey(number)
    _kill(pid, number)


def raise_signal(number: int, /) -> None:
    """`signal.raise_signal`, with which this process can still terminate itself."""
    _obey(number)
    _raise_signal(number)


def _obey(number: int) -> None:
    if number == signal.SIGTERM and _is_reported():
        import ctypes  # `signal.signal` works only in the main thread, and a guard has its own

        ctypes.pythonapi.PyOS_setsig(int(signal.SIGTERM), ctypes.c_void_p(signal.SIG_DFL))


def _is_reported() -> bool:
    """Return False if a step has installed its own handler."""
    return isinstance(signal.getsignal(signal.SIGTERM), _Reporter)


def _restore_default_in_forks() -> None:
    forking = threading.local()

    def block() -> None:
        # A pool may terminate its process right after the fork, while that still has our handler.
        forking.mask = signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})

    def unblock() -> None:
        signal.pthread_sigmask(signal.SIG_SETMASK, forking.mask)

    def restore_default() -> None:
        if _is_reported():
            signal.signal(signal.SIGTERM, signal.SIG_DFL)
        unblock()

    at_fork(before=block, after_in_parent=unblock, after_in_child=restore_default)
