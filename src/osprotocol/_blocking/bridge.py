"""What the Celery bridge reads for monitors, beyond the public client."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any, TypeVar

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

__all__ = [
    "ExecutingRun",
    "WorkerRecord",
    "check_system",
    "executing_runs",
    "has_address",
    "input_of",
    "waiting_runs",
    "worker_records",
]

T = TypeVar("T")


def has_address() -> bool:
    """Return whether this process was told which database to use."""
    return bool(default_address())


def check_system() -> None:
    """Check that a worker could execute what this process sends. A server's workers are on another system.

    Raises:
        UnsupportedPlatformError: none could.
    """
    known = connected()
    address = known.target.url if known and known.target else default_address()
    if not is_server(address or ""):
        check_posix("the Celery bridge")


def worker_records() -> dict[str, WorkerRecord]:
    """Return the running workers by their IDs."""
    return _read(lambda reader, _: read_workers(reader))


def executing_runs(worker_id: str, label: str) -> list[ExecutingRun]:
    """Return what `read_executing` does, also with large arguments."""
    runs = []
    for run in _read(lambda reader, _: read_executing(reader, worker_id, label)):
        with suppress(RunNotFoundError):  # it has ended and was deleted meanwhile
            arguments = run.arguments or current_route(is_detached=True).call(partial(input_of, run_id=run.id))
            runs.append(run._replace(arguments=arguments))
    return runs


def waiting_runs(queue: str) -> dict[str, int]:
    """Return what `count_waiting` does now."""
    return _read(lambda reader, now: count_waiting(reader, queue, now))


async def input_of(client: Client, run_id: str) -> Any:
    """Return the arguments of a run by their names."""
    run = await client.get(run_id)
    created = await anext(run.events())
    return await run.read_value(created.large) if created.large else created.data["input"]


def _read(query: Callable[[Reader, int], T]) -> T:
    from osprotocol._engine.engine import EmbeddedEngine

    async def read(client: Client) -> T:
        engine = engine_of(client)
        if not isinstance(engine, EmbeddedEngine):
            raise NotSupportedError("the Celery bridge", "http", "set OSP_URL to the server's database")
        now = engine.clock.now()
        return await engine.readers.read(lambda reader: query(reader, now))

    return current_route(is_detached=True).call(read)
