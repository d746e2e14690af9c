"""Blocks of `ctx.saga` that are open, completed or rolled back."""

import asyncio
from contextlib import suppress

from osprotocol import Context, step, workflow
from osprotocol.errors import StepFailedError

from ..bank import has_paid, transfer
from ..fifth_release.watching import answered_with
from ..fourth_release.stops import ALL_STOPS, LAST, asking, at_each_stop, charge, continued, stop_here, to_the_end
from ..scenario import EFFECTS, PHASE, ended, scenario, until
from .ledger import charge_anew, final_status, retried
from .outages import fail_once


@at_each_stop(stops=("waiting", "in flight"))
@workflow
async def open_saga(ctx: Context, name: str):
    async with ctx.saga() as saga:
        saga.undo(charge, f"{name} refund")
        return [await ctx.step(charge, f"{name} price"), await stop_here(ctx, name)]


@at_each_stop(stops=ALL_STOPS)
@workflow
async def completed_saga(ctx: Context, name: str):
    async with ctx.saga() as saga:
        saga.undo(charge, f"{name} refund")
        paid = await ctx.step(charge, f"{name} price")
    return [paid, await stop_here(ctx, name)]


@at_each_stop()
@workflow
async def handled_rollback(ctx: Context, name: str):
    with suppress(LookupError):
        async with ctx.saga() as saga:
            saga.undo(charge, f"{name} refund")
            await ctx.step(charge, f"{name} price")
            raise LookupError("sold out")
    return await stop_here(ctx, name)


@at_each_stop()
@workflow
async def saga_that_lost_a_race(ctx: Context, name: str):
    async def lose():
        async with ctx.saga() as saga:
            saga.undo(charge, f"{name} refund")
            await ctx.step(charge, f"{name} price")
            await ctx.wait_for_message("never")

    await ctx.first(lose(), ctx.step(win_after, f"{name} price"))
    return await stop_here(ctx, name)


@step
async def win_after(payment: str) -> str:
    """Return once another branch has begun a payment."""
    while PHASE == "before" and not has_paid(payment):  # noqa: ASYNC110 - the bank has no events
        await asyncio.sleep(0.02)
    return await transfer(f"{payment}, beaten")


@workflow
async def nested_sagas(ctx: Context, name: str):
    async with ctx.saga() as outer:
        outer.undo(charge, f"{name} refund")
        await ctx.step(charge, f"{name} price")
        async with ctx.saga() as inner:
            inner.undo(charge, f"{name} restock")
            await ctx.step(charge, f"{name} reserve")
        outer.undo(charge, f"{name} recall")
        await ctx.wait_for_approval(LAST)
        raise LookupError("no such address")


@workflow
async def saga_with_a_child(ctx: Context, name: str):
    async with ctx.saga() as saga:
        saga.undo(charge, f"{name} apology")
        await ctx.run(nested_sagas, name)


async def cancel(run):
    await run.cancel(by="ann")


def _register_rollback_ahead(name, flow, end):
    """Register an open block that `end` makes roll back after the upgrade. The result has the order of its undos."""

    async def finish(client, run):
        await end(run)
        return [await final_status(client, run), [undo for undo in EFFECTS if undo.startswith(name)]]

    @scenario(finish, name)
    async def prepare(client):
        run = await flow.start(name)
        await until(run, lambda _: has_paid(f"{name} reserve"))
        return await until(run, lambda run: run.status == "awaiting")


_register_rollback_ahead("open saga before its error: waiting", nested_sagas, continued)
_register_rollback_ahead("open saga before its cancel: waiting", nested_sagas, cancel)
_register_rollback_ahead("open saga in a child before a cancel: waiting", saga_with_a_child, cancel)


@workflow
async def repeated_saga(ctx: Context, name: str, stop: str):
    kept = await ctx.step(charge, f"{name} quote")
    async with ctx.saga() as saga:
        saga.undo(charge_anew, f"{name} refund")
        return [kept, await ctx.step(charge_anew, f"{name} price"), await ctx.step(charge_anew, f"{name} ship", stop)]


@scenario(retried, "saga that an error rolled back: failed")
async def after_an_error(client):
    return await ended(await repeated_saga.start("after an error", "failed"))


@scenario(retried, "saga that a cancel rolled back: cancelled")
async def after_a_cancel(client):
    run = await until(
        await repeated_saga.start("after a cancel", "in flight"), lambda _: has_paid("after a cancel ship (before)")
    )
    await cancel(run)
    return await ended(run)


TRIES = []


@step
async def ship_at_the_second_try(name: str) -> str:
    """Ship without the bank, which would reject the new key of a repeated block."""
    TRIES.append(name)
    if PHASE == "before" and TRIES.count(name) == 1:
        raise ConnectionError("the carrier is down")
    return f"shipped {PHASE}"


@workflow
async def saga_in_its_retry(ctx: Context, name: str):
    async with ctx.saga() as saga:
        saga.undo(charge_anew, f"{name} recall")
        shipped = await ctx.step(ship_at_the_second_try, name)
        await ctx.wait_for_approval(LAST)
        return [shipped, await ctx.step(charge, f"{name} invoice")]


@scenario(to_the_end, "saga that a retry has begun again: waiting")
async def begun_again(client):
    failed = await ended(await saga_in_its_retry.start("begun again"))
    return await asking(await failed.retry(), LAST)


@workflow
async def saga_after_a_failure(ctx: Context, name: str):
    """The block completes after the failure, so the retry is offered its results."""
    failure = None
    try:
        await ctx.step(fail_once, f"{name} price")
    except StepFailedError as error:
        failure = error
    async with ctx.saga() as saga:
        saga.undo(charge, f"{name} restock")
        reserved = await ctx.step(charge, f"{name} reserve")
    if failure:
        raise failure
    return reserved


@scenario(retried, "saga that completed after the failure: failed")
async def offered(client):
    return await ended(await saga_after_a_failure.start("offered"))


@step(at_most_once=True)
async def send_once(name: str) -> str:
    return await transfer(f"{name} ({PHASE})")


@workflow
async def saga_with_a_single_mail(ctx: Context, name: str):
    async with ctx.saga() as saga:
        saga.undo(charge_anew, f"{name} apology")
        return [await ctx.step(send_once, f"{name} mail"), await ctx.step(charge_anew, f"{name} ship", "failed")]


async def retried_with_permission(client, run):
    return await answered_with("retry")(client, await run.retry())


@scenario(retried_with_permission, "saga with an at-most-once step, rolled back: failed")
async def single_mail(client):
    return await ended(await saga_with_a_single_mail.start("single mail"))
