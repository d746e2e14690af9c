"""What differs between operating systems. On Windows, a process can only be the client of a server."""

from __future__ import annotations

import os
import signal
import sys
from collections.abc import Callable
from typing import Final

from osprotocol.errors import UnsupportedPlatformError

STOP_SIGNALS: Final[tuple[signal.Signals, ...]] = tuple(
    getattr(signal, name) for name in ("SIGINT", "SIGTERM", "SIGHUP") if hasattr(signal, name)
)
"""The signals that ask a process to end."""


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
