"""Ending the process by a deadline, whatever its threads do. Only for `osp`, and for a SIGTERM that nobody handles."""

from __future__ import annotations

import os
import sys
import threading
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from osprotocol._foundation.platform import system

CLEANUP_S: Final = 3.0
"""The time for the last commits and for `atexit` functions, after the grace time."""
STOP_NOTICE_S: Final = 2.0
"""How much later than a step's process the worker may learn of a signal that was sent to both."""
_STDERR = 2


class ProcessExit:
    """How this process ends.

    Attributes:
        is_ours: osprotocol ends the process once its engines are closed.
        code: the exit code.
        format_line: puts a message into the format of the log.
        has_leftovers: the code of steps that were given up may still execute.
        program_killers: functions that end what those steps have started.
        releases: functions that let other workers take over runs, which is safe only when nothing else follows.
    """

    def __init__(self) -> None:
        self.format_line: Callable[[str], str] = str
        self.reset()

    def reset(self) -> None:
        """The end of the process is the program's business."""
        self.is_ours = self.has_leftovers = False
        self.code = 0
        self.releases: list[Callable[[], None]] = []
        self.program_killers: list[Callable[[], None]] = []

    def set_deadline(self, seconds: float, code: int) -> None:
        """End the process after that time if it is still there. Any thread and any signal handler may call this."""
        if self.is_ours:
            self.code = code
            timer = threading.Timer(seconds, self._force)
            timer.name, timer.daemon = "osprotocol-exit", True
            timer.start()

    def last_line(self, message: str) -> bytes:
        """Return a line of the log for `os.write`, which needs no lock that a thread could hold."""
        return f"{self.format_line(message)}\n".encode()

    def _force(self) -> None:
        with suppress(OSError, ValueError):
            if system.can_write_at_once(_STDERR):  # a full pipe must not hold this up too
                os.write(
                    _STDERR, self.last_line("osprotocol: code is still running after the time to stop; exiting anyway")
                )
        self.exit_now(self.code)

    def exit_now(self, code: int) -> None:
        """End the process, and the programs of its running steps."""
        try:
            self._kill_programs()
        finally:
            os._exit(code)

    def _kill_programs(self) -> None:
        for kill in self.program_killers:
            kill()

    def release_runs(self) -> None:
        """Hand over the runs whose steps still execute. The caller must end the process at once."""
        flush_output()
        self._kill_programs()
        while self.releases:
            self.releases.pop()()

    def finish(self) -> None:
        """As the last `atexit` function: hand over the runs that were kept, and end before their steps can go on."""
        if self.releases:
            self.release_runs()
            os._exit(self.code)


def flush_output() -> None:
    """Write what `print` has buffered."""
    for stream in (sys.stdout, sys.stderr):
        with suppress(AttributeError, OSError, ValueError):  # it is missing or closed
            stream.flush()


process_exit: Final = ProcessExit()
