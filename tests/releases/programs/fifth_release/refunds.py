"""Records an agent that was cancelled while it waited for a person, with its cleanup in flight."""

import asyncio
from contextlib import asynccontextmanager

from osprotocol import Cancel

from ..bank import has_paid
from ..fourth_release.stops import charge
from ..scenario import asked, scenario, until


@asynccontextmanager
async def refunding_on_cancel(ctx, name):
    try:
        yield
    except asyncio.CancelledError:
        await ctx.step(charge, f"{name} deposit", "in flight")
        raise


def cancelled_at_its_request(flow, name):
    async def finish(client, run):
        return (await run.wait()).value

    @scenario(finish, name)
    async def prepare(client):
        run = await flow.with_options(cancel=Cancel(graceful_timeout_ms=3_600_000)).start(name)
        await (await asked(run)).cancel(by="ann")
        return await until(run, lambda _: has_paid(f"{name} deposit"))
