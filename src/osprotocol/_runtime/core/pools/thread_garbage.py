"""Runs the garbage collector after a step's thread has been retired, to free what the thread has left behind.

A thread is *retired*, that is ended instead of reused, after its step has raised or was told to stop. Its thread-local
state is dropped then. But an object in a reference cycle, such as a SQLAlchemy session, keeps its connection and its
row locks until the next collection. If all steps of the worker wait for those locks, nothing allocates memory, and that
collection would never come. So `threads.py` reports each retired thread to `collect_after`.
"""

import gc
import threading
from contextlib import suppress
from typing import Final

from osprotocol._foundation.clock import monotonic_s

_MIN_PAUSE_S = 0.5
"""The shortest pause before a collection, so that one collection covers a burst of failures."""
_MAX_TIME_SHARE: Final = 0.05
"""The largest share of the time that collections may take, however large the program is."""


class ThreadGarbageCollector:
    """Runs the garbage collector soon after threads have ended, unless the program has disabled it."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._retired_threads: list[threading.Thread] = []
        # Whether the background thread that runs `_collect` is alive.
        self._has_collector = False
        self._is_closed = threading.Event()

    def collect_after(self, thread: threading.Thread) -> None:
        """Schedule a collection for after `thread` has ended. That thread calls this itself, just before it ends."""
        if self._is_closed.is_set() or not gc.isenabled():
            return
        # If the system allows no more threads, the next call tries again.
        with self._lock, suppress(RuntimeError):
            self._retired_threads.append(thread)
            if not self._has_collector:
                threading.Thread(target=self._collect, name="osprotocol-garbage", daemon=True).start()
                self._has_collector = True

    def close(self) -> None:
        """Begin no further collection."""
        self._is_closed.set()

    def _collect(self) -> None:
        """Collect in a background thread, for as long as further threads are retired between collections."""
        pause_s = _MIN_PAUSE_S
        while not self._is_closed.wait(pause_s):
            with self._lock:
                retired_threads, self._retired_threads = self._retired_threads, []
                self._has_collector = bool(retired_threads)
            if not retired_threads:
                return
            for thread in retired_threads:
                # The thread's local state is dropped only when it has really ended.
                thread.join()
            began_s = monotonic_s()
            gc.collect()
            pause_s = max(_MIN_PAUSE_S, (monotonic_s() - began_s) / _MAX_TIME_SHARE)
