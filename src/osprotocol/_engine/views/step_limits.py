"""Describes the steps that wait for a limit, for the snapshots of runs and the health of queues.

A step can have a limit on its concurrency or rate. Tries that may not begin yet wait in a queue, of which there is one
for each limit and *key* (for example, for each customer). People are shown one entry for each limit, however many keys
and tries it has.

For one run, `snapshots.py` calls `limit_waits_of`, and passes the result to `wire_wait` and
`describe_abandoned_threads`. For a *worker queue*, from which workers take runs, `queues.py` calls
`summarize_queued_steps`.
"""

from collections.abc import Sequence
from typing import NamedTuple

from osprotocol._engine.runs.step_limit_state import LimitState, StepWait, limit_state, step_waits_of
from osprotocol._foundation.clock import US_PER_MS, to_datetime
from osprotocol._lifecycle.retries import current_retry_of
from osprotocol._lifecycle.state import RunState
from osprotocol._store.interface import Reader
from osprotocol._store.queries import scalar
from osprotocol._text.status import describe_limit_wait
from osprotocol._values.json import decode
from osprotocol.protocol._queues import LimitedSteps
from osprotocol.protocol.snapshot import Waiting


class LimitWait(NamedTuple):
    """The wait that represents all of a run's waits under one limit, and the state of the queue in which it waits."""

    wait: StepWait
    limit: LimitState


class QueuedSteps(NamedTuple):
    """The tries that wait for one limit and key, in the runs of one workflow and worker queue.

    Attributes:
        steps: how many tries wait.
        since: when the oldest of them began to wait.
        limit: the state of the limit for that key.
    """

    steps: int
    since: int
    limit: LimitState


def limit_waits_of(reader: Reader, run: RunState) -> list[LimitWait]:
    """Return one wait for each limit that a run's steps wait for.

    That is the wait of the step which the run shows as retrying, or else the oldest wait.
    """
    waits = step_waits_of(reader, run)
    if not waits:
        return []
    retry = current_retry_of(run)
    # `retry.last` is the last failed try. Its `step` is None if the whole run is being retried.
    retried_step = None if retry is None else retry.last.step
    wait_by_limit: dict[str, StepWait] = {}
    # The waits are oldest first, and the sort is stable, so it only moves the retried step to the front.
    for wait in sorted(waits, key=lambda wait: wait.step != retried_step):
        # The name of a queue is a JSON list, whose second item is the name of the limit.
        _, limit_name, _ = decode(wait.queue_name)
        wait_by_limit.setdefault(limit_name, wait)
    waits_with_state = ((wait, limit_state(reader, wait.queue_name)) for wait in wait_by_limit.values())
    return [LimitWait(wait, limit) for wait, limit in waits_with_state if limit is not None]


def wire_wait(limit_wait: LimitWait) -> Waiting:
    """Return a wait as an item of a snapshot's `waiting_on`. Its public kind, ``place``, means a slot under a limit."""
    wait, limit = limit_wait
    return Waiting(
        kind="place",
        since=to_datetime(wait.since),
        until=None if limit.paused_until is None else to_datetime(limit.paused_until),
        prompt=describe_limit_wait(limit.name, wait.step, limit.reason),
        limit=limit.name,
        step=wait.step,
        reason=limit.reason,
    )


def describe_abandoned_threads(reader: Reader, waits: Sequence[LimitWait]) -> str | None:
    """Return a run's `stuck` text if abandoned threads have all slots of one of its limits; otherwise None.

    A thread cannot be interrupted. When its step is given up, for example after a timeout, the thread keeps its slot
    until it returns.
    """
    for wait, limit in waits:
        # The query finds a slot whose step may still be executing normally, and which will therefore become free.
        if not limit.is_full or reader.rows_for_display("step_slot_in_use", (wait.queue_name,)):
            continue
        if holders := reader.rows_for_display("step_slot_holders", (wait.queue_name,)):
            *_, worker_key = holders[0]
            worker_name = scalar(reader.rows_for_display("worker_name", (worker_key,)))
            return (
                f"steps that were given up hold all slots of limit {limit.name!r}, because their threads still "
                f"execute; wait, or restart worker {worker_name}"
            )
    return None


def summarize_queued_steps(queued: Sequence[QueuedSteps], now: int) -> tuple[LimitedSteps, ...]:
    """Return the totals of waiting tries for each limit and reason to wait, summed over the limit's keys."""
    groups_by_cause: dict[tuple[str, str], list[QueuedSteps]] = {}
    for group in queued:
        groups_by_cause.setdefault((group.limit.name, group.limit.reason), []).append(group)
    return tuple(_merge_groups(groups_by_cause[cause], now) for cause in sorted(groups_by_cause))


def _merge_groups(groups: Sequence[QueuedSteps], now: int) -> LimitedSteps:
    """Merge groups that have the same limit and the same reason to wait."""
    since = min(group.since for group in groups)
    # 0 stands for a queue that is not paused.
    until = max(group.limit.paused_until or 0 for group in groups)
    return LimitedSteps(
        limit=groups[0].limit.name,
        reason=groups[0].limit.reason,
        steps=sum(group.steps for group in groups),
        oldest_wait_ms=max(0, now - since) // US_PER_MS,
        until=to_datetime(until) if until else None,
    )
