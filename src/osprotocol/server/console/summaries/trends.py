"""Computes the trends on a workflow's page: its last 24 hours, compared with the 24 hours before. Pure.

The page charts the outcomes and durations of runs by hour, and lists the steps with those first that have become
slower. All numbers are estimates from the sample in a `DurationHistory`. An hour is identified by how many hours ago it
ended, so 0 is the last 60 minutes.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import datetime, timedelta
from typing import NamedTuple

from osprotocol._engine.views.durations import OUTCOMES, DurationHistory, median_ms, weighted_count, weighted_median_ms
from osprotocol._text.format import duration
from osprotocol.server.console.summaries.chart import Chart, Column, chart

type _Median[T] = Callable[[Iterable[T]], int | None]
"""Returns the median duration of samples in milliseconds; None if there are none."""
_UrlFor = Callable[[str, datetime, datetime], str]
"""Returns the URL that lists the runs that ended with a status between two instants."""

_LAST_DAY_HOURS = range(23, -1, -1)
"""The hours of the last day, oldest first. `_DAY_BEFORE_HOURS` has the 24 hours before those."""
_DAY_BEFORE_HOURS = range(47, 23, -1)
_NOISE_MS = 20
_SLOWDOWN_FACTOR = 1.5
"""A median counts as slower only if it has grown by at least this factor, and by at least `_NOISE_MS`."""
_SPARKLINE_HEIGHT_PX = 20
_CHART_HEIGHT_PX = 72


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
        if self.before is None:
            return 0
        threshold = max(self.before * _SLOWDOWN_FACTOR, self.before + _NOISE_MS)
        return worst - self.before if worst >= threshold else 0


class _OutcomeTrend(NamedTuple):
    """The numbers of runs that ended with one status. ``workflow.html`` unpacks the fields in this order.

    Attributes:
        day: the runs of the last 24 hours.
        before: the runs of the 24 hours before those.
        hours: a chart of the runs of each hour.
    """

    status: str
    day: int
    before: int
    hours: Chart


class Trends(NamedTuple):
    """The charts and numbers on the page of a workflow.

    Attributes:
        outcomes: the numbers of runs for each final status.
        runs: the durations of completed runs.
        steps: the durations of each step. Steps that have slowed down most come first, then the slowest.
    """

    outcomes: list[_OutcomeTrend]
    runs: Timing
    steps: list[Timing]


def trends_of(history: DurationHistory, now: datetime, url_for: _UrlFor) -> Trends:
    """Return the trends of one workflow. `url_for` provides the link of each column."""
    builder = _TrendBuilder(now, url_for)
    both_days = (*_DAY_BEFORE_HOURS, *_LAST_DAY_HOURS)
    runs_by_hour = {hours_ago: [run for run in history.runs if run.hours_ago == hours_ago] for hours_ago in both_days}
    outcomes = []
    for status in OUTCOMES:
        count_by_hour = {hours_ago: weighted_count(runs, status) for hours_ago, runs in runs_by_hour.items()}
        outcomes.append(builder.outcome_trend(status, count_by_hour))

    steps = [
        builder.timing(name, samples_by_hour, median_ms, charted_hours=both_days, height=_SPARKLINE_HEIGHT_PX)
        for name, samples_by_hour in history.steps.items()
    ]
    steps.sort(key=lambda step: (-step.lost_ms, -(step.day or 0)))

    completed_by_hour = {
        hours_ago: [run for run in runs if run.status == "completed"] for hours_ago, runs in runs_by_hour.items()
    }
    whole_runs = builder.timing(
        "", completed_by_hour, weighted_median_ms, charted_hours=_LAST_DAY_HOURS, height=_CHART_HEIGHT_PX
    )
    return Trends(outcomes, whole_runs, steps)


class _TrendBuilder:
    """Turns values by hour into totals and charts, whose columns link to the runs of their hour."""

    def __init__(self, now: datetime, url_for: _UrlFor) -> None:
        self._now = now
        self._url_for = url_for

    def outcome_trend(self, status: str, count_by_hour: Mapping[int, int]) -> _OutcomeTrend:
        """Return the totals of both days for one status, with a chart of the last day."""
        columns = []
        for hours_ago in _LAST_DAY_HOURS:
            start, end = self._interval(hours_ago)
            columns.append(Column(start, self._url_for(status, start, end), {status: count_by_hour[hours_ago]}))
        return _OutcomeTrend(
            status,
            day=sum(count_by_hour[hours_ago] for hours_ago in _LAST_DAY_HOURS),
            before=sum(count_by_hour[hours_ago] for hours_ago in _DAY_BEFORE_HOURS),
            hours=chart(columns),
        )

    def timing[T](
        self,
        name: str,
        samples_by_hour: Mapping[int, Sequence[T]],
        median_of: _Median[T],
        *,
        charted_hours: Sequence[int],
        height: int,
    ) -> Timing:
        """Return the medians of a step or of whole runs, with a chart that is `height` pixels tall."""

        def median_in(hours: Iterable[int]) -> int | None:
            return median_of(sample for hours_ago in hours for sample in samples_by_hour.get(hours_ago, ()))

        median_by_hour = {hours_ago: median_in([hours_ago]) for hours_ago in charted_hours}
        columns = [self._duration_column(hours_ago, ms) for hours_ago, ms in median_by_hour.items()]
        return Timing(
            name,
            before=median_in(_DAY_BEFORE_HOURS),
            day=median_in(_LAST_DAY_HOURS),
            hour=median_by_hour[0],
            hours=chart(columns, height, shows_medians=True),
        )

    def _duration_column(self, hours_ago: int, ms: int | None) -> Column:
        """Return the column of one hour's median, which links to the runs that completed in that hour."""
        start, end = self._interval(hours_ago)
        label = duration(ms)
        # A median of 0 ms is drawn as 1, so that it differs from an hour without samples.
        drawn_ms = 0 if ms is None else (ms or 1)
        # The status only chooses the color.
        return Column(start, self._url_for("completed", start, end), {"in-progress": drawn_ms}, label)

    def _interval(self, hours_ago: int) -> tuple[datetime, datetime]:
        return self._now - timedelta(hours=hours_ago + 1), self._now - timedelta(hours=hours_ago)
