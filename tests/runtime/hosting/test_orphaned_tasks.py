"""A hosted task loses its cleanup if it outlives the hosted code, or is stopped in the middle. The log says so."""

import asyncio
from contextlib import suppress

import pytest

from osprotocol import Context
from osprotocol.errors import RunFailedError
from tests.conformance.scenarios.embedded import EmbeddedHarness
from tests.conformance.scenarios.harness import Latch

pytestmark = pytest.mark.parametrize("always_park", [False, True])


async def before_its_finally(ctx, note):
    try:
        await ctx.sleep(10)
    finally:
        await ctx.step(note, "unlock")


async def inside_its_finally(ctx, note):
    try:
        await ctx.sleep(1)
    finally:
        await ctx.sleep(10)
        await ctx.step(note, "unlock")


async def without_a_cleanup(ctx, note):
    await ctx.sleep(10)
    await ctx.step(note, "work")


async def beside_a_failure(work, always_park, *, waits_for_all=False, cancels=False):
    """Return the effects, and how often the log speaks of a cleanup."""
    async with EmbeddedHarness(always_park=always_park) as h:

        async def fail(ctx):
            await ctx.sleep(5)
            raise ConnectionError

        async def framework(ctx):
            await asyncio.gather(fail(ctx), work(ctx, h.note), return_exceptions=waits_for_all)

        @h.workflow
        async def flow(ctx: Context) -> None:
            with suppress(ConnectionError):
                await ctx.host(framework(ctx))
            await ctx.sleep(600)  # a replay follows

        run = await h.start(flow)
        await h.advance(6)
        if cancels:
            await run.cancel()
        await h.advance(700)
        assert await h.status(run) == ("cancelled" if cancels else "completed")
        return h.ledger, sum("cleanup" in line for line in await h.log(run))


@pytest.mark.parametrize("work", [before_its_finally, inside_its_finally])
async def test_a_skipped_cleanup_is_logged_once(work, always_park):
    assert await beside_a_failure(work, always_park) == ([], 1)


async def test_a_task_without_a_cleanup_ends_quietly(always_park):
    assert await beside_a_failure(without_a_cleanup, always_park) == ([], 0)


@pytest.mark.parametrize("cancels", [False, True])
@pytest.mark.parametrize("work", [before_its_finally, inside_its_finally])
async def test_the_advice_lets_the_cleanup_run(work, cancels, always_park):
    assert await beside_a_failure(work, always_park, waits_for_all=True, cancels=cancels) == (["unlock"], 0)


@pytest.mark.parametrize("is_in_step", [False, True])
async def test_it_is_logged_when_the_failure_ends_the_run(is_in_step, always_park):
    async with EmbeddedHarness(always_park=always_park) as h:

        async def work(ctx):
            try:
                await (ctx.step(Latch().step) if is_in_step else ctx.sleep(10))
            finally:
                await ctx.step(h.note, "unlock")

        async def framework(ctx):
            await asyncio.gather(work(ctx), ctx.step(h.fail, "down"))

        @h.workflow
        async def flow(ctx: Context) -> None:
            await ctx.host(framework(ctx))

        run = await h.start(flow)
        await h.error(run, RunFailedError)
        assert sum("cleanup is skipped" in line for line in await h.log(run)) == 1


async def losing_a_race(work, always_park, race):
    """Return the effects, and how often the log speaks of a cleanup."""
    async with EmbeddedHarness(always_park=always_park) as h:

        @h.workflow
        async def flow(ctx: Context) -> None:
            await race(ctx, work(ctx, h.note))
            await ctx.sleep(600)  # a replay follows

        run = await h.start(flow)
        await h.advance(6)
        await h.advance(700)
        assert await h.status(run) == "completed"
        return h.ledger, sum("cleanup is skipped" in line for line in await h.log(run))


async def race_around_a_host(ctx, loser):
    await ctx.first(ctx.host(loser), ctx.sleep(5))


async def race_inside_a_host(ctx, loser):
    async def framework():
        await ctx.first(loser, ctx.sleep(5))

    await ctx.host(framework())


@pytest.mark.parametrize("race", [race_around_a_host, race_inside_a_host])
async def test_a_cleanup_that_a_stop_interrupts_is_logged_once(race, always_park):
    assert await losing_a_race(inside_its_finally, always_park, race) == ([], 1)


@pytest.mark.parametrize("race", [race_around_a_host, race_inside_a_host])
async def test_a_cleanup_that_a_stop_begins_runs_quietly(race, always_park):
    assert await losing_a_race(before_its_finally, always_park, race) == (["unlock"], 0)
