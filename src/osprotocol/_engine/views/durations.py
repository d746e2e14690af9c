"""How many runs ended lately, and how long they and their steps took. Samples keep the cost independent of history."""

from __future__ import annotations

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
"""The upper bounds of the buckets from 1 on. The triggers of ``ended_runs`` have the same."""
OUTCOMES = ("completed", "failed")
_SAMPLE = 100
"""Of each hour and outcome, the newest so many runs are read."""
_JOURNALS = 8
"""And the steps of so many."""
_CHILD_PAGES = (20, 200, 2_000, 8_000)


class Ended(NamedTuple):
    """A run that ended `hours_ago` whole hours ago, and that stands for `weight` runs."""

    workflow: str
    key: int
    queue: str | None
    status: str
    hours_ago: int
    length_us: int
    weight: float = 1


class _Span(NamedTuple):
    """The runs of a workflow that ended with a status in one hour: the arguments of ``count_in_span``."""

    workflow: str
    status: str
    since: int
    until: int


class BucketTotal(NamedTuple):
    """The counters of one bucket of the duration histogram."""

    runs: int  # that have ever ended with a duration in this bucket
    total_ms: int  # the sum of their durations


class History(NamedTuple):
    """Two days of a workflow.

    Attributes:
        steps: by name and by how many hours ago they ended, the microseconds that steps took.
    """

    runs: list[Ended]
    steps: dict[str, dict[int, list[int]]]


def median_ms(lengths_us: Iterable[int]) -> int | None:
    """Return the median of some durations; None without any."""
    lengths = list(lengths_us)
    return round(statistics.median(lengths) / US_PER_MS) if lengths else None


def median_ms_of(runs: Iterable[Ended]) -> int | None:
    """Return the median duration of the runs that a sample stands for; None without any."""
    ordered = sorted(runs, key=lambda run: run.length_us)
    if not ordered:
        return None
    totals = list(accumulate(run.weight for run in ordered))
    half = totals[-1] / 2
    return median_ms(ordered[find(totals, half)].length_us for find in (bisect_left, bisect_right))


def count_of(runs: Iterable[Ended], status: str) -> int:
    """Return for how many runs with a status a sample stands."""
    return round(sum(one.weight for one in runs if one.status == status))


def read_ended(reader: Reader, workflows: Collection[str], now: int, hours: int) -> Iterator[Ended]:
    """Yield a sample of the runs that completed or failed in each of the last hours."""
    ends = range(now + 1, now + 1 - hours * HOUR_US, -HOUR_US)
    spans = [_Span(name, status, end - HOUR_US, end) for name in workflows for status in OUTCOMES for end in ends]
    newest = (("newest_of_workflow", (name, ALL_ROWS, _CHILD_PAGES[0])) for name in workflows)
    reader.fetch([*newest, *(("ended_in_span", (*span, _SAMPLE)) for span in spans)])
    rows_by_span = {span: reader.rows_for_display("ended_in_span", (*span, _SAMPLE)) for span in spans}
    reader.prefetch("count_in_span", (span for span, rows in rows_by_span.items() if len(rows) == _SAMPLE))
    for span, rows in rows_by_span.items():
        weight = scalar(reader.rows_for_display("count_in_span", span)) / _SAMPLE if len(rows) == _SAMPLE else 1
        for key, queue, ended_at, length in rows:
            yield Ended(span.workflow, key, queue, span.status, (now - ended_at) // HOUR_US, length or 0, weight)
    for runs in reader.map(lambda name: [*_ended_children(reader, name, now - hours * HOUR_US, now)], list(workflows)):
        yield from runs


def _ended_children(reader: Reader, workflow: str, since: int, now: int) -> Iterator[Ended]:
    """No index has child runs by their end, so go back from the newest run for as long as there are recent ones."""
    before = ALL_ROWS
    for size in _CHILD_PAGES:
        rows, has_children = reader.rows_for_display("newest_of_workflow", (workflow, before, size)), False
        for before, queue, ended_at, length, status, parent, _ in rows:
            has_children |= parent is not None
            if parent is not None and status in OUTCOMES and since < ended_at <= now:
                yield Ended(workflow, before, queue, status, (now - ended_at) // HOUR_US, length or 0)
        if len(rows) < size or not has_children:
            return
        *_, oldest_created_at = rows[-1]
        if oldest_created_at < since:
            return


def read_history(reader: Reader, workflow: str, now: int) -> History:
    """Return the last two days of a workflow. The steps of its newest runs count even if these have not ended."""
    runs, seen = list(read_ended(reader, [workflow], now, 48)), Counter[tuple[int, str]]()
    keys = {(key,) for key, *_ in reader.rows_for_display("newest_of_workflow", (workflow, ALL_ROWS, _CHILD_PAGES[0]))}
    for one in runs:
        seen[one.hours_ago, one.status] += 1
        if seen[one.hours_ago, one.status] <= _JOURNALS:
            keys.add((one.key,))
    reader.prefetch("step_lengths", keys)
    steps: dict[str, dict[int, list[int]]] = {}
    for key in sorted(keys):
        for name, at, length in reader.rows_for_display("step_lengths", key):
            if 0 <= now - at < 48 * HOUR_US and not name.startswith(START_STEP):
                steps.setdefault(name, defaultdict(list))[(now - at) // HOUR_US].append(length)
    return History(runs, steps)


def read_buckets(reader: Reader) -> dict[tuple[str, str, int], BucketTotal]:
    """Return the counters of the duration histogram, by workflow, outcome and number of the bucket."""
    rows = reader.rows("duration_buckets")
    return {
        (name, status, bucket): BucketTotal(int(runs), int(total_ms)) for name, status, bucket, runs, total_ms in rows
    }
