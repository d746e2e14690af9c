"""A replay lets hosted code end before the outcomes that came after the next operation of its branch."""

import asyncio

import pytest

from osprotocol import testing
from tests.runtime.sagas.effects import done, forget, gate, held, note, outage, question, start, wait

__all__ = ["forget"]


async def framework(ctx):
    await ctx.step(note, "charge")
    for _ in range(100):
        await asyncio.sleep(0)


@pytest.mark.parametrize(
    ("ending", "undone"), [("undo", ["recall", "refund"]), ("step", ["ship", "refund"]), ("end", [])]
)
async def test_a_block_with_hosted_code_replays_in_the_loser_of_a_race(ending, undone):
    async def book(ctx):
        async with ctx.saga() as saga:
            saga.undo(note, "refund")
            await ctx.host(framework(ctx))
            if ending == "step":
                await ctx.step(held, "ship")
            if ending == "undo":
                saga.undo(note, "recall")
                await ctx.sleep(100)
        await ctx.sleep(100)

    async def code(ctx):
        await ctx.first(book(ctx), ctx.sleep(1))
        await wait(ctx)

    async with testing.connect(always_park=True) as client:
        run = await start(client, code)
        await client.clock.advance(2)
        gate("ship").set()
        await client.clock.settle()
        await run.send("go")
        await client.clock.settle()
        assert ((await run.refresh()).status, done) == ("completed", ["charge", *undone])


@pytest.mark.parametrize("is_cancelled", [False, True])
async def test_a_timeout_or_cancel_spares_a_completed_block_that_ends_with_hosted_code(is_cancelled):
    async def code(ctx):
        async with ctx.saga() as saga:
            saga.undo(note, "refund")
            await ctx.host(framework(ctx))
        async with ctx.saga() as saga:
            saga.undo(note, "recall")
            await ctx.sleep(100)

    outage.add("recall")
    async with testing.connect(always_park=True) as client:
        with client.clock.hold():
            run = await start(client, code, timeout=5)
            await (run.cancel() if is_cancelled else client.clock.advance(6))
            request = await question(client, run)
            outage.clear()
            await request.respond("retry")
            await client.clock.settle()
        assert ((await run.refresh()).status.is_final, done) == (True, ["charge", "recall"])


async def test_a_timeout_waits_for_the_replay_to_reach_the_end_of_a_block():
    async def book(ctx):
        async with ctx.saga() as saga:
            saga.undo(note, "refund")
            await ctx.host(framework(ctx))

    async with testing.connect(always_park=True) as client:
        run = await start(client, lambda ctx: ctx.gather(book(ctx), ctx.sleep(100)), timeout=5)
        assert (await run.wait(), done) == ("failed", ["charge"])
