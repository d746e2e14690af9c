"""The deadlines of a run and of its cleanup also hold when the run leaves memory."""

import asyncio

import pytest

from osprotocol import Cancel, Context, Retry, Timeout, testing, workflow


async def resume_late(on_timeout, **options):
    """Pause a run between two steps, and resume it after its timeout. Return its status and its effects."""
    effects = []

    async def note(effect: str) -> None:
        effects.append(effect)

    @workflow(name="deadlines.late", timeout=Timeout(ms=3_000, clock="wall", on_timeout=on_timeout), **options)
    async def flow(ctx: Context) -> None:
        try:
            await ctx.step(pause, ctx.id)
            await ctx.step(note, "charge")
        except asyncio.CancelledError:
            await ctx.step(note, "undo")
            raise

    async def pause(run_id: str) -> None:
        await (await client.get(run_id)).pause()

    async with testing.connect(autojump=False, always_park=True) as client:
        run = await flow.start()
        await client.clock.advance(5)
        await run.resume()
        await client.clock.settle()
        await run.refresh()
        return run.status, effects


@pytest.mark.parametrize(
    ("on_timeout", "status", "effects"),
    [("fail", "failed", ["undo"]), ("cancel", "cancelled", ["undo"]), ("continue", "completed", ["charge"])],
)
async def test_a_run_that_is_resumed_after_its_timeout_applies_it_before_the_next_step(on_timeout, status, effects):
    assert await resume_late(on_timeout) == (status, effects)


async def test_a_late_run_continues_if_it_vetoes_the_cancel():
    assert await resume_late("cancel", cancel=Cancel(before_cancel=lambda: False)) == ("completed", ["charge"])


async def test_a_late_run_continues_in_its_retry():
    errors = []

    async def on_retry(error, attempt):
        for _ in range(50):  # long enough for an idle run to be parked
            await asyncio.sleep(0)
        errors.append(type(error).__name__)

    assert await resume_late("fail", retry=Retry(1, delay_ms=0, on_retry=on_retry)) == ("completed", ["charge"])
    assert errors == ["RunTimedOutError"]


@pytest.mark.parametrize("clock", ["wall", "active"])
async def test_no_step_follows_a_sleep_in_which_the_timeout_passed_without_a_worker(clock):
    effects = []

    async def charge() -> None:
        effects.append("charge")

    @workflow(name="deadlines.asleep", timeout=Timeout(ms=3_000, clock=clock))
    async def flow(ctx: Context) -> None:
        await ctx.sleep(4)
        await ctx.step(charge)

    async with testing.connect(autojump=False, worker=False) as client:
        async with testing.connect(beside=client):
            run = await client.start(flow)
            await client.clock.settle()
        await client.clock.advance(5)
        async with testing.connect(beside=client):
            assert (await run.wait(), effects) == ("failed", [])


@pytest.mark.parametrize(("sleep_s", "expected"), [(2, ["undo"]), (8, [])])
async def test_a_cleanup_that_sleeps_keeps_its_deadline(sleep_s, expected):
    effects = []

    async def undo() -> None:
        effects.append("undo")

    @workflow(name="deadlines.cleanup", cancel=Cancel(graceful_timeout_ms=3_000))
    async def flow(ctx: Context) -> None:
        try:
            await ctx.sleep(99)
        except asyncio.CancelledError:
            await ctx.sleep(sleep_s)
            await ctx.step(undo)
            raise

    async with testing.connect(autojump=False) as client:
        run = await flow.start()
        await client.clock.settle()
        await run.cancel()
        for _ in range(10):
            await client.clock.advance(1)
            for eviction in [*client._engine.worker._lingering.values()]:  # as its timer does, in real time
                eviction.park()
        assert (await run.wait(), effects) == ("cancelled", expected)


async def test_virtual_time_passes_in_a_cleanup_with_always_park():
    @workflow(name="deadlines.parked", timeout=Timeout(ms=1_000, on_timeout="cancel"))
    async def flow(ctx: Context) -> None:
        try:
            await ctx.sleep(99)
        except asyncio.CancelledError:
            await ctx.sleep(1)
            raise

    async with testing.connect(always_park=True):
        assert await (await flow.start()).wait() == "cancelled"
