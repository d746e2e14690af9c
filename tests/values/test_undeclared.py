"""UUIDs, dates, times, decimals, bytes and integer keys keep their types without an annotation."""

import threading
from collections import OrderedDict
from datetime import UTC, date, datetime, time
from decimal import Decimal
from enum import IntEnum
from uuid import UUID
from zoneinfo import ZoneInfo

import pytest
from django.utils.functional import lazy

from osprotocol import Context, task, testing, workflow
from osprotocol.errors import InvalidValueError

VALUES = [
    UUID(int=7),
    Decimal("9.90"),
    Decimal("1E+3"),
    date(2027, 1, 2),
    time(3, 4),
    datetime(2027, 1, 2, 3, 4, 5, 6),  # noqa: DTZ001
    datetime(2027, 1, 2, tzinfo=UTC),
    datetime(2027, 10, 31, 2, 30, fold=1, tzinfo=ZoneInfo("Europe/Berlin")),
    "2027-01-02",
    b"text",
    b"\xff\x00",
    [b"data:;base64,AA==", b"\xff"],
    {7: {-1: b"\xff", "8": date(2027, 1, 2)}},
]


@task(name="undeclared.echo")
def echo(value, payload: dict, *more, **named):
    return [value, payload, list(more), named]


@pytest.mark.slow
@pytest.mark.parametrize("value", VALUES, ids=repr)
def test_a_value_keeps_its_type_as_an_argument_and_as_a_result(osp, value):
    call = value, {"all": [value] * 50}, value
    assert repr(echo.delay(*call, at=value).result()) == repr(echo(*call, at=value))


class Moment(datetime):
    pass


class Day(date):
    pass


BERLIN = ZoneInfo("Europe/Berlin")
THREAD = lazy(lambda: threading.current_thread().name, str)()  # as a translation, it depends on where it is read


@pytest.mark.parametrize(
    ("given", "base"),
    [
        (Moment(2027, 10, 31, 2, 30, fold=1, tzinfo=BERLIN), datetime(2027, 10, 31, 2, 30, fold=1, tzinfo=BERLIN)),
        (Day(2027, 1, 2), date(2027, 1, 2)),
        ({IntEnum("Size", "SMALL").SMALL: 2}, {1: 2}),
    ],
)
def test_a_subclass_arrives_as_its_base_class(osp, given, base):
    with pytest.warns(RuntimeWarning, match="comes back as a"):
        run = echo.delay(given, {"all": [given] * 50})
    assert repr(run.result()) == repr(echo(base, {"all": [base] * 50}))
    assert repr(task(name="undeclared.subclass")(lambda: [given]).delay().result()) == repr([base])


def test_a_lazy_argument_is_read_by_the_caller(osp):
    found = echo.delay(THREAD, {1: [OrderedDict(a=THREAD)]}, at=THREAD).result()
    text = str(THREAD)
    assert repr(found) == repr(echo(text, {1: [OrderedDict(a=text)]}, at=text))


def test_a_lazy_result_is_read_by_the_step(osp):
    lazily, at_once = task(name="undeclared.lazy")(lambda: [THREAD, str(THREAD)]).delay().result()
    assert lazily == at_once


def test_lazy_text_is_a_declared_str(osp):
    @task(name="undeclared.text")
    def text(subject: str) -> str:
        return lazy(str.upper, str)(subject)

    assert text.delay(THREAD).result() == THREAD.upper()


def test_declared_bytes_beside_undeclared_ones_are_encoded_once(osp):
    @task(name="undeclared.both")
    def both(declared: bytes, other) -> tuple[bytes, list]:
        return declared, [other]

    assert both.delay(b"\xfe", b"\xff").result() == (b"\xfe", [b"\xff"])


def test_keys_with_the_same_text_are_rejected():
    with pytest.raises(InvalidValueError, match=r"\$\.value"):
        echo.create_run({1: "a", "1": "b"}, {})


@pytest.mark.parametrize("default", [[THREAD], b"", {1: 2}, Day(2027, 1, 2)], ids=["lazy", "bytes", "keys", "day"])
def test_a_default_that_earlier_releases_left_out_is_still_left_out(default):
    assert task(name="undeclared.default")(lambda a, b=default: None).create_run(1)._data == b'{"a":1}'


async def test_such_values_are_the_same_on_replay():
    seen = []

    @workflow(name="undeclared.replayed")
    async def replayed(ctx: Context):
        seen.append(await ctx.run(echo, {1: b"\xff"}, {"a": [lazy(str, str)("b"), Day(2027, 1, 2)]}))
        await ctx.sleep(60)

    async with testing.connect(always_park=True):
        await (await replayed.start()).result
    assert seen == [echo({1: b"\xff"}, {"a": ["b", date(2027, 1, 2)]})] * 2
