"""What differs between operating systems. On Windows, a process can only be the client of a server."""

from __future__ import annotations

import os
import signal
import sys
import threading
from collections.abc import Callable
from typing import Any, Final

from osprotocol.errors import UnsupportedPlatformError

STOP_SIGNALS: Final[tuple[signal.Signals, ...]] = tuple(
    getattr(signal, name) for name in ("SIGINT", "SIGTERM", "SIGHUP") if hasattr(signal, name)
)
"""The signals that ask a process to end."""
_process = os.getpid()
_resets: list[Callable[[], object]] = []
_lock_by_process: dict[int, threading.Lock] = {}


def is_windows() -> bool:
    """Return whether this is Windows."""
    return sys.platform == "win32"


def check_embedded(*, needs_file_locks: bool = True) -> None:
    """Check that an engine can run in this process. Only the locks of a database file rule out other POSIX systems.

    Raises:
        UnsupportedPlatformError: it cannot.
    """
    if sys.platform not in ("linux", "darwin") and (needs_file_locks or is_windows()):
        raise UnsupportedPlatformError(sys.platform)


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
