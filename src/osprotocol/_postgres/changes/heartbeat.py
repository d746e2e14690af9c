"""Detects dead workers through heartbeat counters, without comparing the clocks of different machines.

Each worker has a counter in its row of ``workers``. The listener's thread (`listener.py`) regularly calls
`Heartbeat.beat`, through the store. That is a *heartbeat*: one query that increments the counters of this process's
workers, and reads those of all others, which is an *observation*. Each process times on its own monotonic clock how
long a counter stays unchanged. The engine asks `is_alive`, and *reaps* a dead worker: it releases the worker's runs for
others to claim.

The same query corrects the `ServerClock`, and reports whether there is a synchronous standby.
"""

import threading
from collections.abc import Callable
from typing import Final, NamedTuple

from osprotocol._foundation.clock import Clock, monotonic_s
from osprotocol._postgres.clock import ServerClock
from osprotocol._postgres.connections.arrays import bigint_array
from osprotocol._postgres.connections.connection import Connection
from osprotocol._postgres.connections.replication import Replication
from osprotocol._runtime.peers import silent_since

HEARTBEAT_INTERVAL_S: Final = 1.5
"""The interval between two heartbeats."""
SILENT_S: Final = 10.0
"""A worker whose counter does not change for this long counts as dead."""
_LATE_AFTER_S: Final = SILENT_S / 2
"""A process that has sent no heartbeat for this long checks before each effect that it still owns the run."""
GONE: Final = 0
"""The value that a worker writes to its counter when it leaves. It counts as dead at once."""
EXITING: Final = -1
"""The value that a worker writes to its counter if its steps keep executing until its process exits."""
_EXIT_GRACE_S: Final = 1.0
"""How long an `EXITING` worker still counts as alive, so that its process has time to exit."""
_SILENT_S_BY_COUNT: Final = {GONE: 0.0, EXITING: _EXIT_GRACE_S}
"""What takes the place of `SILENT_S` for the special values of a counter."""
_MAX_GAP_S: Final = 2 * HEARTBEAT_INTERVAL_S + 1.0
"""If two observations are further apart than this, the time between them does not count as silence."""


class _WorkerRow(NamedTuple):
    """A worker's row, as the heartbeat query returns it.

    Attributes:
        key: the worker's key.
        beats: its heartbeat counter, or `GONE` or `EXITING`.
        seen_at: when its event loop last reported in. Unlike the counter, this stops while the loop is blocked.
        digest: a hash of what the worker declares about itself, such as its workflows, and of the pauses.
    """

    key: int
    beats: int
    seen_at: int
    digest: int


class _Observation(NamedTuple):
    """A worker's heartbeat counter, and since when this process has seen it unchanged."""

    beats: int
    since_s: float  # on this process's monotonic clock


class _WorkerSummary(NamedTuple):
    """The facts about a worker whose change increments `Heartbeat.revision`."""

    key: int
    digest: int
    is_responsive: bool  # whether its event loop has reported in recently, according to `silent_since`


