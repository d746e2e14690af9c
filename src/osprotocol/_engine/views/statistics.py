"""Computes overall statistics: runs by workflow and status, open requests, and median times.

There are two kinds of time. A *duration* is how long a completed run took, and a *wait* is how long a request was open.
The named queries are in the ``sql`` folders. Two smaller reads are here too: `count_owned` for the runs of each worker,
and `read_decision_times` for how promptly people decide.

The cost does not grow with the number of stored runs. Triggers count each run in the table ``ended_runs`` when it ends,
and unfinished runs are few enough to count on demand. Medians cover only the newest rows of all workflows together, so
a workflow that has not run lately has no median.
"""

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
"""How many of the newest closed requests, and of the newest runs, the medians read.

The newest requests are those that were opened last. ``newest_answers`` has those that a person closed, and
``newest_decisions`` also the expired ones. Of the runs, only the completed ones have a duration.
"""


class _RunCount(NamedTuple):
    """A row of the queries ``count_runs`` and ``count_runs_of_workflow``."""

    workflow: str
    status: str
    runs: int
    continued: int  # how many of the runs a retry or fork continues


class _Timing(NamedTuple):
    """How long a completed run took, or how long an answered request was open."""

    workflow: str
    ms: int


class _OpenRequests(NamedTuple):
    """The row of the query ``count_requests``.

    Attributes:
        total: how many requests are open.
        oldest_opened_at: when the oldest was opened; None if none is open.
        expiring: how many expire within the next hour.
    """

    total: int
    oldest_opened_at: int | None
    expiring: int


def read_statistics(reader: Reader, now: int, workflows: Container[str] | None = None) -> Statistics:
    """Return the statistics of runs and open requests at `now`, for the given workflows or for all if that is None."""

    def read_rows(need: Need) -> list[tuple[Any, ...]]:
        # Whenever `workflows` is given, the first column of each query is the workflow.
        all_rows = reader.rows(*need)
        return all_rows if workflows is None else [(name, *columns) for name, *columns in all_rows if name in workflows]

    # Each need is a query's name and arguments. Their rows are unpacked below, in the same order.
    needs: list[Need] = [
        ("count_runs", ()),
        ("newest_answers", (_MEDIAN_SAMPLE_SIZE,)),
        # The "length" of a run is its duration in milliseconds.
        ("newest_lengths", (_MEDIAN_SAMPLE_SIZE,)),
        ("count_requests" if workflows is None else "count_requests_by_workflow", (now + _HOUR_US,)),
        # The runs that failed in the last day, and that nobody has retried or forked.
        ("count_failed" if workflows is None else "count_failed_by_workflow", (now - 24 * _HOUR_US,)),
    ]
    count_rows, answer_rows, duration_rows, request_rows, failure_rows = reader.read_all(read_rows, needs)
    counts = list(map(_RunCount._make, count_rows))
    waits = _waits_in(answer_rows)
    durations = list(map(_Timing._make, duration_rows))
    if workflows is None:  # these queries return one row of totals, and need not look up each request's run
        [requests] = map(_OpenRequests._make, request_rows)
        [(failed_count,)] = failure_rows
    else:
        requests = _combine([_OpenRequests._make(columns) for _workflow, *columns in request_rows])
        failed_count = sum(runs for _workflow, runs in failure_rows)
    return Statistics(
        at=to_datetime(now),
        runs={status.value: sum(count.runs for count in counts if count.status == status) for status in RunStatus},
        failed_last_day=failed_count,
        open_requests=requests.total,
        oldest_request_at=None if requests.oldest_opened_at is None else to_datetime(requests.oldest_opened_at),
        expiring_within_hour=requests.expiring,
        median_ms=_median(durations),
        median_wait_ms=_median(waits),
        workflows=tuple(_by_workflow(counts, waits, durations)),
    )


def read_workflow_statistics(reader: Reader, workflow: str) -> WorkflowStatistics | None:
    """Return the entry that `read_statistics` has for one workflow, at less cost; None if the workflow has no runs."""
    needs: list[Need] = [
        # The query counts ended and unfinished runs separately, and needs the name for each.
        ("count_runs_of_workflow", (workflow, workflow)),
        ("newest_answers", (_MEDIAN_SAMPLE_SIZE,)),
        ("newest_lengths", (_MEDIAN_SAMPLE_SIZE,)),
    ]
    count_rows, answer_rows, duration_rows = reader.read_all(lambda need: reader.rows(*need), needs)
    counts = list(map(_RunCount._make, count_rows))
    durations = list(map(_Timing._make, duration_rows))
    # `counts` has only this workflow, so there is at most one entry.
    return next(iter(_by_workflow(counts, _waits_in(answer_rows), durations)), None)


def _combine(groups: list[_OpenRequests]) -> _OpenRequests:
    """Return the totals of the open requests of several workflows."""
    opening_times = (group.oldest_opened_at for group in groups if group.oldest_opened_at is not None)
    return _OpenRequests(
        total=sum(group.total for group in groups),
        oldest_opened_at=min(opening_times, default=None),
        expiring=sum(group.expiring for group in groups),
    )


def _waits_in(rows: list[tuple[Any, ...]]) -> list[_Timing]:
    """Return how long each request in the rows of ``newest_answers`` was open."""
    return [_Timing(workflow, (closed_at - opened_at) // US_PER_MS) for workflow, opened_at, closed_at in rows]


def _median(timings: list[_Timing], workflow: str | None = None) -> int | None:
    """Return the median in milliseconds, for one workflow or for all; None if there are no such timings."""
    times_ms = [timing.ms for timing in timings if workflow in (None, timing.workflow)]
    return round(statistics.median(times_ms)) if times_ms else None


def _by_workflow(
    counts: list[_RunCount], waits: list[_Timing], durations: list[_Timing]
) -> Iterable[WorkflowStatistics]:
    """Yield the statistics of each workflow that has runs, sorted by name."""
    for workflow in sorted({count.workflow for count in counts}):
        own_counts = [count for count in counts if count.workflow == workflow]
        yield WorkflowStatistics(
            workflow=workflow,
            runs={count.status: count.runs for count in own_counts},
            continued=sum(count.continued for count in own_counts if count.status == "failed"),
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
