"""Parse dates, times and time zones as people type them, and return them in ISO 8601. Pure."""

from __future__ import annotations

import re
from contextlib import suppress
from datetime import UTC, date, datetime, time, timedelta
from typing import Final

from pydantic_core import to_jsonable_python

from osprotocol._foundation.durations import read_duration
from osprotocol._lifecycle.ticks import zone_named
from osprotocol._text.numbers import AmbiguousError, Mark, plain_digits
from osprotocol.errors import InvalidOptionError

_MONTHS: Final = (
    "january", "february", "march", "april", "may", "june", "july", "august", "september", "october", "november",
    "december",
)  # fmt: skip
_YEAR_FIRST: Final = re.compile(r"(\d{4})([-./]) ?(\d\d?)\2 ?(\d\d?)\.?")
_YEAR_LAST: Final = re.compile(r"(\d\d?)([-./]) ?(\d\d?)\2 ?(\d{4})")
_NAMED: Final = re.compile(r"(?:(\d\d?)\.?[ -]([a-z]{3,9})\.?|([a-z]{3,9})\.? (\d\d?)),?[ -](\d{4})")
_ZONE: Final = r"z|utc|gmt|(?:utc|gmt)? ?[+\u2212-]\d\d?(?::?\d\d)?"
_OFFSET: Final = re.compile(r"(?:utc|gmt)? ?([+\u2212-])([01]?\d|2[0-3])(?::?([0-5]\d))?")
_CLOCK: Final = r"(\d\d?)(?:[:.h](\d\d)(?:[:.](\d\d)(?:[.,](\d{1,9}))?)?|h|(?= ?[ap]))(?: ?([ap])\.?m\.?)?"
_TIME: Final = re.compile(rf"{_CLOCK} ?({_ZONE})?")
_MOMENT: Final = re.compile(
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
    """Convert a typed duration, such as ``1h 30m`` or a number of seconds; None if it is none, or is ISO 8601."""
    seconds = read_duration(plain_digits(text), is_bare_allowed=True)
    if seconds is None or seconds >= timedelta.max.total_seconds() or re.fullmatch("P[0-9.A-Z]+", text):
        return None
    return str(to_jsonable_python(timedelta(seconds=seconds)))


def read_date(text: str, mark: Mark) -> str:
    """Parse a typed date. With a decimal comma, ``3.4.2030`` has the day first; otherwise it is ambiguous.

    Raises:
        AmbiguousError: day and month could be either way round.
        ValueError: it is not a date.
    """
    text = compact_date(text) or plain_digits(text).lower()
    candidates: list[tuple[int, int, int]] = []
    if found := _YEAR_FIRST.fullmatch(text):
        candidates = [(int(found[1]), int(found[3]), int(found[4]))]
    elif found := _YEAR_LAST.fullmatch(text):
        first, second, year = int(found[1]), int(found[3]), int(found[4])
        is_day_first = found[2] == "." and mark == ","
        candidates = [(year, second, first)] if is_day_first else [(year, second, first), (year, first, second)]
    elif found := _NAMED.fullmatch(text):
        months = (number for number, name in enumerate(_MONTHS, 1) if name.startswith(found[2] or found[3]))
        candidates = [(int(found[5]), month, int(found[1] or found[4])) for month in months]
    days: list[date] = []
    for candidate in dict.fromkeys(candidates):
        with suppress(ValueError):
            days.append(date(*candidate))
    if len(days) > 1:
        choices = " or ".join(f"{day} for {day.day} {_MONTHS[day.month - 1].title()}" for day in days)
        raise AmbiguousError(f"{text} can be read in two ways; type {choices}")
    if not days:
        raise ValueError("must be a date, for example 2030-12-31")
    return days[0].isoformat()


def read_time(text: str) -> str:
    """Parse a typed time of day, such as ``18:30``, ``18.30`` or ``6:30 pm``, keeping its offset if it has one.

    Raises:
        ValueError: it is not a time.
    """
    found = _TIME.fullmatch(plain_digits(text).lower())
    with suppress(ValueError):
        if found is not None:
            hour, minute, second = (int(part or 0) for part in found.group(1, 2, 3))
            if found[5]:
                hour = hour % 12 + 12 * (found[5] == "p") if 1 <= hour <= 12 else -1
            fraction = f".{found[4]}" if found[4] else ""
            return f"{time(hour, minute, second)}{fraction}{_offset(found[6] or '')}"
    raise ValueError("must be a time, for example 18:30")


def read_moment(text: str, mark: Mark, zone: str = "") -> str:
    """Parse a typed date and time.

    Args:
        text: the date, the time, and optionally a time zone.
        mark: the decimal mark of the person who typed it.
        zone: the default time zone: ``UTC``, an offset, or a name such as ``Europe/Berlin``. Empty for none.

    Raises:
        AmbiguousError: the date has two meanings, or the time occurs twice in the zone.
        ValueError: it is not a date and time, or the zone is not known.
    """
    found = _MOMENT.fullmatch(plain_digits(text))
    if found is None:
        raise ValueError("must be a date and time, for example 2030-12-31 18:00")
    local = f"{read_date(found['day'], mark)}T{read_time(found['clock'])}"
    zone = found["zone"] or plain_digits(zone)
    return local + (_offset_in(zone, datetime.fromisoformat(local)) if "/" in zone else _offset(zone))


def _offset(zone: str) -> str:
    if zone.lower() in ("", "z", "utc", "gmt"):
        return zone and "Z"
    found = _OFFSET.fullmatch(zone.lower())
    if found is None:
        raise ValueError("the time zone must be UTC, an offset such as +02:00, or a name such as Europe/Berlin")
    return f"{'+' if found[1] == '+' else '-'}{found[2]:0>2}:{found[3] or '00'}"


def _offset_in(name: str, local: datetime) -> str:
    try:
        zone = zone_named(name)
        first, second = (local.replace(tzinfo=zone, fold=fold) for fold in (0, 1))
        exists = first.astimezone(UTC).astimezone(zone).replace(tzinfo=None) == local
    except (InvalidOptionError, ValueError, OverflowError):
        raise ValueError(f"the time zone {name[:60]} is not known; use a name such as Europe/Berlin") from None
    if not exists:
        raise ValueError(f"{local:%H:%M} does not exist on that day in {name}, because the clocks change")
    offsets = [_offset(f"{moment:%z}"[:5]) for moment in (first, second)]
    if offsets[0] != offsets[1]:
        raise AmbiguousError(f"{local:%H:%M} occurs twice on that day in {name}; use {' or '.join(offsets)}")
    return offsets[0]
