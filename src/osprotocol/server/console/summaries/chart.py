"""The geometry of a column chart of ended runs over time, by status, for a template to draw. Pure."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Literal

from osprotocol._text.format import count
from osprotocol.protocol.failures import Histogram

_MIN_HEIGHT_PX = 2.0
"""The minimum height of a part, so that a single run is visible beside thousands."""
_MARGIN = 0.12
"""The margin on each side of a column, as a share of its width."""
_LABELS = 4
_DAY_LABELS_AFTER = timedelta(days=3)
"""A chart that spans more than this is labelled with days instead of hours."""


@dataclass(frozen=True, slots=True)
class Column:
    """The run counts of one time interval.

    Attributes:
        at: the start of the interval.
        href: the URL that lists the column's runs.
        runs: the counts by status, from bottom to top.
        label: what the column shows, if it is no count.
    """

    at: datetime
    href: str
    runs: Mapping[str, int]
    label: str = ""


@dataclass(frozen=True, slots=True)
class Part:
    """The segment of a column for one status, in pixels from the top."""

    status: str
    top: float
    height: float


@dataclass(frozen=True, slots=True)
class DrawnColumn:
    """A column with its position in per cent of the chart's width. `label` describes its counts."""

    at: datetime
    href: str
    label: str
    left: float
    width: float
    parts: tuple[Part, ...]

    @property
    def bar(self) -> tuple[float, float]:
        """The left edge and width of the drawn bar, which leaves a gap between columns."""
        return self.left + self.width * _MARGIN, self.width * (1 - 2 * _MARGIN)


@dataclass(frozen=True, slots=True)
class Chart:
    """The input of the template macros `chart` and `spark`.

    Attributes:
        labels: the times below the columns, with their positions in per cent.
        form: whether the labels show times or days.
    """

    height: int
    columns: tuple[DrawnColumn, ...]
    labels: tuple[tuple[datetime, float], ...]
    form: Literal["time", "day"]


def columns_of(histogram: Histogram, url_for: Callable[[datetime, datetime], str]) -> list[Column]:
    """Return the columns of a histogram. `url_for` returns the URL of the runs that ended between two instants."""
    return [
        Column(
            one.start,
            url_for(one.start, one.end),
            {"completed": one.completed, "cancelled": one.cancelled, "failed": one.failed},
        )
        for one in histogram.columns
    ]


def chart(columns: Sequence[Column], height: int = 72) -> Chart:
    """Lay out columns that cover equal intervals, oldest first.

    The tallest column reaches the top. Each part is at least two pixels tall, and an empty column keeps its position.

    Args:
        columns: the columns to draw.
        height: the height of the tallest column, in pixels.
    """
    max_runs = max((sum(column.runs.values()) for column in columns), default=0)
    max_parts = max((sum(map(bool, column.runs.values())) for column in columns), default=0)
    scale = (height - _MIN_HEIGHT_PX * max_parts) / max_runs if max_runs else 0.0
    width = 100 / max(1, len(columns))
    drawn = tuple(
        _lay_out_column(column, number * width, width, height, scale) for number, column in enumerate(columns)
    )
    step = max(1, len(columns) // _LABELS)
    labels = tuple((column.at, column.left) for column in drawn[: step * _LABELS : step])
    is_long = bool(columns) and columns[-1].at - columns[0].at > _DAY_LABELS_AFTER
    return Chart(height, drawn, labels, "day" if is_long else "time")


def _lay_out_column(column: Column, left: float, width: float, height: int, scale: float) -> DrawnColumn:
    top, parts = float(height), list[Part]()
    for status, number in column.runs.items():
        if number:
            part_height = _MIN_HEIGHT_PX + number * scale
            top -= part_height
            parts.append(Part(status, top, part_height))
    label = ", ".join(f"{number:,} {status}" for status, number in column.runs.items() if number)
    return DrawnColumn(column.at, column.href, column.label or label or count(0, "run"), left, width, tuple(parts))
