"""When schedules are due, around the hours that come twice or not at all."""

from datetime import UTC, datetime, timedelta
from itertools import islice
from zoneinfo import ZoneInfo

import pytest

from osprotocol._foundation.clock import from_datetime, to_datetime
from osprotocol._lifecycle.ticks import Rule, check_rule
from osprotocol.errors import InvalidOptionError

NEW_YORK = "America/New_York"


def ticks(rule: str, zone: str, day: str, hours: int = 24) -> list[str]:
    """Every tick of a day, as its people's clocks show it."""
    start = datetime.fromisoformat(day).replace(tzinfo=ZoneInfo(zone)).astimezone(UTC)
    end = from_datetime(start + timedelta(hours=hours))
    found = []
    for tick in islice(Rule(rule, zone, 0).ticks_after(from_datetime(start) - 1), 100):
        if tick >= end:
            break
        found.append(to_datetime(tick).astimezone(ZoneInfo(zone)).strftime("%H:%M%z"))
    return found


@pytest.mark.parametrize(
    ("rule", "expected"),
    [
        ("30 2 * * *", ["03:00-0400"]),
        ("0,30 2 * * *", ["03:00-0400"]),
        ("*/30 2 * * *", []),
        ("0 5 * * *", ["05:00-0400"]),
    ],
)
def test_an_hour_that_is_skipped(rule: str, expected: list[str]) -> None:
    """What is due at a fixed time in it is due after it, once."""
    assert ticks(rule, NEW_YORK, "2026-03-08", 23) == expected


@pytest.mark.parametrize(
    ("rule", "expected"),
    [
        ("30 1 * * *", ["01:30-0400"]),
        ("0 5 * * *", ["05:00-0500"]),
        ("0 1-3 * * *", ["01:00-0400", "02:00-0500", "03:00-0500"]),
    ],
)
def test_an_hour_that_comes_twice(rule: str, expected: list[str]) -> None:
    """What is due at a fixed time in it is due the first time."""
    assert ticks(rule, NEW_YORK, "2026-11-01", 25) == expected


def test_each_hour_is_each_hour_of_real_time() -> None:
    """Also when the clock shows one of them twice."""
    assert ticks("0 * * * *", NEW_YORK, "2026-11-01", 4) == ["00:00-0400", "01:00-0400", "01:00-0500", "02:00-0500"]


def test_a_change_of_half_an_hour() -> None:
    """As on Lord Howe Island."""
    assert ticks("15 2 * * *", "Australia/Lord_Howe", "2026-10-04", 23) == ["02:30+1100"]


@pytest.mark.slow
@pytest.mark.parametrize("rule", ["30 1 * * *", "0 * * * *", "*/20 * * * *", "0 0 * * *", "15 2 * * *"])
@pytest.mark.parametrize("zone", [NEW_YORK, "Europe/Riga", "Australia/Lord_Howe", "UTC"])
def test_each_instant_between_two_ticks_has_the_same_next(rule: str, zone: str) -> None:
    """And it is later than the question, in the weeks when clocks change too."""
    timing = Rule(rule, zone, 0)
    for day in (datetime(2026, 3, 7, 22, tzinfo=UTC), datetime(2026, 10, 31, 22, tzinfo=UTC)):
        start = from_datetime(day)
        known = list(islice(timing.ticks_after(start), 60))
        for minutes in range(0, 36 * 60, 7):
            asked = start + minutes * 60_000_000
            later = [tick for tick in known if tick > asked]
            if later:
                assert timing.next_tick(asked) == later[0]


def test_an_interval_counts_from_its_beginning() -> None:
    """Whenever somebody asks."""
    rule = Rule("every 90", "UTC", 1_000_000)
    assert list(islice(rule.ticks_after(1_000_000), 2)) == [91_000_000, 181_000_000]
    assert rule.next_tick(100_000_000) == 181_000_000


def test_the_newest_of_many_that_passed() -> None:
    """After a year nobody goes through all of them."""
    rule = Rule("* * * * *", "UTC", 0)
    until = from_datetime(datetime(2026, 12, 1, 12, 0, 30, tzinfo=UTC))
    assert rule.last_tick(until - 365 * 86_400_000_000, until) == until - 30_000_000
    assert rule.last_tick(until - 1_000_000, until) is None


@pytest.mark.parametrize(
    ("rule", "zone", "problem"),
    [
        ("0 0 9 * * *", "UTC", "six fields, but cron rules have five; for seconds, use a timedelta"),
        ("0 9 * *", "UTC", "five cron fields"),
        ("0 0 30 2 *", "UTC", "Bad day-of-month"),
        ("61 * * * *", "UTC", "Bad minute"),
        ("@fortnightly", "UTC", "five cron fields"),
        ("every 0", "UTC", "the shortest rule is 'every 1'"),
        ("0 9 * * *", "Europe/Atlantis", "is not a time zone"),
        ("0 9 * * *", "../../etc/passwd", "is not a time zone"),
    ],
)
def test_a_rule_that_is_none_is_refused(rule: str, zone: str, problem: str) -> None:
    """With what is wrong, and what to write."""
    with pytest.raises(InvalidOptionError, match=problem):
        check_rule(rule, zone, 0)


@pytest.mark.parametrize(
    ("typed", "stored"),
    [
        ("0 9 * * SAT-SUN", "0 9 * * SAT,SUN"),
        ("0 9 ? nov-feb fri-mon", "0 9 * NOV,DEC,JAN,FEB FRI,SAT,SUN,MON"),
        ("0 22-4/2 1 * ?", "0 22,0,2,4 1 * *"),
        ("0 9 30-2 * 6-0", "0 9 30,31,1,2 * 6,0"),
        ("0 9 * * 7-2", "0 9 * * 0,1,2"),
        ("0 9-17 L * 5-7", "0 9-17 L * 5-7"),
        ("@every 1w", "every 604800"),
    ],
)
def test_a_rule_is_stored_as_the_workers_of_a_release_read_it(typed: str, stored: str) -> None:
    assert check_rule(typed, "UTC", 0).text == stored
