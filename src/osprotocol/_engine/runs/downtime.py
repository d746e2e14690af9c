"""When a run had no worker, according to the table of workers."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any, NamedTuple

from osprotocol._lifecycle.active_clock import Period
from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.versions import Load, Peer


class Lifetime(NamedTuple):
    """A worker, living or not. `ended_at` is when its runs were released; releases up to 0.4.0 do not record that."""

    peer: Peer
    status: str
    started_at: int
    ended_at: int | None

    @property
    def last_worked_at(self) -> int:
        """The last instant at which it is known to have taken runs."""
        if self.status == "stopped":
            return self.peer.stopped_at or self.ended_at or self.peer.seen_at
        return self.peer.seen_at


def lifetimes_in(rows: Iterable[tuple[Any, ...]]) -> list[Lifetime]:
    """Return the rows of the query ``worker_history``, in the order in which the workers started."""
    found = (Lifetime(Peer(*peer), status, started_at, ended_at) for status, started_at, ended_at, *peer in rows)
    return sorted(found, key=lambda worker: worker.started_at)


def workers_for(run: RunState, workers: Iterable[Lifetime], load: Load) -> list[Lifetime]:
    """Return those of some workers that could execute a run."""
    return [worker for worker in workers if worker.peer.definition_for(run, load) is not None]


def downtimes_of(workers: list[Lifetime], now: int, is_alive: Callable[[int], bool]) -> tuple[Period, ...]:
    """Return the periods between the lifetimes of some workers.

    After a crash, such a period lasts until the runs of the dead worker are released: its successor cannot continue
    them before. `is_alive` is asked about the workers that are still registered.
    """
    downtimes = []
    served_until = released_at = 0
    for worker in workers:
        if 0 < served_until < worker.started_at:
            downtimes.append((served_until, max(worker.started_at, released_at)))
        is_registered = worker.status == "alive"
        if is_registered and is_alive(worker.peer.key):
            break
        served_until = max(served_until, worker.last_worked_at)
        released_at = now if is_registered else max(released_at, worker.ended_at or 0)
    return tuple(downtimes)
