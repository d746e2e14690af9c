"""Runs before, in and after a cleanup. The effects show which of its steps run after the upgrade."""

import asyncio

from osprotocol import Cancel, Context, Retry, Timeout, step, workflow

from ..bank import has_paid, transfer
from ..fourth_release.stops import ALL_STOPS, at_each_stop, charge, stop_here
from ..scenario import PHASE, asked, ended, outcome, scenario, until, waiting
from .watching import answer, journaled

HOUR_S = 3_600
UNHURRIED = Cancel(graceful_timeout_ms=24 * HOUR_S * 1_000)
EDITED = set()


@step(retry=Retry(1, delay_ms=HOUR_S * 1_000, max_delay_ms=None))
async def refund_patiently(name: str) -> str:
    return await transfer(name, "failed")


@workflow
async def refund_apart(ctx: Context, name: str):
    return await ctx.step(charge, name, "in flight")


async def clean_up(ctx, name, how="in flight"):
    await ctx.step(charge, f"{name} restock")
    if how == "retry":
        await ctx.step(refund_patiently, f"{name} refund")
    elif how == "child":
        await ctx.run(refund_apart, f"{name} refund")
    else:
        await ctx.step(charge, f"{name} refund", how)
    if how == "sleep":
        await ctx.sleep(HOUR_S)
    await ctx.step(charge, f"{name} apology")


async def sell(ctx: Context, name: str, how: str):
    await ctx.step(charge, f"{name} {'another price' if name in EDITED else 'price'}")
    try:
        await ctx.wait_for_message("packed")
    except asyncio.CancelledError:
        await clean_up(ctx, name, how)
        raise


sale = workflow(name="sale", cancel=UNHURRIED)(sell)
held_sale = workflow(name="held_sale", cancel=UNHURRIED)(sell)
plain_sale = workflow(name="plain_sale")(sell)


@workflow(cancel=UNHURRIED)
async def sale_in_a_child(ctx: Context, name: str):
    try:
        await ctx.run(sale, name, "in flight")
    finally:
        await ctx.step(charge, f"{name} close")


@workflow(cancel=UNHURRIED)
async def cancelled_in_finally(ctx: Context, name: str):
    """The cancel was delivered in the inner block, so a replay must not wait there again."""
    try:
        try:
            await ctx.step(charge, f"{name} price")
        finally:
            await ctx.wait_for_message("returned")
    except asyncio.CancelledError:
        await clean_up(ctx, name)
        raise


@workflow(cancel=UNHURRIED)
async def cancelled_in_except(ctx: Context, name: str):
    try:
        raise LookupError("sold out")
    except LookupError:
        await ctx.wait_for_message("returned")
    finally:
        await clean_up(ctx, name)


async def status_at_the_end(client, run):
    return (await run.wait()).value


async def cancelled(run):
    await (await waiting(run)).cancel("the customer has left", by="ann")
    return run


async def refunding(run, name):
    return await until(run, lambda _: has_paid(f"{name} refund"))


def _register(name, flow, *arguments, until_event="cancel.delivered"):
    @scenario(status_at_the_end, name)
    async def prepare(client):
        run = await cancelled(await flow.start(name, *arguments))
        return await journaled(await refunding(run, name), until_event)


_register("cleanup in a step: cancelling", sale, "in flight")
_register("cleanup in a sleep: cancelling", sale, "sleep", until_event="sleep.started")
_register("cleanup in a retry delay: cancelling", sale, "retry", until_event="step.retrying")
_register("cleanup that waits for a child: cancelling", sale, "child")
_register("cleanup after a cancel in finally: cancelling", cancelled_in_finally)
_register("cleanup after a cancel in except: cancelling", cancelled_in_except)
_register("cleanup that raised: cancelled", sale, "failed", until_event="run.cancelled")


@scenario(status_at_the_end, "cleanup that was cut off: cancelled")
async def cut_off(client):
    hurried = sale.with_options(cancel=Cancel(graceful_timeout_ms=1_000))
    return await ended(await cancelled(await hurried.start("cut off", "in flight")))


@scenario(status_at_the_end, "cleanup of a parent and its child: cancelling")
async def with_its_child(client):
    run = await until(await sale_in_a_child.start("with its child"), lambda run: run.status == "awaiting")
    await run.cancel(by="ann")
    return await refunding(run, "with its child")


@workflow(cancel=UNHURRIED, timeout=Timeout(1_000, on_timeout="cancel"))
async def overdue_sale(ctx: Context, name: str):
    try:
        await ctx.step(charge, f"{name} price", "in flight")
    finally:
        await clean_up(ctx, name)


@scenario(status_at_the_end, "cleanup after a timeout: cancelling")
async def overdue(client):
    return await refunding(await overdue_sale.start("overdue"), "overdue")


async def resume_the_workflow(client, run):
    await client.resume_workflow(held_sale.name, by="ann")
    return await status_at_the_end(client, run)


@scenario(resume_the_workflow, "cleanup that a pause holds: cancelling")
async def held(client):
    run = await journaled(await held_sale.start("held", "in flight"), "run.parked")
    await client.pause_workflow(held_sale.name, by="ann")
    await run.cancel(by="ann")
    return run


async def try_the_restored_code(client, run):
    await answer(run, "retry")
    return await status_at_the_end(client, run)


@scenario(try_the_restored_code, "cleanup that asks for attention: cancelling")
async def mismatched(client):
    run = await journaled(await sale.start("mismatched", "in flight"), "run.parked")
    EDITED.add("mismatched")
    await run.cancel(by="ann")
    return await asked(run)


@at_each_stop(stops=ALL_STOPS)
@workflow
async def cleanup_in_finally(ctx: Context, name: str):
    try:
        return await ctx.step(charge, f"{name} lock")
    finally:
        await stop_here(ctx, name)


@at_each_stop()
@workflow
async def cleanup_of_a_lost_race(ctx: Context, name: str):
    async def lose():
        try:
            await ctx.wait_for_message("never")
        finally:
            await ctx.step(charge, f"{name} withdraw")

    await ctx.first(lose(), ctx.step(charge, f"{name} win"))
    return await stop_here(ctx, name)


IS_PAUSED = asyncio.Event()


@step
async def work_until_paused() -> str:
    paid = await transfer("paused work")
    if PHASE == "before":
        await IS_PAUSED.wait()
    return paid


@workflow
async def locked_work(ctx: Context):
    try:
        return await ctx.step(work_until_paused)
    finally:
        await ctx.step(charge, "paused unlock")


async def resume(client, run):
    await run.resume(by="ann")
    return await outcome(client, run)


@scenario(resume, "cleanup ahead of a paused run: waiting")
async def paused_before_finally(client):
    run = await until(await locked_work.start(), lambda _: has_paid("paused work"))
    await run.pause(by="ann")
    IS_PAUSED.set()
    return await until(run, lambda run: run.status == "awaiting")


# The recording has to end within the default ten seconds, so these come last.
_register(
    "cleanup in a retry delay under the default limit: cancelling", plain_sale, "retry", until_event="step.retrying"
)
_register("cleanup in a step under the default limit: cancelling", plain_sale, "in flight")
