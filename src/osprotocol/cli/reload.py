"""``--reload``: runs the same command line in a child process, and restarts it when Python files change."""

from __future__ import annotations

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
from osprotocol.cli.env_option import ALREADY_APPLIED
from osprotocol.cli.output import say
from osprotocol.cli.target import target_files

_SUPERVISED = "_OSP_RELOAD_SUPERVISED"
_CHECK_MS = 200

Reload = Annotated[
    bool,
    typer.Option("--reload", help="Restart when a Python file below the working directory changes. For development."),
]


@cache
def is_supervised() -> bool:
    """Return whether this process is the child of `supervise`, which can stop it from then on."""
    # The programs of steps must not inherit it. The parent's id would not do: a launcher may stand in between.
    if os.environ.pop(_SUPERVISED, None) is None:
        return False
    system.heed_supervisor()
    return True


def supervise(targets: list[str] | None) -> int:
    """Run this process's command line until a signal stops it, and return the child's last exit code.

    A child is stopped as in a deploy, by SIGTERM, so its steps may finish and no run counts it as a crash. A child that
    ends by itself, as after a syntax error, is started again at the next change.
    """
    require_extra("reload", "--reload")
    import watchfiles

    stop, child = threading.Event(), _Child()

    for number in STOP_SIGNALS:
        if signal.getsignal(number) is not signal.SIG_IGN:
            signal.signal(number, lambda *_: stop.set())
    folders = _folders_of(targets or [])
    changes = watchfiles.watch(
        *folders,
        watch_filter=watchfiles.PythonFilter(),
        stop_event=stop,
        rust_timeout=_CHECK_MS,
        yield_on_timeout=True,
        ignore_permission_denied=True,
    )
    for changed in changes:  # the first comes when the files are watched, so no edit after the start is missed
        if changed:
            say(f"{', '.join(sorted({_shown(Path(path)) for _, path in changed})[:3])} changed; restarting")
        if changed or child.process is None:
            child.stop()
            if not stop.is_set():
                child.start()
        child.report_exit()
    return child.stop()


def _shown(file: Path) -> str:
    here = Path.cwd()
    return os.path.relpath(file) if file.drive == here.drive else str(file)


def _folders_of(targets: list[str]) -> list[Path]:
    """Return the working directory, and the folders of target files outside it."""
    here = Path.cwd()
    files = [file.resolve() for file in target_files(targets)]
    return [here, *{file.parent for file in files if file.is_file() and not file.is_relative_to(here)}]


class _Child:
    """The process that does the work."""

    def __init__(self) -> None:
        self.process: subprocess.Popen[bytes] | None = None
        self._ask_to_stop: Callable[[], None] = lambda: None
        self._is_reported = False

    def start(self) -> None:
        command = [sys.executable, *sys.orig_argv[1:]]
        environment = {**os.environ, _SUPERVISED: "1", ALREADY_APPLIED: "1"}
        self._is_reported = False
        self.process, self._ask_to_stop = system.start_supervised(command, environment)

    def report_exit(self) -> None:
        if self.process is not None and not self._is_reported and self.process.poll() is not None:
            self._is_reported = True
            say(f"ended with exit code {self.process.returncode}; waiting for a change")

    def stop(self) -> int:
        """Stop it in order, and return its exit code."""
        if self.process is None:
            return 0
        self._ask_to_stop()  # harmless after the Ctrl-C that it got from the terminal
        code = self.process.wait()
        return code if code >= 0 else 128 - code
