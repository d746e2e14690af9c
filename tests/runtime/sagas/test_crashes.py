"""A crash during a rollback leaves no doubt about the steps of its block, none of which executes any more."""

import asyncio

from osprotocol import testing
from tests.runtime.connected import connected
from tests.runtime.sagas.effects import deploy, done, forget, gate, held, note, order, start

__all__ = ["forget"]


async def handling_a_failure(ctx):
    """One branch raises, and stops hosted code before its step begins."""

    async def refuse():
        raise LookupError

    async def ship():
        await asyncio.create_task(ctx.step(note, "ship"))

    try:
        await order(lambda ctx: ctx.gather(ctx.host(ship()), refuse()), (held, "refund"))(ctx)
    except LookupError:
        await ctx.step(note, "apologize")


@connected
async def test_new_code_handles_the_error_although_a_stopped_step_has_no_record(client):
    run = await start(client, handling_a_failure, version="1")
    await client.crash()
    gate("refund").set()
    deploy(handling_a_failure, version="2")
    async with testing.connect(beside=client) as heir:
        status = await (await heir.get(run.id)).wait()
    assert (status, done[-2:]) == ("completed", ["refund", "apologize"])
