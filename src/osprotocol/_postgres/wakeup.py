"""`Wakeup`: wakes a thread or an event loop that waits for its descriptor."""

from __future__ import annotations

import contextlib
import os
import threading


class Wakeup:
    """A pipe to oneself. Any thread may ring it, also when it is closed: then nobody hears it."""

    def __init__(self) -> None:
        self._readable, self._writable = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
        self._lock = threading.Lock()
        self._is_closed = False

    def set(self) -> None:
        """Make the descriptor readable."""
        with self._lock, contextlib.suppress(BlockingIOError):
            if not self._is_closed:  # from then on its number may be that of another file
                os.write(self._writable, b"\0")

    def fileno(self) -> int:
        return self._readable

    def drain(self) -> None:
        """Not readable any more, until it is rung again."""
        with contextlib.suppress(BlockingIOError):
            while len(os.read(self._readable, 4_096)) == 4_096:
                pass

    def close(self) -> None:
        """Give the descriptors back."""
        with self._lock:
            if not self._is_closed:
                self._is_closed = True
                os.close(self._readable)
                os.close(self._writable)
