"""Counts over all runs. Ended ones are counted when they end, the others are few."""

from __future__ import annotations

import statistics
from collections import Counter, defaultdict
from collections.abc import Callable, Container, Iterable
from typing import Any, NamedTuple

from osprotocol._clock import US_PER_S, to_datetime
from osprotocol._store.interface import Reading
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.statistics import Statistics, WorkflowStatistics

_HOUR_US = 3_600_000_000
_NEWEST = 1_000
"""Of so many decisions, and of the completed ones of so many runs, medians are told."""


def count(reading: Reading, now: int, workflows: Container[str] | None = None) -> Statistics:
    """How many runs and open requests there are at an instant, and how long people take; of some workflows, or all."""

    def rows(query: str, *arguments: int) -> list[tuple[Any, ...]]:
        return [row for row in reading.rows(query, arguments) if workflows is None or row[0] in workflows]

    counts, waits, lengths = rows("count_runs"), rows("newest_waits", _NEWEST), rows("newest_lengths", _NEWEST)
    if workflows is None:  # without looking up the run of each
        [(waiting, oldest, expiring)] = rows("count_requests", now + _HOUR_US)
        [(failed,)] = rows("count_failed", now - 24 * _HOUR_US)
    else:
        asked = rows("count_requests_by_workflow", now + _HOUR_US)
        waiting, expiring = sum(number for _, number, _, _ in asked), sum(number for *_, number in asked)
        oldest = min((opened_at for _, _, opened_at, _ in asked), default=None)
        failed = sum(number for _, number in rows("count_failed_by_workflow", now - 24 * _HOUR_US))
    return Statistics(
        at=to_datetime(now),
        runs={status.value: sum(n for _, found, n, _ in counts if found == status) for status in RunStatus},
        failed_last_day=failed,
        open_requests=waiting,
        oldest_request_at=None if oldest is None else to_datetime(oldest),
        expiring_within_hour=expiring,
        median_ms=_median(lengths),
        median_wait_ms=_median(waits),
        workflows=tuple(_by_workflow(counts, waits, lengths)),
    )


def _median(rows: list[tuple[Any, ...]], workflow: str | None = None) -> int | None:
    """Of the times that belong to a workflow, or of all."""
    found = [time_ms for name, time_ms in rows if workflow in (None, name)]
    return round(statistics.median(found)) if found else None


def _by_workflow(
    counts: list[tuple[Any, ...]], waits: list[tuple[Any, ...]], lengths: list[tuple[Any, ...]]
) -> Iterable[WorkflowStatistics]:
    for workflow in sorted({row[0] for row in counts}):
        yield WorkflowStatistics(
            workflow=workflow,
            runs={status: number for name, status, number, _ in counts if name == workflow},
            continued=sum(number for name, status, _, number in counts if (name, status) == (workflow, "failed")),
            median_ms=_median(lengths, workflow),
            median_wait_ms=_median(waits, workflow),
        )


def count_owned(reading: Reading, is_counted: Callable[[str], bool]) -> Counter[str]:
    """How many runs of some workflows each worker holds, by the worker's id."""
    return Counter(worker_id for worker_id, workflow in reading.rows("owned_workflows") if is_counted(workflow))


class Decisions(NamedTuple):
    """How people keep up.

    Attributes:
        waits_s: the median time until requests were decided, by workflow and outcome.
        late: how many open requests are past half of their time.
    """

    waits_s: dict[tuple[str, str], float]
    late: int


def count_decisions(reading: Reading, now: int) -> Decisions:
    """How people keep up at an instant."""
    waits = defaultdict[tuple[str, str], list[int]](list)
    for workflow, outcome, wait_us in reading.rows("newest_decisions", (_NEWEST,)):
        waits[workflow, outcome].append(wait_us)
    medians = {one: statistics.median(took) / US_PER_S for one, took in waits.items()}
    return Decisions(medians, reading.rows("count_late", (now,))[0][0])
