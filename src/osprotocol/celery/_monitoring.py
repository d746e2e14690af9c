"""Answers Celery's `inspect` commands and queries for the length of a queue, from the database.

With a broker, the workers and the broker would reply. Here the process that asks builds the same replies itself.
`_control.py` calls `inspect`, and `_transport.py` asks about queues.

A worker appears in two forms. `WorkerInfo` is its public listing. `WorkerRecord` adds whether it is stopping and, in
`celery`, its *description*: Celery's own answers to `active_queues` and `registered`, which the worker stored when it
started. `name_for` converts Celery's name of a queue to this library's.
"""

from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import cached_property
from typing import Any

from kombu import Queue
from kombu.exceptions import ContentDisallowed, DecodeError
from kombu.transport.virtual.base import queue_declare_ok_t
from kombu.utils import json

from osprotocol import blocking
from osprotocol._blocking.bridge import ExecutingRun, WorkerRecord, executing_runs, waiting_runs, worker_records
from osprotocol.celery._messages import BRIDGE_QUEUE, CANCELLED_WORKFLOW, TASK_ID_LABEL, name_for
from osprotocol.protocol.events import WorkerInfo

INSPECTIONS = ("active", "active_queues", "registered")
"""The commands that `inspect` answers."""


def healthy_workers() -> list[WorkerInfo]:
    """Return the running workers of the bridge that have no known problem, such as missing heartbeats."""
    running = [worker for worker in blocking(detached=True).workers() if worker.status == "alive"]
    # Only workers of the bridge serve `BRIDGE_QUEUE`.
    return [worker for worker in running if BRIDGE_QUEUE in worker.queues and worker.problem is None]


def node_name_of(worker: WorkerInfo) -> str:
    """Return Celery's node name for a worker: ``celery@HOST`` for the worker ``HOST:PID``."""
    return f"celery@{worker.name.rpartition(':')[0]}"


def inspect(channel: Any, method: str, arguments: dict[str, Any], workers: list[WorkerInfo]) -> list[dict[str, Any]]:
    """Return the replies to the command `method`, each of the form ``{node name: answer}``.

    The workers of a host share a node name, and Celery keeps only one reply per name, so their answers are merged.
    """
    # These are the task attributes that the caller has passed to ``registered(...)``.
    if arguments.get("taskinfoitems"):
        raise NotImplementedError("osprotocol.celery does not support arguments of registered(); read app.tasks")
    records = worker_records()
    answerer_by_method: dict[str, Callable[[WorkerInfo], list[Any]]] = {
        "active": lambda worker: _active_tasks(channel, worker, is_safe=bool(arguments.get("safe"))),
        "active_queues": lambda worker: _active_queues(worker, records[worker.id]),
        "registered": lambda worker: _registered_tasks(worker, records[worker.id], bool(arguments.get("builtins"))),
    }
    answer_by_node: dict[str, list[Any]] = {}
    for worker in workers:
        if worker.id in records:  # A worker that has just ended has no record.
            merged = answer_by_node.setdefault(node_name_of(worker), [])
            merged += [entry for entry in answerer_by_method[method](worker) if entry not in merged]
    return [{node: answer} for node, answer in answer_by_node.items()]


def _active_queues(worker: WorkerInfo, record: WorkerRecord) -> list[dict[str, Any]]:
    """Return a worker's answer to `active_queues`."""
    if record.is_stopping:
        return []
    # A worker that has only just joined has stored the names of its queues, but no description yet.
    if record.celery is None:
        return [Queue(name, name, name).as_dict(recurse=True) for name in worker.queues if name != BRIDGE_QUEUE]
    return record.celery["active_queues"]


def _registered_tasks(worker: WorkerInfo, record: WorkerRecord, with_builtins: bool) -> list[str]:
    """Return a worker's answer to `registered`: the names of its Celery tasks."""
    if record.celery is None:
        # Without a description, use the worker's workflows, except those that send periodic tasks.
        names = [name for name in worker.workflows if not name.startswith("beat.")]
    else:
        names = record.celery["registered"]
    return [name for name in names if with_builtins or not name.startswith("celery.")]


def _active_tasks(channel: Any, worker: WorkerInfo, *, is_safe: bool) -> list[dict[str, Any]]:
    # Only the runs of Celery's tasks have the label `TASK_ID_LABEL`.
    return [_task_info(channel, run, node_name_of(worker), is_safe) for run in executing_runs(worker.id, TASK_ID_LABEL)]


def _task_info(channel: Any, run: ExecutingRun, node: str, is_safe: bool) -> dict[str, Any]:
    """Describe a running task as Celery's `Request.info` does, with None for what only Celery's worker knows.

    `is_safe` is Celery's option ``safe``, which asks for the arguments as text instead of as values.
    """
    # The run's input has the whole Celery message, and `args` and `kwargs` as texts for people.
    message = channel.Message(json.loads(run.arguments["message"]), channel=channel, accept=["application/json"])
    args, kwargs = run.arguments["args"], run.arguments["kwargs"]
    if not is_safe:
        # A monitor must not unpickle data, so arguments that are not JSON remain text.
        with suppress(ContentDisallowed, DecodeError):
            args, kwargs, _ = message.decode()
    return {
        "id": message.headers["id"],
        "name": message.headers.get("shadow") or message.headers["task"],
        "type": message.headers["task"],
        "args": args,
        "kwargs": kwargs,
        "hostname": node,
        "time_start": run.since,
        "acknowledged": None,
        "delivery_info": message.delivery_info | {"priority": message.properties.get("priority"), "redelivered": None},
        "worker_pid": None,
    }


def queue_length(queue: str) -> int:
    """Return the number of tasks that are due in a queue, and have not begun."""
    # Runs of `CANCELLED_WORKFLOW` only report a cancellation to Celery, and are not tasks.
    return sum(count for workflow, count in waiting_runs(name_for(queue)).items() if workflow != CANCELLED_WORKFLOW)


def declaration_of(queue: str) -> Any:
    """Return a broker's reply to the declaration of a queue: its name, its length and the number of its workers."""
    stopping = {worker_id for worker_id, record in worker_records().items() if record.is_stopping}
    consumers = sum(name_for(queue) in worker.queues for worker in healthy_workers() if worker.id not in stopping)
    return queue_declare_ok_t(queue, queue_length(queue), consumers)


class LazyDeclaration(Sequence[Any]):
    """A reply like that of `declaration_of`, which queries the database only when a count is first read."""

    def __init__(self, queue: str) -> None:
        self.queue = queue

    @cached_property
    def _reply(self) -> Any:
        return declaration_of(self.queue)

    message_count = property(lambda self: self._reply.message_count)
    consumer_count = property(lambda self: self._reply.consumer_count)

    def __getitem__(self, index: Any) -> Any:
        return self._reply[index]

    def __len__(self) -> int:
        return len(queue_declare_ok_t._fields)
