"""Reads how many runs ended recently, and how long those runs and their steps took.

The health of queues and the console's charts use these numbers. To keep the cost independent of the number of runs,
`sample_ended_runs` reads only the newest top-level runs of each *span*: one workflow, outcome and hour. Each sampled
run has a *weight*, the number of runs that it represents. If a span has 250 runs, 100 are read, each with a weight of
2.5.

`read_history` adds the durations of steps. `read_buckets` instead returns exact all-time counters, which triggers
maintain in the table ``ended_runs``.
"""

import statistics
from bisect import bisect_left, bisect_right
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator
from itertools import accumulate
from typing import NamedTuple

from osprotocol._foundation.clock import US_PER_MS
from osprotocol._lifecycle.state import START_STEP
from osprotocol._store.interface import Reader
from osprotocol._store.queries import ALL_ROWS, scalar

HOUR_US = 3_600_000_000
DURATION_BOUNDS_S = (0.01, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300, 1_800, 7_200, 86_400, float("inf"))
"""The upper bounds of the buckets of the duration histogram, beginning with bucket number 1.

They must match the bounds in the triggers that maintain ``ended_runs``.
"""
OUTCOMES = ("completed", "failed")
"""The final statuses that these statistics cover. Cancelled runs are left out."""
_HISTORY_HOURS = 48
_RUNS_PER_SPAN = 100
"""How many of the newest runs are read for each workflow, outcome and hour."""
_JOURNALS_PER_SPAN = 8
"""For how many of the sampled runs of each outcome and hour the durations of steps are read."""
_CHILD_PAGE_SIZES = (20, 200, 2_000, 8_000)
"""The sizes of the successive pages in which `_ended_children` scans a workflow's runs."""


class EndedRun(NamedTuple):
    """A sampled run that has completed or failed.

    Attributes:
        queue: the queue that its start chose; None for the queue that the workflow declares.
        hours_ago: how many whole hours ago it ended.
        duration_us: the time from its start to its end; 0 if it never started.
        weight: how many runs it represents, including itself.
    """

    workflow: str
    key: int
    queue: str | None
    status: str
    hours_ago: int
    duration_us: int
    weight: float = 1


class _HourSpan(NamedTuple):
    """Selects the runs of a workflow that ended with one status in one hour.

    The fields are the arguments of the queries ``count_in_span`` and ``ended_in_span``, in order.
    """

    workflow: str
    status: str
    since: int
    until: int


class BucketTotal(NamedTuple):
    """The counters of one bucket of the duration histogram."""

    runs: int  # how many runs have ever ended with a duration in this bucket
    total_ms: int  # the sum of their durations


class DurationHistory(NamedTuple):
    """The durations of a workflow's runs and steps in the last 48 hours.

    Attributes:
        runs: a weighted sample of the runs that ended.
        steps: the durations of sampled steps in microseconds, by step name and then by how many hours ago they ended.
    """

    runs: list[EndedRun]
    steps: dict[str, dict[int, list[int]]]


def median_ms(durations_us: Iterable[int]) -> int | None:
    """Return the median of durations given in microseconds, as milliseconds; None if there are none."""
    durations = list(durations_us)
    return round(statistics.median(durations) / US_PER_MS) if durations else None


def weighted_median_ms(runs: Iterable[EndedRun]) -> int | None:
    """Return the weighted median duration of sampled runs in milliseconds; None if there are no runs."""
    ordered = sorted(runs, key=lambda run: run.duration_us)
    if not ordered:
        return None
    cumulative_weights = list(accumulate(run.weight for run in ordered))
    half = cumulative_weights[-1] / 2
    # The two searches find the same run, unless the halfway point falls exactly between two runs. Then the durations of
    # those two are averaged.
    return median_ms(ordered[search(cumulative_weights, half)].duration_us for search in (bisect_left, bisect_right))


def weighted_count(runs: Iterable[EndedRun], status: str) -> int:
    """Return how many runs with the given status a weighted sample represents."""
    return round(sum(run.weight for run in runs if run.status == status))


