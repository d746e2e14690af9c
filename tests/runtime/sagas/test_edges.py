"""A branch that waits at the end of its block, because a timeout is due."""

from osprotocol import Timeout, testing
from tests.runtime.sagas.effects import done, forget, gate, held, note, outage, question, start

__all__ = ["forget"]


async def test_a_race_stops_it_in_a_replay_as_in_the_first_pass():
    async def book(ctx):
        async with ctx.saga() as saga:
            saga.undo(note, "refund")
            await ctx.step(held, "charge")

    async def code(ctx):
        async with ctx.saga():
            await ctx.first(book(ctx), ctx.step(held, "withdraw"))

    outage.add("refund")
    async with testing.connect(always_park=True) as client:
        with client.clock.hold():
            run = await start(client, code, timeout=Timeout(ms=5_000, clock="wall"))
            await run.pause()
            for name in ("charge", "withdraw"):
                gate(name).set()
                await client.clock.settle()
            await client.clock.advance(6)
            await run.resume()
            request = await question(client, run)
            outage.clear()
            await request.respond("retry")
            await client.clock.settle()
        assert (await run.refresh()).status.is_final
        assert done == ["charge", "withdraw", "refund"]
