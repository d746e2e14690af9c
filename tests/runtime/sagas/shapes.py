"""Parts from which tests compose workflows, and a run in which an approval was decided."""

import contextlib

from osprotocol import ApprovalConfig
from tests.runtime.sagas.effects import deploy, done, gate, held, note, start


async def sign(ctx):
    (await ctx.wait_for_approval("Ship?", config=ApprovalConfig(approvers=["ada"]))).require()


signing = deploy(sign, "sagas.forks.signing")


def sequence(*parts):
    async def code(ctx):
        for part in parts:
            await part(ctx)

    return code


def block(*parts):
    """Return a saga without undos."""

    async def code(ctx):
        async with ctx.saga():
            await sequence(*parts)(ctx)

    return code


def gather(*branches):
    return lambda ctx: ctx.gather(*(branch(ctx) for branch in branches))


def first(*branches):
    return lambda ctx: ctx.first(*(branch(ctx) for branch in branches))


def caught(part):
    async def code(ctx):
        with contextlib.suppress(Exception):
            await part(ctx)

    return code


def quote(ctx):
    return ctx.step(note, "quote")


def slow(ctx):
    return ctx.step(held, "slow")


def nap(ctx):
    return ctx.sleep(60)


def say(what):
    return lambda ctx: ctx.step(note, what)


def finishing(part, cleanup):
    async def code(ctx):
        try:
            await part(ctx)
        finally:
            await cleanup(ctx)

    return code


async def answer(client, verdict):
    await client.clock.settle()
    [request] = (await client.requests()).items
    assert request.prompt == "Ship?"
    await getattr(request, verdict)(by="ada")
    await client.clock.settle()


async def completed(client, part, verdict):
    """Return a run in which Ada has given her verdict on `part`, and whose steps 2 and 3 have followed."""
    run = await start(client, sequence(caught(part), lambda ctx: ctx.step(note, "a"), lambda ctx: ctx.step(note, "b")))
    await answer(client, verdict)
    gate("slow").set()
    await client.clock.advance(60)
    assert (await run.refresh()).status == "completed"
    done.clear()
    return run
