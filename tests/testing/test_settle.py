"""The virtual clock moves on only after the runs have reacted to the present."""

import asyncio

import pytest

from osprotocol import testing, workflow
from osprotocol.testing import clock


async def double(number):
    return 2 * number


@workflow(name="settle-many-branches")
async def many_branches(ctx):
    await ctx.map(double, range(100))
    await ctx.sleep(1)
    await ctx.map(double, range(100))
    await ctx.sleep(1)


@pytest.mark.parametrize("rounds", [0, 1])
async def test_time_stands_still_while_branches_end_one_by_one(rounds, monkeypatch):
    # On a slow machine, each poll takes the same number of rounds. `rounds` chooses on which of them the polls fall.
    monkeypatch.setattr(clock, "_POLL_S", 0)
    async with testing.connect(autojump=False) as client:
        run = await many_branches.start()
        for _ in range(rounds):
            await asyncio.sleep(0)
        await client.clock.advance(2)
        assert (await run.refresh()).status == "completed"
