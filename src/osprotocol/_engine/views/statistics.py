"""Computes overall statistics: runs by workflow and status, open requests, and median durations.

The cost does not grow with the number of stored runs. Triggers count each run in the table ``ended_runs`` when it ends,
unfinished runs are few enough to count on demand, and medians cover only the newest rows.
"""

from __future__ import annotations

import statistics
from collections import Counter, defaultdict
from collections.abc import Callable, Container, Iterable
from typing import Any, NamedTuple

from osprotocol._foundation.clock import US_PER_MS, US_PER_S, to_datetime
from osprotocol._store.interface import Reader
from osprotocol._store.queries import scalar
from osprotocol._store.reader import Need
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.statistics import Statistics, WorkflowStatistics

_HOUR_US = 3_600_000_000
_MEDIAN_SAMPLE_SIZE = 1_000
"""How many of the newest decided requests, and of the newest runs, the medians read. Only completed runs count."""


def read_statistics(reader: Reader, now: int, workflows: Container[str] | None = None) -> Statistics:
    """Return the statistics of runs and open requests at `now`, for the given workflows or for all if that is None."""

    def rows(query: str, *arguments: int) -> list[tuple[Any, ...]]:
        # Whenever `workflows` is given, the first column of each query is the workflow.
        all_rows = reader.rows(query, arguments)
        return all_rows if workflows is None else [(name, *columns) for name, *columns in all_rows if name in workflows]

    queries: list[tuple[Any, ...]] = [
        ("count_runs",),
        ("newest_answers", _MEDIAN_SAMPLE_SIZE),
        ("newest_lengths", _MEDIAN_SAMPLE_SIZE),
    ]
    queries.append(("count_requests" if workflows is None else "count_requests_by_workflow", now + _HOUR_US))
    queries.append(("count_failed" if workflows is None else "count_failed_by_workflow", now - 24 * _HOUR_US))
    counts, answers, durations, requests, failures = reader.read_all(lambda query_spec: rows(*query_spec), queries)
    waits = _waits_ms(answers)
    if workflows is None:  # these queries return one row of totals, and need not look up each request's run
        [(open_count, oldest_opened_at, expiring_count)], [(failed_count,)] = requests, failures
    else:
        open_count, expiring_count = sum(number for _, number, _, _ in requests), sum(number for *_, number in requests)
        oldest_opened_at = min((opened_at for _, _, opened_at, _ in requests), default=None)
        failed_count = sum(number for _, number in failures)
    return Statistics(
        at=to_datetime(now),
        runs={
            status.value: sum(run_count for _, row_status, run_count, _ in counts if row_status == status)
            for status in RunStatus
        },
        failed_last_day=failed_count,
        open_requests=open_count,
        oldest_request_at=None if oldest_opened_at is None else to_datetime(oldest_opened_at),
        expiring_within_hour=expiring_count,
        median_ms=_median(durations),
        median_wait_ms=_median(waits),
        workflows=tuple(_by_workflow(counts, waits, durations)),
    )


def read_workflow_statistics(reader: Reader, workflow: str) -> WorkflowStatistics | None:
    """Return the entry that `read_statistics` has for one workflow, at less cost; None if the workflow has no runs."""
    needs: list[Need] = [
        ("count_runs_of_workflow", (workflow, workflow)),
        ("newest_answers", (_MEDIAN_SAMPLE_SIZE,)),
        ("newest_lengths", (_MEDIAN_SAMPLE_SIZE,)),
    ]
    counts, answers, durations = reader.read_all(lambda need: reader.rows(*need), needs)
    return next(iter(_by_workflow(counts, _waits_ms(answers), durations)), None)


def _waits_ms(answers: list[tuple[Any, ...]]) -> list[tuple[Any, ...]]:
    """Return the workflow of each answered request, and how long the request was open."""
    return [(workflow, (closed_at - opened_at) // US_PER_MS) for workflow, opened_at, closed_at in answers]


def _median(rows: list[tuple[Any, ...]], workflow: str | None = None) -> int | None:
    """Return the median of rows of workflow and milliseconds, for one workflow or for all; None without such rows."""
    times_ms = [time_ms for name, time_ms in rows if workflow in (None, name)]
    return round(statistics.median(times_ms)) if times_ms else None


def _by_workflow(
    counts: list[tuple[Any, ...]], waits: list[tuple[Any, ...]], durations: list[tuple[Any, ...]]
) -> Iterable[WorkflowStatistics]:
    """Yield the statistics of each workflow that has runs, sorted by name.

    Args:
        counts: rows of workflow, status, number of runs, and how many of those a retry or fork continues.
        waits: rows of workflow and the milliseconds until a request was answered.
        durations: rows of workflow and the milliseconds that a completed run took.
    """
    for workflow in sorted({name for name, *_ in counts}):
        yield WorkflowStatistics(
            workflow=workflow,
            runs={status: number for name, status, number, _ in counts if name == workflow},
            continued=sum(number for name, status, _, number in counts if (name, status) == (workflow, "failed")),
            median_ms=_median(durations, workflow),
            median_wait_ms=_median(waits, workflow),
        )


def count_owned(reader: Reader, is_counted: Callable[[str], bool]) -> Counter[str]:
    """Count by worker id the runs that each worker owns, for the workflows whose names `is_counted` accepts."""
    return Counter(worker_id for worker_id, workflow in reader.rows("owned_workflows") if is_counted(workflow))


class DecisionTimes(NamedTuple):
    """How promptly people decide requests.

    Attributes:
        waits_s: by workflow and final status of the request, the median time for which recent requests were open.
        late: how many open requests have used up more than half of the time until they expire.
    """

    waits_s: dict[tuple[str, str], float]
    late: int


def read_decision_times(reader: Reader, now: int) -> DecisionTimes:
    """Return how promptly people decide requests, as of `now`."""
    waits_by_group = defaultdict[tuple[str, str], list[int]](list)
    for workflow, outcome, wait_us in reader.rows("newest_decisions", (_MEDIAN_SAMPLE_SIZE,)):
        waits_by_group[workflow, outcome].append(wait_us)
    medians = {
        workflow_and_outcome: statistics.median(waits_us) / US_PER_S
        for workflow_and_outcome, waits_us in waits_by_group.items()
    }
    return DecisionTimes(medians, scalar(reader.rows("count_late", (now,))))
