"""Cancelled runs whose cleanup waits for something. The recording has to end within their default ten seconds."""

import threading

from osprotocol import Context, step, workflow

from ..fifth_release.watching import journaled
from ..fourth_release.stops import LAST
from ..scenario import PHASE, scenario, until
from ..sixth_release.ledger import HOUR_S, at_rest
from .verdicts import BEGUN, DONE, act, having_begun, verdict


@step
def create_server(name: str) -> None:
    BEGUN.add((name, "create"))
    if PHASE == "before":
        threading.Event().wait()
    DONE[name].append("create")


@workflow
async def cleanup_behind_a_thread(ctx: Context, name: str):
    try:
        await ctx.step(create_server, name)
    finally:
        await ctx.step(act, name, "delete")


@workflow
async def cleanup_that_sleeps(ctx: Context, name: str):
    try:
        await ctx.step(act, name, "create")
        await ctx.wait_for_message("never")
    finally:
        await ctx.step(act, name, "drain")
        await ctx.sleep(HOUR_S)
        await ctx.step(act, name, "delete")


@workflow
async def cleanup_behind_a_child(ctx: Context, name: str):
    try:
        await ctx.run(cleanup_that_sleeps, name)
    finally:
        await ctx.step(act, name, "close")


@workflow
async def cleanup_that_asks(ctx: Context, name: str):
    """The cancel finds hosted code waiting for a person, in a block that it lets finish."""

    async def hosted():
        _ = await ctx.wait_for_approval(LAST)

    try:
        await ctx.step(act, name, "create")
    finally:
        await ctx.step(act, name, "drain")
        try:
            await ctx.host(hosted())
        finally:
            await ctx.step(act, name, "delete")


def _register(flow, last_event, *right):
    name = f"{flow.name}: cancelling"

    async def finish(client, run):
        for child in await client.runs(parent=run.id):
            await at_rest(await client.get(child.id))
        return await verdict(run, name, *right)

    @scenario(finish, name)
    async def prepare(client):
        run = await having_begun(await flow.start(name), name, "create")
        await journaled(run, "steps.running" if flow is cleanup_behind_a_thread else "run.parked")
        await run.cancel(by="ann")
        if flow is not cleanup_behind_a_thread:
            await until(run, lambda _: "drain" in DONE[name])
        return await journaled(run, last_event)


_register(cleanup_behind_a_thread, "run.cancelling", "cancelled after delete")
# In 0.6.0, the parent's time to wait for its child is over by the upgrade.
_register(cleanup_behind_a_child, "run.cancelling", "cancelled after delete, close", "cancelled after close, delete")
_register(cleanup_that_asks, "run.cancelling", "cancelled after delete")
_register(cleanup_that_sleeps, "sleep.started", "cancelled after delete")
