"""Parses dates, times and time zones as people type them into forms, and returns them in ISO 8601. Pure.

Input that has two meanings, such as ``3/4/2030``, raises `AmbiguousError` instead of being guessed. The only hint about
a person's locale is their decimal mark (see `numbers.py`). The messages of the errors are shown to that person.

All input first goes through `plain_digits`, which makes digits ASCII, collapses whitespace and drops invisible marks.
"""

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
_YEAR_FIRST: Final = re.compile(
    r"(?P<year>\d{4})(?P<separator>[-./]) ?(?P<month>\d\d?)(?P=separator) ?(?P<day>\d\d?)\.?"
)
"""``2030-12-31`` or ``2030. 12. 31.``."""
_YEAR_LAST: Final = re.compile(
    r"(?P<first>\d\d?)(?P<separator>[-./]) ?(?P<second>\d\d?)(?P=separator) ?(?P<year>\d{4})"
)
"""``31.12.2030`` or ``12/31/2030``."""
_DAY_THEN_MONTH_NAME: Final = re.compile(r"(?P<day>\d\d?)\.?[ -](?P<month>[a-z]{3,9})\.?,?[ -](?P<year>\d{4})")
"""``31 dec 2030``."""
_MONTH_NAME_THEN_DAY: Final = re.compile(r"(?P<month>[a-z]{3,9})\.? (?P<day>\d\d?),?[ -](?P<year>\d{4})")
"""``december 31, 2030``."""
_ZONE: Final = r"z|utc|gmt|(?:utc|gmt)? ?[+\u2212-]\d\d?(?::?\d\d)?"
"""``utc``, or anything that looks like an offset. `_OFFSET` checks its range. U+2212 is the minus sign."""
_OFFSET: Final = re.compile(r"(?:utc|gmt)? ?(?P<sign>[+\u2212-])(?P<hours>[01]?\d|2[0-3])(?::?(?P<minutes>[0-5]\d))?")
"""``+02:00`` or ``utc-5``."""
_CLOCK: Final = (
    r"(?P<hour>\d\d?)"
    r"(?:"
    r"[:.h](?P<minute>\d\d)(?:[:.](?P<second>\d\d)(?:[.,](?P<fraction>\d{1,9}))?)?"  # 18:30 or 18:30:15.5
    r"|h"  # 18h
    r"|(?= ?[ap])"  # only the hour, as in 6 pm
    r")"
    r"(?: ?(?P<am_or_pm>[ap])\.?m\.?)?"
)
"""A time of day without a zone. A bare hour needs ``h``, ``am`` or ``pm`` after it."""
_TIME: Final = re.compile(rf"{_CLOCK} ?(?P<zone>{_ZONE})?")
_DATE_AND_TIME: Final = re.compile(
    r"(?P<day>.{6,20}?[\d.])(?:t|,? (?:at )?)"
    rf"(?P<clock>{_CLOCK}) ?(?P<zone>{_ZONE}|[a-z_]+/[\w/+-]+)?",
    re.IGNORECASE,
)
"""``2030-12-31T18:00Z`` or ``31 dec 2030 at 6 pm Europe/Berlin``. `parse_date` checks the group ``day``."""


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
    # `is_bare_allowed` accepts a number without a unit, as seconds.
    seconds = read_duration(plain_digits(text), is_bare_allowed=True)
    if seconds is None or seconds >= timedelta.max.total_seconds() or re.fullmatch("P[0-9.A-Z]+", text):
        return None
    # Pydantic writes a timedelta in ISO 8601, such as ``PT1H30M``.
    return str(to_jsonable_python(timedelta(seconds=seconds)))


def parse_date(text: str, decimal_mark: DecimalMark) -> str:
    """Parse a typed date. With a decimal comma, ``3.4.2030`` has the day first; otherwise it is ambiguous.

    Raises:
        AmbiguousError: day and month could be either way round.
        ValueError: it is not a date.
    """
    text = compact_date(text) or plain_digits(text).lower()
    valid_dates: list[date] = []
    for candidate in dict.fromkeys(_possible_dates(text, decimal_mark)):  # 3/3/2030 has the same reading twice
        with suppress(ValueError):
            valid_dates.append(date(*candidate))
    if len(valid_dates) > 1:
        choices = " or ".join(f"{day} for {day.day} {_MONTHS[day.month - 1].title()}" for day in valid_dates)
        raise AmbiguousError(f"{text} can be read in two ways; type {choices}")
    if not valid_dates:
        raise ValueError("must be a date, for example 2030-12-31")
    return valid_dates[0].isoformat()