def sample_ended_runs(reader: Reader, workflows: Collection[str], now: int, hours: int) -> Iterator[EndedRun]:
    """Yield a weighted sample of the runs of `workflows` that completed or failed in the last `hours` hours.

    Top-level runs are sampled hour by hour. Child runs follow, each with a weight of 1.
    """
    # The end of a span is exclusive, so the first span ends just after `now`.
    span_ends = range(now + 1, now + 1 - hours * HOUR_US, -HOUR_US)
    spans = [
        _HourSpan(name, status, end - HOUR_US, end) for name in workflows for status in OUTCOMES for end in span_ends
    ]
    # `fetch` only shares a round trip: the rows are read below, and by `_ended_children`.
    first_child_queries = (("newest_of_workflow", (name, ALL_ROWS, _CHILD_PAGE_SIZES[0])) for name in workflows)
    reader.fetch([*first_child_queries, *(("ended_in_span", (*span, _RUNS_PER_SPAN)) for span in spans)])
    rows_by_span = {span: reader.rows_for_display("ended_in_span", (*span, _RUNS_PER_SPAN)) for span in spans}
    # Only a span that has filled its sample can have more runs, and needs to be counted.
    reader.prefetch("count_in_span", (span for span, rows in rows_by_span.items() if len(rows) == _RUNS_PER_SPAN))
    for span, rows in rows_by_span.items():
        weight: float = 1
        if len(rows) == _RUNS_PER_SPAN:
            weight = scalar(reader.rows_for_display("count_in_span", span)) / _RUNS_PER_SPAN
        for key, queue, ended_at, duration_us in rows:
            yield EndedRun(
                span.workflow, key, queue, span.status, (now - ended_at) // HOUR_US, duration_us or 0, weight
            )
    since = now - hours * HOUR_US
    for children in reader.read_all(lambda name: [*_ended_children(reader, name, since, now)], list(workflows)):
        yield from children


def _ended_children(reader: Reader, workflow: str, since: int, now: int) -> Iterator[EndedRun]:
    """Yield the child runs among a workflow's runs that completed or failed after `since`.

    No index orders child runs by their end, so this scans back from the workflow's newest run in growing pages. It
    stops after a page that has no child run or that reaches a run created before `since`. Child runs further back are
    missed, such as a run that began days ago and ended just now.
    """
    # `ALL_ROWS` is larger than any key, so the first page has the newest runs.
    before_key = ALL_ROWS
    for page_size in _CHILD_PAGE_SIZES:
        rows = reader.rows_for_display("newest_of_workflow", (workflow, before_key, page_size))
        has_children = False
        for key, queue, ended_at, duration_us, status, parent, _created_at in rows:
            if parent is None:
                continue
            has_children = True
            if status in OUTCOMES and since < ended_at <= now:
                yield EndedRun(workflow, key, queue, status, (now - ended_at) // HOUR_US, duration_us or 0)
        if len(rows) < page_size or not has_children:
            return
        before_key, *_, oldest_created_at = rows[-1]
        if oldest_created_at < since:
            return


def read_history(reader: Reader, workflow: str, now: int) -> DurationHistory:
    """Return the durations of a workflow's runs and steps in the last 48 hours.

    Steps are read from a few sampled runs of each hour, and from the newest runs even if those have not ended. The
    steps that only record a `ctx.start` are left out.
    """
    runs = list(sample_ended_runs(reader, [workflow], now, _HISTORY_HOURS))
    newest_rows = reader.rows_for_display("newest_of_workflow", (workflow, ALL_ROWS, _CHILD_PAGE_SIZES[0]))
    key_arguments = {(key,) for key, *_ in newest_rows}  # each tuple is the arguments of a query
    count_by_hour_and_status = Counter[tuple[int, str]]()
    for run in runs:
        count_by_hour_and_status[run.hours_ago, run.status] += 1
        if count_by_hour_and_status[run.hours_ago, run.status] <= _JOURNALS_PER_SPAN:
            key_arguments.add((run.key,))
    reader.prefetch("step_lengths", key_arguments)
    steps: dict[str, dict[int, list[int]]] = {}
    for key in sorted(key_arguments):
        for name, ended_at, duration_us in reader.rows_for_display("step_lengths", key):
            if 0 <= now - ended_at < _HISTORY_HOURS * HOUR_US and not name.startswith(START_STEP):
                steps.setdefault(name, defaultdict(list))[(now - ended_at) // HOUR_US].append(duration_us)
    return DurationHistory(runs, steps)


def read_buckets(reader: Reader) -> dict[tuple[str, str, int], BucketTotal]:
    """Return the counters of the duration histogram, by workflow, outcome and bucket number."""
    rows = reader.rows("duration_buckets")
    return {
        (name, status, bucket): BucketTotal(int(runs), int(total_ms)) for name, status, bucket, runs, total_ms in rows
    }
