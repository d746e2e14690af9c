"""Translates between the time that freezegun or time-machine shows the user's code, and the real time that is stored.

For an application under the pytest fixture, it translates real dates to the virtual time that is stored there. In all
other cases, every function returns its time unchanged.
"""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

from osprotocol._foundation.clock import US_PER_MS, US_PER_S, Clock, SystemClock, from_datetime, frozen_now, to_datetime

_IMPORTED_AT = SystemClock().now()
_EARLIEST = from_datetime(datetime.min.replace(tzinfo=UTC))
_LATEST = from_datetime(datetime.max.replace(tzinfo=UTC))
_STORED_WITHIN_US = 60 * US_PER_S
_MONTH_US = 31 * 86_400 * US_PER_S
_JUST_NOW_US = US_PER_S


def shown_now(clock: Clock) -> int:
    """Return the current instant as the user's code sees it."""
    frozen = frozen_now(clock)
    return clock.now() if frozen is None else frozen


def real_instant(moment: datetime, clock: Clock) -> int:
    """Return the instant that is as far from the real time as a moment is from the frozen one."""
    if (ahead_us := _ahead_of_application(moment, clock)) is not None:
        return clock.now() + ahead_us
    frozen = frozen_now(clock)
    return from_datetime(moment) if frozen is None else _shifted(moment, clock.now() - frozen)


def real_bound(moment: datetime, clock: Clock, *, is_lower: bool = False) -> datetime:
    """Likewise for a bound on stored times. A time that was read from a run of this process is real already."""
    if moment.tzinfo is None:  # the caller rejects it
        return moment
    if (ahead_us := _ahead_of_application(moment, clock)) is not None:
        # Virtual time stands still, so "until now" has to include the virtual instant itself.
        is_until_now = not is_lower and -_JUST_NOW_US < ahead_us <= 0
        return to_datetime(clock.now() + (US_PER_MS if is_until_now else ahead_us))
    frozen = frozen_now(clock)
    if frozen is None:
        return moment
    instant = from_datetime(moment)
    now = clock.now()
    is_recent = _IMPORTED_AT - _STORED_WITHIN_US <= instant <= now + _STORED_WITHIN_US
    if is_recent and abs(instant - now) < abs(instant - frozen):
        return moment
    # While the time stands still, all that this process has done has happened at the frozen instant.
    includes_standstill = is_lower and instant <= frozen and frozen_now(clock) == frozen
    return to_datetime(_shifted(moment, (_IMPORTED_AT if includes_standstill else now) - frozen))


def for_server(moment: datetime | timedelta | None, clock: Clock) -> datetime | timedelta | None:
    """Return the time of a start in a form that means the same to a server, whether its time is frozen too or not."""
    if not isinstance(moment, datetime) or (frozen := frozen_now(clock)) is None:
        return moment
    ahead = moment - to_datetime(frozen)
    if ahead > timedelta():
        return ahead
    return min(moment, to_datetime(real_instant(moment, clock)))  # past on both clocks; a duration must be positive


def _ahead_of_application(moment: datetime, clock: Clock) -> int | None:
    """Return how far a real date is ahead of ``datetime.now()``; None unless it is meant for the fixture's clock.

    A date counts as real if it is within a month of the real time, and nearer to that than to the virtual time.
    """
    if not getattr(clock, "takes_real_dates", False):
        return None
    instant, system_clock = from_datetime(moment), SystemClock()
    ahead_us = instant - shown_now(system_clock)
    is_real = abs(instant - system_clock.now()) <= _MONTH_US and abs(ahead_us) < abs(instant - clock.now())
    return ahead_us if is_real else None


def _shifted(moment: datetime, by_us: int) -> int:
    return min(max(from_datetime(moment) + by_us, _EARLIEST), _LATEST)
