"""Cron fields as people and other schedulers write them, in the spelling that every release reads."""

from __future__ import annotations

import re
from typing import Final, NamedTuple


class _Field(NamedTuple):
    name: str
    values: range
    unit: str
    once: str
    names: tuple[str, ...] = ()


_MONTHS: Final = ("JAN", "FEB", "MAR", "APR", "MAY", "JUN", "JUL", "AUG", "SEP", "OCT", "NOV", "DEC")
_FIELDS: Final = (
    _Field("minute", range(60), "m", "an hour"),
    _Field("hour", range(24), "h", "a day"),
    _Field("day", range(1, 32), "d", "a month"),
    _Field("month", range(1, 13), "", "a year", _MONTHS),
    _Field("weekday", range(7), "d", "a week", ("SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT")),
)


def plain_fields(text: str) -> str:
    """Rewrite ``?`` as ``*``, and a range that wraps around, such as ``SAT-SUN`` or ``22-2``, as a list."""
    parts = text.split()
    if len(parts) != len(_FIELDS):
        return text
    return " ".join(
        "*" if part == "?" else ",".join(_unwrapped(term, field) for term in part.split(","))
        for part, field in zip(parts, _FIELDS, strict=True)
    )


def _unwrapped(term: str, field: _Field) -> str:
    found = re.fullmatch(r"(\w{1,3})-(\w{1,3})(?:/([1-9][0-9]?))?", term.upper())
    if found is None or (field.name == "day" and found[3]):  # after the end of a month, a step has no one meaning
        return term
    first, last = _value(found[1], field), _value(found[2], field)
    if first is None or last is None or first <= last:
        return term
    values = [*range(first, field.values.stop), *range(field.values.start, last + 1)][:: int(found[3] or 1)]
    has_names = found[1] in field.names
    return ",".join(field.names[value - field.values.start] if has_names else str(value) for value in values)


def _value(word: str, field: _Field) -> int | None:
    if word in field.names:
        return field.values[field.names.index(word)]
    number = int(word) if word.isascii() and word.isdigit() else None
    return number if number in field.values or (field.name, number) == ("weekday", 7) else None


def oversized_step(text: str) -> str | None:
    """Say what a rule really does if a step is longer than its field, as in ``*/90 * * * *``; else return None."""
    for part, field in zip(text.split(), _FIELDS, strict=False):
        for step in re.findall(r"/([0-9]{1,9})", part):
            if int(step) > len(field.values):
                advice = f"; for an interval, use the rule 'every {step}{field.unit}'" if field.unit else ""
                return f"{part} matches only one {field.name} {field.once}, not every {step} {field.name}s{advice}"
    return None
