"""A chart of columns over time, as numbers that a template draws: how many runs ended, and how. Pure."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Literal

from osprotocol._text.format import count
from osprotocol.protocol.failures import Histogram

_LEAST = 2.0
"""Pixels of what happened once, beside thousands."""
_MARGIN = 0.12
"""Of a column's width, at each side."""
_LABELS = 4
_DAYS = timedelta(days=3)
"""From here on labels name days, not hours."""


@dataclass(frozen=True, slots=True)
class Column:
    """What is counted in one stretch of time.

    Attributes:
        at: when the time begins.
        href: leads to the runs of the column.
        runs: how many, by status, from below to the top.
    """

    at: datetime
    href: str
    runs: Mapping[str, int]


@dataclass(frozen=True, slots=True)
class Part:
    """The share of a status in a column, in pixels from the top."""

    status: str
    top: float
    height: float


@dataclass(frozen=True, slots=True)
class DrawnColumn:
    """A column with its place, in per cent of the chart's width; `words` say what it counts."""

    at: datetime
    href: str
    words: str
    left: float
    width: float
    parts: tuple[Part, ...]

    @property
    def bar(self) -> tuple[float, float]:
        """Left edge and width of what is drawn, which leaves a gap between columns."""
        return self.left + self.width * _MARGIN, self.width * (1 - 2 * _MARGIN)


@dataclass(frozen=True, slots=True)
class Chart:
    """What the macros `chart` and `spark` draw.

    Attributes:
        labels: times below the columns, with their places in per cent.
        form: whether the labels are times or days.
    """

    height: int
    columns: tuple[DrawnColumn, ...]
    labels: tuple[tuple[datetime, float], ...]
    form: Literal["time", "day"]


def columns_of(found: Histogram, address: Callable[[datetime, datetime], str]) -> list[Column]:
    """What was counted, as columns; `address` gives that of the runs that ended between two instants."""
    return [
        Column(
            one.start,
            address(one.start, one.end),
            {"completed": one.completed, "cancelled": one.cancelled, "failed": one.failed},
        )
        for one in found.columns
    ]


def chart(columns: Sequence[Column], height: int = 72) -> Chart:
    """Give columns of equal lengths of time, the oldest first, their places.

    The highest column reaches the top. Each part has at least two pixels, and an empty column keeps its place.

    Args:
        columns: what to draw.
        height: of the columns, in pixels.
    """
    most = max((sum(column.runs.values()) for column in columns), default=0)
    kinds = max((sum(map(bool, column.runs.values())) for column in columns), default=0)
    scale = (height - _LEAST * kinds) / most if most else 0.0
    width = 100 / max(1, len(columns))
    drawn = tuple(_drawn(column, number * width, width, height, scale) for number, column in enumerate(columns))
    step = max(1, len(columns) // _LABELS)
    labels = tuple((column.at, column.left) for column in drawn[: step * _LABELS : step])
    is_long = bool(columns) and columns[-1].at - columns[0].at > _DAYS
    return Chart(height, drawn, labels, "day" if is_long else "time")


def _drawn(column: Column, left: float, width: float, height: int, scale: float) -> DrawnColumn:
    top, parts = float(height), list[Part]()
    for status, number in column.runs.items():
        if number:
            tall = _LEAST + number * scale
            top -= tall
            parts.append(Part(status, top, tall))
    words = ", ".join(f"{number:,} {status}" for status, number in column.runs.items() if number)
    return DrawnColumn(column.at, column.href, words or count(0, "run"), left, width, tuple(parts))
