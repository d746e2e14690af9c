"""Validates the rule of a schedule, and computes its *ticks*: the instants at which it is due.

A rule is five cron fields, a name such as ``@daily``, or an interval, which is stored as ``every N`` with a number of
seconds. The library `cronsim` evaluates cron fields. Instants are microseconds since 1970.

`check_rule` turns what a user wrote into a `Rule`. `schedules.py` asks that `Rule` which ticks have passed.
"""

from collections.abc import Iterator
from datetime import UTC, datetime, timedelta, tzinfo
from functools import cache, lru_cache
from itertools import islice, takewhile
from typing import NamedTuple
from zoneinfo import ZoneInfo, available_timezones

lazy from cronsim import CronSim, CronSimError

from osprotocol._foundation import limits
from osprotocol._foundation.clock import US_PER_S, from_datetime, to_datetime
from osprotocol._foundation.durations import read_duration
from osprotocol._lifecycle.cron import oversized_step, plain_fields
from osprotocol.errors import InvalidOptionError

_CRON_BY_NAME = {
    "@hourly": "0 * * * *",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@weekly": "0 0 * * 0",
    "@monthly": "0 0 1 * *",
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
}
_EVERY = "every "
_CRON_FIELD_COUNT = 5
_LOOK_BACK_US = 60 * US_PER_S
"""The first window in which `Rule.last_tick` searches."""


class Rule(NamedTuple):
    """A schedule's rule, with what is needed to compute its ticks.

    Attributes:
        text: five cron fields, a name such as ``@daily``, or ``every N`` with a number of seconds.
        zone: the IANA name of the time zone in which cron fields are read.
        since: the instant from which ``every`` counts.
    """

    text: str
    zone: str
    since: int

    def ticks_after(self, instant: int) -> Iterator[int]:
        """Yield the ticks after an instant, in order. There is usually no end."""
        if self.text.startswith(_EVERY):
            interval_us = int(self.text.removeprefix(_EVERY)) * US_PER_S
            # The ticks are `since`, `since` plus one interval, and so on. Skip those up to the instant.
            skipped = max(0, (instant - self.since) // interval_us + 1)
            tick = self.since + skipped * interval_us
            while True:
                yield tick
                tick += interval_us
        previous_tick = instant
        fields = _CRON_BY_NAME.get(self.text, self.text)
        for moment in CronSim(fields, to_datetime(instant).astimezone(zone_named(self.zone))):
            tick = from_datetime(moment)
            if (
                tick > previous_tick
            ):  # When the clocks go back and an hour repeats, cronsim may return an instant in the past.
                yield tick
                previous_tick = tick

    def next_tick(self, instant: int) -> int | None:
        """Return the first tick after an instant; None if there is none."""
        return next(self.ticks_after(instant), None)

    def last_tick(self, after: int, until: int) -> int | None:
        """Return the last tick that is later than `after` and no later than `until`; None if there is none."""
        # Search backward in a window that doubles, so that a long gap does not require listing all its ticks.
        window_us = _LOOK_BACK_US
        while True:
            start = max(after, until - window_us)
            ticks = list(takewhile(lambda tick: tick <= until, self.ticks_after(start)))
            if ticks or start == after:
                return ticks[-1] if ticks else None
            window_us *= 2

    def count_ticks(self, after: int, before: int, limit: int) -> int:
        """Return the number of ticks strictly between two instants, counting no further than `limit`."""
        return sum(1 for _ in islice(takewhile(lambda tick: tick < before, self.ticks_after(after)), limit))


@lru_cache(maxsize=64)
def zone_named(name: str) -> ZoneInfo:
    """Return the time zone with a name, in any letter case.

    Raises:
        InvalidOptionError: this machine does not know the zone.
    """
    try:
        # Always look up the proper spelling, not only after a failure: macOS also finds "europe/berlin", but the
        # workers of a schedule may be on Linux.
        return ZoneInfo(name if name == "UTC" else _zone_by_lower_name().get(name.strip().lower(), name))
    except KeyError, ValueError, OSError:
        advice = "use a name such as 'Europe/Berlin', or upgrade the package tzdata"
        raise InvalidOptionError("zone", f"{name!r} is not a time zone; {advice}") from None


@cache
def _zone_by_lower_name() -> dict[str, str]:
    # "Z" is the name of UTC in ISO 8601.
    return {name.lower(): name for name in available_timezones()} | {"z": "UTC"}


def zone_for_display(name: str) -> tzinfo:
    """Return the time zone in which to show a schedule's ticks: its own, or UTC if this machine lacks that zone."""
    try:
        return zone_named(name)
    except InvalidOptionError:
        return UTC


def rule_text(rule: str | timedelta) -> str:
    """Return a rule as text: a timedelta becomes ``every N``, and a string is returned unchanged.

    Raises:
        InvalidOptionError: an interval is not a whole number of seconds, or is shorter than a second.
    """
    if not isinstance(rule, timedelta):
        return rule
    if rule < timedelta(seconds=1) or rule % timedelta(seconds=1):
        raise InvalidOptionError("rule", f"must be a whole number of seconds, at least 1, not {rule}")
    return f"{_EVERY}{rule // timedelta(seconds=1)}"


def _plain_rule(text: str) -> str:
    """Return a rule in its stored spelling: ``every 1800`` for ``@every 30m``."""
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
    """Validate a rule and its zone, and return them in their stored spelling. An interval counts from `now`.

    Raises:
        InvalidOptionError: the text is not a rule, has a step beyond its field, or is never due; or the time zone is
            unknown.
    """
    zone = zone_named(zone).key
    text = _plain_rule(" ".join(str(text).split()))
    seconds = text.removeprefix(_EVERY)
    if text.startswith(_EVERY) and seconds.isascii() and seconds.isdigit():
        if int(seconds) == 0:
            raise InvalidOptionError("rule", "the shortest rule is 'every 1', once a second")
        return Rule(text, zone, now)
    field_count = len(_CRON_BY_NAME.get(text, text).split())
    if field_count == _CRON_FIELD_COUNT + 1:
        raise InvalidOptionError(
            "rule", f"{text!r} has six fields, but cron rules have five; for seconds, use a timedelta or 'every 30'"
        )
    if field_count != _CRON_FIELD_COUNT:
        raise InvalidOptionError("rule", f"{text!r} must have five cron fields, such as '0 9 * * MON-FRI'")
    if problem := oversized_step(text):
        raise InvalidOptionError("rule", problem)
    rule = Rule(text, zone, now)
    try:
        first_tick = rule.next_tick(now)
    except CronSimError as error:
        raise InvalidOptionError("rule", f"{text!r} is not a cron rule: {error}") from None
    if first_tick is None:
        raise InvalidOptionError("rule", f"{text!r} never matches a date")
    return rule


def ticks_between(rule: Rule, start: datetime, end: datetime) -> Iterator[int]:
    """Return an iterator over the ticks from `start` to `end`, both included."""
    until = from_datetime(end)
    # Beginning one microsecond earlier includes a tick at `start` itself.
    return takewhile(lambda tick: tick <= until, rule.ticks_after(from_datetime(start) - 1))
