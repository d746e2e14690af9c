"""Converts workers to their wire form, diagnoses their problems, and finds out whether a run has a worker.

Everything here comes from the rows in which workers advertise their workflows and queues; see `_runtime/peers.py`. The
JSON column ``accepts`` has all workflows that a worker has imported, and ``workflows`` the *selected* ones: those that
it was started for and whose queue it serves.

A worker *serves* a queue if it takes runs from it. A run is in the queue that its start *chose*, or else in the one
that its workflow *declares*. An *abandoned thread* still executes a step that was given up, for example after a
timeout.
"""

from collections.abc import Callable
from functools import lru_cache
from typing import Any

from osprotocol._definition.queues import DEFAULT_QUEUE
from osprotocol._foundation import limits
from osprotocol._foundation.clock import US_PER_S, to_datetime
from osprotocol._lifecycle.labels import RunLabels
from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.peers import Peer, definitions_in, imported_definitions_in, queues_in, silent_since
from osprotocol._store.interface import Reader
from osprotocol.protocol.events import WorkerInfo


def has_worker(reader: Reader, run: RunState) -> bool:
    """Return whether any live worker can execute a run, given the run's workflow, queue, format and ancestors."""
    peers = map(Peer._make, reader.rows_for_display("living_workers"))
    return any(peer.definition_for(run, reader.load) is not None for peer in peers)


def unserved_queue(reader: Reader, run: RunState) -> str | None:
    """Return the queue to blame for a run that no worker can execute; None if the cause is not the queue.

    That is the queue that the run's start chose, or else the one that the newest worker with the workflow's code
    declares. If no worker has the code, it is the queue that the workflow declared when the run started, if that was
    recorded.
    """
    if run.queue is not None:
        return run.queue
    # The query returns the oldest worker first.
    peers = map(Peer._make, reversed(reader.rows_for_display("living_workers")))
    definitions = [
        definition
        for peer in peers
        if (definition := imported_definitions_in(peer.accepts).get(run.workflow)) is not None
    ]
    if not definitions:
        return RunLabels.parse_or_empty(run.labels).declared_queue
    newest_queue = definitions[0].queue
    # The default queue is to blame only if none of these workers serves the workflow's queue.
    if newest_queue == DEFAULT_QUEUE and any(definition.is_served for definition in definitions):
        return None
    return newest_queue


def describe_unserved(queue: str, workflow: str) -> str:
    """Return the `stuck` text for a run whose queue no worker serves."""
    advice = f"start one with 'osp worker TARGET --queue {queue}'"
    return f"no running worker serves queue {queue!r} for workflow {workflow!r}; {advice}"


def worker_info(row: tuple[Any, ...], now: int, is_alive: Callable[[int], bool]) -> WorkerInfo:
    """Return a row of the query ``all_workers`` in its wire form.

    The row of a dead worker says "alive" until another worker notices, so `is_alive` is also called with the worker's
    key. In the row, `seen_at` is the last heartbeat, and `stopped_at` the beginning of a shutdown. `holds_since` is the
    earliest time at which a run that the worker holds last changed; None if it holds none.
    """
    (
        key,
        worker_id,
        name,
        status,
        started_at,
        seen_at,
        workflows,
        accepts,
        abandoned_threads,
        stopped_at,
        queues,
        run_count,
        holds_since,
    ) = row
    if status == "alive" and not is_alive(key):
        status = "dead" if stopped_at is None else "stopped"
    queue_names, selected, child_workflows = _sorted_names(workflows, accepts, queues)
    is_working = status == "alive" and stopped_at is None
    # This is None unless the heartbeat is overdue, which shows that the worker's event loop is blocked.
    blocked_since = silent_since(seen_at, holds_since, now) if is_working else None
    abandoned_threads = (abandoned_threads or 0) if status == "alive" else 0
    return WorkerInfo(
        id=worker_id,
        name=name,
        status=status,
        started_at=to_datetime(started_at),
        seen_at=to_datetime(seen_at),
        queues=queue_names,
        workflows=selected,
        child_workflows=child_workflows,
        runs=run_count,
        abandoned_threads=abandoned_threads,
        blocked_since=None if blocked_since is None else to_datetime(blocked_since),
        problem=_problem(None if blocked_since is None else (now - blocked_since) // US_PER_S, abandoned_threads),
    )


@lru_cache(maxsize=256)
def _sorted_names(workflows: str, accepts: str | None, queues: str | None) -> tuple[tuple[str, ...], ...]:
    """Return three sorted tuples: a worker's queues, its selected workflows, and those it executes only as children.

    The arguments are the JSON columns of the worker's row, which `_runtime/peers.py` describes.
    """
    selected, definitions = definitions_in(workflows, accepts)
    served_queues = {definition.queue for definition in definitions.values()} | queues_in(queues, accepts)
    return tuple(sorted(served_queues)), tuple(sorted(selected)), tuple(sorted(definitions.keys() - selected))


def split_worker_problem(problem: str) -> tuple[str, str]:
    """Split the `problem` of a worker into its cause and its remedy, which is the last sentence.

    This parses the texts of `_problem`, for `_services/incidents/rules.py`, which has only the wire form.
    """
    cause, _, remedy = problem.rpartition(". ")
    return cause, remedy


def _problem(blocked_s: int | None, abandoned_threads: int) -> str | None:
    """Describe why a worker does not work properly; None if it does.

    `blocked_s` is None for a responsive worker. Each text must end with its remedy as a separate sentence, on which
    `split_worker_problem` relies.
    """
    if blocked_s is not None:
        return (
            f"has not responded for {blocked_s} s: its event loop is blocked, or its process is frozen or in a "
            f"debugger; its log names a step that blocks. Restart it, or take its runs away with 'osp evict'"
        )
    if abandoned_threads > limits.ABANDONED_THREADS:
        return (
            f"takes no runs: it has {abandoned_threads} abandoned threads, over the limit ABANDONED_THREADS = "
            f"{limits.ABANDONED_THREADS}; its log names their steps. Restart it"
        )
    return None
