"""Translates the datetimes that a user's test passes in to the clock by which the engine stores times.

There are two cases in which the two differ:

- Under freezegun or time-machine, the user's code sees a *frozen* time, while the engine stores the real time.
- Under the pytest fixture, the engine stores *virtual* time, while the application under test computes dates from the
  real ``datetime.now()``.

Either way, a translation keeps the distance from the present: "in one hour" stays in one hour. In all other cases,
times are unchanged. An *instant* is an integer of microseconds since 1970, and a *moment* is a datetime.

The functions test for the two cases with `_ahead_of_application` (the fixture) and `frozen_now` (a frozen time). Each
returns None if its case does not apply. The "real" in `real_instant` and `real_bound` means "on the engine's clock",
even if that is virtual.
"""

from datetime import UTC, datetime, timedelta

from osprotocol._foundation.clock import US_PER_MS, US_PER_S, Clock, SystemClock, from_datetime, frozen_now, to_datetime

_IMPORTED_AT = SystemClock().now()
"""The real instant at which this module was imported, which stands for the start of the process."""
_EARLIEST = from_datetime(datetime.min.replace(tzinfo=UTC))
_LATEST = from_datetime(datetime.max.replace(tzinfo=UTC))
_STORED_WITHIN_US = 60 * US_PER_S
"""The margin around this process's lifetime within which `real_bound` may take a datetime for a stored time."""
_MONTH_US = 31 * 86_400 * US_PER_S
_JUST_NOW_US = US_PER_S
"""How far in the past an upper bound may be and still mean "until now"."""


def shown_now(clock: Clock) -> int:
    """Return the current instant as the user's code sees it."""
    frozen = frozen_now(clock)
    return clock.now() if frozen is None else frozen


def real_instant(moment: datetime, clock: Clock) -> int:
    """Return the instant on the engine's `clock` for a datetime from the user's code, such as a start time."""
    if (ahead_us := _ahead_of_application(moment, clock)) is not None:
        return clock.now() + ahead_us
    frozen = frozen_now(clock)
    return from_datetime(moment) if frozen is None else _shifted(moment, clock.now() - frozen)


def real_bound(moment: datetime, clock: Clock, *, is_lower: bool = False) -> datetime:
    """Translate a bound of a filter on stored times, such as ``started_after``, to the engine's `clock`.

    This is like `real_instant`, except that the bound may have been read from a run, in which case it needs no
    translation. `is_lower` is True for an "after" bound and False for a "before" bound. With the time frozen at noon on
    1 January 2020, and the engine's clock at 09:00 today:

        08:59 today        read from a run, so unchanged
        13:00 in 2020      10:00 today
        11:00 in 2020      08:00 today; as a lower bound, one hour before this module was imported
    """
    if moment.tzinfo is None:  # the caller rejects it
        return moment
    if (ahead_us := _ahead_of_application(moment, clock)) is not None:
        # Virtual time stands still, so "until now" has to include the virtual instant itself.
        is_until_now = not is_lower and -_JUST_NOW_US < ahead_us <= 0
        return to_datetime(clock.now() + (US_PER_MS if is_until_now else ahead_us))
    frozen_at = frozen_now(clock)
    if frozen_at is None:
        return moment
    instant = from_datetime(moment)
    now = clock.now()
    # Assume that the bound was read from a run if it is within this process's real lifetime, and nearer to the real
    # time than to the frozen time. A wrong guess makes the filter select another period.
    is_recent = _IMPORTED_AT - _STORED_WITHIN_US <= instant <= now + _STORED_WITHIN_US
    if is_recent and abs(instant - now) < abs(instant - frozen_at):
        return moment
    # If the frozen time does not tick (two readings are equal), then to the user everything in this process has
    # happened at the frozen instant. A lower bound up to that instant must therefore reach back to the import.
    includes_standstill = is_lower and instant <= frozen_at and frozen_now(clock) == frozen_at
    return to_datetime(_shifted(moment, (_IMPORTED_AT if includes_standstill else now) - frozen_at))


def for_server(moment: datetime | timedelta | None, clock: Clock) -> datetime | timedelta | None:
    """Return a start or expiry time in a form that means the same to a server, whether or not its time is frozen.

    Under a frozen time, a future datetime becomes a timedelta. A past one stays a datetime, because a duration must be
    positive.
    """
    if not isinstance(moment, datetime) or (frozen := frozen_now(clock)) is None:
        return moment
    ahead = moment - to_datetime(frozen)
    if ahead > timedelta():
        return ahead
    return min(moment, to_datetime(real_instant(moment, clock)))  # the earlier one is in the past on both clocks


def _ahead_of_application(moment: datetime, clock: Clock) -> int | None:
    """Return how many microseconds a real date is ahead of ``datetime.now()``, under the fixture's virtual clock.

    Returns None for any other clock, and for a date that seems to be in virtual time already. A date counts as real if
    it is within a month of the real time, and nearer to that than to the virtual time.
    """
    # The clocks in `testing/_guest_time.py` and `testing/_resting.py` have this attribute.
    if not getattr(clock, "takes_real_dates", False):
        return None
    instant, system_clock = from_datetime(moment), SystemClock()
    ahead_us = instant - shown_now(system_clock)
    is_real = abs(instant - system_clock.now()) <= _MONTH_US and abs(ahead_us) < abs(instant - clock.now())
    return ahead_us if is_real else None


def _shifted(moment: datetime, by_us: int) -> int:
    """Return the instant `by_us` after a datetime, clamped to the range that `datetime` can represent."""
    return min(max(from_datetime(moment) + by_us, _EARLIEST), _LATEST)
