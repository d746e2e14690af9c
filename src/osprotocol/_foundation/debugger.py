"""Is this process stopped in a debugger? Whatever takes a long wait for a hang asks here first.

Only the stacks tell. A trace function or a tool of `sys.monitoring` may belong to coverage, or to a debugger that is
attached and lets the program run.
"""

from __future__ import annotations

import sys
import threading
from math import inf
from types import FrameType

from osprotocol._foundation.clock import monotonic_s

_PACKAGES_BY_PROMPT = {
    "interaction": ("pdb", "pdbpp", "IPython", "pudb"),
    "do_wait_suspend": ("pydevd", "__main__"),  # of debugpy, and of PyCharm, which runs it as a script
}
"""The functions in which debuggers wait for their user."""
_seen_at_s = -inf


def is_stopped() -> bool:
    """Return whether any thread is stopped in a debugger."""
    global _seen_at_s
    has_prompt = _is_loaded() and any(map(_has_prompt, sys._current_frames().values()))
    if has_prompt:
        _seen_at_s = monotonic_s()
    return has_prompt


def last_stop() -> float:
    """Return a number that changes whenever a stop is seen. This call does not look for one."""
    return _seen_at_s


def is_quit(error: BaseException) -> bool:
    """Return whether an error is pdb's ``quit``."""
    bdb = sys.modules.get("bdb")
    return bdb is not None and isinstance(error, bdb.BdbQuit)


def is_caller() -> bool:
    """Return whether a debugger makes this call, from the thread that it has stopped."""
    return _is_loaded() and _has_prompt(sys._getframe())


def keep_running(thread: threading.Thread) -> None:
    """Exempt a new thread of ours when debugpy stops all threads, so that it can see the stop."""
    vars(thread).update(pydev_do_not_trace=True, is_pydev_daemon_thread=True)


def _is_loaded() -> bool:
    return "bdb" in sys.modules or "_pydevd_bundle" in sys.modules


def _has_prompt(frame: FrameType | None) -> bool:
    while frame is not None:
        packages = _PACKAGES_BY_PROMPT.get(frame.f_code.co_name)
        if packages and str(frame.f_globals.get("__name__")).partition(".")[0] in packages:
            return True
        frame = frame.f_back
    return False


class Stopwatch:
    """Measures how long a loop has polled, without the time in a debugger."""

    def __init__(self) -> None:
        self._read_at_s = monotonic_s()
        self._elapsed_s = 0.0

    def read(self) -> float:
        """Return the seconds so far. Call it several times a second."""
        before_s, self._read_at_s = self._read_at_s, monotonic_s()
        was_stopped = _seen_at_s >= before_s  # a thread cannot see its own stop, but the worker's watchdog does
        if not is_stopped() and not was_stopped:
            self._elapsed_s += self._read_at_s - before_s
        return self._elapsed_s
