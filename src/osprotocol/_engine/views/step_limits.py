"""What snapshots and the health of queues say about steps that wait for their limits."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from osprotocol._engine.runs.step_limit_state import LimitState, StepWait, limit_state, step_waits_of
from osprotocol._foundation.clock import US_PER_MS, to_datetime
from osprotocol._lifecycle.retries import retry_of
from osprotocol._lifecycle.state import RunState
from osprotocol._store.interface import Reader
from osprotocol._store.queries import scalar
from osprotocol._text.status import describe_limit_wait
from osprotocol._values.json import decode
from osprotocol.protocol._queues import LimitedSteps
from osprotocol.protocol.snapshot import Waiting


class LimitWait(NamedTuple):
    """The wait that stands for all those of a run under one limit, with the state of its queue."""

    wait: StepWait
    limit: LimitState


class QueuedSteps(NamedTuple):
    """The tries of one workflow and queue that wait for one limit and key."""

    steps: int
    since: int
    limit: LimitState


def limit_waits_of(reader: Reader, run: RunState) -> list[LimitWait]:
    """Return a wait for each limit: that of the step which the run shows as retrying, or else the oldest."""
    waits = step_waits_of(reader, run)
    if not waits:
        return []
    retry = retry_of(run)
    retried_step = None if retry is None else retry.last.step
    wait_by_limit: dict[str, StepWait] = {}
    for wait in sorted(waits, key=lambda wait: wait.step != retried_step):
        _, name, _ = decode(wait.line)
        wait_by_limit.setdefault(name, wait)
    found = ((wait, limit_state(reader, wait.line)) for wait in wait_by_limit.values())
    return [LimitWait(wait, limit) for wait, limit in found if limit is not None]


def wire_wait(found: LimitWait) -> Waiting:
    """Return a wait as an item of `waiting_on`."""
    wait, limit = found
    return Waiting(
        kind="place",
        since=to_datetime(wait.since),
        until=None if limit.paused_until is None else to_datetime(limit.paused_until),
        prompt=describe_limit_wait(limit.name, wait.step, limit.reason),
        limit=limit.name,
        step=wait.step,
        reason=limit.reason,
    )


def describe_outlasting_threads(reader: Reader, waits: Sequence[LimitWait]) -> str | None:
    """Return why a run is stuck if threads that have outlasted their steps hold all slots of one of its limits."""
    for wait, limit in waits:
        if not limit.is_full or reader.rows_for_display("step_slot_in_use", (wait.line,)):
            continue
        for *_, worker in reader.rows_for_display("step_slot_holders", (wait.line,))[:1]:
            name = scalar(reader.rows_for_display("worker_name", (worker,)))
            return (
                f"steps that were given up hold all slots of limit {limit.name!r}, because their threads still "
                f"execute; wait, or restart worker {name}"
            )
    return None


def sum_up(queued: Sequence[QueuedSteps], now: int) -> tuple[LimitedSteps, ...]:
    """Return the waiting tries by limit and reason, over all keys."""
    alike_by_cause: dict[tuple[str, str], list[QueuedSteps]] = {}
    for group in queued:
        alike_by_cause.setdefault((group.limit.name, group.limit.reason), []).append(group)
    return tuple(_sum_of(alike_by_cause[cause], now) for cause in sorted(alike_by_cause))


def _sum_of(alike: Sequence[QueuedSteps], now: int) -> LimitedSteps:
    since = min(group.since for group in alike)
    until = max(group.limit.paused_until or 0 for group in alike)
    return LimitedSteps(
        limit=alike[0].limit.name,
        reason=alike[0].limit.reason,
        steps=sum(group.steps for group in alike),
        oldest_wait_ms=max(0, now - since) // US_PER_MS,
        until=to_datetime(until) if until else None,
    )
