"""Reads durations as people type them: ``2H``, ``5min``, ``1h 30m``, ``1.5 days``, ``1w``, ``PT2H``."""

from __future__ import annotations

import re
from typing import Final

_SECONDS_BY_UNIT: Final[dict[str, float]] = {
    **dict.fromkeys(("ms", "msec", "msecs", "millisecond", "milliseconds"), 0.001),
    **dict.fromkeys(("s", "sec", "secs", "second", "seconds"), 1),
    **dict.fromkeys(("m", "min", "mins", "minute", "minutes"), 60),
    **dict.fromkeys(("h", "hr", "hrs", "hour", "hours"), 3_600),
    **dict.fromkeys(("d", "day", "days"), 86_400),
    **dict.fromkeys(("w", "wk", "wks", "week", "weeks"), 604_800),
}
_NUMBER: Final = r"\d+(?:\.\d+|,\d\d?)?"
"""Not ``1,500``, which has two meanings."""
_PART: Final = rf"({_NUMBER})\s*([a-z]+)"
_PARTS: Final = rf"{_PART}(?:,?\s*{_PART})*"
_ISO: Final = rf"p(?:{_NUMBER}w)?(?:{_NUMBER}d)?(?:t(?=\d)(?:{_NUMBER}h)?(?:{_NUMBER}m)?(?:{_NUMBER}s)?)?"
_LONGEST: Final = 1_000


def read_duration(text: str, *, is_bare_allowed: bool = False) -> float | None:
    """Return the seconds of a duration; None if the text is none. A bare number is seconds, if it is allowed.

    Months and years have no fixed length, so they are not durations. Nor is ``3M``, which may mean months.
    """
    lower = text.strip().lower()
    if len(lower) > _LONGEST:
        return None
    if is_bare_allowed and re.fullmatch(r"\d+(?:\.\d+)?", lower):
        return float(lower)
    if re.fullmatch(_ISO, lower):
        lower = lower[1:].replace("t", "")
    elif re.search(r"M(?![A-Za-z])", text) and not re.search(r"\d\s*[hs]", lower):
        return None
    parts = re.findall(_PART, lower)
    if not re.fullmatch(_PARTS, lower) or any(unit not in _SECONDS_BY_UNIT for _, unit in parts):
        return None
    return sum(float(number.replace(",", ".")) * _SECONDS_BY_UNIT[unit] for number, unit in parts)
