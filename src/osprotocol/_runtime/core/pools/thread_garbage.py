"""`ThreadGarbage`: collects what retired step threads leave behind.

A thread's local state is dropped when it ends, but an object in a reference cycle, such as a SQLAlchemy session, keeps
its connection and its row locks until the next collection. That never comes in a worker whose steps wait for those.
"""

from __future__ import annotations

import gc
import threading
from contextlib import suppress
from typing import Final

from osprotocol._foundation.clock import monotonic_s

_LEAST_PAUSE_S = 0.5
"""One collection covers all failures within this time."""
_MOST_SHARE: Final = 0.05
"""Collections take no more than this share of the time, however large the program is."""


class ThreadGarbage:
    """Runs the garbage collector soon after threads have ended, unless the program has disabled it."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._ending: list[threading.Thread] = []
        self._has_collector = False
        self._is_closed = threading.Event()

    def collect_after(self, thread: threading.Thread) -> None:
        """Schedule a collection. The thread that is about to end calls this."""
        if self._is_closed.is_set() or not gc.isenabled():
            return
        # If the system allows no more threads, the next call tries again.
        with self._lock, suppress(RuntimeError):
            self._ending.append(thread)
            if not self._has_collector:
                threading.Thread(target=self._collect, name="osprotocol-garbage", daemon=True).start()
                self._has_collector = True

    def close(self) -> None:
        """Begin no further collection."""
        self._is_closed.set()

    def _collect(self) -> None:
        pause_s = _LEAST_PAUSE_S
        while not self._is_closed.wait(pause_s):
            with self._lock:
                ending, self._ending = self._ending, []
                self._has_collector = bool(ending)
            if not ending:
                return
            for thread in ending:
                thread.join()
            began_s = monotonic_s()
            gc.collect()
            pause_s = max(_LEAST_PAUSE_S, (monotonic_s() - began_s) / _MOST_SHARE)
