"""Timeouts and cancels at the edges of a block, and at the end of its rollback."""

from osprotocol import Timeout, testing
from tests.runtime.sagas.effects import done, fail, forget, gate, held, note, order, outage, question, start

__all__ = ["forget"]


async def test_a_race_stops_a_branch_at_the_end_of_its_block_in_a_replay_as_in_the_first_pass():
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


async def test_a_timed_out_run_fails_although_its_worker_stops_at_the_end_of_the_rollback(tmp_path):
    async with testing.connect(path=tmp_path / "runs.db") as client:
        run = await start(client, order(lambda ctx: ctx.sleep(100), (held, "refund")), timeout=5)
        await client.clock.advance(6)
        gate("refund").set()
    async with testing.connect(path=tmp_path / "runs.db") as client:
        await client.clock.advance(10)
        assert (await client.get(run.id)).status == "failed"


async def test_the_cleanup_replays_after_a_cancel_at_the_beginning_of_a_block():
    async def code(ctx):
        try:
            await ctx.step(held, "check")
            async with ctx.saga():
                await ctx.step(note, "charge")
        finally:
            await ctx.step(note, "unlock")
            await order(fail)(ctx)

    outage.add("refund")
    async with testing.connect(always_park=True) as client:
        run = await start(client, code)
        await run.pause()
        gate("check").set()
        await client.clock.settle()
        await run.cancel()
        await (await question(client, run)).respond("skip")
        await client.clock.settle()
        assert (await run.refresh()).status == "cancelled"
