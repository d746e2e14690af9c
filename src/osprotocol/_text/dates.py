"""Parses dates, times and time zones as people type them into forms, and returns them in ISO 8601. Pure.

Input that has two meanings, such as ``3/4/2030``, raises `AmbiguousError` instead of being guessed. The only hint about
a person's locale is their decimal mark (see `numbers.py`). The messages of the errors are shown to that person.
"""

from __future__ import annotations

import re
from contextlib import suppress
from datetime import UTC, date, datetime, time, timedelta
from typing import Final

from pydantic_core import to_jsonable_python

from osprotocol._foundation.durations import read_duration
from osprotocol._lifecycle.ticks import zone_named
from osprotocol._text.numbers import AmbiguousError, DecimalMark, plain_digits
from osprotocol.errors import InvalidOptionError

_MONTHS: Final = (
    "january", "february", "march", "april", "may", "june", "july", "august", "september", "october", "november",
    "december",
)  # fmt: skip
_YEAR_FIRST: Final = re.compile(r"(\d{4})([-./]) ?(\d\d?)\2 ?(\d\d?)\.?")
"""``2030-12-31`` or ``2030. 12. 31.``. The groups are the year, separator, month and day."""
_YEAR_LAST: Final = re.compile(r"(\d\d?)([-./]) ?(\d\d?)\2 ?(\d{4})")
"""``31.12.2030`` or ``12/31/2030``. The groups are a number, the separator, a number and the year."""
_NAMED_MONTH: Final = re.compile(r"(?:(\d\d?)\.?[ -]([a-z]{3,9})\.?|([a-z]{3,9})\.? (\d\d?)),?[ -](\d{4})")
"""``31 dec 2030`` (groups 1 and 2) or ``december 31, 2030`` (groups 3 and 4). Group 5 is the year."""
_ZONE: Final = r"z|utc|gmt|(?:utc|gmt)? ?[+\u2212-]\d\d?(?::?\d\d)?"
_OFFSET: Final = re.compile(r"(?:utc|gmt)? ?([+\u2212-])([01]?\d|2[0-3])(?::?([0-5]\d))?")
"""``+02:00`` or ``utc-5``. The groups are the sign, hours and minutes."""
_CLOCK: Final = r"(\d\d?)(?:[:.h](\d\d)(?:[:.](\d\d)(?:[.,](\d{1,9}))?)?|h|(?= ?[ap]))(?: ?([ap])\.?m\.?)?"
"""``18:30``, ``18h`` or ``6 pm``. The groups are the hour, minute, second, fraction, and "a" or "p"."""
_TIME: Final = re.compile(rf"{_CLOCK} ?({_ZONE})?")
"""`_CLOCK`, with an optional zone as group 6."""
_DATE_AND_TIME: Final = re.compile(
    r"(?P<day>.{6,20}?[\d.])(?:t|,? (?:at )?)"
    rf"(?P<clock>{_CLOCK}) ?(?P<zone>{_ZONE}|[a-z_]+/[\w/+-]+)?",
    re.IGNORECASE,
)


def compact_date(text: str) -> str | None:
    """Return the date that eight digits form, as in ``20301231``; None if they form none."""
    digits = plain_digits(text)
    with suppress(ValueError):
        if re.fullmatch("[0-9]{8}", digits):
            return date.fromisoformat(digits).isoformat()
    return None


def iso_duration(text: str) -> str | None:
    """Convert a typed duration, such as ``1h 30m`` or a number of seconds, to ISO 8601.

    Return None if the text is not a duration, or is already in ISO 8601.
    """
    seconds = read_duration(plain_digits(text), is_bare_allowed=True)
    if seconds is None or seconds >= timedelta.max.total_seconds() or re.fullmatch("P[0-9.A-Z]+", text):
        return None
    return str(to_jsonable_python(timedelta(seconds=seconds)))