class Heartbeat:
    """Sends the heartbeats of this process's workers, and tracks which workers are alive. Implements `Liveness`.

    Time without observations does not count. So after a failover, or when this machine wakes from sleep, every worker
    has time to send a heartbeat before it counts as dead. Workers are identified by their keys.

    Attributes:
        revision: incremented by each heartbeat that finds changed or dead workers, or runs whose owner is gone.
            `_engine/worker/membership.py` then looks at the workers again.
        last_sent_at: when the last successful heartbeat began, on the monotonic clock.
        on_leaving: called when a worker of this process leaves. The listener sets it, to send a heartbeat at once.
    """

    # Unlike with SQLite, other processes do not see at once that a worker's process has ended.
    ends_with_process = False

    def __init__(self, replication: Replication) -> None:
        self._replication = replication
        self._lock = threading.Lock()
        self._own_workers: set[int] = set()
        # For each worker of this process that has left, the value that the next heartbeat writes to its counter.
        self._final_count_by_worker: dict[int, int] = {}
        self._observation_by_worker: dict[int, _Observation] = {}
        # The workers whose counters grew between the last two observations.
        self._beating: set[int] = set()
        self._summaries: list[_WorkerSummary] = []
        self.revision = 0
        # When the counters were last read, on the monotonic clock; at first, long ago.
        self._observed_at = -SILENT_S
        self.last_sent_at = monotonic_s()
        self.on_leaving: Callable[[], None] = lambda: None

    def register(self, worker: int) -> None:
        """Send heartbeats for a worker of this process from now on."""
        with self._lock:
            self._own_workers.add(worker)
            self.last_sent_at = monotonic_s()

    def unregister(self, worker: int, *, at_exit: bool = False) -> None:
        """Mark a worker of this process as gone, and trigger a heartbeat that informs the other processes.

        With `at_exit`, the others first give this process a moment to exit, because its steps may still be executing.
        """
        with self._lock:
            if worker not in self._own_workers:
                return
            self._own_workers.discard(worker)
            self._final_count_by_worker[worker] = EXITING if at_exit else GONE
        self.on_leaving()

    def is_alive(self, worker: int) -> bool:
        """Return whether the worker's process is alive, as of the last heartbeat."""
        with self._lock:
            if worker in self._own_workers:
                return True
            observation = self._observation_by_worker.get(worker)
            if observation is None:
                return True  # The worker may have just joined.
            # This counts up to the last observation and not up to now, so our own outage makes nobody dead.
            silent_s = self._observed_at - observation.since_s
            return silent_s < _SILENT_S_BY_COUNT.get(observation.beats, SILENT_S)

    def is_surely_alive(self, worker: int) -> bool:
        """Return whether the worker belongs to this process, or sent a heartbeat between the last two observations."""
        with self._lock:
            return worker in self._own_workers or worker in self._beating

    @property
    def is_late(self) -> bool:
        """Whether this process has sent no heartbeat for a while, so that others may have reaped its workers."""
        return monotonic_s() - self.last_sent_at > _LATE_AFTER_S

    @property
    def is_leaving(self) -> bool:
        """Whether a worker of this process has left, and no heartbeat has announced that yet."""
        return bool(self._final_count_by_worker)

    def beat(self, connection: Connection, clock: Clock) -> bool:
        """Increment the counters of this process's workers, and read those of all workers.

        Returns False if another process has reaped a worker of this one.
        """
        started_at = monotonic_s()
        with self._lock:
            own_workers, leaving = list(self._own_workers), dict(self._final_count_by_worker)
        for worker, count in leaving.items():
            connection.execute_write("stop_beating", (count, [worker]))
        sent_at = clock.local_now() if isinstance(clock, ServerClock) else 0
        rows = connection.rows("beat", (bigint_array(own_workers),))
        # `updated_count` is how many of our workers were still alive. Orphans are runs whose owner is gone.
        server_time, updated_count, has_orphans, has_standby, *_ = rows[0]  # These are the same in every row.
        self._replication.record_standby(connection, has_standby)
        if isinstance(clock, ServerClock):
            clock.correct(sent_at, server_time, clock.local_now())
        # The last four columns describe a worker. They are null if there is no worker at all.
        workers = [
            _WorkerRow(key, count, seen_at, digest) for *_, key, count, seen_at, digest in rows if key is not None
        ]
        with self._lock:
            self._observe(workers)
            self._final_count_by_worker = {
                # A worker that has left during the query stays, for the next heartbeat.
                worker: count
                for worker, count in self._final_count_by_worker.items()
                if worker not in leaving
            }
            if updated_count == len(own_workers):
                # Not the current time, because the process may have been frozen since the query.
                self.last_sent_at = started_at
        # The None says that the runs which a worker holds are not considered.
        summaries = [
            _WorkerSummary(row.key, row.digest, is_responsive=silent_since(row.seen_at, None, clock.now()) is None)
            for row in workers
        ]
        if has_orphans or summaries != self._summaries or not all(self.is_alive(row.key) for row in workers):
            self._summaries = summaries
            self.revision += 1
        return bool(updated_count == len(own_workers))

    def _observe(self, workers: list[_WorkerRow]) -> None:
        """Record whose counters have changed since the last observation. The caller holds the lock."""
        now = monotonic_s()
        # After a gap in the observations, the silence of every worker is timed from the beginning.
        has_gap = now - self._observed_at > _MAX_GAP_S
        previous_observations = {} if has_gap else self._observation_by_worker
        self._observed_at = now
        self._observation_by_worker, self._beating = {}, set()
        for row in workers:
            earlier = previous_observations.get(row.key)
            if earlier is not None and earlier.beats == row.beats:
                self._observation_by_worker[row.key] = earlier
            else:
                self._observation_by_worker[row.key] = _Observation(row.beats, now)
            if earlier is not None and row.beats > earlier.beats:
                self._beating.add(row.key)
