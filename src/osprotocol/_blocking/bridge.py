"""Provides the queries that the Celery bridge needs beyond the public client.

The package `celery` may not import the engine, so it calls these functions instead. Most serve Celery's monitoring
calls, and run a query of `_engine/views/celery_monitoring.py` through the blocking client's connection. All functions
block, except `input_of`.
"""

from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any

from osprotocol._blocking.routes import current_route
from osprotocol._client.current import connected, default_address
from osprotocol._client.engine_access import engine_of
from osprotocol._engine.views.celery_monitoring import (
    ExecutingRun,
    WorkerRecord,
    count_waiting,
    read_executing,
    read_workers,
)
from osprotocol._foundation.platform import check_posix
from osprotocol._foundation.urls import is_server
from osprotocol._store.interface import Reader
from osprotocol.client import Client
from osprotocol.errors import NotSupportedError, RunNotFoundError
lazy from osprotocol._engine.engine import EmbeddedEngine

__all__ = [
    "ExecutingRun",
    "WorkerRecord",
    "check_platform",
    "executing_runs",
    "has_address",
    "input_of",
    "waiting_runs",
    "worker_records",
]


def has_address() -> bool:
    """Return whether a database is configured for this process, so that it does not fall back to the nearest file."""
    return bool(default_address())


def check_platform() -> None:
    """Check that the bridge's workers can run on this operating system, unless the runs go to a server.

    Raises:
        UnsupportedPlatformError: the system is not POSIX, so no worker could execute what this process sends.
    """
    connected_client = connected()
    # Prefer the address of the client that the program has connected, if there is such a client and it has an address.
    address = connected_client.target.url if connected_client and connected_client.target else default_address()
    if not is_server(address or ""):
        check_posix("the Celery bridge")


def worker_records() -> dict[str, WorkerRecord]:
    """Return the running workers by their ids."""
    return _read(lambda reader, _: read_workers(reader))


def executing_runs(worker_id: str, label: str) -> list[ExecutingRun]:
    """Return the runs that a worker is executing and that have a label named `label`, each with its full arguments."""
    runs = []
    for run in _read(lambda reader, _: read_executing(reader, worker_id, label)):
        with suppress(RunNotFoundError):  # The run may have ended and been deleted meanwhile.
            # The query leaves the arguments empty if they are stored as a large value, which needs a separate read. A
            # detached route has its own connection, outside any transaction of the caller.
            arguments = run.arguments or current_route(is_detached=True).call(partial(input_of, run_id=run.id))
            runs.append(run._replace(arguments=arguments))
    return runs


def waiting_runs(queue: str) -> dict[str, int]:
    """Return how many runs are due in a queue but not executing, by workflow name."""
    return _read(lambda reader, now: count_waiting(reader, queue, now))


async def input_of(client: Client, run_id: str) -> Any:
    """Return the arguments of a run by parameter name, even if they are stored as a large value."""
    run = await client.get(run_id)
    start_event = await anext(run.events())
    return await run.read_value(start_event.large) if start_event.large else start_event.data["input"]


def _read[T](query: Callable[[Reader, int], T]) -> T:
    """Call ``query(reader, now)`` on the database, outside any transaction of the caller, and return its result.

    Raises:
        NotSupportedError: the client is connected to a server instead of a database.
    """

    async def read(client: Client) -> T:
        engine = engine_of(client)
        if not isinstance(engine, EmbeddedEngine):
            raise NotSupportedError("the Celery bridge", "http", "set OSP_URL to the server's database")
        now = engine.clock.now()
        return await engine.readers.read(lambda reader: query(reader, now))

    return current_route(is_detached=True).call(read)
