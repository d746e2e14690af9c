"""Formats durations, counts and lists for people. Pure.

The console's `times.js` formats times in the browser by the same rules, so change both together.
"""

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Final

UNITS: Final = (("d", 86_400), ("h", 3_600), ("min", 60), ("s", 1))
"""The name and the length in seconds of each unit, the largest first."""
NEARLY: Final = 0.04
"""Rounding tolerance, as a fraction of a unit: a deadline just under three days away is "in 3 d"."""


def duration_parts(milliseconds: float) -> Sequence[tuple[str, str]]:
    """Return the two largest units of a duration as (number, unit): 420 ms, 2.4 s, or 3 h and 20 min."""
    # Each bound is where rounding would produce "1000 ms" or "10.0 s".
    if milliseconds < 999.5:
        return [(str(max(0, round(milliseconds))), "ms")]
    if milliseconds < 9_950:
        return [(f"{milliseconds / 1_000:.1f}", "s")]
    remaining_s = round(milliseconds / 1_000)
    parts: list[tuple[int, str]] = []
    for name, unit_s in UNITS:
        if remaining_s >= unit_s or parts:
            parts.append((remaining_s // unit_s, name))
            remaining_s %= unit_s
    return [(str(number), name) for number, name in parts[:2] if number]


def duration(length: timedelta | int | float | None) -> str:
    """Format a duration in its two largest units: ``420 ms``, ``2.4 s``, ``3 h 20 min``. A number is milliseconds."""
    if length is None:
        return ""
    milliseconds = length.total_seconds() * 1_000 if isinstance(length, timedelta) else float(length)
    return " ".join(f"{number} {unit}" for number, unit in duration_parts(milliseconds))


def rough(length: timedelta, nearly: float = 0.0) -> str:
    """Format a duration in its largest unit, such as ``3 h``, rounded down. See `NEARLY` for the tolerance."""
    seconds = max(0.0, length.total_seconds())
    for name, unit_s in UNITS:
        number = int(seconds / unit_s + nearly)
        if number:
            return f"{number} {name}"
    return "0 s"


def ago(moment: datetime | None, now: datetime) -> str:
    """Format an instant relative to now: ``just now``, ``3 min ago``, ``in 2 h``."""
    if moment is None:
        return ""
    length = now - moment
    if timedelta(seconds=-5) < length < timedelta(seconds=5):
        return "just now"
    return f"in {rough(-length, NEARLY)}" if length < timedelta(0) else f"{rough(length)} ago"


def count(number: int, singular: str, plural: str | None = None) -> str:
    """Format a number with its noun: ``1 run``, ``1,204 runs``."""
    plural = plural or f"{singular}s"
    return f"{number:,} {singular if number == 1 else plural}"


def listed(names: list[str] | tuple[str, ...], limit: int = 3) -> str:
    """Join names for a sentence: ``Ada, Ben and 4 more``."""
    if len(names) <= 1:
        return "".join(names)
    if len(names) <= limit:
        return f"{', '.join(names[:-1])} and {names[-1]}"
    return f"{', '.join(names[: limit - 1])} and {len(names) - limit + 1} more"


def share(part: int, whole: int) -> str:
    """Format a percentage. It is 0% or 100% only if that is exact, and 0% if `whole` is 0."""
    percent = 100 * part / whole if whole else 0
    if 0 < part < whole:
        return f"{min(99, max(1, round(percent)))}%"
    return f"{round(percent)}%"
