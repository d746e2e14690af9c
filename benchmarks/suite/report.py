"""Figures and tables, as Markdown."""

import math
from collections.abc import Iterable, Sequence

from suite.figures import Figure
from suite.results import Ratio, Results

ABSENT = "–"
LOSS = "▼"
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


def parsed(text: str) -> float | None:
    """The value that `number` showed."""
    return None if text == ABSENT else float(text.replace(",", ""))


def ratio(found: Ratio | None) -> str:
    """With its margin, if it has one."""
    if found is None:
        return ABSENT
    shown = number(found.value)
    decimals = len(shown.partition(".")[2])
    return shown if found.margin is None else f"{shown} ± {found.margin:.{decimals}f}"


def marked(text: str, ours: float | None, alternatives: Iterable[float | None], more_is_better: bool | None) -> str:
    """The rule of every table: the text of our figure is marked as a loss if an alternative's figure is better."""
    is_loss = any(_beats(theirs, ours, more_is_better) for theirs in alternatives)
    return f"{LOSS} {text}" if is_loss else text


def cell(results: Results, figure: Figure, contender: str, alternatives: Iterable[str] = ()) -> str:
    """A contender's figure. Only our own setups have `alternatives`."""
    value = results.value(contender, figure.name)
    others = [results.value(alternative, figure.name) for alternative in alternatives]
    return marked(measured(value), value, others, figure.more_is_better)


def cells(results: Results, figure: Figure, contenders: Sequence[str], ours: str) -> list[str]:
    """A row in which all others are alternatives to `ours`."""
    return [cell(results, figure, contender, contenders if contender == ours else ()) for contender in contenders]


def _beats(theirs: float | None, ours: float | None, more_is_better: bool | None) -> bool:
    if ours is None or theirs is None or more_is_better is None:
        return False
    more, less = (theirs, ours) if more_is_better else (ours, theirs)
    return more > max(less, 0) and number(more) != number(less)
