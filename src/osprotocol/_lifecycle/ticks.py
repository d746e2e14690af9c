"""When a schedule's rule is due."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, datetime, timedelta, tzinfo
from functools import cache, lru_cache
from itertools import islice, takewhile
from typing import NamedTuple
from zoneinfo import ZoneInfo, available_timezones

from osprotocol._foundation import limits
from osprotocol._foundation.clock import US_PER_S, from_datetime, to_datetime
from osprotocol._foundation.durations import read_duration
from osprotocol._lifecycle.cron import plain_fields
from osprotocol.errors import InvalidOptionError

_NAMED = {
    "@hourly": "0 * * * *",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@weekly": "0 0 * * 0",
    "@monthly": "0 0 1 * *",
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
}
_EVERY = "every "
_FIELDS = 5
_LOOK_BACK_US = 60 * US_PER_S


class Rule(NamedTuple):
    """A rule with what it counts by.

    Attributes:
        text: five cron fields, ``@daily`` and its like, or ``every N`` with a number of seconds.
        zone: IANA name of the time zone of the fields.
        since: the instant from which ``every`` counts.
    """

    text: str
    zone: str
    since: int

    def after(self, instant: int) -> Iterator[int]:
        """Every instant after the given one at which it is due."""
        if self.text.startswith(_EVERY):
            length = int(self.text.removeprefix(_EVERY)) * US_PER_S
            tick = self.since + max(0, (instant - self.since) // length + 1) * length
            while True:
                yield tick
                tick += length
        from cronsim import CronSim  # only a process that has schedules pays for it

        last = instant
        for moment in CronSim(_NAMED.get(self.text, self.text), to_datetime(instant).astimezone(zone_named(self.zone))):
            tick = from_datetime(moment)
            if tick > last:  # where an hour comes twice, it may name what is past
                yield tick
                last = tick

    def next(self, instant: int) -> int | None:
        """The first time after an instant; None if there is none."""
        return next(self.after(instant), None)

    def newest(self, after: int, until: int) -> int | None:
        """The last time between two instants; None if there is none."""
        back = _LOOK_BACK_US
        while True:
            start = max(after, until - back)
            found = list(takewhile(lambda tick: tick <= until, self.after(start)))
            if found or start == after:
                return found[-1] if found else None
            back *= 2

    def passed(self, after: int, before: int, most: int) -> int:
        """How often it is due between two instants, neither of them included, as far as `most`."""
        return sum(1 for _ in islice(takewhile(lambda tick: tick < before, self.after(after)), most))


@lru_cache(maxsize=64)
def zone_named(name: str) -> ZoneInfo:
    """The time zone of a name, in any letter case.

    Raises:
        InvalidOptionError: this machine does not know it.
    """
    try:
        # Not only after a failure: macOS finds "europe/berlin", and the workers of a schedule may be on Linux.
        return ZoneInfo(name if name == "UTC" else _zone_by_lower_name().get(name.strip().lower(), name))
    except (KeyError, ValueError, OSError):
        advice = "use a name such as 'Europe/Berlin', or upgrade the package tzdata"
        raise InvalidOptionError("zone", f"{name!r} is not a time zone; {advice}") from None


@cache
def _zone_by_lower_name() -> dict[str, str]:
    return {name.lower(): name for name in available_timezones()} | {"z": "UTC"}


def zone_for_display(name: str) -> tzinfo:
    """The time zone in which to show a schedule's ticks: its own, or UTC on a machine that does not know it."""
    try:
        return zone_named(name)
    except InvalidOptionError:
        return UTC


def rule_text(rule: str | timedelta) -> str:
    """A rule as it is stored: an interval is ``every N``.

    Raises:
        InvalidOptionError: an interval is not whole seconds.
    """
    if not isinstance(rule, timedelta):
        return rule
    if rule < timedelta(seconds=1) or rule % timedelta(seconds=1):
        raise InvalidOptionError("rule", f"must be a whole number of seconds, at least 1, not {rule}")
    return f"{_EVERY}{rule // timedelta(seconds=1)}"


def _plain_rule(text: str) -> str:
    """A rule in the spelling that is stored, which the workers of earlier releases read too."""
    word, _, rest = text.partition(" ")
    if word.lower() not in ("every", "@every"):
        return text.lower() if text.startswith("@") else plain_fields(text)
    if rest.isascii() and rest.isdigit():
        return _EVERY + rest
    seconds = read_duration(rest)
    if seconds is None or seconds * 1_000 > limits.DURATION_MS:
        raise InvalidOptionError("rule", f"{text!r} is not an interval such as 'every 30m', nor five cron fields")
    return rule_text(timedelta(seconds=seconds))


def check_rule(text: str, zone: str, now: int) -> Rule:
    """A rule that will be due some time.

    Raises:
        InvalidOptionError: it is none, its time zone is unknown, or it is never due.
    """
    from cronsim import CronSimError

    zone = zone_named(zone).key
    text = _plain_rule(" ".join(str(text).split()))
    if text.startswith(_EVERY) and text.removeprefix(_EVERY).isascii() and text.removeprefix(_EVERY).isdigit():
        if not int(text.removeprefix(_EVERY)):
            raise InvalidOptionError("rule", "the shortest rule is 'every 1', once a second")
        return Rule(text, zone, now)
    fields = len(_NAMED.get(text, text).split())
    if fields == _FIELDS + 1:
        raise InvalidOptionError(
            "rule", f"{text!r} has six fields, but cron rules have five; for seconds, use a timedelta or 'every 30'"
        )
    rule = Rule(text, zone, now)
    try:
        if fields == _FIELDS and rule.next(now) is not None:
            return rule
    except CronSimError as error:
        raise InvalidOptionError("rule", f"{text!r} is not a cron rule: {error}") from None
    problem = "never matches a date" if fields == _FIELDS else "must have five cron fields, such as '0 9 * * MON-FRI'"
    raise InvalidOptionError("rule", f"{text!r} {problem}")


def ticks_between(rule: Rule, start: datetime, end: datetime) -> Iterator[int]:
    """Every time from one moment to another, both included."""
    until = from_datetime(end)
    return takewhile(lambda tick: tick <= until, rule.after(from_datetime(start) - 1))
