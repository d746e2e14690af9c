"""The limits of steps in users' tests: on virtual time, with the fixture, and in `verify`."""

import asyncio
from contextlib import suppress

import pytest

from osprotocol import Context, Limit, RetryLater, current_step, step, task, testing, workflow
from osprotocol.errors import RunError
from osprotocol.testing.clock import START

HOUR = 3_600
calls: list[int] = []
everywhere = pytest.mark.parametrize("always_park", [False, True], ids=["in-memory", "parked"])


@pytest.fixture(autouse=True)
def _forget_calls():
    calls.clear()


@step(limit=Limit(2, starts=1, per=HOUR, name="virtual.carrier"))
def buy(order: int) -> int:
    calls.append(order)
    return order


@step(retry=1, limit=Limit(1, name="virtual.refusing"))
def refuse_first(order: int) -> int:
    calls.append(order)
    if order == 0 and current_step().attempt == 1:
        raise RetryLater(HOUR, pause_limit=True)
    return order


@task(name="virtual.label", step_limit=Limit(starts=1, per=HOUR, key=lambda tenant, order: tenant))
def label(tenant: str, order: int) -> None:
    calls.append(order)


@workflow(name="virtual.ship")
async def ship(ctx: Context, orders: int, is_refused: bool = False) -> list[int]:
    function = refuse_first if is_refused else buy
    return list(await ctx.gather(*(ctx.step(function, order) for order in range(orders))))


@workflow(name="virtual.labels")
async def labels(ctx: Context) -> None:
    await ctx.gather(ctx.run(label, "ann", 1), ctx.run(label, "ann", 2))


def hours_of(clock):
    return (clock.moment - START).total_seconds() / HOUR


@everywhere
@pytest.mark.parametrize(("is_refused", "hours"), [(False, 2), (True, 1)], ids=["rate", "pause"])
async def test_the_clock_jumps_to_the_next_start(always_park, is_refused, hours):
    async with testing.connect(always_park=always_park) as client:
        assert await (await ship.start(3, is_refused)).result == [0, 1, 2]
        assert hours_of(client.clock) == hours


@everywhere
async def test_advancing_begins_exactly_the_tries_that_are_due(always_park):
    async with testing.connect(always_park=always_park, autojump=False) as client:
        await ship.start(5)
        counts = []
        for seconds in (HOUR - 1, 1, 2 * HOUR):
            await client.clock.advance(seconds)
            counts.append(len(calls))
        assert counts == [1, 2, 4]


async def test_the_clock_stands_still_while_a_try_holds_the_slot():
    @task(name="virtual.slow", step_limit=Limit(1))
    async def slow() -> None:
        for _ in range(200):
            await asyncio.sleep(0)

    async with testing.connect(always_park=True) as client:
        runs = [await slow.start() for _ in range(3)]
        await asyncio.gather(*(run.wait() for run in runs))
        assert hours_of(client.clock) == 0


async def test_a_pause_survives_a_crash():
    async with testing.connect(autojump=False) as first:
        started = await ship.start(2, True)
        await first.clock.advance(0)
        await first.crash()
        async with testing.connect(beside=first) as second:
            await second.clock.advance(HOUR - 1)
            assert calls == [0]
            await second.clock.advance(1)
            assert await (await second.get(started.id)).result == [0, 1]


async def test_a_crash_frees_the_slots_of_its_process():
    @task(name="virtual.stuck", step_limit=Limit(1))
    async def hang_at_first() -> None:
        calls.append(0)
        if len(calls) == 1:
            await asyncio.Event().wait()

    async with testing.connect() as first:
        ids = [(await hang_at_first.start()).id for _ in range(2)]
        await first.clock.settle()
        await first.crash()
        async with testing.connect(beside=first) as second:
            assert [await (await second.get(run_id)).wait() for run_id in ids] == ["completed"] * 2


def test_the_fixture_advances_through_a_rate(osp):
    for order, tenant in enumerate(["ann", "ann", "bob"]):
        label.delay(tenant, order)
    assert calls == [0, 2]
    osp.clock.advance(HOUR)
    assert calls == [0, 2, 1]


def test_the_fixture_skips_a_pause_for_a_result(osp):
    assert osp.start(ship, 2, True).result() == [0, 1]
    assert hours_of(osp.clock) == 1


@pytest.mark.slow
@pytest.mark.parametrize("is_refused", [False, True], ids=["rate", "pause"])
async def test_verify_passes_limited_steps(is_refused):
    assert await testing.verify(ship, 3, is_refused) == [0, 1, 2]


@pytest.mark.slow
async def test_verify_passes_limited_tasks():
    await testing.verify(labels)


@pytest.mark.slow
async def test_verify_passes_limited_undos():
    @workflow(name="virtual.undone")
    async def undone(ctx: Context) -> str:
        with suppress(LookupError):
            async with ctx.saga() as saga:
                saga.undo(buy, -1)
                await ctx.step(buy, 1)
                raise LookupError
        return "undone"

    assert await testing.verify(undone) == "undone"


@pytest.mark.slow
async def test_a_mock_in_verify_keeps_the_limit_of_its_step():
    @workflow(name="virtual.hurried", timeout=HOUR / 2)
    async def hurried(ctx: Context) -> None:
        await ctx.step(buy, 1)
        await ctx.step(buy, 2)

    with pytest.raises(RunError, match="timed out"):
        await testing.Verifier(stand_ins={buy: lambda order: order}).verify(hurried)
    assert calls == []
