"""Wakes a thread or an event loop that waits."""

from __future__ import annotations

import contextlib
import os
import threading
from queue import Empty, SimpleQueue


class CallerWakeup:
    """Wakes a blocking caller. Its signal handler may raise, which can leave a `threading.Event` locked for good."""

    def __init__(self) -> None:
        self._tokens = SimpleQueue[bool]()

    def set(self) -> None:
        """End the current wait, or the next. From any thread."""
        if self._tokens.empty():
            self._tokens.put(True)

    def wait(self, seconds: float) -> bool:
        """Return whether it is set in time, and clear it."""
        try:
            return self._tokens.get(timeout=max(seconds, 0))
        except Empty:
            return False


class Wakeup:
    """A self-pipe. Any thread may set it; after it is closed, that has no effect."""

    def __init__(self) -> None:
        self._readable, self._writable = os.pipe()  # macOS has no pipe2
        os.set_blocking(self._readable, False)
        os.set_blocking(self._writable, False)
        self._lock = threading.Lock()
        self._is_closed = False

    def set(self) -> None:
        """Make the descriptor readable."""
        with self._lock, contextlib.suppress(BlockingIOError):
            if not self._is_closed:  # after closing, its number may belong to another file
                os.write(self._writable, b"\0")

    def fileno(self) -> int:
        return self._readable

    def drain(self) -> None:
        """Empty the pipe, so that it is not readable until it is set again."""
        with contextlib.suppress(BlockingIOError):
            while len(os.read(self._readable, 4_096)) == 4_096:
                pass

    def close(self) -> None:
        """Close the descriptors."""
        with self._lock:
            if not self._is_closed:
                self._is_closed = True
                os.close(self._readable)
                os.close(self._writable)
