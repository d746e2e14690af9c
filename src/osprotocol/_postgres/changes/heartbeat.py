"""`Heartbeat`: the heartbeats of the workers, timed by each process that observes them."""

from __future__ import annotations

import threading
from collections.abc import Callable
from typing import Final, NamedTuple

from osprotocol._foundation.clock import Clock, monotonic_s
from osprotocol._postgres.clock import ServerClock
from osprotocol._postgres.connections.arrays import numbers
from osprotocol._postgres.connections.connection import Connection
from osprotocol._postgres.connections.replication import Replication
from osprotocol._runtime.versions import silent_since

BEAT_S: Final = 1.5
SILENT_S: Final = 10.0
"""A worker whose heartbeat count does not change for this long is dead."""
_LATE_S: Final = SILENT_S / 2
"""A process without a heartbeat for this long checks before each effect that it still owns the run."""
GONE: Final = 0
"""The heartbeat count of a worker that has announced its own exit."""
EXITING: Final = -1
"""That of a worker whose steps execute until its process has ended, which follows the announcement."""
_EXIT_S: Final = 1.0
_SILENT_S_BY_COUNT: Final = {GONE: 0.0, EXITING: _EXIT_S}


class _WorkerRow(NamedTuple):
    """A worker as a heartbeat has read it."""

    key: int
    beats: int  # its heartbeat count, or `GONE` or `EXITING`
    seen_at: int
    digest: int  # changes with what the worker says of itself


class _Observation(NamedTuple):
    """A worker's heartbeat count, and since when this process has seen it unchanged."""

    beats: int
    since_s: float  # on this process's monotonic clock


class _Description(NamedTuple):
    """The facts about a worker of which a change raises `Heartbeat.revision`."""

    key: int
    digest: int
    is_responsive: bool  # `silent_since` does not count it as silent


class Heartbeat:
    """Tracks which workers are alive. Each observer times with its own clock how long a count stays unchanged.

    No clocks are compared, and time without observations does not count: after a failover, or when a machine wakes
    up, every worker has time to send a heartbeat.
    """

    ends_with_process = False

    def __init__(self, replication: Replication) -> None:
        self._replication = replication
        self._lock = threading.Lock()
        self._own: set[int] = set()
        self._leaving: dict[int, int] = {}
        self._seen: dict[int, _Observation] = {}
        self._beating: set[int] = set()
        self._described: list[_Description] = []
        self.revision = 0
        self._observed_at = -SILENT_S
        self.beaten_at = monotonic_s()
        self.on_leaving: Callable[[], None] = lambda: None

    def register(self, worker: int) -> None:
        with self._lock:
            self._own.add(worker)
            self.beaten_at = monotonic_s()

    def unregister(self, worker: int, *, at_exit: bool = False) -> None:
        """Mark a worker as gone. Other processes learn of it from the next heartbeat, which is sent at once."""
        with self._lock:
            if worker not in self._own:
                return
            self._own.discard(worker)
            self._leaving[worker] = EXITING if at_exit else GONE
        self.on_leaving()

    def is_alive(self, worker: int) -> bool:
        """Return whether the worker's process is alive, as of the last heartbeat."""
        with self._lock:
            if worker in self._own:
                return True
            count, since = self._seen.get(worker, (1, self._observed_at))
            return self._observed_at - since < _SILENT_S_BY_COUNT.get(count, SILENT_S)

    def is_surely_alive(self, worker: int) -> bool:
        """Return whether the worker sent a heartbeat between the last two observations."""
        with self._lock:
            return worker in self._own or worker in self._beating

    @property
    def is_late(self) -> bool:
        """Whether this process has sent no heartbeat for a while, so that others may have reaped its workers."""
        return monotonic_s() - self.beaten_at > _LATE_S

    @property
    def is_leaving(self) -> bool:
        """Whether the exit of a worker has yet to be announced."""
        return bool(self._leaving)

    def beat(self, connection: Connection, clock: Clock) -> bool:
        """Send a heartbeat and read the others. Return False if another process has reaped a worker of this one."""
        started_at = monotonic_s()
        with self._lock:
            own, leaving = list(self._own), dict(self._leaving)
        for worker, count in leaving.items():
            connection.change("stop_beating", (count, [worker]))
        sent_at = clock.own() if isinstance(clock, ServerClock) else 0
        rows = connection.rows("beat", (numbers(own),))
        server_time, updated, has_orphans, has_standby, *_ = rows[0]  # the same in every row
        self._replication.note(connection, has_standby)
        if isinstance(clock, ServerClock):
            clock.correct(sent_at, server_time, clock.own())
        workers = [_WorkerRow(key, count, at, digest) for *_, key, count, at, digest in rows if key is not None]
        with self._lock:
            self._observe(workers)
            self._leaving = {worker: count for worker, count in self._leaving.items() if worker not in leaving}
            if updated == len(own):
                self.beaten_at = started_at  # not the present: the process may have been frozen since
        described = [
            _Description(row.key, row.digest, is_responsive=silent_since(row.seen_at, None, clock.now()) is None)
            for row in workers
        ]
        if has_orphans or described != self._described or not all(self.is_alive(row.key) for row in workers):
            self._described = described
            self.revision += 1
        return bool(updated == len(own))

    def _observe(self, workers: list[_WorkerRow]) -> None:
        """Note whose heartbeat counts have changed since the last observation. The caller holds the lock."""
        now = monotonic_s()
        has_gap = now - self._observed_at > 2 * BEAT_S + 1.0  # time without observations does not count
        before = {} if has_gap else self._seen
        self._observed_at = now
        self._seen, self._beating = {}, set()
        for row in workers:
            earlier = before.get(row.key)
            if earlier is not None and earlier.beats == row.beats:
                self._seen[row.key] = earlier
            else:
                self._seen[row.key] = _Observation(row.beats, now)
            if earlier is not None and row.beats > earlier.beats:
                self._beating.add(row.key)
