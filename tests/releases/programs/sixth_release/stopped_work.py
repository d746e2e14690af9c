"""Branches and steps that 0.5.0 has stopped. A stop that is recorded keeps the reading that it had."""

import asyncio
from contextlib import suppress

from osprotocol import Context, current_step, step, workflow
from osprotocol.errors import StepFailedError

from ..bank import PAYMENTS, has_paid, transfer
from ..fifth_release.watching import journaled
from ..fourth_release.stops import ALL_STOPS, LAST, asking, at_each_stop, charge, name_of, stop_here, to_the_end
from ..scenario import PHASE, effect, ended, scenario, until
from .ledger import final_status, retried
from .sagas import win_after

ABORTED = (StepFailedError, asyncio.CancelledError)
"""0.5.0 does not see that ``except ABORTED`` catches a cancel."""
DECIDED_RACES = set()


@step
async def book_until_beaten(name: str) -> str:
    booked = await transfer(f"{name} book")
    while PHASE == "before" and name not in DECIDED_RACES:  # noqa: ASYNC110 - as in `win_after`
        await asyncio.sleep(0.02)
    return booked


async def let_the_loser_end(run):
    await journaled(run, "step.completed")
    DECIDED_RACES.add(name_of(run))


@at_each_stop(stops=ALL_STOPS, drive=let_the_loser_end)
@workflow
async def loser_that_skipped_its_handler(ctx: Context, name: str):
    """The losing step returned its result, so the room was never released. No replay releases it."""

    async def lose():
        try:
            await ctx.step(book_until_beaten, name)
        except ABORTED:
            await ctx.step(charge, f"{name} release")
            raise

    await ctx.first(lose(), ctx.step(win_after, f"{name} book"))
    return await stop_here(ctx, name)


@at_each_stop(drive=let_the_loser_end)
@workflow
async def loser_stopped_at_its_next_step(ctx: Context, name: str):
    """The losing step returned its result, and the handler has used it."""
    booked = []

    async def lose():
        try:
            booked.append(await ctx.step(book_until_beaten, name))
            await ctx.step(charge, f"{name} confirm")
        except ABORTED:
            await ctx.step(charge, f"{name} release {len(booked)}")
            raise

    await ctx.first(lose(), ctx.step(win_after, f"{name} book"))
    return [booked, await stop_here(ctx, name)]


@at_each_stop(drive=let_the_loser_end)
@workflow
async def loser_stopped_before_its_finally(ctx: Context, name: str):
    """The second step of the ``try`` block never began, so the run has format 4."""

    async def lose():
        try:
            await ctx.step(book_until_beaten, name)
            await ctx.step(charge, f"{name} confirm")
        finally:
            await ctx.step(charge, f"{name} release")

    await ctx.first(lose(), ctx.step(win_after, f"{name} book"))
    return await stop_here(ctx, name)


@at_each_stop(stops=("waiting",))
@workflow
async def loser_stopped_in_a_wait(ctx: Context, name: str):
    async def lose():
        try:
            await ctx.wait_for_message("never")
        except ABORTED:
            await ctx.step(charge, f"{name} release")
            raise

    await ctx.first(lose(), ctx.step(charge, f"{name} win"))
    return await stop_here(ctx, name)


@at_each_stop()
@workflow
async def hosted_loser(ctx: Context, name: str):
    """Each task of the hosted code has completed its own cleanup."""

    async def book(room):
        try:
            await ctx.step(charge, f"{name} book {room}")
            await ctx.wait_for_message(f"never-{room}")
        finally:
            await ctx.step(charge, f"{name} release {room}")

    async def book_both():
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(book(1))
            tasks.create_task(book(2))

    await ctx.first(ctx.host(book_both()), ctx.step(win_after, f"{name} book 2"))
    return await stop_here(ctx, name)


@workflow
async def waiting_in_except(ctx: Context, name: str):
    try:
        raise LookupError("no such address")
    except LookupError:
        await ctx.wait_for_approval(LAST)
        await ctx.step(charge, f"{name} refund")


async def cancelled(client, run):
    await run.cancel(by="ann")
    return await final_status(client, run)


@scenario(cancelled, "except block before a cancel drops its rest: waiting")
async def in_except(client):
    return await asking(await waiting_in_except.start("in except"), LAST)


STOPPED_ONCE = set()


def waits_for_its_stop(name):
    """Return True for the first try of the recording."""
    is_first_try = name not in STOPPED_ONCE
    STOPPED_ONCE.add(name)
    return PHASE == "before" and is_first_try


@step
async def pay_and_swallow_the_cancel(name: str) -> str:
    paid = await transfer(name)
    if waits_for_its_stop(name):
        with suppress(asyncio.CancelledError):
            await asyncio.Event().wait()
    return paid


@step
def pay_and_watch_the_signal(name: str) -> str:
    PAYMENTS.append([name, current_step().idempotency_key])
    if waits_for_its_stop(name):
        current_step().cancelled.wait()
    return effect(name)


@workflow
async def stopped_payment(ctx: Context, name: str, is_sync: bool, waits: bool):
    paid = await ctx.step(pay_and_watch_the_signal if is_sync else pay_and_swallow_the_cancel, name)
    if waits:
        await ctx.wait_for_approval(LAST)
    return [paid, await ctx.step(charge, f"{name} fee")]


async def returned_after_its_stop(name, *, is_sync, waits=False):
    """Return a cancelled run whose step has seen the stop and returned. A retry executes it again, with its key."""
    run = await until(await stopped_payment.start(name, is_sync, waits), lambda _: has_paid(name))
    await run.cancel(by="ann")
    return await ended(run)


@scenario(retried, "async step that returned after its stop: cancelled")
async def swallowed(client):
    return await returned_after_its_stop("swallowed the cancel", is_sync=False)


@scenario(retried, "sync step that returned after its stop: cancelled")
async def watched(client):
    return await returned_after_its_stop("watched the signal", is_sync=True)


@scenario(to_the_end, "retry of a step that returned after its stop: waiting")
async def repeated(client):
    run = await returned_after_its_stop("repeated after its stop", is_sync=False, waits=True)
    return await asking(await run.retry(), LAST)
