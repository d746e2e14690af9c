"""Ends the process by a deadline, even if threads are still running.

Python cannot stop a thread, so a step that ignores a shutdown could keep the process alive, and overlap with its retry
on another worker. A library must not end its host program, so this applies only when osprotocol owns the process: in
the `osp` command (`cli/__init__.py`), and after a SIGTERM that the program does not handle (`_engine/signals.py`). The
worker registers what has to happen at the exit in `_engine/worker/shutdown.py`.
"""

import os
import sys
import threading
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from osprotocol._foundation.platform import system

CLEANUP_S: Final = 3.0
"""The time allowed after the grace period for the last commits and for `atexit` functions."""
STOP_NOTICE_S: Final = 2.0
"""The longest delay between a step's process and its worker noticing a signal that was sent to both."""
_STDERR = 2


class ProcessExit:
    """The plan for ending this process. The only instance is `process_exit`.

    Attributes:
        `is_ours`: whether osprotocol owns the process, and ends it once its engines are closed.
        `code`: the exit code.
        `format_line`: formats a message like a line of the log.
        `has_abandoned_steps`: whether steps that a shutdown stopped waiting for may still be executing.
        `subprocess_killers`: functions that kill the subprocesses that steps have started.
        `releases`: functions that hand runs over to other workers. Steps of those runs may still be executing here, so
        calling these is safe only immediately before the process ends.
    """

    def __init__(self) -> None:
        self.format_line: Callable[[str], str] = str
        self.reset()

    def reset(self) -> None:
        """Restore the initial state, in which the host program decides when the process ends."""
        self.is_ours = self.has_abandoned_steps = False
        self.code = 0
        self.releases: list[Callable[[], None]] = []
        self.subprocess_killers: list[Callable[[], None]] = []

    def set_deadline(self, seconds: float, code: int) -> None:
        """Force an exit with `code` after `seconds`, if osprotocol owns the process.

        This is safe to call from any thread or signal handler.
        """
        if self.is_ours:
            self.code = code
            timer = threading.Timer(seconds, self._exit_at_deadline)
            timer.name, timer.daemon = "osprotocol-exit", True
            timer.start()

    def last_line(self, message: str) -> bytes:
        """Format a log line for `os.write`, which unlike `logging` needs no lock that a stuck thread could hold."""
        return f"{self.format_line(message)}\n".encode()

    def _exit_at_deadline(self) -> None:
        with suppress(OSError, ValueError):
            if system.can_write_without_blocking(_STDERR):  # a full pipe must not block the exit
                os.write(
                    _STDERR, self.last_line("osprotocol: code is still running after the time to stop; exiting anyway")
                )
        self.exit_now(self.code)

    def exit_now(self, code: int) -> None:
        """Kill the subprocesses of running steps, and end the process without any other cleanup."""
        try:
            self._kill_subprocesses()
        finally:
            os._exit(code)

    def _kill_subprocesses(self) -> None:
        for kill in self.subprocess_killers:
            kill()

    def release_runs(self) -> None:
        """Hand over the runs whose steps are still executing. The caller must then end the process at once."""
        flush_output()
        self._kill_subprocesses()
        while self.releases:
            self.releases.pop()()

    def finish(self) -> None:
        """Hand over any runs that a worker has kept, and then exit before their steps can continue.

        This runs as the last `atexit` function.
        """
        if self.releases:
            self.release_runs()
            os._exit(self.code)


def flush_output() -> None:
    """Flush standard output and standard error, which `os._exit` does not do."""
    for stream in (sys.stdout, sys.stderr):
        with suppress(AttributeError, OSError, ValueError):  # the stream is None or closed
            stream.flush()


process_exit: Final = ProcessExit()
