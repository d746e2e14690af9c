"""Computes the layout of a column chart over time, for the macros in ``_macros.html`` to draw. Pure.

Each column stacks the numbers of runs that ended in one interval, by status. A chart can also show median durations
instead. Callers make a `Column` for each interval, usually with `columns_of`, and pass the list to `chart`. Horizontal
positions are percentages of the chart's width, and vertical positions are pixels.
"""

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Literal

from osprotocol._text.format import count, duration
from osprotocol.protocol.failures import Histogram

_MIN_HEIGHT_PX = 2.0
"""The minimum height of a part, so that a single run is visible beside thousands."""
_MARGIN = 0.12
"""The margin on each side of a column, as a share of its width."""
_TIME_LABEL_COUNT = 4
"""The number of time labels below a chart."""
_ROUND_TENTHS = (10, 15, 20, 25, 30, 40, 50, 60, 80, 100)
"""The leading digits that count as round on the scale, in tenths: 1, 1.5, 2 and so on."""
_UNITS_MS = (86_400_000, 3_600_000, 60_000, 1_000)
"""A day, an hour, a minute and a second. A scale of durations is rounded in one of these units."""
_DAY_LABELS_AFTER = timedelta(days=3)
"""A chart that spans more than this is labelled with days instead of hours."""


@dataclass(frozen=True, slots=True)
class Column:
    """The run counts of one time interval.

    Attributes:
        at: the start of the interval.
        href: the URL that lists the column's runs.
        runs: the counts by status, from bottom to top. In a chart of medians, this holds milliseconds.
        label: the text of the column's value if that is a duration; "" to describe the counts.
    """

    at: datetime
    href: str
    runs: Mapping[str, int]
    label: str = ""


@dataclass(frozen=True, slots=True)
class ColumnSegment:
    """The segment of a column for one status, in pixels from the top."""

    status: str
    top: float
    height: float


@dataclass(frozen=True, slots=True)
class DrawnColumn:
    """A column with its `left` edge and `width` in percent of the chart's width. `label` describes its values."""

    at: datetime
    href: str
    label: str
    left: float
    width: float
    parts: tuple[ColumnSegment, ...]

    @property
    def bar(self) -> tuple[float, float]:
        """The left edge and width of the drawn bar, which leaves a gap between columns."""
        return self.left + self.width * _MARGIN, self.width * (1 - 2 * _MARGIN)


@dataclass(frozen=True, slots=True)
class Chart:
    """A chart that is ready to draw: the input of the template macros ``chart`` and ``spark`` (a sparkline).

    Attributes:
        height: the height of the scale, in pixels.
        columns: the columns, oldest first.
        labels: the times below the columns, each with its position in percent.
        form: whether the labels show times or days.
        scale: the labels at the top, the middle and the bottom of the scale; none if the chart is empty.
        legend: the text that explains the color of each status.
    """

    height: int
    columns: tuple[DrawnColumn, ...]
    labels: tuple[tuple[datetime, float], ...]
    form: Literal["time", "day"]
    scale: tuple[str, ...]
    legend: Mapping[str, str]

    @property
    def interval(self) -> timedelta | None:
        """The time that a column covers; None without two columns."""
        return self.columns[1].at - self.columns[0].at if len(self.columns) > 1 else None


def columns_of(histogram: Histogram, url_for: Callable[[datetime, datetime], str]) -> list[Column]:
    """Return the columns of a histogram. `url_for` returns the URL of the runs that ended between two instants."""
    return [
        Column(
            bucket.start,
            url_for(bucket.start, bucket.end),
            {"completed": bucket.completed, "cancelled": bucket.cancelled, "failed": bucket.failed},
        )
        for bucket in histogram.columns
    ]


def chart(columns: Sequence[Column], height: int = 72, *, shows_medians: bool = False) -> Chart:
    """Lay out columns that cover equal intervals, oldest first.

    The scale ends at a round value. Each part is at least two pixels tall, and an empty column keeps its position.

    Args:
        columns: the columns to draw.
        height: the height of the scale, in pixels.
        shows_medians: whether the values are median milliseconds, instead of numbers of runs.
    """
    tallest = max((sum(column.runs.values()) for column in columns), default=0)
    middle = _round_middle(tallest, _UNITS_MS if shows_medians else ())
    pixels_per_unit = height / (2 * middle)
    width = 100 / max(1, len(columns))
    drawn = tuple(
        _lay_out_column(column, index * width, width, height, pixels_per_unit) for index, column in enumerate(columns)
    )
    step = max(1, len(columns) // _TIME_LABEL_COUNT)
    labels = tuple((column.at, column.left) for column in drawn[: step * _TIME_LABEL_COUNT : step])
    is_long = bool(columns) and columns[-1].at - columns[0].at > _DAY_LABELS_AFTER
    scale_labels = [duration(value) if shows_medians else f"{value:,}" for value in (2 * middle, middle)]
    legend = _legend(columns, shows_medians=shows_medians)
    return Chart(height, drawn, labels, "day" if is_long else "time", (*scale_labels, "0") if tallest else (), legend)


def _round_middle(tallest: int, units: Sequence[int]) -> int:
    """Return the value for the middle of the scale: the least round value that is at least half of `tallest`.

    For 70 runs this is 40, so the scale ends at 80. With `units`, the value is round in the largest unit that fits,
    such as 2 minutes instead of 150,000 milliseconds.
    """
    half = max(1, tallest / 2)
    unit = next((unit for unit in units if unit <= half), 1)
    magnitude: int = 10 ** (len(str(int(half / unit))) - 1)
    values = (tenths * magnitude // 10 * unit for tenths in _ROUND_TENTHS)
    return next(value for value in values if value >= half)


def _legend(columns: Sequence[Column], *, shows_medians: bool) -> dict[str, str]:
    totals = Counter[str]()
    for column in columns:
        totals.update(column.runs)
    nonzero_totals = {status: total for status, total in totals.items() if total}
    return {
        status: "median duration" if shows_medians else f"{total:,} {status}"
        for status, total in nonzero_totals.items()
    }


def _lay_out_column(column: Column, left: float, width: float, height: int, pixels_per_unit: float) -> DrawnColumn:
    top, parts = float(height), list[ColumnSegment]()
    for status, number in column.runs.items():
        if number:
            part_height = max(_MIN_HEIGHT_PX, number * pixels_per_unit)
            top -= part_height
            parts.append(ColumnSegment(status, top, part_height))
    label = ", ".join(f"{number:,} {status}" for status, number in column.runs.items() if number)
    return DrawnColumn(column.at, column.href, column.label or label or count(0, "run"), left, width, tuple(parts))
