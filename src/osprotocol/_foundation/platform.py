"""What differs between operating systems. Only the locks and watches of a database file differ elsewhere."""

from __future__ import annotations

import os
import signal
import sys
import threading
from collections.abc import Callable
from typing import Any, Final

from osprotocol._foundation.systems.interface import System
from osprotocol.errors import UnsupportedPlatformError

if sys.platform == "win32":
    from osprotocol._foundation.systems import windows as _system
else:
    from osprotocol._foundation.systems import posix as _system

system: Final[System] = _system
DESCRIPTORS: Final = 65_536
"""The limit on open files that `osp` requests. More is of no use, and subprocesses of steps would inherit it."""
STOP_SIGNALS: Final[tuple[signal.Signals, ...]] = tuple(
    getattr(signal, name) for name in ("SIGINT", "SIGTERM", "SIGHUP", "SIGBREAK") if hasattr(signal, name)
)
"""The signals that ask a process to end."""
_process = os.getpid()
_resets: list[Callable[[], object]] = []
_lock_by_process: dict[int, threading.Lock] = {}


def is_windows() -> bool:
    """Return whether this is Windows."""
    return sys.platform == "win32"


def check_sqlite() -> None:
    """Check that this system has the locks that a database file needs.

    Raises:
        UnsupportedPlatformError: it lacks them.
    """
    if sys.platform not in ("linux", "darwin", "win32"):
        raise UnsupportedPlatformError(sys.platform, "SQLite")


def check_posix(feature: str) -> None:
    """Check that this system has what a feature needs: signals, forks, or descriptors that can be polled.

    Raises:
        UnsupportedPlatformError: this is Windows.
    """
    if is_windows():
        raise UnsupportedPlatformError(sys.platform, feature)


def check_embedded(*, on_postgres: bool) -> None:
    """Check that an engine can run in this process.

    Raises:
        UnsupportedPlatformError: it cannot.
    """
    if on_postgres:
        check_posix("PostgreSQL")
    else:
        check_sqlite()


def raise_descriptor_limit() -> None:
    """Raise the process's limit on open files, which macOS sets to 256. Only for a process that is ours."""
    system.raise_descriptor_limit(DESCRIPTORS)


def at_fork(**hooks: Callable[[], object]) -> None:
    """Call `os.register_at_fork`, where processes can fork."""
    if hasattr(os, "register_at_fork"):
        os.register_at_fork(**hooks)


def after_any_fork(reset: Callable[[], object]) -> None:
    """Call a function in a forked child. If C code forks without Python's hooks, `notice_fork` calls it."""
    _resets.append(reset)


def notice_fork() -> None:
    """Call the functions of `after_any_fork`, if this is a child that has not done so."""
    global _process
    if _process != (process := os.getpid()):
        with _lock_by_process.setdefault(process, threading.Lock()):
            if _process != process:
                for reset in _resets:
                    reset()
                _process = process


def is_uwsgi_master() -> bool:
    """Return whether uWSGI may fork this process, which it does without Python's hooks and without holding the GIL."""
    uwsgi: Any = sys.modules.get("uwsgi")
    return hasattr(uwsgi, "masterpid") and not uwsgi.worker_id() and uwsgi.masterpid() in (0, os.getpid())


at_fork(after_in_child=notice_fork)
