"""Answers to monitors, from the database: `inspect`, and the length of a queue."""

from __future__ import annotations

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
from osprotocol.celery._messages import CANCELLED, ID, OWN_QUEUE, name_for
from osprotocol.protocol.events import WorkerInfo

INSPECTIONS = ("active", "active_queues", "registered")


def healthy_workers() -> list[WorkerInfo]:
    """Return the workers of the bridge that respond."""
    running = [worker for worker in blocking(detached=True).workers() if worker.status == "alive"]
    return [worker for worker in running if OWN_QUEUE in worker.queues and worker.problem is None]


def node_of(worker: WorkerInfo) -> str:
    """Return Celery's name for a worker."""
    return f"celery@{worker.name.rpartition(':')[0]}"


def inspect(channel: Any, method: str, arguments: dict[str, Any], workers: list[WorkerInfo]) -> list[dict[str, Any]]:
    """Return a reply for each host. Its workers share a name, and Celery would keep only one of their replies."""
    if arguments.get("taskinfoitems"):
        raise NotImplementedError("osprotocol.celery does not support arguments of registered(); read app.tasks")
    records = worker_records()
    answers: dict[str, Callable[[WorkerInfo], list[Any]]] = {
        "active": lambda worker: _active(channel, worker, is_safe=bool(arguments.get("safe"))),
        "active_queues": lambda worker: _queues(worker, records[worker.id]),
        "registered": lambda worker: _registered(worker, records[worker.id], bool(arguments.get("builtins"))),
    }
    by_node: dict[str, list[Any]] = {}
    for worker in workers:
        if worker.id in records:  # or it has just ended
            merged = by_node.setdefault(node_of(worker), [])
            merged += [item for item in answers[method](worker) if item not in merged]
    return [{node: answer} for node, answer in by_node.items()]


def _queues(worker: WorkerInfo, record: WorkerRecord) -> list[dict[str, Any]]:
    if record.is_stopping:
        return []
    if record.celery is None:  # a worker of 0.4.0 has stored only names
        return [Queue(name, name, name).as_dict(recurse=True) for name in worker.queues if name != OWN_QUEUE]
    return record.celery["active_queues"]


def _registered(worker: WorkerInfo, record: WorkerRecord, with_builtins: bool) -> list[str]:
    if record.celery is None:
        names = [name for name in worker.workflows if not name.startswith("beat.")]
    else:
        names = record.celery["registered"]
    return [name for name in names if with_builtins or not name.startswith("celery.")]


def _active(channel: Any, worker: WorkerInfo, *, is_safe: bool) -> list[dict[str, Any]]:
    return [_task_info(channel, run, node_of(worker), is_safe) for run in executing_runs(worker.id, ID)]


def _task_info(channel: Any, run: ExecutingRun, node: str, is_safe: bool) -> dict[str, Any]:
    """Return what Celery's `Request.info` does, with None for what only Celery's worker knows."""
    message = channel.Message(json.loads(run.arguments["message"]), channel=channel, accept=["application/json"])
    args, kwargs = run.arguments["args"], run.arguments["kwargs"]
    if not is_safe:
        with suppress(ContentDisallowed, DecodeError):  # a monitor must not unpickle, so it gets the text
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


def length_of(queue: str) -> int:
    """Return the number of tasks that are due in a queue, and have not begun."""
    return sum(count for workflow, count in waiting_runs(name_for(queue)).items() if workflow != CANCELLED)


def declaration_of(queue: str) -> Any:
    """Return a broker's reply to the declaration of a queue: its name, its length and the number of its workers."""
    stopping = {worker_id for worker_id, record in worker_records().items() if record.is_stopping}
    consumers = sum(name_for(queue) in worker.queues for worker in healthy_workers() if worker.id not in stopping)
    return queue_declare_ok_t(queue, length_of(queue), consumers)


class LazyDeclaration(Sequence[Any]):
    """The reply of `declaration_of`, which is counted when it is first read."""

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
