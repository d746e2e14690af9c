"""The median duration of the runs that a histogram counts, and the median time to answer in the same period."""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import Any, NamedTuple

from osprotocol._engine.views.durations import median_ms
from osprotocol._engine.views.lists import one_of
from osprotocol._foundation.clock import from_datetime
from osprotocol._store.interface import Reader
from osprotocol.protocol.failures import Histogram
from osprotocol.protocol.run import RunStatus

SAMPLED_RUNS = 2_000
"""Of more runs, about so many are read."""
SAMPLED_REQUESTS = 1_000
"""Only the newest so many decided requests are read."""


class Median(NamedTuple):
    """A median in milliseconds. It `is_estimate` if it comes from a sample."""

    ms: int
    is_estimate: bool


def runs_in(histogram: Histogram) -> int:
    """Return how many runs a histogram counts."""
    return sum(column.completed + column.failed + column.cancelled for column in histogram.columns)


def median_duration(reader: Reader, histogram: Histogram, workflows: Collection[str] | None) -> Median | None:
    """Return the median time from start to end of the runs in a histogram; None if none of them has started.

    Args:
        reader: the snapshot to read.
        histogram: of all runs of `workflows` that ended in its period. It has no child runs, and no failed or cancelled
            run that another one continues.
        workflows: None for all.
    """
    runs = runs_in(histogram)
    if not runs:
        return None
    # The index has `ended_at`, so its last digits choose an even sample of the period before any row is read.
    # A clock may count in milliseconds, so the stride must share no factor with 1,000.
    stride = 1 if runs <= SAMPLED_RUNS else (runs // SAMPLED_RUNS) | 1
    if stride % 5 == 0:
        stride += 2
    lengths = _lengths(reader, histogram, workflows, stride)
    if not lengths and stride > 1:  # all of them ended at a few instants, as after a bulk action
        lengths = _lengths(reader, histogram, workflows, 1)
    median = median_ms(lengths)
    return None if median is None else Median(median, is_estimate=runs > SAMPLED_RUNS and len(lengths) < runs)


def _lengths(reader: Reader, histogram: Histogram, workflows: Collection[str] | None, stride: int) -> list[int]:
    """Return the microseconds that the runs took whose end is a multiple of `stride`."""
    of_workflows = "1 = 1" if workflows is None else one_of("workflow", workflows)
    # Only fixed text is joined here; the caller's values are bound.
    sql = f"""
SELECT ended_at - started_at FROM runs
WHERE workflow IN (SELECT workflow FROM ended_runs WHERE {of_workflows})
AND status IN ('completed', 'failed', 'cancelled') AND parent IS NULL AND ended_at >= ? AND ended_at < ?
AND ended_at / CAST(? AS bigint) * CAST(? AS bigint) = ended_at
AND (status = 'completed' OR coalesce(successor, '') = '') AND started_at IS NOT NULL LIMIT {4 * SAMPLED_RUNS}
"""  # noqa: S608
    start, end = from_datetime(histogram.columns[0].start), from_datetime(histogram.columns[-1].end)
    return [length for (length,) in reader.rows(sql, (*(workflows or ()), start, end, stride, stride))]


class Answers(NamedTuple):
    """The requests that people have answered since some instant.

    Attributes:
        waits_us_by_workflow: how long each was open.
        is_sample: whether there may be more than were read.
    """

    waits_us_by_workflow: dict[str, list[int]]
    is_sample: bool

    def median(self, workflows: Collection[str] | None) -> Median | None:
        """Return the median time to answer in some workflows, or in all; None without answers."""
        chosen = self.waits_us_by_workflow.keys() if workflows is None else workflows
        median = median_ms(wait for name in chosen for wait in self.waits_us_by_workflow.get(name, ()))
        return None if median is None else Median(median, self.is_sample)


def answers_since(reader: Reader, since: int) -> Answers:
    """Return the answers since an instant, among the newest decided requests."""
    rows = reader.rows("newest_answers", (SAMPLED_REQUESTS,))
    waits_us_by_workflow: dict[str, list[int]] = {}
    for workflow, opened_at, closed_at in rows:
        if closed_at >= since:
            waits_us_by_workflow.setdefault(workflow, []).append(closed_at - opened_at)
    is_cut_off = len(rows) == SAMPLED_REQUESTS and rows[-1][-1] >= since
    return Answers(waits_us_by_workflow, is_cut_off)


class Figures(NamedTuple):
    """What the dashboard says beside a histogram.

    Attributes:
        duration: of the runs in the histogram.
        wait: until people answered, in its period.
        in_progress: how many runs are in progress now.
    """

    duration: Median | None
    wait: Median | None
    in_progress: int


def figures_beside(reader: Reader, histogram: Histogram, workflows: Collection[str] | None) -> Figures:
    """Return the figures of some workflows, or of all, in one round trip."""
    reads: list[Callable[[], Any]] = [
        lambda: median_duration(reader, histogram, workflows),
        lambda: answers_since(reader, from_datetime(histogram.columns[0].start)),
        lambda: reader.rows("count_runs"),
    ]
    duration, answers, counts = reader.map(lambda read: read(), reads)
    in_progress = sum(
        runs
        for workflow, status, runs, _ in counts
        if status == RunStatus.IN_PROGRESS.value and (workflows is None or workflow in workflows)
    )
    return Figures(duration, answers.median(workflows), in_progress)
