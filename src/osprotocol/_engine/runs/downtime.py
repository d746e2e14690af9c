"""Works out from the table of workers when no worker was available for a run.

A timeout on the active clock must not count such *downtime*. A run's own row does not show it, for example while a
parked parent waits for its children. `_engine/worker/parent_clocks.py` calls these functions and corrects the run's
clock. All instants are in microseconds.
"""

from collections.abc import Callable, Iterable
from typing import Any, NamedTuple

from osprotocol._lifecycle.active_clock import Period
from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.peers import Peer, RunLoader


class WorkerLifetime(NamedTuple):
    """A row of the table of workers, for a worker that may have stopped or died.

    Attributes:
        peer: what the worker can execute. Its `seen_at` is the last heartbeat, and its `stopped_at` the beginning of
            the shutdown.
        status: ``alive`` while the worker is registered, which it still is just after a crash; ``stopped`` after a
            shutdown; otherwise ``dead`` or ``evicted``.
        ended_at: when its runs were released for other workers; None until then, or if that is unknown.
    """

    peer: Peer
    status: str
    started_at: int
    ended_at: int | None

    @property
    def last_worked_at(self) -> int:
        """The last instant at which the worker is known to have taken runs."""
        if self.status == "stopped":
            # It takes no runs once it begins to stop. That time is recorded only if steps were still executing.
            return self.peer.stopped_at or self.ended_at or self.peer.seen_at
        return self.peer.seen_at


def lifetimes_in(rows: Iterable[tuple[Any, ...]]) -> list[WorkerLifetime]:
    """Parse the rows of the query ``worker_history``, and return the workers in the order in which they started."""
    lifetimes = (
        WorkerLifetime(Peer(*peer), status, started_at, ended_at) for status, started_at, ended_at, *peer in rows
    )
    return sorted(lifetimes, key=lambda worker: worker.started_at)


def workers_for(run: RunState, workers: Iterable[WorkerLifetime], load: RunLoader) -> list[WorkerLifetime]:
    """Return the `workers` that could execute a run. `load` reads the run's ancestors."""
    return [worker for worker in workers if worker.peer.definition_for(run, load) is not None]


def downtimes_of(workers: list[WorkerLifetime], now: int, is_alive: Callable[[int], bool]) -> tuple[Period, ...]:
    """Return the gaps between the lifetimes of workers, each as its beginning and end.

    After a crash, a gap lasts until the runs of the dead worker are released, because the next worker cannot continue
    them earlier. A gap is reported only once another worker has started. For example, A sends its last heartbeat at 10
    and crashes. B starts at 30, and releases A's runs at 35. The gap is (10, 35).

    Args:
        workers: the workers, in the order in which they started.
        now: the current time.
        is_alive: returns whether the worker with a key is alive. It is called only for workers that are still
            registered.
    """
    downtimes = []
    served_until = 0  # the last instant at which any worker so far took runs; 0 before the first worker
    released_at = 0  # when the runs of all these workers had been released
    for worker in workers:
        if served_until > 0 and worker.started_at > served_until:
            downtimes.append((served_until, max(worker.started_at, released_at)))
        is_registered = worker.status == "alive"
        # A live worker has been available ever since its start, so there is no later gap.
        if is_registered and is_alive(worker.peer.key):
            break
        served_until = max(served_until, worker.last_worked_at)
        # The runs of a dead worker that is still registered have not been released yet.
        released_at = now if is_registered else max(released_at, worker.ended_at or 0)
    return tuple(downtimes)
