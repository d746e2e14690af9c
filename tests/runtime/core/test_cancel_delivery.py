"""A run's cancel reaches each branch exactly once, whatever else resumes that branch at the same time."""

import asyncio
from contextlib import suppress

import pytest

from osprotocol import Context, Retry, Timeout, testing, workflow
from osprotocol._lifecycle import commands as c
from osprotocol.errors import RunCancelledError

SHAPES = {
    "gather": lambda ctx, code: ctx.gather(code, ctx.sleep(99)),
    "race": lambda ctx, code: ctx.first(code, ctx.sleep(99)),
    "nested": lambda ctx, code: ctx.gather(ctx.gather(ctx.gather(code), ctx.sleep(99))),
    "hosted": lambda ctx, code: ctx.host(_awaiting(ctx.gather(code, ctx.sleep(99)))),
}


async def _awaiting(operation):
    await operation


async def cancel_and_take(ctx, rounds):
    """Queue a cancel of the run, and let the event loop turn so many times."""
    claim = ctx._attempt.claim
    claim.owner.writer.execute_nowait(lambda transaction: transaction.apply(claim.key, c.Cancel("ann")))
    for _ in range(rounds):
        await asyncio.sleep(0)


async def finish(flow):
    async with testing.connect():
        with suppress(RunCancelledError):
            await (await flow.start()).result


@pytest.mark.parametrize("rounds", range(7))
@pytest.mark.parametrize("shape", SHAPES)
async def test_a_cancel_at_the_end_of_a_step_runs_the_cleanup_and_nothing_else(shape, rounds):
    effects = []

    async def note(effect: str) -> None:
        effects.append(effect)

    async def order(ctx):
        try:
            await ctx.step(cancel_and_take, ctx, rounds)
            await ctx.step(note, "charge")
        finally:
            await ctx.step(note, "undo")

    @workflow(name="cancel-delivery.order")
    async def flow(ctx: Context) -> None:
        await SHAPES[shape](ctx, order(ctx))

    await finish(flow)
    assert effects == ["undo"]


@pytest.mark.parametrize("rounds", range(7))
@pytest.mark.parametrize("shape", SHAPES)
async def test_a_cancelled_map_begins_no_further_item(shape, rounds):
    begun = []

    @workflow(name="cancel-delivery.map")
    async def flow(ctx: Context) -> None:
        async def item(number: int) -> None:
            begun.append(number)
            await cancel_and_take(ctx, rounds)

        await SHAPES[shape](ctx, ctx.map(item, range(3), max_concurrency=1))

    await finish(flow)
    assert begun == [0]


@pytest.mark.parametrize("rounds", range(7))
async def test_a_cancel_at_the_end_of_hosted_code_reaches_its_caller(rounds):
    effects = []

    async def charge() -> None:
        effects.append("charge")

    @workflow(name="cancel-delivery.ending")
    async def flow(ctx: Context) -> None:
        await ctx.host(cancel_and_take(ctx, rounds))
        await ctx.step(charge)

    await finish(flow)
    assert effects == []


@pytest.mark.parametrize("fails", [False, True])
async def test_a_replayed_cancel_arrives_after_the_hosted_code_that_had_ended(fails):
    effects = []

    async def note(effect: str) -> None:
        effects.append(effect)
        if fails and effect == "reserve":
            raise ConnectionError

    async def framework(ctx):
        await asyncio.gather(_awaiting(ctx.step(note, "reserve")), return_exceptions=True)

    @workflow(name="cancel-delivery.replayed")
    async def flow(ctx: Context) -> None:
        await ctx.host(framework(ctx))
        try:
            await ctx.sleep(2)
            await ctx.step(note, "charge")
        except asyncio.CancelledError:
            await ctx.sleep(2)
            await ctx.step(note, "undo")
            raise

    async with testing.connect(autojump=False) as client:
        run = await flow.start()
        await client.clock.advance(1)
        await run.cancel()
        await client.clock.settle()
        await client.crash()
        async with testing.connect(beside=client):
            await client.clock.advance(5)
    assert effects == ["reserve", "undo"]


@pytest.mark.parametrize("rounds", [0, 1, 3, 30])
async def test_a_cancel_that_overtakes_a_timeout_runs_the_cleanup(rounds):
    effects, contexts = [], []

    async def undo() -> None:
        effects.append("undo")

    async def cancel(error, attempt):
        await cancel_and_take(contexts[-1], rounds)

    @workflow(
        name="cancel-delivery.late", timeout=Timeout(ms=500, clock="wall"), retry=Retry(attempts=1, on_retry=cancel)
    )
    async def flow(ctx: Context) -> None:
        contexts.append(ctx)
        try:
            await ctx.sleep(99)
        except asyncio.CancelledError:
            await ctx.sleep(1)
            await ctx.step(undo)
            raise

    await finish(flow)
    assert effects == ["undo"]


async def test_a_cancel_reaches_an_operation_that_hosted_code_has_left_behind():
    async def tool(ctx):
        try:
            await ctx.sleep(99)
        finally:
            await ctx.wait_for_approval("Undo?")

    async def framework(ctx):
        task = asyncio.create_task(_awaiting(ctx.host(tool(ctx))))
        await ctx.sleep(1)
        task.cancel()

    @workflow(name="cancel-delivery.left")
    async def flow(ctx: Context) -> None:
        await ctx.host(framework(ctx))

    async with testing.connect(autojump=False) as client:
        run = await flow.start()
        await client.clock.advance(2)
        assert (await run.refresh()).status == "awaiting"
        await run.cancel()
        await client.clock.settle()
        assert (await run.refresh()).status == "cancelled"
