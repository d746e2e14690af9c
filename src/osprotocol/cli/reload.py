"""Implements ``--reload``: runs the same command line in a child process, and restarts it when Python files change.

The original process becomes the *supervisor*, which only watches files. The child parses ``--reload`` as well, so a
command calls `supervise` only if `is_supervised` is false.
"""

import os
import signal
import subprocess
import sys
import threading
from collections.abc import Callable
from functools import cache
from pathlib import Path
from typing import Annotated

import typer

from osprotocol._foundation.extras import require_extra
from osprotocol._foundation.platform import STOP_SIGNALS, system
from osprotocol.cli.env_option import ALREADY_APPLIED_VARIABLE
from osprotocol.cli.output import say
from osprotocol.cli.target import target_files

_SUPERVISED_VARIABLE = "_OSP_RELOAD_SUPERVISED"
"""The environment variable that marks a process as the supervisor's child."""
_MAX_LISTED_FILES = 3
_POLL_INTERVAL_MS = 200
"""How often the supervisor checks whether the child has exited, while no file changes."""

Reload = Annotated[
    bool,
    typer.Option("--reload", help="Restart when a Python file below the working directory changes. For development."),
]


@cache
def is_supervised() -> bool:
    """Return whether this process is the child of `supervise`. The first call also lets the supervisor stop it."""
    # Remove the variable, so that programs started by steps do not inherit it; the cache keeps the answer. Comparing
    # the parent's process id would not work, because a launcher may stand between the two processes.
    if os.environ.pop(_SUPERVISED_VARIABLE, None) is None:
        return False
    system.listen_for_stop()
    return True


def supervise(targets: list[str] | None) -> int:
    """Run this process's command line in a child until a signal arrives, and return the child's last exit code.

    The child is stopped with SIGTERM, as in a deployment, so its steps may finish and no run counts the restart as a
    crash. A child that exits by itself, such as after a syntax error, is started again at the next change.
    """
    require_extra("reload", "--reload")
    import watchfiles

    stop = threading.Event()
    child = _Child()

    for signal_number in STOP_SIGNALS:
        if signal.getsignal(signal_number) is not signal.SIG_IGN:
            signal.signal(signal_number, lambda *_: stop.set())
    folders = _folders_to_watch(targets or [])
    changes = watchfiles.watch(
        *folders,
        watch_filter=watchfiles.PythonFilter(),
        stop_event=stop,
        rust_timeout=_POLL_INTERVAL_MS,
        yield_on_timeout=True,
        ignore_permission_denied=True,
    )
    # `watchfiles` yields an empty set after each timeout. The child starts only at the first yield, when the files are
    # already being watched, so no edit after its start is missed.
    for changed in changes:
        if changed:
            paths = sorted({_display_path(Path(path)) for _, path in changed})
            say(f"{', '.join(paths[:_MAX_LISTED_FILES])} changed; restarting")
        if changed or child.process is None:
            child.stop()
            if not stop.is_set():
                child.start()
        child.report_exit()
    return child.stop()


def _display_path(file: Path) -> str:
    """Return a path relative to the working directory, or unchanged if it is on another Windows drive."""
    working_directory = Path.cwd()
    return os.path.relpath(file) if file.drive == working_directory.drive else str(file)


def _folders_to_watch(targets: list[str]) -> list[Path]:
    """Return the working directory, and the folders of target files outside it."""
    working_directory = Path.cwd()
    files = [file.resolve() for file in target_files(targets)]
    return [
        working_directory,
        *{file.parent for file in files if file.is_file() and not file.is_relative_to(working_directory)},
    ]


class _Child:
    """The child process that executes the command. `process` is None until the first start."""

    def __init__(self) -> None:
        self.process: subprocess.Popen[bytes] | None = None
        self._ask_to_stop: Callable[[], None] = lambda: None
        self._is_exit_reported = False

    def start(self) -> None:
        command = [sys.executable, *sys.orig_argv[1:]]
        # The child inherits the variables from --env-file, and must not read those files again: one may be a pipe.
        environment = {**os.environ, _SUPERVISED_VARIABLE: "1", ALREADY_APPLIED_VARIABLE: "1"}
        self._is_exit_reported = False
        self.process, self._ask_to_stop = system.start_supervised(command, environment)

    def report_exit(self) -> None:
        """Print a notice, once, if the child has exited by itself."""
        if self.process is not None and not self._is_exit_reported and self.process.poll() is not None:
            self._is_exit_reported = True
            say(f"ended with exit code {self.process.returncode}; waiting for a change")

    def stop(self) -> int:
        """Ask the child to stop gracefully, wait for it, and return its exit code; 0 if it was never started."""
        if self.process is None:
            return 0
        self._ask_to_stop()  # This is harmless if the child has also received Ctrl-C from the terminal.
        code = self.process.wait()
        # `subprocess` reports death by signal N as -N, and shells report it as 128 + N.
        return code if code >= 0 else 128 - code
