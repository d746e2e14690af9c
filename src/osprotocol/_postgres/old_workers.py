"""Refuses an upgrade while a worker from before the previous release is alive.

Only the previous release may run beside this one. An older worker would execute runs whose records it misreads. Its row
gives it away, because that names the newest journal format that it knows.

A killed worker leaves its row marked as alive, so only a heartbeat counter that grows proves that a worker lives. The
migration (``version_25.sql``) ends the rows whose counters stood still, and rejects such a worker if it joins again.
Clients, and servers without a worker, have no row. They are rejected when they next open the schema.
"""

from typing import NamedTuple

from osprotocol._foundation.clock import blocking_sleep, monotonic_s
from osprotocol._postgres.changes.heartbeat import SILENT_S
from osprotocol._postgres.connections.address import Address
from osprotocol._postgres.connections.connection import Connection
from osprotocol.errors import EngineError

_PREVIOUS_RELEASE, _PREVIOUS_FORMAT = "0.6.0", 7
_OBSERVATION_S = SILENT_S / 2
"""How long a counter must stand still. After this long, a worker that was only cut off is `Heartbeat.is_late`."""
_POLL_S = 0.25
_OLD_WORKERS = """
SELECT key, name, beats,
  to_jsonb(w) ->> 'abandoned_threads' IS NULL OR seen_at > extract(epoch FROM now() - interval '1 hour') * 1000000
FROM workers w WHERE status = 'alive' AND beats > 0 AND coalesce((to_jsonb(w) ->> 'format')::int, 1) < ?
"""
"""Lists the `OldWorker` rows. ``to_jsonb`` reads the columns that an early schema lacks."""


class OldWorker(NamedTuple):
    """The row of a worker that is too old, and is marked as alive.

    Attributes:
        name: ``HOST:PID``.
        beats: its heartbeat counter.
        may_be_alive: False if its event loop, which reports twice a minute, has been silent for an hour. A worker that
            leaves ``abandoned_threads`` empty does not report while it is idle, so it always may be alive.
    """

    key: int
    name: str
    beats: int
    may_be_alive: bool


def find_silent_workers(connection: Connection, address: Address) -> frozenset[OldWorker]:
    """Return the old workers that send no heartbeats. This waits for a few seconds only if one of them may be alive.

    Raises:
        EngineError: an old worker is alive.
    """
    deadline = monotonic_s() + _OBSERVATION_S
    unchanged = _read(connection)
    while any(worker.may_be_alive for worker in unchanged) and monotonic_s() < deadline:
        blocking_sleep(_POLL_S)
        unchanged &= _read(connection)
    refuse_live_workers(connection, address, silent=unchanged)
    return unchanged


def refuse_live_workers(connection: Connection, address: Address, *, silent: frozenset[OldWorker]) -> None:
    """Raise `EngineError` if an old worker has joined or sent a heartbeat since `silent` was read."""
    silent_counters = {(worker.key, worker.beats) for worker in silent}
    names = sorted(worker.name for worker in _read(connection) if (worker.key, worker.beats) not in silent_counters)
    if names:
        raise EngineError(
            address.display_url,
            f"not upgraded, because workers older than osprotocol {_PREVIOUS_RELEASE} are running (HOST:PID): "
            f"{', '.join(names)}; stop them and all servers and clients of their release, or upgrade them to "
            f"{_PREVIOUS_RELEASE} first, and try again",
        )


def _read(connection: Connection) -> frozenset[OldWorker]:
    return frozenset(map(OldWorker._make, connection.rows(_OLD_WORKERS, (_PREVIOUS_FORMAT,))))
