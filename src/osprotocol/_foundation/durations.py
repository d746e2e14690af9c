"""Parses durations as people type them: ``2H``, ``5min``, ``1h 30m``, ``1.5 days``, ``1w``, ``PT2H``."""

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
"""A number with a decimal point or comma. ``1,500`` does not match, because it could mean 1.5 or 1500."""
_PART: Final = rf"({_NUMBER})\s*([a-z]+)"
"""A number and its unit, such as ``30 min``."""
_PARTS: Final = rf"{_PART}(?:,?\s*{_PART})*"
_ISO: Final = rf"p(?:{_NUMBER}w)?(?:{_NUMBER}d)?(?:t(?=\d)(?:{_NUMBER}h)?(?:{_NUMBER}m)?(?:{_NUMBER}s)?)?"
"""An ISO 8601 duration in lower case, without years or months, such as ``p1dt2h``."""
_MAX_CHARACTERS: Final = 1_000


def read_duration(text: str, *, is_bare_allowed: bool = False) -> float | None:
    """Return a duration in seconds, or None if the text is not a duration.

    With `is_bare_allowed`, a number without a unit means seconds. Months and years are not accepted, because they have
    no fixed length.
    """
    lower = text.strip().lower()
    if len(lower) > _MAX_CHARACTERS:
        return None
    if is_bare_allowed and re.fullmatch(r"\d+(?:\.\d+)?", lower):
        return float(lower)
    if re.fullmatch(_ISO, lower):
        # Reduce "p1dt2h" to "1d2h", which is parsed like any other duration below.
        lower = lower[1:].replace("t", "")
    elif re.search(r"M(?![A-Za-z])", text) and not re.search(r"\d\s*[hs]", lower):
        # "3M" may mean months. Beside hours or seconds, as in "1H 30M", it can only mean minutes.
        return None
    parts = re.findall(_PART, lower)
    if not re.fullmatch(_PARTS, lower) or any(unit not in _SECONDS_BY_UNIT for _, unit in parts):
        return None
    return sum(float(number.replace(",", ".")) * _SECONDS_BY_UNIT[unit] for number, unit in parts)
