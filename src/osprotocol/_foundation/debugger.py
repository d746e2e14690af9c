"""Detects whether this process is stopped in a debugger, so that a breakpoint is not mistaken for a hang.

Timeouts and the worker's watchdog check here before they act. Detection searches the threads' stacks for a debugger's
*prompt*: the function in which the debugger waits for its user. A trace function or a `sys.monitoring` tool would prove
nothing, because it may belong to coverage, or to an attached debugger that lets the program run. A stop in a debugger
that is not listed here counts as ordinary elapsed time.
"""

import sys
import threading
from math import inf
from types import FrameType

from osprotocol._foundation.clock import monotonic_s

_PACKAGES_BY_PROMPT = {
    "interaction": ("pdb", "pdbpp", "IPython", "pudb"),
    "do_wait_suspend": ("pydevd", "__main__"),  # debugpy uses pydevd, and PyCharm runs it as a script
}
"""For the name of each prompt function, the top-level packages in which a function of that name is a prompt."""
_seen_at_s = -inf
"""The monotonic time at which `is_stopped` last saw a stop, in any thread."""


def is_stopped() -> bool:
    """Return whether any thread is stopped in a debugger."""
    global _seen_at_s
    has_prompt = _is_debugger_loaded() and any(map(_has_prompt, sys._current_frames().values()))
    if has_prompt:
        _seen_at_s = monotonic_s()
    return has_prompt


def last_stop() -> float:
    """Return when `is_stopped` last saw a stop. Compare two results to learn whether there was a stop between them."""
    return _seen_at_s


def is_quit(error: BaseException) -> bool:
    """Return whether an error was raised by pdb's ``quit`` command."""
    bdb = sys.modules.get("bdb")
    return bdb is not None and isinstance(error, bdb.BdbQuit)


def is_called_from_prompt() -> bool:
    """Return whether this call comes from a debugger's prompt, in the thread that the debugger has stopped."""
    return _is_debugger_loaded() and _has_prompt(sys._getframe())


def keep_running(thread: threading.Thread) -> None:
    """Mark a thread, before it starts, to keep running when debugpy stops all threads, so that it can see the stop."""
    vars(thread).update(pydev_do_not_trace=True, is_pydev_daemon_thread=True)


def _is_debugger_loaded() -> bool:
    """Return whether a debugger has been imported, which is much cheaper to check than the stacks."""
    return "bdb" in sys.modules or "_pydevd_bundle" in sys.modules


def _has_prompt(frame: FrameType | None) -> bool:
    """Return whether a frame or any of its callers is a debugger's prompt."""
    while frame is not None:
        packages = _PACKAGES_BY_PROMPT.get(frame.f_code.co_name)
        if packages and str(frame.f_globals.get("__name__")).partition(".")[0] in packages:
            return True
        frame = frame.f_back
    return False


class Stopwatch:
    """Measures how long a polling loop has run, excluding the time stopped in a debugger."""

    def __init__(self) -> None:
        self._read_at_s = monotonic_s()
        self._elapsed_s = 0.0

    def read(self) -> float:
        """Return the elapsed seconds.

        Call this several times a second: if a stop was seen since the previous call, that whole interval is left out.
        """
        previous_read_s, self._read_at_s = self._read_at_s, monotonic_s()
        was_stopped = _seen_at_s >= previous_read_s  # a thread cannot see its own stop, but the worker's watchdog does
        if not is_stopped() and not was_stopped:
            self._elapsed_s += self._read_at_s - previous_read_s
        return self._elapsed_s
