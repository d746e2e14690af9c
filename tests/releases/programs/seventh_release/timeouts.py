"""Runs with cleanup code that have timed out, or that time out or are cancelled after the upgrade."""

import asyncio
from contextlib import asynccontextmanager

from osprotocol import Cancel, Context, Timeout, workflow

from ..fifth_release.watching import journaled
from ..fourth_release.stops import LAST, asking
from ..scenario import PHASE, SCENARIOS, scenario
from ..sixth_release import rollbacks, time_limits
from ..sixth_release.ledger import HOUR_MS, HOUR_S
from .verdicts import FAILED, WAITING, act, close, register, verdict

# These demand the event with which the default limit on a cleanup is extended. The last scenarios here replace them.
for _name in [name for name in SCENARIOS if name.startswith("cancelled after the upgrade, with ")]:
    del SCENARIOS[_name]
# These need a release in which a rollback waits for an answer although its thread has ended.
del SCENARIOS["rollback that asks about a thread that has ended: waiting"]
del SCENARIOS["rollback that a person told to check again: waiting"]

AN_HOUR = Timeout(ms=HOUR_MS, clock="wall")
SKIPS = "a timeout skips finally"
SHORT_S = 1 if PHASE == "before" else HOUR_S
Stopped = asyncio.CancelledError


@asynccontextmanager
async def rented(ctx, name):
    await ctx.step(act, name, "rent")
    try:
        yield
    finally:
        await ctx.step(act, name, "give back")


@workflow(timeout=AN_HOUR)
async def timeout_in_a_try(ctx: Context, name: str):
    await ctx.step(act, name, "rent")
    try:
        await ctx.wait_for_message("never")
    finally:
        await ctx.step(act, name, "give back")


@workflow(timeout=AN_HOUR, cancel=Cancel(before_cancel=lambda: False))
async def timeout_in_a_with(ctx: Context, name: str):
    async with rented(ctx, name):
        await ctx.wait_for_approval(LAST)


@workflow(timeout=AN_HOUR)
async def timeout_in_a_saga(ctx: Context, name: str):
    async with ctx.saga() as saga:
        saga.undo(act, name, "refund")
        await ctx.step(act, name, "charge")
        async with rented(ctx, name):
            await ctx.wait_for_message("never")


@workflow(timeout=AN_HOUR)
async def timeout_without_a_cleanup(ctx: Context, name: str):
    await ctx.step(act, name, "rent")
    await ctx.wait_for_message("never")


def _register_ahead(flow, right, skipped=None):
    name = f"{flow.name} after the upgrade: waiting"

    @scenario(lambda client, run: verdict(run, name, right, fault=skipped and (SKIPS, skipped)), name)
    async def prepare(client):
        return await journaled(await flow.start(name), "run.parked")


_register_ahead(timeout_in_a_try, "failed after give back", "failed after nothing")
_register_ahead(timeout_in_a_with, "failed after give back", "failed after nothing")
_register_ahead(timeout_in_a_saga, "failed after give back, refund", "failed after refund")
_register_ahead(timeout_without_a_cleanup, "failed after nothing")


@workflow(timeout=SHORT_S)
async def timed_out_in_a_step(ctx: Context, name: str):
    """0.6.0 has skipped the cleanup, so the retry continues inside the block."""
    async with rented(ctx, name):
        await ctx.step(act, name, "train", "in flight")


register(timed_out_in_a_step, [FAILED], "completed after train, give back")


@workflow
async def cleanup_behind_an_alias(ctx: Context, name: str):
    """0.6.0 resolves the name in the clause, where 0.5.0 went by its spelling."""

    async def lose():
        try:
            await ctx.wait_for_message("never")
        except Stopped:
            await ctx.step(act, name, "withdraw")
            raise

    await ctx.first(lose(), ctx.step(act, name, "win"))
    await close(ctx, name)


register(cleanup_behind_an_alias, [WAITING, FAILED], "completed after close")


@rollbacks.unfinished_work("rollback that continued when its thread ended: waiting", rollbacks.approve)
async def continued_by_itself(name):
    return await asking(await rollbacks.end_the_thread(await rollbacks.held_up(name), name), LAST)


def _register_cancel(limit, flow):
    name = f"cancelled after the upgrade, under {limit}: waiting"

    async def finish(client, run):
        await run.cancel(by="ann")
        await (await journaled(run, "step.retrying")).retry_now(by="ann")
        return [(await run.wait()).value, run.snapshot.error is None]

    @scenario(finish, name)
    async def prepare(client):
        return await asking(await flow.start(name), LAST)


_register_cancel("the default time for cleanup", time_limits.plain_seat)
_register_cancel("one day for cleanup", time_limits.one_day_seat)


@workflow(cancel=Cancel(graceful_timeout_ms=10_000))
async def ten_seconds_of_its_own(ctx: Context, name: str):
    async with rented(ctx, name):
        await ctx.wait_for_approval(LAST)


async def cancel(client, run):
    await run.cancel(by="ann")
    await run.wait()
    return await verdict(run, "ten seconds", "cancelled after give back")


@scenario(cancel, "cancelled after the upgrade, under ten seconds of its own: waiting")
async def ten_seconds(client):
    """0.6.0 stores that these ten seconds are not the default."""
    return await asking(await ten_seconds_of_its_own.start("ten seconds"), LAST)
