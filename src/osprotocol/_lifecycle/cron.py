"""Rewrites cron fields from the spellings of other schedulers into the plain form that is stored.

A cron *rule* has five *fields*. A field is a comma-separated list of *terms*, such as ``1-5`` or ``*/15``, where 15 is
the *step*.

A stored rule has one spelling, so `plain_fields` rewrites `?` and ranges that wrap around before a schedule is saved.
`oversized_step` words the error for a common mistake. `ticks.py` evaluates the rules.
"""

import re
from typing import Final, NamedTuple


class _Field(NamedTuple):
    """One of the five fields of a cron rule.

    Attributes:
        unit: the suffix for an interval in this unit, as in ``every 90m``; empty if there is none.
        period: the period in which the field goes through all its values, for messages.
        names: the words that may stand for the values, in the same order.
    """

    name: str
    values: range
    unit: str
    period: str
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
    """Return a rule with ``?`` as ``*``, and each range that wraps around, such as ``SAT-SUN``, as a list.

    A text that does not have five fields is returned unchanged.
    """
    parts = text.split()
    if len(parts) != len(_FIELDS):
        return text
    return " ".join(_plain_field(part, field) for part, field in zip(parts, _FIELDS, strict=True))


def _plain_field(text: str, field: _Field) -> str:
    """Return the plain form of one field, which is a comma-separated list of terms."""
    if text == "?":
        return "*"
    return ",".join(_unwrapped(term, field) for term in text.split(","))


def _unwrapped(term: str, field: _Field) -> str:
    """Expand a term that wraps around into a list, such as ``22,23,0,1`` for the hours ``22-1``.

    Any other term, including an invalid one, is returned unchanged.
    """
    range_match = re.fullmatch(r"(\w{1,3})-(\w{1,3})(?:/([1-9][0-9]?))?", term.upper())  # FIRST-LAST or FIRST-LAST/STEP
    if range_match is None:
        return term
    first_word, last_word, step = range_match.groups()
    # Months differ in length, so a range of days that wraps around and has a step is ambiguous.
    if field.name == "day" and step:
        return term
    first, last = _value(first_word, field), _value(last_word, field)
    if first is None or last is None or first <= last:
        return term
    # For the weekdays ``7-2``, the first range is empty, and the second supplies Sunday as 0.
    all_values = [*range(first, field.values.stop), *range(field.values.start, last + 1)]
    values = all_values[:: int(step or 1)]
    if first_word in field.names:
        return ",".join(field.names[value - field.values.start] for value in values)
    return ",".join(map(str, values))


def _value(word: str, field: _Field) -> int | None:
    """Return the number that a name or digits stand for in a field; None if invalid. Sunday may also be 7."""
    if word in field.names:
        return field.values[field.names.index(word)]
    number = int(word) if word.isascii() and word.isdigit() else None
    return number if number in field.values or (field.name, number) == ("weekday", 7) else None


def oversized_step(text: str) -> str | None:
    """Return the problem if a step is longer than its field, as in ``*/90 * * * *``; otherwise None."""
    for part, field in zip(text.split(), _FIELDS, strict=False):
        for step in re.findall(r"/([0-9]{1,9})", part):
            if int(step) > len(field.values):
                advice = f"; for an interval, use the rule 'every {step}{field.unit}'" if field.unit else ""
                return f"{part} matches only one {field.name} {field.period}, not every {step} {field.name}s{advice}"
    return None
