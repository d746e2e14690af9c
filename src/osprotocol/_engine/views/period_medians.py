"""Computes the numbers that the console shows beside a histogram of ended runs.

These are the median duration of the runs that the histogram counts, and the median time that people took to answer
requests in the same period. Both come from a bounded sample if the period is busy, and are then marked as estimates.
"""

from collections.abc import Callable, Collection
from typing import Any, NamedTuple

from osprotocol._engine.views.durations import median_ms
from osprotocol._engine.views.filters import one_of
from osprotocol._foundation.clock import from_datetime
from osprotocol._store.interface import Reader
from osprotocol.protocol.failures import Histogram
from osprotocol.protocol.run import RunStatus

SAMPLED_RUNS = 2_000
"""If a histogram counts more runs than this, its median comes from a sample of roughly this size."""
SAMPLED_REQUESTS = 1_000
"""How many answered requests are read: those that were opened last, whenever they were answered."""


class Median(NamedTuple):
    """A median in milliseconds. `is_estimate` is true if it was computed from a sample."""

    ms: int
    is_estimate: bool


def count_runs_in(histogram: Histogram) -> int:
    """Return how many runs a histogram counts."""
    return sum(column.completed + column.failed + column.cancelled for column in histogram.columns)


def median_duration(reader: Reader, histogram: Histogram, workflows: Collection[str] | None) -> Median | None:
    """Return the median time from start to end of the runs in a histogram; None if none of them ever started.

    Args:
        reader: the snapshot to read.
        histogram: must count all runs of `workflows` that ended in its period. Like every histogram, it leaves out
            child runs, and failed or cancelled runs that a retry or fork continues.
        workflows: the names of the workflows; None for all.
    """
    run_count = count_runs_in(histogram)
    if not run_count:
        return None
    stride = _stride_for(run_count)
    durations = _sample_durations(reader, histogram, workflows, stride)
    if not durations and stride > 1:  # all runs ended at a few instants, as after a bulk action
        durations = _sample_durations(reader, histogram, workflows, 1)
    median = median_ms(durations)
    if median is None:
        return None
    # Fewer durations than runs alone prove no sampling, because a run that never started has no duration.
    return Median(median, is_estimate=run_count > SAMPLED_RUNS and len(durations) < run_count)


def _stride_for(run_count: int) -> int:
    """Return a number such that about `SAMPLED_RUNS` of the runs have an `ended_at` that is a multiple of it.

    That spreads the sample evenly over the period, and the index can test it before any row is read.
    """
    if run_count <= SAMPLED_RUNS:
        return 1
    # A clock may tick in whole milliseconds, so the stride must share no factor with 1,000.
    stride = run_count // SAMPLED_RUNS
    if stride % 2 == 0:
        stride += 1
    if stride % 5 == 0:
        stride += 2
    return stride


def _sample_durations(
    reader: Reader, histogram: Histogram, workflows: Collection[str] | None, stride: int
) -> list[int]:
    """Return the durations in microseconds of the histogram's runs whose `ended_at` is a multiple of `stride`."""
    workflow_condition = "1 = 1" if workflows is None else one_of("workflow", workflows)
    # Only fixed text is joined here; the caller's values are bound. The index begins with the workflow, so the names
    # come from ``ended_runs``, a small table of counters. Dividing and multiplying tests for a multiple. The LIMIT
    # bounds the cost if far more runs match than expected, as with a stride of 1.
    sql = f"""
SELECT ended_at - started_at FROM runs
WHERE workflow IN (SELECT workflow FROM ended_runs WHERE {workflow_condition})
AND status IN ('completed', 'failed', 'cancelled') AND parent IS NULL AND ended_at >= ? AND ended_at < ?
AND ended_at / CAST(? AS bigint) * CAST(? AS bigint) = ended_at
AND (status = 'completed' OR coalesce(successor, '') = '') AND started_at IS NOT NULL LIMIT {4 * SAMPLED_RUNS}
"""  # noqa: S608
    start, end = from_datetime(histogram.columns[0].start), from_datetime(histogram.columns[-1].end)
    return [duration_us for (duration_us,) in reader.rows(sql, (*(workflows or ()), start, end, stride, stride))]


class AnswerTimes(NamedTuple):
    """How long people took to answer the requests of a period.

    Attributes:
        waits_us_by_workflow: for each workflow, how long each of its answered requests was open.
        is_sample: whether the period probably has more answers than were read.
    """

    waits_us_by_workflow: dict[str, list[int]]
    is_sample: bool

    def median(self, workflows: Collection[str] | None) -> Median | None:
        """Return the median time to answer in the given workflows, or in all for None; None if they have no answers."""
        names = self.waits_us_by_workflow.keys() if workflows is None else workflows
        median = median_ms(wait for name in names for wait in self.waits_us_by_workflow.get(name, ()))
        return None if median is None else Median(median, self.is_sample)


def answers_since(reader: Reader, since: int) -> AnswerTimes:
    """Return the waits of the requests that were answered at or after `since`.

    Only the `SAMPLED_REQUESTS` that were opened last are read. A request that was opened earlier is missed even if it
    was answered in the period, and `is_sample` may not show that.
    """
    rows = reader.rows("newest_answers", (SAMPLED_REQUESTS,))
    waits_us_by_workflow: dict[str, list[int]] = {}
    for workflow, opened_at, closed_at in rows:
        if closed_at >= since:
            waits_us_by_workflow.setdefault(workflow, []).append(closed_at - opened_at)
    # The last row was opened first. If even it was answered within the period, the limit has probably cut off further
    # answers.
    is_cut_off = False
    if len(rows) == SAMPLED_REQUESTS:
        *_, oldest_closed_at = rows[-1]
        is_cut_off = oldest_closed_at >= since
    return AnswerTimes(waits_us_by_workflow, is_cut_off)


class DashboardFigures(NamedTuple):
    """The numbers that the dashboard shows beside a histogram.

    Attributes:
        duration: the median duration of the runs in the histogram; None if none of them started.
        wait: the median time to answer a request since the start of the histogram; None without answers.
        in_progress: how many runs are in progress at present.
    """

    duration: Median | None
    wait: Median | None
    in_progress: int


def figures_beside(reader: Reader, histogram: Histogram, workflows: Collection[str] | None) -> DashboardFigures:
    """Return the numbers to show beside a histogram of the given workflows, or of all workflows for None."""
    reads: list[Callable[[], Any]] = [
        lambda: median_duration(reader, histogram, workflows),
        lambda: answers_since(reader, from_datetime(histogram.columns[0].start)),
        lambda: reader.rows("count_runs"),
    ]
    # `read_all` lets the three reads share one round trip.
    duration, answers, counts = reader.read_all(lambda read: read(), reads)
    in_progress = sum(
        runs
        for workflow, status, runs, _continued in counts
        if status == RunStatus.IN_PROGRESS.value and (workflows is None or workflow in workflows)
    )
    return DashboardFigures(duration, answers.median(workflows), in_progress)
