"""Workers and queues as the Celery bridge reports them to monitors."""

from __future__ import annotations

from typing import Any, NamedTuple

from osprotocol._foundation.clock import US_PER_S
from osprotocol._lifecycle.labels import RunLabels
from osprotocol._store.interface import Reader
from osprotocol._values.json import decode
from osprotocol._values.large import has_large_value


class WorkerRecord(NamedTuple):
    """A running worker. `celery` is what Celery's worker has said of itself, if anything."""

    celery: dict[str, Any] | None
    is_stopping: bool


class ExecutingRun(NamedTuple):
    """A run that a worker executes, with the Unix time of its last change. `arguments` is empty if they are large."""

    id: str
    arguments: dict[str, Any]
    since: float


def read_workers(reader: Reader) -> dict[str, WorkerRecord]:
    """Return the running workers by their IDs."""
    rows = reader.rows("celery_of_workers")
    return {id: WorkerRecord(celery and decode(celery), stopped_at is not None) for id, celery, stopped_at in rows}


def read_executing(reader: Reader, worker_id: str, label: str) -> list[ExecutingRun]:
    """Return a worker's runs that have a label of this name, and whose start chose a queue."""
    return [
        ExecutingRun(id, {} if has_large_value(text) else decode(text), changed_at / US_PER_S)
        for id, labels, changed_at, text in reader.rows("executing_inputs", (worker_id,))
        if label in RunLabels.parse_or_empty(labels).user
    ]


def count_waiting(reader: Reader, queue: str, now: int) -> dict[str, int]:
    """Count by workflow the runs that wait in a queue, but not for their start time or for a person."""
    return dict(reader.rows("waiting_in_queue", (queue, now)))
