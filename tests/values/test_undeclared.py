"""UUIDs, dates, times and decimals keep their types without an annotation."""

from datetime import UTC, date, datetime, time
from decimal import Decimal
from uuid import UUID
from zoneinfo import ZoneInfo

import pytest

from osprotocol import Context, task, testing, workflow
from osprotocol._lifecycle.formats import FIRST_FORMAT, STABLE_REPLAY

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
]


@task(name="undeclared.echo")
def echo(value, payload: dict, *more, **named):
    return [value, payload, list(more), named]


@pytest.mark.parametrize("value", VALUES, ids=repr)
def test_a_value_keeps_its_type_as_an_argument_and_as_a_result(osp, value):
    call = value, {"all": [value] * 50}, value
    assert repr(echo.delay(*call, at=value).result()) == repr(echo(*call, at=value))


def made(is_new):
    return UUID(int=7) if is_new else "7"


@workflow(name="undeclared.anywhere")
async def anywhere(ctx: Context, place, is_new, given=None):
    if place == "step":
        await ctx.step(made, is_new)
    elif place in ("run", "start"):
        await getattr(ctx, place)(anywhere, "", is_new, made(is_new))
    elif place == "chapter":
        await ctx.continue_with("", is_new, made(is_new))


@pytest.mark.parametrize("is_new", [False, True])
@pytest.mark.parametrize("place", ["input", "step", "run", "start", "chapter"])
async def test_such_a_value_keeps_old_workers_from_its_run(place, is_new):
    async with testing.connect() as client:
        execution = await anywhere.start(place, is_new, made(is_new and place == "input"))
        await execution.result
        assert client._engine.store.here.load(1).format == (STABLE_REPLAY if is_new else FIRST_FORMAT)
