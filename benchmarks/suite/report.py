"""Figures and the peers' wins, as Markdown."""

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
    digits = 0 if value == 0 else max(0, 2 - math.floor(math.log10(abs(value))))
    return f"{value:,.{min(digits, MOST_DIGITS)}f}"


def measured(value: float | None) -> str:
    """Only growth of memory can be negative: the process shrank, which is no cost per run."""
    return "no growth" if value is not None and value < 0 else number(value)


def table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Words in the first column, figures in the others."""
    lines = [head, ["---", *["--:"] * (len(head) - 1)], *rows]
    return "\n".join(f"| {' | '.join(line)} |" for line in lines)


def wins(results: Results, figures: Iterable[Figure], pairs: Sequence[tuple[str, str]]) -> str:
    """The rows in which a peer is ahead. Each pair is one of our set-ups and a peer that is compared with it."""
    rows = []
    for figure in figures:
        for ours, peer in pairs:
            our, their = results.median(ours, figure.name), results.median(peer, figure.name)
            if our is None or their is None or figure.more_is_better is None:
                continue
            more, less = (their, our) if figure.more_is_better else (our, their)
            if more > max(less, 0):
                rows.append([figure.label, peer, ours, f"{number(more / less)} ×" if less > 0 else ABSENT])
    return table(["Where a peer wins", "Peer", "Against", "By"], rows) if rows else "No peer wins a row."
