"""`ctx.first` has the same outcome for a worker that comes late as for one that is always there."""

import random
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest

from osprotocol import Context, step, testing, workflow
from osprotocol.errors import InputExpiredError

_NAMES = "abcdef"


@step
async def echo(value: Any) -> Any:
    return value


async def _do(ctx: Context, plan: list[Any]) -> Any:
    kind, *parts = plan
    if kind == "sleep":
        return await ctx.sleep(parts[0])
    if kind == "message":
        try:
            return await ctx.wait_for_message(parts[0], timeout=parts[1])
        except InputExpiredError:
            return "expired"
    if kind == "then":
        return [await _do(ctx, part) for part in parts]
    if kind == "step":
        return await ctx.step(echo, await _do(ctx, parts[0]))
    return list(await getattr(ctx, kind)(*(_do(ctx, part) for part in parts)))


@workflow(name="races.planned")
async def planned(ctx: Context, plan: list[Any]) -> Any:
    return await _do(ctx, plan)


def _race(chance: random.Random, names: list[str], depth: int) -> list[Any]:
    """Sleeps and timeouts have odd fractions, so that nothing happens at the same instant."""

    def wait(*, is_first: bool = True) -> list[Any]:
        seconds = round(chance.uniform(1, 20), 3)
        if names and chance.random() < 0.6:
            return ["message", names.pop(), seconds if is_first and chance.random() < 0.3 else None]
        return ["sleep", seconds]

    def branch() -> list[Any]:
        kind = chance.choice(["wait", "then", "step", "first", "gather"] if depth else ["wait", "then", "step"])
        if kind in ("first", "gather"):
            return [kind, *_race(chance, names, depth - 1)]
        if kind == "then":
            return [kind, wait(), wait(is_first=False)]
        return [kind, wait()] if kind == "step" else wait()

    return [branch() for _ in range(chance.randint(2, 3))]


async def _outcome(plan: list[Any], messages: list[tuple[int, str]], how: str, path: Path) -> Any:
    clock = testing.VirtualClock()
    async with testing.connect(clock=clock, path=path):
        run_id = (await planned.start(plan)).id
        await clock.settle()
    began = clock.moment
    async with testing.connect(
        clock=clock, path=path, worker=how != "late", always_park=how == "parked", seed=1
    ) as client:
        for second, name in messages:
            await clock.advance_to(began + timedelta(seconds=second))
            await client.send(name, name, key=run_id)
        await clock.advance(100)
    async with testing.connect(clock=clock, path=path, seed=2) as client:
        return await (await client.get(run_id)).result


@pytest.mark.parametrize("seed", range(20))
@pytest.mark.slow
async def test_a_race_ends_the_same_whenever_a_worker_looks(seed: int, tmp_path: Path) -> None:
    chance = random.Random(seed)
    plan = ["first", *_race(chance, list(_NAMES), 2), ["sleep", 25.5]]
    messages = sorted(zip(chance.sample(range(1, 30), len(_NAMES)), _NAMES, strict=True))
    there, parked, late = [await _outcome(plan, messages, how, tmp_path / how) for how in ("there", "parked", "late")]
    assert there == parked == late, (plan, messages)


async def test_a_step_that_holds_the_loop_past_a_sleep_loses() -> None:
    @step
    async def hold() -> None:
        client.clock._now += 5_000_000  # no timer fires meanwhile

    @workflow(name="races.held")
    async def flow(ctx: Context) -> int:
        number, _ = await ctx.first(ctx.sleep(2), ctx.step(hold))
        return number

    async with testing.connect() as client:
        assert await (await flow.start()).result == 0


async def test_a_message_that_another_process_has_just_stored_wins() -> None:
    """The sleep ends before the worker has heard of it."""

    @workflow(name="races.unheard")
    async def flow(ctx: Context) -> int:
        number, _ = await ctx.first(ctx.sleep(2), ctx.wait_for_message("payment"))
        return number

    async with testing.connect(autojump=False) as client:
        execution = await flow.start()
        await client.clock.settle()
        engine: Any = client._engine
        engine.router.feed.stop()
        async with testing.connect(beside=client, worker=False) as teller:
            await teller.send("payment", key=execution.id)
        await client.clock.advance(2)
        assert await execution.result == 1


async def test_a_message_that_loses_reaches_a_wait_that_is_open_already() -> None:
    @workflow(name="races.returned")
    async def flow(ctx: Context) -> Any:
        race = ctx.first(ctx.wait_for_message("payment"), ctx.sleep(2))
        return await ctx.gather(race, _do(ctx, ["then", ["sleep", 1], ["message", "payment", None]]))

    async with testing.connect(autojump=False) as client:
        execution = await flow.start()
        await client.clock.advance(1)
        await client.crash()
        async with testing.connect(beside=client, worker=False) as teller:
            await client.clock.advance(5)
            await teller.send("payment", "late", key=execution.id)
        async with testing.connect(beside=client) as worker:
            assert await (await worker.get(execution.id)).result == [[1, None], [None, "late"]]


@pytest.mark.slow
async def test_a_child_run_that_loses_is_cancelled_wherever_the_process_crashes() -> None:
    effects: list[str] = []

    @workflow(name="races.loser")
    async def loser(ctx: Context) -> None:
        await ctx.sleep(5)
        await ctx.step(effects.append, "late")

    @workflow(name="races.with-loser")
    async def flow(ctx: Context) -> None:
        await ctx.first(ctx.sleep(1), ctx.run(loser))
        await ctx.sleep(20)

    await testing.Verifier(reset=effects.clear, probe=lambda: effects).verify(flow)
    assert effects == []


async def test_a_handle_that_is_told_of_an_older_change_while_it_reads_sees_the_end() -> None:
    """On PostgreSQL a notification and a read take different ways."""

    @workflow(name="told-late")
    async def told_late(ctx: Context) -> str:
        await ctx.wait_for_approval("Go on?")
        return "done"

    async with testing.connect() as client:
        run = await client.start(told_late)
        await client.clock.settle()
        engine, older = client._engine, run._update
        await run.approve()
        await run.result
        get = engine.get

        async def overtaken(run_id, listener=None):
            listener(older)
            return await get(run_id, listener)

        engine.get = overtaken
        assert (await client.get(run.id)).status == "completed"


@pytest.mark.parametrize("is_paid_in_time", [False, True])
async def test_a_retry_warns_if_a_message_wins_a_race_that_it_had_lost(is_paid_in_time):
    outages = [ConnectionError()]

    def mail() -> None:
        if outages:
            raise outages.pop()

    @workflow(name="races.late-message")
    async def order(ctx: Context) -> None:
        try:
            await ctx.step(mail)
        finally:
            winner, _ = await ctx.first(ctx.wait_for_message("paid", key="A7"), ctx.sleep(100))
            await ctx.step(str, ["ship", "restock"][winner])

    async with testing.connect(autojump=False) as client:
        run = await order.start()
        await client.clock.advance(1 if is_paid_in_time else 110)
        await client.send("paid", key="A7")
        await run.wait()
        retry = await run.retry()
        await retry.result
        assert any("lost before the retry" in line.message for line in await retry.read_logs()) != is_paid_in_time
