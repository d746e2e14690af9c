"""Reads the workers, executing runs and queue lengths that the Celery bridge reports to Celery's monitors.

The public client does not offer these facts, so `_blocking/bridge.py` calls these functions on the database.
"""

from typing import Any, NamedTuple

from osprotocol._foundation.clock import US_PER_S
from osprotocol._lifecycle.labels import RunLabels
from osprotocol._store.interface import Reader
from osprotocol._values.json import decode
from osprotocol._values.large import has_large_value


class WorkerRecord(NamedTuple):
    """A live worker.

    Attributes:
        celery: the description that the Celery worker in the same process has stored; None if there is none.
        is_stopping: whether the worker has begun to shut down.
    """

    celery: dict[str, Any] | None
    is_stopping: bool


class ExecutingRun(NamedTuple):
    """A run that a worker is executing.

    Attributes:
        arguments: the run's input; empty if that is a large value, which the caller must read separately.
        since: when the run last changed, in seconds since 1970.
    """

    id: str
    arguments: dict[str, Any]
    since: float


def read_workers(reader: Reader) -> dict[str, WorkerRecord]:
    """Return the live workers by their ids."""
    rows = reader.rows("celery_of_workers")
    # `celery` is a JSON column, which is NULL for a worker without Celery.
    return {id: WorkerRecord(celery and decode(celery), stopped_at is not None) for id, celery, stopped_at in rows}


def read_executing(reader: Reader, worker_id: str, label: str) -> list[ExecutingRun]:
    """Return the runs that a worker is executing, if their start chose a queue and they have a label named `label`."""
    return [
        ExecutingRun(id, {} if has_large_value(input_json) else decode(input_json), changed_at / US_PER_S)
        for id, labels, changed_at, input_json in reader.rows("executing_inputs", (worker_id,))
        # `user` has the labels that the start gave, as opposed to the engine's own.
        if label in RunLabels.parse_or_empty(labels).user
    ]


def count_waiting(reader: Reader, queue: str, now: int) -> dict[str, int]:
    """Count by workflow the unfinished runs that were started in a queue and are not executing.

    Runs that wait for their start time, or that have an open request, are not counted.
    """
    return dict(reader.rows("waiting_in_queue", (queue, now)))
