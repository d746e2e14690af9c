"""What the Celery bridge reads for monitors, beyond the public client."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple

from osprotocol._blocking.routes import current_route
from osprotocol._client.current import default_address
from osprotocol._client.engine_access import engine_of
from osprotocol._foundation.clock import US_PER_S
from osprotocol._store.interface import Reader
from osprotocol._values.json import decode
from osprotocol.client import Client
from osprotocol.errors import NotSupportedError

_Rows = list[tuple[Any, ...]]


class WorkerRecord(NamedTuple):
    """A running worker. `celery` is what Celery's worker has said of itself, if anything."""

    celery: dict[str, Any] | None
    is_stopping: bool


class ExecutingRun(NamedTuple):
    """A run that a worker executes, with the Unix time of its last change."""

    arguments: dict[str, Any]
    since: float


def has_address() -> bool:
    """Return whether this process was told which database to use."""
    return bool(default_address())


def worker_records() -> dict[str, WorkerRecord]:
    """Return the running workers by their IDs."""
    rows = _read(lambda reader, _: reader.rows("celery_of_workers"))
    return {id: WorkerRecord(celery and decode(celery), stopped_at is not None) for id, celery, stopped_at in rows}


def executing_runs(worker_id: str, label: str) -> list[ExecutingRun]:
    """Return a worker's runs that have a label of this name, and whose start chose a queue."""
    rows = _read(lambda reader, _: reader.rows("executing_inputs", (worker_id,)))
    return [ExecutingRun(decode(text), at / US_PER_S) for labels, at, text in rows if label in decode(labels)]


def waiting_runs(queue: str) -> dict[str, int]:
    """Count by workflow the runs that wait in a queue, but not for their start time or for a person."""
    return dict(_read(lambda reader, now: reader.rows("waiting_in_queue", (queue, now))))


def _read(query: Callable[[Reader, int], _Rows]) -> _Rows:
    from osprotocol._engine.engine import EmbeddedEngine

    async def read(client: Client) -> _Rows:
        engine = engine_of(client)
        if not isinstance(engine, EmbeddedEngine):
            raise NotSupportedError("the Celery bridge", "http", "set OSP_URL to the server's database")
        now = engine.clock.now()
        return await engine.readers.read(lambda reader: query(reader, now))

    return current_route(is_detached=True).call(read)
