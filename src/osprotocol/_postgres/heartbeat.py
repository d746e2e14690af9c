"""`Heartbeat`: signs of life of the workers, measured by whoever looks at them."""

from __future__ import annotations

import threading
from collections.abc import Callable
from typing import Final

from osprotocol._clock import Clock, monotonic_s
from osprotocol._postgres.arrays import numbers
from osprotocol._postgres.clock import ServerClock
from osprotocol._postgres.connection import Connection
from osprotocol._runtime.versions import silent_since

BEAT_S: Final = 1.5
SILENT_S: Final = 10.0
"""A worker whose count stands still for so long is dead."""
_LATE_S: Final = SILENT_S / 2
"""A process that has not been heard for so long asks before each effect whether the run is still its own."""
GONE: Final = 0
"""What a worker counts that says itself that it is no more."""


class Heartbeat:
    """Which workers live. Each watcher measures with its own clock how long a count stands still.

    No clocks are compared, and time in which nobody looked does not count: after a failover, or when a machine wakes
    up, everybody has time to show that they live.
    """

    ends_with_process = False

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._own: set[int] = set()
        self._leaving: set[int] = set()
        self._seen: dict[int, tuple[int, float]] = {}
        self._described: list[tuple[int, int, bool]] = []
        self.revision = 0
        self._looked_at = -SILENT_S
        self.beaten_at = monotonic_s()
        self.on_leaving: Callable[[], None] = lambda: None

    def register(self, worker: int) -> None:
        with self._lock:
            self._own.add(worker)
            self.beaten_at = monotonic_s()

    def unregister(self, worker: int) -> None:
        """It is no longer; others hear it with the next beat, which comes at once."""
        with self._lock:
            if worker not in self._own:
                return
            self._own.discard(worker)
            self._leaving.add(worker)
        self.on_leaving()

    def is_alive(self, worker: int) -> bool:
        """Whether the worker's process lives, as far as the last look tells."""
        with self._lock:
            if worker in self._own:
                return True
            count, since = self._seen.get(worker, (1, self._looked_at))
            return count != GONE and self._looked_at - since < SILENT_S

    @property
    def is_late(self) -> bool:
        """Whether this process has shown no sign of life for a while: others may have given it up."""
        return monotonic_s() - self.beaten_at > _LATE_S

    @property
    def is_leaving(self) -> bool:
        """Whether somebody has to be told that a worker is no more."""
        return bool(self._leaving)

    def beat(self, connection: Connection, clock: Clock) -> bool:
        """Show that this process lives, and look who else does; False if others have given a worker of it up."""
        began = monotonic_s()
        with self._lock:
            own, leaving = list(self._own), list(self._leaving)
        if leaving:
            connection.change("stop_beating", (GONE, leaving))
        asked_at = clock.own() if isinstance(clock, ServerClock) else 0
        rows = connection.rows("beat", (numbers(own),))
        server_time, beaten, has_orphans, *_ = rows[0]  # the same in every row
        if isinstance(clock, ServerClock):
            clock.correct(asked_at, server_time, clock.own())
        workers = [(key, count, at, digest) for *_, key, count, at, digest in rows if key is not None]
        with self._lock:
            now = monotonic_s()
            if now - self._looked_at > 2 * BEAT_S + 1.0:
                self._seen.clear()
            before, self._looked_at = self._seen, now
            self._seen = {
                worker: (count, before[worker][1] if before.get(worker, (None,))[0] == count else now)
                for worker, count, _, _ in workers
            }
            self._leaving.difference_update(leaving)
            if beaten == len(own):
                self.beaten_at = began  # it may have been frozen since
        described = [(key, digest, silent_since(at, None, clock.now()) is None) for key, _, at, digest in workers]
        if has_orphans or described != self._described or not all(self.is_alive(key) for key, *_ in workers):
            self._described = described
            self.revision += 1
        return bool(beaten == len(own))
