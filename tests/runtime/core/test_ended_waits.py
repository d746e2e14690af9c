"""What asyncio does to a wait of a workflow: it is told, and nothing hangs."""

import asyncio

import pytest

from osprotocol import Context, step, testing, workflow
from osprotocol.errors import RunFailedError


@step
async def fallback() -> str:
    return "fallback"


async def asks(ctx: Context) -> str:
    try:
        async with asyncio.timeout(0.001):
            await ctx.wait_for_approval("Go?")
    except TimeoutError:
        return await ctx.step(fallback)
    return "approved"


lenient = workflow(name="ended_waits.lenient")(asks)
strict = workflow(name="ended_waits.strict", strict=True)(asks)


async def test_the_run_goes_on_after_a_timeout_and_the_place_is_told() -> None:
    async with testing.connect():
        with pytest.warns(RuntimeWarning, match=r"asyncio\.timeout.*test_ended_waits\.py:"):
            assert await (await lenient.start()).result == "fallback"


async def test_a_strict_run_fails_at_that_place() -> None:
    async with testing.connect():
        with pytest.raises(RunFailedError, match=r"ForeignAwaitError: .*test_ended_waits\.py:"):
            await (await strict.start()).result
