"""Hides the differences between operating systems, and detects forks.

`system` is the module `systems/posix.py` or `systems/windows.py`; `systems/interface.py` documents its functions. The
only other platform-specific code is that which locks and watches a database file.
"""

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
"""The limit on open files that `osp` requests. A higher one is of no use, and steps' subprocesses would inherit it."""
STOP_SIGNALS: Final[tuple[signal.Signals, ...]] = tuple(
    getattr(signal, name) for name in ("SIGINT", "SIGTERM", "SIGHUP", "SIGBREAK") if hasattr(signal, name)
)
"""The signals that ask a process to end."""
_last_pid = os.getpid()
"""The id of the process for which `_resets` are up to date. It differs from `os.getpid()` just after a fork."""
_resets: list[Callable[[], object]] = []
_lock_by_pid: dict[int, threading.Lock] = {}


def is_windows() -> bool:
    """Return whether this is Windows."""
    return sys.platform == "win32"


def check_sqlite() -> None:
    """Check that this system has the file locks that a SQLite database needs.

    Raises:
        UnsupportedPlatformError: the system is not Linux, macOS or Windows.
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
        UnsupportedPlatformError: this system does not support the chosen database.
    """
    if on_postgres:
        check_posix("PostgreSQL")
    else:
        check_sqlite()


def raise_descriptor_limit() -> None:
    """Raise the limit on open files, which is only 256 on macOS. Call this only if osprotocol owns the process."""
    system.raise_descriptor_limit(DESCRIPTORS)


def at_fork(**hooks: Callable[[], object]) -> None:
    """Call `os.register_at_fork`, where processes can fork."""
    if hasattr(os, "register_at_fork"):
        os.register_at_fork(**hooks)


def after_any_fork(reset: Callable[[], object]) -> None:
    """Register a function to be called once in each forked child.

    Unlike `at_fork`, this also covers a fork by C code that skips Python's hooks, as uWSGI's does. The function is then
    called at the child's next `check_for_fork`.
    """
    _resets.append(reset)


def check_for_fork() -> None:
    """Call the functions registered with `after_any_fork`, if the process has forked since they were last called.

    Call this before using state that a fork invalidates.
    """
    global _last_pid
    if _last_pid != (pid := os.getpid()):
        # Each process has its own lock, because an inherited lock may be held by a thread that the child lacks.
        with _lock_by_pid.setdefault(pid, threading.Lock()):
            if _last_pid != pid:
                for reset in _resets:
                    reset()
                _last_pid = pid


def is_uwsgi_master() -> bool:
    """Return whether uWSGI may fork this process, which it does without Python's hooks and without holding the GIL."""
    uwsgi: Any = sys.modules.get("uwsgi")
    # Only a uWSGI server's own `uwsgi` module has `masterpid`. Its workers are numbered from 1.
    return hasattr(uwsgi, "masterpid") and not uwsgi.worker_id() and uwsgi.masterpid() in (0, os.getpid())


at_fork(after_in_child=check_for_fork)
