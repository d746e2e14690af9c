"""Numbers, dates and times as people type them."""

import pytest

from osprotocol._text.dates import parse_date, parse_datetime, parse_time
from osprotocol._text.numbers import AmbiguousError, DecimalMark, decimal_mark, parse_number, unambiguous

MARKS: tuple[DecimalMark, ...] = (".", ",", None)


@pytest.mark.parametrize(
    ("language", "mark"),
    [
        ("de-DE,de;q=0.9,en;q=0.8", ","), ("fr", ","), ("pt_BR.UTF-8", ","), ("en-US", "."), ("zh-Hans-CN", "."),
        ("de-CH", None), ("es-MX", None), ("en-DE", None), ("C.UTF-8", None), ("*", None), ("", None),
    ],
)  # fmt: skip
def test_a_language_tells_the_decimal_mark_only_where_it_has_one(language: str, mark: DecimalMark) -> None:
    assert decimal_mark(language) == mark


@pytest.mark.parametrize(
    ("typed", "number"),
    [
        ("12,5", "12.5"), (".5", "0.5"), ("-,5", "-0.5"), ("5.", "5"), ("+007", "7"), ("1 000", "1000"),
        ("1\u00a0000", "1000"), ("1\u202f000,50", "1000.50"), ("1\u2009000", "1000"), ("1'234.50", "1234.50"),
        ("1’234", "1234"), ("1.234,56", "1234.56"), ("1,234.56", "1234.56"), ("1.234.567", "1234567"),
        ("12,34,567.8", "1234567.8"), ("−12,5", "-12.5"), ("0,125", "0.125"), ("1234.567", "1234.567"),
        ("1 234,567", "1234.567"), ("1,5e3", "1.5e3"), ("\uff11\uff12", "12"), ("\u200e\u0661\u066b\u0665", "1.5"),
    ],
)  # fmt: skip
def test_a_number_with_one_meaning_is_read_in_every_language(typed: str, number: str) -> None:
    assert {parse_number(typed, mark) for mark in MARKS} == {number}


@pytest.mark.parametrize(
    "typed", ["", ",", "1,2,3", "1.23,4", "1 2", "12 34,5", "1,234.567,8", "1 234.567,8", "1.5 €", "nan", "--1", "2²"]
)
def test_what_is_no_number_is_refused(typed: str) -> None:
    with pytest.raises(ValueError, match="must be a number"):
        parse_number(typed, ",")


@pytest.mark.parametrize(("typed", "mark"), [("1.125", ","), ("1,125", "."), ("1.125", None), ("1,125", None)])
def test_a_number_with_two_meanings_is_asked_about(typed: str, mark: DecimalMark) -> None:
    """Each of the two that the question offers is then read."""
    with pytest.raises(AmbiguousError) as asked:
        parse_number(typed, mark)
    offered = str(asked.value).partition("type ")[2].split(" or ")
    assert [float(parse_number(one, mark)) for one in offered] == [1125, 1.125]


def test_the_reader_s_own_decimal_mark_is_not_asked_about() -> None:
    assert (parse_number("1.250", "."), parse_number("1,250", ",")) == ("1.250", "1.250")


@pytest.mark.parametrize(("typed", "mark"), [("1.000", ","), ("1,000", "."), ("1 000", None), ("1000,00", ".")])
def test_a_whole_number_may_be_grouped(typed: str, mark: DecimalMark) -> None:
    assert parse_number(typed, mark, whole=True) == "1000"


@pytest.mark.parametrize(("typed", "mark"), [("1.000", "."), ("1,000", ","), ("1,000", None), ("12,5", ",")])
def test_a_whole_number_is_not_guessed(typed: str, mark: DecimalMark) -> None:
    with pytest.raises(ValueError, match="must be a whole number"):
        parse_number(typed, mark, whole=True)


@pytest.mark.parametrize(
    ("number", "shown"), [("1,250", "1250"), ("1.250", "1.25"), ("-1.125", "-1.1250"), ("1,250.00", "1,250.00")]
)
def test_no_number_is_written_with_two_meanings(number: str, shown: str) -> None:
    assert unambiguous(number) == shown


@pytest.mark.parametrize(
    "typed", ["2030-12-24", "2030/12/24", "24.12.2030", "12/24/2030", "24 Dec 2030", "December 24, 2030"]
)
def test_a_date_with_one_meaning_is_read_in_every_language(typed: str) -> None:
    assert {parse_date(typed, mark) for mark in MARKS} == {"2030-12-24"}


def test_day_and_month_are_not_guessed() -> None:
    assert parse_date("3.4.2030", ",") == "2030-04-03"
    with pytest.raises(AmbiguousError, match="2030-04-03 for 3 April or 2030-03-04 for 4 March"):
        parse_date("3/4/2030", ".")


@pytest.mark.parametrize("typed", ["30.2.2030", "3/4/30", "tomorrow", "2030-13-01"])
def test_what_is_no_date_is_refused(typed: str) -> None:
    with pytest.raises(ValueError, match="must be a date"):
        parse_date(typed, ",")


@pytest.mark.parametrize(
    ("typed", "time"),
    [
        ("9:30", "09:30:00"), ("18.30", "18:30:00"), ("18h", "18:00:00"), ("6:30 PM", "18:30:00"),
        ("12am", "00:00:00"), ("09:30:05,25", "09:30:05.25"), ("9:30 UTC+2", "09:30:00+02:00"),
    ],
)  # fmt: skip
def test_a_time_is_read(typed: str, time: str) -> None:
    assert parse_time(typed) == time


@pytest.mark.parametrize("typed", ["24:00", "13 pm", "9", "9:30 CST"])
def test_what_is_no_time_is_refused(typed: str) -> None:
    with pytest.raises(ValueError, match="must be a time"):
        parse_time(typed)


@pytest.mark.parametrize(
    ("typed", "zone", "offset"),
    [
        ("2030-07-24T18:00", "Europe/Berlin", "+02:00"), ("24.7.2030, 18.00", "-0330", "-03:30"),
        ("Jul 24, 2030 at 6 pm utc", "+02:00", "Z"), ("24 July 2030 18:00 Asia/Tokyo", "", "+09:00"),
        ("2030-07-24 18:00", "", ""),
    ],
)  # fmt: skip
def test_a_moment_has_the_offset_of_its_zone_on_that_day(typed: str, zone: str, offset: str) -> None:
    assert parse_datetime(typed, ",", zone) == f"2030-07-24T18:00:00{offset}"


@pytest.mark.parametrize(("day", "problem"), [("2030-10-27", "occurs twice"), ("2030-03-31", "does not exist")])
def test_a_time_at_which_the_clocks_change_is_asked_about(day: str, problem: str) -> None:
    with pytest.raises(ValueError, match=problem):
        parse_datetime(f"{day}T02:30", ",", "Europe/Berlin")
