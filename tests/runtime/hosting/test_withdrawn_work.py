"""A failure makes hosted code cancel its other tasks. A retry executes their work, also if a cleanup has followed."""

import asyncio

import pytest

from osprotocol import Retry, step
from tests.conformance.scenarios.checkpoints import Import
from tests.conformance.scenarios.harness import Latch
from tests.runtime.connected import connected
from tests.runtime.sagas.effects import deploy, done, forget, gate, held, note, outage, question, start

__all__ = ["forget"]

ONCE = Retry(1, delay_ms=5_000, jitter=0)
either_retry = pytest.mark.parametrize("is_manual", [False, True], ids=["automatic", "manual"])


@step(at_most_once=True)
async def wire() -> None:
    await gate("load").wait()
    done.append("wire")


def load(ctx):
    return ctx.step(held, "load")


def load_in_child(ctx):
    return ctx.run(deploy(load, "withdrawn.child"))


def after_the_failure(work):
    async def delayed(ctx):
        await ctx.sleep(1.5)
        await work(ctx)

    return delayed


async def upload(ctx):
    await ctx.sleep(1)
    try:
        await ctx.step(note, "upload")
    finally:
        await ctx.sleep(1)


async def clean_up(ctx):
    await ctx.sleep(1)  # whether a call follows an outcome is judged by the clock
    await ctx.step(note, "close")


def with_cleanup(work, failing=upload):
    async def hosted(ctx):
        async def call(function):
            await function(ctx)

        try:
            async with asyncio.TaskGroup() as group:
                group.create_task(call(work))
                group.create_task(call(failing))
        finally:
            await clean_up(ctx)

    return lambda ctx: ctx.host(hosted(ctx))


async def retried(client, code, is_manual):
    """Return the retry of a run whose upload has failed. All of its steps can now finish."""
    outage.add("upload")
    run = await start(client, code, **({} if is_manual else {"retry": ONCE}))
    await client.clock.advance(3.5)
    outage.clear()
    gate("load").set()
    if is_manual:
        run = await run.retry()
    await client.clock.advance(60)
    return await run.refresh()


SHAPES = {
    "step": with_cleanup(load),
    "child run": with_cleanup(load_in_child),
    "step that began after the failure": with_cleanup(after_the_failure(load)),
    "child run that began after the failure": with_cleanup(after_the_failure(load_in_child)),
    "failure in an inner host": with_cleanup(load, lambda ctx: ctx.host(upload(ctx))),
}


@either_retry
@pytest.mark.parametrize("shape", SHAPES)
@connected
async def test_the_retry_executes_what_the_failure_has_withdrawn(client, shape, is_manual):
    run = await retried(client, SHAPES[shape], is_manual)
    assert (run.status, sorted(done)) == ("completed", ["close", "load", "load stopped", "upload"])


@either_retry
@connected
async def test_the_retry_executes_it_if_the_cleanup_has_failed_too(client, is_manual):
    outage.add("close")
    run = await retried(client, with_cleanup(load), is_manual)
    assert (run.status, done.count("load"), done.count("upload")) == ("completed", 1, 1)


@either_retry
@connected
async def test_the_retry_asks_about_a_withdrawn_step_that_must_not_run_twice(client, is_manual):
    run = await retried(client, with_cleanup(lambda ctx: ctx.step(wire)), is_manual)
    assert ((await question(client, run)).payload["reason"], "wire" in done) == ("interrupted", False)


@either_retry
@connected
async def test_a_withdrawn_step_starts_over_behind_the_cleanup(client, is_manual):
    work = Import(Latch())
    run = await retried(client, with_cleanup(lambda ctx: ctx.step(work.run)), is_manual)
    assert (run.status, work.starts) == ("completed", [None, None])


async def race(ctx, seconds):
    """Give up on the load after some time, and fall back."""
    loading = asyncio.ensure_future(load(ctx))
    await ctx.sleep(seconds)
    if loading.cancel():
        await ctx.sleep(0.25)
        await ctx.step(note, "fallback")


@either_retry
@connected
async def test_a_race_that_was_lost_before_the_failure_stays_lost(client, is_manual):
    run = await retried(client, with_cleanup(lambda ctx: race(ctx, 0.5)), is_manual)
    assert (run.status, done) == ("completed", ["load stopped", "fallback", "close", "upload"])


@either_retry
@connected
async def test_a_race_in_another_host_stays_lost(client, is_manual):
    async def code(ctx):
        for outcome in await ctx.gather(ctx.host(race(ctx, 2)), upload(ctx), return_exceptions=True):
            if outcome is not None:
                raise outcome

    run = await retried(client, code, is_manual)
    assert (run.status, done) == ("completed", ["load stopped", "fallback", "upload"])


@either_retry
@connected
async def test_a_race_that_was_lost_after_the_failure_does_not_repeat_its_fallback(client, is_manual):
    async def hosted(ctx):
        for outcome in await asyncio.gather(race(ctx, 2), upload(ctx), return_exceptions=True):
            if outcome is not None:
                raise outcome

    run = await retried(client, lambda ctx: ctx.host(hosted(ctx)), is_manual)
    assert (run.status, done.count("fallback"), done.count("upload")) == ("completed", 1, 1)
