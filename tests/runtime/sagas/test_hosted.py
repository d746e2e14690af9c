"""A replay lets hosted code end before the outcomes that came after the next operation of its branch."""

import asyncio

import pytest

from osprotocol import testing
from tests.runtime.sagas.effects import done, forget, gate, held, note, start, wait

__all__ = ["forget"]


@pytest.mark.parametrize(
    ("ending", "undone"), [("undo", ["recall", "refund"]), ("step", ["ship", "refund"]), ("end", [])]
)
async def test_a_block_with_hosted_code_replays_in_the_loser_of_a_race(ending, undone):
    async def framework(ctx):
        await ctx.step(note, "charge")
        for _ in range(10):
            await asyncio.sleep(0)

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
