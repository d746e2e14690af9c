"""Carries out Celery's remote control commands `ping`, `inspect` and `revoke` in the process that sends them.

With a broker, Celery broadcasts such a command and each worker replies. Here `_transport.py` passes the command to
`execute_command`, which builds the replies from the database. A revocation is stored as a run, for which every worker
polls (see `_bridge.py`).
"""

import time
from contextlib import suppress
from typing import Any

from celery.utils.functional import maybe_list
from kombu.matcher import match
from kombu.utils import json

from osprotocol import BlockingClient, blocking
from osprotocol.celery._messages import (
    BRIDGE_QUEUE,
    MAX_REVOCATION_LAG_S,
    REVOKE_WORKFLOW,
    TASK_ID_LABEL,
    label_for,
    storable_text,
    stub_workflow,
)
from osprotocol.celery._monitoring import INSPECTIONS, healthy_workers, inspect, node_name_of
from osprotocol.errors import InvalidTransitionError
from osprotocol.protocol.events import WorkerInfo


def execute_command(channel: Any, command: dict[str, Any]) -> list[dict[str, Any]]:
    """Carry out a remote control command, and return a reply of the form ``{node name: answer}`` for each worker.

    Args:
        channel: the Kombu channel, which is needed to decode the messages of running tasks.
        command: Kombu's control message. It has `method` and `arguments`, selects workers with `destination` or with
            `pattern` and `matcher`, and has `reply_to` if the sender wants replies.

    Raises:
        NotImplementedError: the bridge does not support the command.
    """
    method = command["method"]
    if method in INSPECTIONS:
        return inspect(channel, method, command["arguments"], _addressed_workers(command))
    if method in ("revoke", "terminate", "revoke_by_stamped_headers"):
        _revoke(command)
    elif method != "ping":
        raise NotImplementedError(
            f"osprotocol.celery does not support the remote control command {method!r}, only revoke, ping, "
            f"{', '.join(INSPECTIONS)}; use 'osp workers', 'osp list' or the console"
        )
    if not command.get("reply_to"):
        return []
    replies = []
    for worker in _addressed_workers(command):
        text = "pong" if method == "ping" else _revocation_reply(**command["arguments"])
        replies.append({node_name_of(worker): {"ok": text}})
    return replies


def _revocation_reply(task_id: Any = None, headers: Any = None, terminate: bool = False, **_: Any) -> str:
    """Return the text with which a Celery worker confirms a revocation that has these arguments."""
    if headers is None:
        return f"tasks {set(maybe_list(task_id) or ())} flagged as revoked"
    return f"headers {headers} flagged as revoked{'' if terminate else ', but not terminated'}"


def _addressed_workers(command: dict[str, Any]) -> list[WorkerInfo]:
    """Return the healthy workers that a command is for."""
    workers = healthy_workers()
    if command["destination"]:
        return [worker for worker in workers if node_name_of(worker) in command["destination"]]
    if command["matcher"]:
        return [worker for worker in workers if match(node_name_of(worker), command["pattern"], command["matcher"])]
    return workers


def _revoke(command: dict[str, Any]) -> None:
    """Store a revocation for all workers to read, and cancel the runs that no worker has taken."""
    from celery.worker.state import REVOKE_EXPIRES

    client = blocking(detached=True)
    command_json = json.dumps(command | {"reply_to": None})
    revocation = stub_workflow(REVOKE_WORKFLOW, REVOKE_EXPIRES).with_options(queue=BRIDGE_QUEUE)
    # The arguments are `args`, `kwargs` and `message`, as for a task. The first two are only shown to people.
    client.start(revocation, "", storable_text(command["arguments"])[:1_024], command_json)
    # A revocation by stamped headers names no task ids.
    task_ids = maybe_list(command["arguments"].get("task_id")) or ()
    have_ended = [_cancel_waiting(client, task_id) for task_id in task_ids]
    if not have_ended or not all(have_ended):
        # A worker may be about to begin one of the tasks. After this wait, every worker reads the revocation before it
        # begins a task.
        time.sleep(MAX_REVOCATION_LAG_S)


def _cancel_waiting(client: BlockingClient, task_id: object) -> bool:
    """Cancel a task's runs that no worker has taken yet. Return whether the task has runs and all have ended."""
    runs = [client.get(snapshot.id) for snapshot in client.runs(label=f"{TASK_ID_LABEL}={label_for(task_id)}")]
    for run in runs:
        if run.status == "pending":
            with suppress(InvalidTransitionError):  # The run may have ended meanwhile.
                # Pause first, and cancel only if the run has no attempt. A cancel would terminate a task that has begun
                # meanwhile, which a plain revocation must not do.
                run.pause("revoked")
                if run.attempt:
                    run.resume()
                else:
                    run.cancel("revoked")
    return bool(runs) and all(run.snapshot.ended_at for run in runs)
