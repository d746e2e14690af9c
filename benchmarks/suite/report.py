"""Figures and tables, as Markdown."""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence

from suite.figures import Figure
from suite.results import Results

ABSENT = "–"
MOST_DIGITS = 5


def number(value: float | None) -> str:
    """Three significant digits, without an exponent."""
    if value is None:
        return ABSENT
    rounded = float(f"{value:.3g}")
    digits = 0 if rounded == 0 else max(0, 2 - math.floor(math.log10(abs(rounded))))
    return f"{rounded:,.{min(digits, MOST_DIGITS)}f}"


def measured(value: float | None) -> str:
    """Only growth of memory can be negative: the process shrank, which is no cost per run."""
    return "no growth" if value is not None and value < 0 else number(value)


def table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Words in the first column, figures in the others."""
    lines = [head, ["---", *["--:"] * (len(head) - 1)], *rows]
    return "\n".join(f"| {' | '.join(line)} |" for line in lines)


def bold(text: str) -> str:
    """The text with strong emphasis."""
    return f"**{text}**"


def cell(results: Results, figure: Figure, contender: str, *ours: str) -> str:
    """A contender's median, in bold if it beats that of one of our setups `ours`."""
    their = results.median(contender, figure.name)
    is_better = any(_beats(their, results.median(setup, figure.name), figure) for setup in ours)
    return bold(measured(their)) if is_better else measured(their)


def _beats(their: float | None, our: float | None, figure: Figure) -> bool:
    if our is None or their is None or figure.more_is_better is None:
        return False
    more, less = (their, our) if figure.more_is_better else (our, their)
    return more > max(less, 0)
