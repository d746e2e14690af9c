"""What a retry does with the sagas beside a branch that has failed."""

import asyncio

from tests.runtime.connected import connected
from tests.runtime.sagas.effects import done, fail, forget, gate, held, note, outage, start, wait

__all__ = ["forget"]


@connected
async def test_a_completed_saga_that_other_work_has_followed_is_not_reopened(client):
    async def book(ctx):
        async with ctx.saga() as saga:
            saga.undo(note, "refund")
            await ctx.gather(ctx.step(note, "charge"), ctx.step(note, "extra"), return_exceptions=True)
        await ctx.step(note, "confirm")

    async def fail_later(ctx):
        await wait(ctx)
        await ctx.gather(fail(ctx))

    outage.add("extra")
    run = await start(client, lambda ctx: ctx.gather(book(ctx), fail_later(ctx)))
    await run.send("go")
    await run.wait()
    outage.clear()
    await (await run.retry()).wait()
    assert done == ["charge", "confirm"]


@connected
async def test_a_saga_that_an_inherited_failure_stops_gets_a_cancel(client):
    errors = []

    async def book(ctx):
        async with ctx.saga() as saga:
            saga.undo(held, "refund")
            try:
                await wait(ctx)
            except asyncio.CancelledError:
                errors.append(ctx.id)
                raise

    with client.clock.hold():
        run = await start(client, lambda ctx: ctx.gather(book(ctx), fail(ctx)))
        await run.cancel()
        gate("refund").set()
        await run.wait()
        retry = await run.retry()
        await retry.wait()
    assert retry.id in errors
