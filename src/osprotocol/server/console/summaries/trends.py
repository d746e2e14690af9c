"""A workflow's last 24 hours as charts, and its steps against the day before. Pure."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import datetime, timedelta
from typing import NamedTuple, TypeVar

from osprotocol._engine.views.durations import OUTCOMES, DurationHistory, median_ms, weighted_count, weighted_median_ms
from osprotocol._text.format import duration
from osprotocol.server.console.summaries.chart import Chart, Column, chart

T = TypeVar("T")
_Median = Callable[[Iterable[T]], int | None]

_DAY = range(23, -1, -1)
_DAY_BEFORE = range(47, 23, -1)
_NOISE_MS = 20
_NOTABLE = 1.5
_SPARK_PX = 20


class Timing(NamedTuple):
    """The median milliseconds of a step, or of whole runs; None for a period without any."""

    name: str
    before: int | None
    day: int | None
    hour: int | None
    hours: Chart

    @property
    def lost_ms(self) -> int:
        """By how much the worse of the last hour and day is slower than the day before; 0 for a small change."""
        worst = max(self.day or 0, self.hour or 0)
        is_slower = self.before is not None and worst >= max(self.before * _NOTABLE, self.before + _NOISE_MS)
        return worst - (self.before or 0) if is_slower else 0


class Trends(NamedTuple):
    """What the page of a workflow plots.

    Attributes:
        outcomes: each status with its number of runs, that of the day before, and its chart.
        steps: those that have become slower come first.
    """

    outcomes: list[tuple[str, int, int, Chart]]
    runs: Timing
    steps: list[Timing]


def trends_of(history: DurationHistory, now: datetime, url_for: Callable[[str, datetime, datetime], str]) -> Trends:
    """Return the trends. `url_for` returns the URL of the runs that ended with a status between two instants."""

    def column(ago: int, status: str, value: int, label: str = "") -> Column:
        start, end = now - timedelta(hours=ago + 1), now - timedelta(hours=ago)
        return Column(start, url_for(status, start, end), {"in-progress" if label else status: value}, label)

    def timing(
        name: str, samples: Mapping[int, Sequence[T]], median_of: _Median[T], hours: Sequence[int], height: int
    ) -> Timing:
        def median(*period: int) -> int | None:
            return median_of(sample for ago in period for sample in samples.get(ago, ()))

        medians = {ago: median(ago) for ago in hours}
        columns = [column(ago, "completed", 0 if ms is None else ms or 1, duration(ms)) for ago, ms in medians.items()]
        return Timing(name, median(*_DAY_BEFORE), median(*_DAY), medians[0], chart(columns, height, shows_medians=True))

    by_hour = {ago: [one for one in history.runs if one.hours_ago == ago] for ago in (*_DAY_BEFORE, *_DAY)}
    outcomes = []
    for status in OUTCOMES:
        day, before = ([weighted_count(by_hour[ago], status) for ago in period] for period in (_DAY, _DAY_BEFORE))
        columns = [column(ago, status, runs) for ago, runs in zip(_DAY, day, strict=True)]
        outcomes.append((status, sum(day), sum(before), chart(columns)))
    completed = {ago: [one for one in runs if one.status == "completed"] for ago, runs in by_hour.items()}
    steps = [timing(name, found, median_ms, list(by_hour), _SPARK_PX) for name, found in history.steps.items()]
    steps.sort(key=lambda one: (-one.lost_ms, -(one.day or 0)))
    return Trends(outcomes, timing("", completed, weighted_median_ms, _DAY, 72), steps)