def parse_date(text: str, decimal_mark: DecimalMark) -> str:
    """Parse a typed date. With a decimal comma, ``3.4.2030`` has the day first; otherwise it is ambiguous.

    Raises:
        AmbiguousError: day and month could be either way round.
        ValueError: it is not a date.
    """
    text = compact_date(text) or plain_digits(text).lower()
    # Each possible reading, as (year, month, day). The text is ambiguous if more than one is a real date.
    candidates: list[tuple[int, int, int]] = []
    if match := _YEAR_FIRST.fullmatch(text):
        candidates = [(int(match[1]), int(match[3]), int(match[4]))]
    elif match := _YEAR_LAST.fullmatch(text):
        first, second, year = int(match[1]), int(match[3]), int(match[4])
        is_day_first = match[2] == "." and decimal_mark == ","
        candidates = [(year, second, first)] if is_day_first else [(year, second, first), (year, first, second)]
    elif match := _NAMED_MONTH.fullmatch(text):
        months = (number for number, name in enumerate(_MONTHS, 1) if name.startswith(match[2] or match[3]))
        candidates = [(int(match[5]), month, int(match[1] or match[4])) for month in months]
    valid_dates: list[date] = []
    for candidate in dict.fromkeys(candidates):
        with suppress(ValueError):
            valid_dates.append(date(*candidate))
    if len(valid_dates) > 1:
        choices = " or ".join(f"{day} for {day.day} {_MONTHS[day.month - 1].title()}" for day in valid_dates)
        raise AmbiguousError(f"{text} can be read in two ways; type {choices}")
    if not valid_dates:
        raise ValueError("must be a date, for example 2030-12-31")
    return valid_dates[0].isoformat()


def parse_time(text: str) -> str:
    """Parse a typed time of day, such as ``18:30``, ``18.30`` or ``6:30 pm``, keeping its offset if it has one.

    Raises:
        ValueError: it is not a time.
    """
    match = _TIME.fullmatch(plain_digits(text).lower())
    with suppress(ValueError):
        if match is not None:
            hour, minute, second = (int(part or 0) for part in match.group(1, 2, 3))
            if match[5]:
                # An hour outside 1 to 12 becomes -1, so that `time` raises.
                hour = hour % 12 + 12 * (match[5] == "p") if 1 <= hour <= 12 else -1
            fraction = f".{match[4]}" if match[4] else ""
            return f"{time(hour, minute, second)}{fraction}{_offset(match[6] or '')}"
    raise ValueError("must be a time, for example 18:30")


def parse_datetime(text: str, decimal_mark: DecimalMark, zone: str = "") -> str:
    """Parse a typed date and time.

    Args:
        text: the date, the time, and optionally a time zone.
        decimal_mark: the decimal mark of the person who typed the text.
        zone: the default time zone: ``UTC``, an offset, or a name such as ``Europe/Berlin``. Empty for none.

    Raises:
        AmbiguousError: the date has two meanings, or the time occurs twice in the zone.
        ValueError: the text is not a date and time, the time does not exist, or the zone is not known.
    """
    match = _DATE_AND_TIME.fullmatch(plain_digits(text))
    if match is None:
        raise ValueError("must be a date and time, for example 2030-12-31 18:00")
    local = f"{parse_date(match['day'], decimal_mark)}T{parse_time(match['clock'])}"
    zone = match["zone"] or plain_digits(zone)
    return local + (_offset_in(zone, datetime.fromisoformat(local)) if "/" in zone else _offset(zone))


def _offset(zone: str) -> str:
    """Return a typed offset as ``Z`` or in the form ``+02:00``; "" for ""."""
    if zone.lower() in ("", "z", "utc", "gmt"):
        return zone and "Z"
    match = _OFFSET.fullmatch(zone.lower())
    if match is None:
        raise ValueError("the time zone must be UTC, an offset such as +02:00, or a name such as Europe/Berlin")
    return f"{'+' if match[1] == '+' else '-'}{match[2]:0>2}:{match[3] or '00'}"


def _offset_in(zone_name: str, local: datetime) -> str:
    """Return the offset of a named zone at a local time. Raise if a clock change skips or repeats that time."""
    try:
        zone = zone_named(zone_name)
        first, second = (local.replace(tzinfo=zone, fold=fold) for fold in (0, 1))
        # A time that the clocks skip does not survive a round trip through UTC.
        exists = first.astimezone(UTC).astimezone(zone).replace(tzinfo=None) == local
    except (InvalidOptionError, ValueError, OverflowError):
        raise ValueError(f"the time zone {zone_name[:60]} is not known; use a name such as Europe/Berlin") from None
    if not exists:
        raise ValueError(f"{local:%H:%M} does not exist on that day in {zone_name}, because the clocks change")
    offsets = [_offset(f"{moment:%z}"[:5]) for moment in (first, second)]
    if offsets[0] != offsets[1]:
        raise AmbiguousError(f"{local:%H:%M} occurs twice on that day in {zone_name}; use {' or '.join(offsets)}")
    return offsets[0]
