"""Workflow code that is written as it would be for asyncio: timers, queues and deadlines."""

import asyncio

import pytest

from osprotocol import Context, testing, workflow
from osprotocol.errors import InputExpiredError


async def _in_timeout(ctx):
    async with asyncio.timeout(600):
        await ctx.sleep(3_600)


async def _after_timeout(ctx):
    async with asyncio.timeout(600) as _timer:
        await ctx.step(len, "")
    await ctx.sleep(3_600)


@pytest.mark.parametrize(
    ("code", "warnings"),
    [
        (_in_timeout, 1),
        (lambda ctx: ctx.gather(_in_timeout(ctx)), 1),
        (lambda ctx: ctx.host(_in_timeout(ctx)), 1),
        (lambda ctx: ctx.host(asyncio.wait_for(ctx.sleep(3_600), 600)), 1),
        (_after_timeout, 0),
    ],
    ids=["root", "branch", "hosted", "wait_for", "left"],
)
async def test_a_strict_run_that_parks_inside_an_asyncio_timeout_warns(code, warnings):
    @workflow(strict=True)
    async def timed(ctx: Context) -> None:
        await code(ctx)

    async with testing.connect(always_park=True):
        execution = await timed.start()
        await execution.result
        assert sum("asyncio timeout" in line.message for line in await execution.read_logs()) == warnings


@pytest.mark.filterwarnings("ignore:.*not from its context:RuntimeWarning")
async def test_a_failed_producer_cancels_the_consumer_of_its_queue():
    closed = []

    @workflow
    async def pipeline(ctx: Context) -> None:
        async def consume():
            try:
                await asyncio.Queue().get()
            finally:
                await ctx.step(lambda: closed.append(True))

        await ctx.gather(consume(), ctx.step(lambda: 1 // 0))

    async with testing.connect():
        assert (await (await pipeline.start()).wait(), closed) == ("failed", [True])


async def test_waits_whose_deadline_has_passed_end_at_once():
    @workflow
    async def overdue(ctx: Context) -> str:
        await ctx.sleep(-5)
        for wait in (ctx.wait_for_message, ctx.wait_for_input):
            with pytest.raises(InputExpiredError):
                await wait("reply", timeout=-5)
        return (await ctx.wait_for_approval("Ship?", timeout=-5)).outcome

    async with testing.connect():
        assert await (await overdue.start()).result == "expired"


@pytest.mark.filterwarnings("ignore:.*not from its context:RuntimeWarning")
async def test_a_run_whose_worker_stops_during_a_foreign_await_continues(tmp_path):
    reached, opened = asyncio.Event(), asyncio.Event()

    @workflow
    async def gated(ctx: Context) -> None:
        reached.set()
        await opened.wait()

    async with testing.connect(path=tmp_path / "runs.db"):
        execution = await gated.start()
        await reached.wait()
    opened.set()
    async with testing.connect(path=tmp_path / "runs.db") as client:
        assert await (await client.get(execution.id)).wait() == "completed"
