"""A run's cancel reaches each branch exactly once, whatever else resumes that branch at the same time."""

import asyncio
from contextlib import suppress

import pytest

from osprotocol import Context, testing, workflow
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
    claim.owner.writer.put_quietly(lambda transaction: transaction.apply(claim.key, c.Cancel("ann")))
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
