"""Computes the trends on a workflow's page: its last 24 hours, compared with the 24 hours before. Pure.

The page charts the outcomes and durations of runs by hour, and lists the steps with those first that have become
slower. All numbers are estimates from the sample in a `DurationHistory`. An hour is identified by how many hours ago it
ended, so 0 is the last 60 minutes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import datetime, timedelta
from typing import NamedTuple, TypeVar

from osprotocol._engine.views.durations import OUTCOMES, DurationHistory, median_ms, weighted_count, weighted_median_ms
from osprotocol._text.format import duration
from osprotocol.server.console.summaries.chart import Chart, Column, chart

T = TypeVar("T")
_Median = Callable[[Iterable[T]], int | None]

_LAST_DAY_HOURS = range(23, -1, -1)
"""The hours of the last day, oldest first. `_DAY_BEFORE_HOURS` has the 24 hours before those."""
_DAY_BEFORE_HOURS = range(47, 23, -1)
_NOISE_MS = 20
_SLOWDOWN_FACTOR = 1.5
"""A median counts as slower only if it has grown by at least this factor, and by at least `_NOISE_MS`."""
_SPARKLINE_HEIGHT_PX = 20


class Timing(NamedTuple):
    """The median durations of a step or of whole runs, in milliseconds. None means that a period has no samples.

    Attributes:
        name: the step's name; "" for whole runs.
        before: the median from 48 to 24 hours ago.
        day: the median of the last 24 hours.
        hour: the median of the last hour.
        hours: a chart of the median of each hour.
    """

    name: str
    before: int | None
    day: int | None
    hour: int | None
    hours: Chart

    @property
    def lost_ms(self) -> int:
        """How much slower the last hour or day, whichever is worse, is than the day before; 0 for a small change."""
        worst = max(self.day or 0, self.hour or 0)
        is_slower = self.before is not None and worst >= max(self.before * _SLOWDOWN_FACTOR, self.before + _NOISE_MS)
        return worst - (self.before or 0) if is_slower else 0


class Trends(NamedTuple):
    """The charts and numbers on the page of a workflow.

    Attributes:
        outcomes: a tuple for each status: the status, its runs in the last 24 hours, its runs in the 24 hours before,
            and its chart.
        runs: the durations of completed runs.
        steps: the durations of each step. Steps that have slowed down most come first, then the slowest.
    """

    outcomes: list[tuple[str, int, int, Chart]]
    runs: Timing
    steps: list[Timing]


def trends_of(history: DurationHistory, now: datetime, url_for: Callable[[str, datetime, datetime], str]) -> Trends:
    """Return the trends. `url_for` returns the URL of the runs that ended with a status between two instants."""

    def column(hours_ago: int, status: str, value: int, label: str = "") -> Column:
        start, end = now - timedelta(hours=hours_ago + 1), now - timedelta(hours=hours_ago)
        # Only durations have a label. They are drawn in the color of "in-progress", and still link to `status`.
        return Column(start, url_for(status, start, end), {"in-progress" if label else status: value}, label)

    def timing(
        name: str, samples: Mapping[int, Sequence[T]], median_of: _Median[T], hours: Sequence[int], height: int
    ) -> Timing:
        def median(*period: int) -> int | None:
            return median_of(sample for hours_ago in period for sample in samples.get(hours_ago, ()))

        medians = {hours_ago: median(hours_ago) for hours_ago in hours}
        # A median of 0 ms is drawn as 1, so that it differs from an hour without samples.
        columns = [
            column(hours_ago, "completed", 0 if ms is None else ms or 1, duration(ms))
            for hours_ago, ms in medians.items()
        ]
        return Timing(
            name,
            median(*_DAY_BEFORE_HOURS),
            median(*_LAST_DAY_HOURS),
            medians[0],
            chart(columns, height, shows_medians=True),
        )

    runs_by_hour = {
        hours_ago: [run for run in history.runs if run.hours_ago == hours_ago]
        for hours_ago in (*_DAY_BEFORE_HOURS, *_LAST_DAY_HOURS)
    }
    outcomes = []
    for status in OUTCOMES:
        day_counts, day_before_counts = (
            [weighted_count(runs_by_hour[hours_ago], status) for hours_ago in period]
            for period in (_LAST_DAY_HOURS, _DAY_BEFORE_HOURS)
        )
        columns = [column(hours_ago, status, runs) for hours_ago, runs in zip(_LAST_DAY_HOURS, day_counts, strict=True)]
        outcomes.append((status, sum(day_counts), sum(day_before_counts), chart(columns)))
    completed_by_hour = {
        hours_ago: [run for run in runs if run.status == "completed"] for hours_ago, runs in runs_by_hour.items()
    }
    steps = [
        timing(name, samples_by_hour, median_ms, list(runs_by_hour), _SPARKLINE_HEIGHT_PX)
        for name, samples_by_hour in history.steps.items()
    ]
    steps.sort(key=lambda step: (-step.lost_ms, -(step.day or 0)))
    return Trends(outcomes, timing("", completed_by_hour, weighted_median_ms, _LAST_DAY_HOURS, 72), steps)
