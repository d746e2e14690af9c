"""Executes runs under a frozen clock, in a process in which nothing has been imported or compiled yet."""

import asyncio
import sys
import warnings
from datetime import UTC, date, datetime

import freezegun
import pydantic
import time_machine

library, year, since, *ways = sys.argv[1:]
freeze = freezegun.freeze_time if library.startswith("freezegun") else time_machine.travel
frozen = freeze(f"{year}-03-18", tick=library.endswith("ticking"))
if since == "pydantic":
    pydantic.TypeAdapter(datetime)
if since in ("import", "pydantic"):
    frozen.start()

import osprotocol  # noqa: E402
from osprotocol import Context, Retry, current_step, task, workflow  # noqa: E402

warnings.filterwarnings("error", category=RuntimeWarning, module="osprotocol")


@task(retry=Retry(1, delay_ms=5))
def flaky(undeclared, declared: datetime, days: list[date]):
    if current_step().attempt == 1:
        raise OSError("not yet")
    return [undeclared, declared, days]


@workflow
async def nap(ctx: Context, moment: datetime):
    await ctx.sleep(0.005)
    return await ctx.run(flaky, moment, moment, [moment.date()])


def run(now):
    return osprotocol.run(nap, now)


def blocking(now):
    from osprotocol import testing

    with testing.blocking() as client:
        started = client.start(nap, now)
        with freeze("2001-01-01", tick=False):
            return started.result()


async def virtual(now):
    from osprotocol import testing

    async with testing.connect() as client:
        execution = await nap.start(now)
        result = await execution.result
        assert [event async for event in execution.events()]
        snapshot = (await client.get(execution.id)).snapshot
        assert snapshot.model_validate(snapshot.to_wire()).created_at.year == 2026
        return result


def delay(now):
    started = flaky.with_options(start_at=0.005).delay(now, now, [now.date()])
    try:
        started.result(timeout=0.01)
    except TimeoutError:
        return asyncio.run(work(started))
    raise AssertionError("there is no worker")


async def work(started):
    async with osprotocol.connect():
        with freeze("2001-01-01", tick=False):
            return await asyncio.to_thread(started.result)


def use_all():
    for way in ways:
        now = datetime.now(UTC)
        result = globals()[way](now)
        result = asyncio.run(result) if asyncio.iscoroutine(result) else result
        assert result == [now, now, [now.date()]], way


if since == "second use":
    use_all()
if since.endswith("use"):
    frozen.start()
use_all()
assert datetime.now(UTC).year == int(year)
frozen.stop()
datetime = sys.modules["datetime"].datetime
use_all()