def _possible_dates(text: str, decimal_mark: DecimalMark) -> list[tuple[int, int, int]]:
    """Return each possible reading of a lowercase text as (year, month, day), whether or not that date exists."""
    if match := _YEAR_FIRST.fullmatch(text):
        return [(int(match["year"]), int(match["month"]), int(match["day"]))]
    if match := _YEAR_LAST.fullmatch(text):
        first, second, year = map(int, match.group("first", "second", "year"))
        day_first = (year, second, first)
        month_first = (year, first, second)
        if match["separator"] == "." and decimal_mark == ",":
            return [day_first]
        return [day_first, month_first]
    if match := _DAY_THEN_MONTH_NAME.fullmatch(text) or _MONTH_NAME_THEN_DAY.fullmatch(text):
        # Three or more letters of the English name suffice.
        months = [number for number, name in enumerate(_MONTHS, start=1) if name.startswith(match["month"])]
        return [(int(match["year"]), month, int(match["day"])) for month in months]
    return []


def parse_time(text: str) -> str:
    """Parse a typed time of day, such as ``18:30``, ``18.30`` or ``6:30 pm``, keeping its offset if it has one.

    Raises:
        ValueError: it is not a time.
    """
    match = _TIME.fullmatch(plain_digits(text).lower())
    # An hour, minute or offset out of range ends in the general error below.
    with suppress(ValueError):
        if match is not None:
            hour, minute, second = (int(part or 0) for part in match.group("hour", "minute", "second"))
            if match["am_or_pm"]:
                hour = _hour_of_day(hour, is_pm=match["am_or_pm"] == "p")
            fraction = f".{match['fraction']}" if match["fraction"] else ""
            return f"{time(hour, minute, second)}{fraction}{_offset(match['zone'] or '')}"
    raise ValueError("must be a time, for example 18:30")


def _hour_of_day(hour: int, *, is_pm: bool) -> int:
    """Convert an hour of the 12-hour clock, on which 12 am is 0 and 12 pm is 12. Raise `ValueError` if it is none."""
    if not 1 <= hour <= 12:
        raise ValueError(hour)
    return hour % 12 + (12 if is_pm else 0)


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
    local_text = f"{parse_date(match['day'], decimal_mark)}T{parse_time(match['clock'])}"
    zone = match["zone"] or plain_digits(zone)
    if "/" in zone:  # a name such as Europe/Berlin
        return local_text + _offset_in(zone, datetime.fromisoformat(local_text))
    return local_text + _offset(zone)


def _offset(zone: str) -> str:
    """Return a typed offset as ``Z`` or in the form ``+02:00``; "" for ""."""
    if not zone:
        return ""
    if zone.lower() in ("z", "utc", "gmt"):
        return "Z"
    match = _OFFSET.fullmatch(zone.lower())
    if match is None:
        raise ValueError("the time zone must be UTC, an offset such as +02:00, or a name such as Europe/Berlin")
    sign = "+" if match["sign"] == "+" else "-"
    return f"{sign}{match['hours']:0>2}:{match['minutes'] or '00'}"


def _offset_in(zone_name: str, local: datetime) -> str:
    """Return the offset of a named zone at a local time. Raise if a clock change skips or repeats that time."""
    try:
        zone = zone_named(zone_name)
        # If the clocks repeat this time, `fold` selects its first or its second occurrence.
        first, second = (local.replace(tzinfo=zone, fold=fold) for fold in (0, 1))
        # A time that the clocks skip does not survive a round trip through UTC.
        exists = first.astimezone(UTC).astimezone(zone).replace(tzinfo=None) == local
    except InvalidOptionError, ValueError, OverflowError:
        raise ValueError(f"the time zone {zone_name[:60]} is not known; use a name such as Europe/Berlin") from None
    if not exists:
        raise ValueError(f"{local:%H:%M} does not exist on that day in {zone_name}, because the clocks change")
    # Keep ``+HHMM``, without the seconds that some historical offsets have.
    offsets = [_offset(f"{moment:%z}"[:5]) for moment in (first, second)]
    if offsets[0] != offsets[1]:
        raise AmbiguousError(f"{local:%H:%M} occurs twice on that day in {zone_name}; use {' or '.join(offsets)}")
    return offsets[0]
