"""Workers in their wire form, with their problems."""

from __future__ import annotations

from collections.abc import Callable
from functools import lru_cache
from typing import Any

from osprotocol._definition.queues import DEFAULT_QUEUE
from osprotocol._foundation import limits
from osprotocol._foundation.clock import US_PER_S, to_datetime
from osprotocol._lifecycle.labels import RunLabels
from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.versions import Peer, definitions_in, known_in, queues_in, silent_since
from osprotocol._store.interface import Reader
from osprotocol.protocol.events import WorkerInfo


def has_worker(reader: Reader, run: RunState) -> bool:
    """Return whether a live worker can execute this run, given its workflow and its parents."""
    peers = map(Peer._make, reader.rows_for_display("living_workers"))
    return any(peer.definition_for(run, reader.load) is not None for peer in peers)


def unserved_queue(reader: Reader, run: RunState) -> str | None:
    """For a run without a worker, return its queue if that is the reason.

    The newest worker that has imported the workflow knows its queue. Without one, it is the queue of the start.
    """
    if run.queue is not None:
        return run.queue
    peers = map(Peer._make, reversed(reader.rows_for_display("living_workers")))
    known = [one for peer in peers if (one := known_in(peer.accepts).get(run.workflow)) is not None]
    if not known:
        return RunLabels.parse_or_empty(run.labels).declared_queue
    is_reason = known[0].queue != DEFAULT_QUEUE or not any(one.is_served for one in known)
    return known[0].queue if is_reason else None


def describe_unserved(queue: str, workflow: str) -> str:
    """Return why a run is stuck whose queue has no worker."""
    advice = f"start one with 'osp worker TARGET --queue {queue}'"
    return f"no running worker serves queue {queue!r} for workflow {workflow!r}; {advice}"


def worker_info(row: tuple[Any, ...], now: int, is_alive: Callable[[int], bool]) -> WorkerInfo:
    """Return a row of the query ``all_workers`` in its wire form.

    The row of a dead worker says "alive" until another worker notices, so `is_alive` is asked too.
    """
    key, worker_id, name, status, started_at, seen_at, workflows, accepts, abandoned, stopped_at, queues, *held = row
    runs, holds_since = held
    if status == "alive" and not is_alive(key):
        status = "dead" if stopped_at is None else "stopped"
    queue_names, selected, children = _sorted_names(workflows, accepts, queues)
    is_working = status == "alive" and stopped_at is None
    # An idle worker of an earlier release writes no heartbeats.
    is_silent_by_design = abandoned is None and not runs
    since = silent_since(seen_at, holds_since, now) if is_working and not is_silent_by_design else None
    abandoned = (abandoned or 0) if status == "alive" else 0
    return WorkerInfo(
        id=worker_id,
        name=name,
        status=status,
        started_at=to_datetime(started_at),
        seen_at=to_datetime(seen_at),
        queues=queue_names,
        workflows=selected,
        child_workflows=children,
        runs=runs,
        abandoned_threads=abandoned,
        blocked_since=None if since is None else to_datetime(since),
        problem=_problem(None if since is None else (now - since) // US_PER_S, abandoned),
    )


@lru_cache(maxsize=256)
def _sorted_names(workflows: str, accepts: str | None, queues: str | None) -> tuple[tuple[str, ...], ...]:
    """Return a worker's queues, its workflows, and those that it executes only as children, from its columns."""
    selected, definitions = definitions_in(workflows, accepts)
    served = {definition.queue for definition in definitions.values()} | queues_in(queues, accepts)
    return tuple(sorted(served)), tuple(sorted(selected)), tuple(sorted(definitions.keys() - selected))


def split_worker_problem(problem: str) -> tuple[str, str]:
    """Return the cause in the `problem` of a worker, and the remedy, which is its last sentence."""
    cause, _, remedy = problem.rpartition(". ")
    return cause, remedy


def _problem(blocked_s: int | None, abandoned: int) -> str | None:
    if blocked_s is not None:
        return (
            f"has not responded for {blocked_s} s: its event loop is blocked, or its process is frozen or in a "
            f"debugger; its log names a step that blocks. Restart it, or take its runs away with 'osp evict'"
        )
    if abandoned > limits.ABANDONED_THREADS:
        return (
            f"takes no runs: it has {abandoned} abandoned threads, over the limit ABANDONED_THREADS = "
            f"{limits.ABANDONED_THREADS}; its log names their steps. Restart it"
        )
    return None
