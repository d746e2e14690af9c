"""Two ways for one thread to wake another, where a `threading.Event` will not do.

`Wakeup` has a file descriptor, so a thread or an event loop can wait for it together with sockets. `CallerWakeup` is
for application threads that wait in the blocking client, where a signal handler may raise an exception at any point.
"""

import contextlib
import os
import threading
from queue import Empty, SimpleQueue


class CallerWakeup:
    """An auto-resetting event that stays usable if a signal handler raises an exception during a wait.

    Such an exception can leave the lock of a `threading.Event` held forever, so this class uses a `SimpleQueue`.
    """

    def __init__(self) -> None:
        self._tokens = SimpleQueue[bool]()

    def set(self) -> None:
        """End the current wait, or the next if there is none. Any thread may call this."""
        if self._tokens.empty():
            self._tokens.put(True)

    def wait(self, seconds: float) -> bool:
        """Wait at most `seconds` for `set`, and reset the event. Return False on a timeout."""
        try:
            return self._tokens.get(timeout=max(seconds, 0))
        except Empty:
            return False


class Wakeup:
    """An event that can be polled: a pipe that `set` makes readable. Any thread may set it, even after `close`."""

    def __init__(self) -> None:
        self._readable, self._writable = os.pipe()  # macOS has no pipe2
        os.set_blocking(self._readable, False)
        os.set_blocking(self._writable, False)
        self._lock = threading.Lock()
        self._is_closed = False

    def set(self) -> None:
        """Make the descriptor readable."""
        # A full pipe is readable already, so a write that would block can be dropped.
        with self._lock, contextlib.suppress(BlockingIOError):
            if not self._is_closed:  # After closing, the descriptor's number may belong to another file.
                os.write(self._writable, b"\0")

    def fileno(self) -> int:
        """Return the descriptor to wait for."""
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
