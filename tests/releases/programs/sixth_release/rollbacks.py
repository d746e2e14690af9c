"""Rollbacks that have begun: in an undo, or waiting for a person. The results have the order of the remaining undos."""

import threading
from collections import defaultdict
from contextlib import suppress

from osprotocol import Cancel, Context, Retry, Timeout, step, workflow
from osprotocol.errors import InvalidTransitionError, RequestClosedError, RequestNotFoundError

from ..bank import has_paid, transfer
from ..fifth_release.watching import answer, journaled
from ..fourth_release.stops import LAST, asking, charge, continued
from ..scenario import EFFECTS, PHASE, asked, scenario, until
from .ledger import HOUR_MS, at_rest, attention_of, final_status

HURRIED = Cancel(graceful_timeout_ms=300)
FIXED = set()
"""The scenarios whose block no longer raises."""


@step(retry=Retry(1, delay_ms=HOUR_MS, max_delay_ms=None))
async def recall_patiently(name: str) -> str:
    return await transfer(name, "failed")


@workflow
async def undone_order(ctx: Context, name: str, undo_stop: str, cause: str):
    async with ctx.saga() as saga:
        saga.undo(charge, f"{name} refund")
        await ctx.step(charge, f"{name} price")
        if undo_stop == "retry":
            saga.undo(recall_patiently, f"{name} recall")
        else:
            saga.undo(charge, f"{name} recall", undo_stop)
        saga.undo(charge, f"{name} restock")
        await ctx.step(charge, f"{name} ship", None if cause == "error" else "in flight")
        if name not in FIXED:
            raise LookupError("no such address")
        await ctx.step(charge, f"{name} invoice")


def undos_after(name, help_it=None):
    """Return a finish whose result is what `help_it` returns, the run's last status, and its undos in their order."""

    async def finish(client, run):
        helped = await help_it(run) if help_it else None
        return [helped, await final_status(client, run), [undo for undo in EFFECTS if undo.startswith(name)]]

    return finish


def _register(name, undo_stop, cause="error", help_it=None, flow=undone_order):
    @scenario(undos_after(name, help_it), name)
    async def prepare(client):
        run = await flow.start(name, undo_stop, cause)
        if cause == "cancel":
            await until(run, lambda _: has_paid(f"{name} ship"))
            await run.cancel(by="ann")
        await until(run, lambda _: has_paid(f"{name} recall"))
        if undo_stop == "retry":
            return await journaled(run, "step.retrying")
        return await asked(run) if help_it else run


def answering(action):
    async def help_it(run):
        return [attention_of(run).payload["problem"], await answer(run, action)]

    return help_it


async def force(run):
    await run.cancel(graceful=False, by="ann")
    await run.wait()


async def retry_with_the_fix(run):
    """0.5.0 reports a mismatch until the bug is back. A later release may finish the rollback with the fixed code."""
    await answer(run, "retry")
    if attention_of(await at_rest(run)):
        FIXED.clear()
        await answer(run, "retry")


_register("rollback in an undo: in flight", "in flight")
_register("rollback of a cancel in an undo: cancelling", "in flight", "cancel")
_register("rollback in the retry delay of an undo: waiting", "retry")
_register("rollback with a failed undo, to retry: waiting", "failed", help_it=answering("retry"))
_register("rollback with a failed undo, to skip: waiting", "failed", help_it=answering("skip"))
_register("rollback with a failed undo, to force: waiting", "failed", help_it=force)
_register("rollback of a cancel with a failed undo: cancelling", "failed", "cancel", answering("retry"))
_register(
    "rollback of a timeout with a failed undo: waiting",
    "failed",
    "timeout",
    answering("retry"),
    undone_order.with_options(timeout=Timeout(3_000)),
)
_register(
    "rollback with an overdue undo: cancelling",
    "in flight",
    "cancel",
    answering("retry"),
    undone_order.with_options(cancel=Cancel(graceful_timeout_ms=1_000)),
)
_register("rollback whose bug a deploy fixes: waiting", "failed", help_it=retry_with_the_fix)
if PHASE == "after":
    FIXED.add("rollback whose bug a deploy fixes: waiting")


REPLY_BY_NAME = defaultdict(threading.Event)


@step(timeout=0.5)
def pay_without_end(name: str) -> None:
    """Outlast the timeout in a thread. No scenario executes this after the upgrade."""
    assert PHASE == "before"
    REPLY_BY_NAME[name].wait()


@workflow(cancel=HURRIED)
async def held_up_order(ctx: Context, name: str):
    with suppress(Exception):
        async with ctx.saga() as saga:
            saga.undo(charge, f"{name} refund")
            await ctx.step(pay_without_end, name)
    await ctx.wait_for_approval(LAST)
    await ctx.step(charge, f"{name} apology")


async def held_up(name):
    """Start a run, and return it when its rollback asks about the thread of its step."""
    run = await asked(await held_up_order.start(name))
    assert attention_of(run).payload["problem"] == "running"
    return run


async def end_the_thread(run, name):
    REPLY_BY_NAME[name].set()
    return await journaled(run, "saga.thread-ended")


async def check_again(run):
    """0.5.0 waits for an answer although the work has ended. A later release may close the request by itself."""
    while (request := attention_of(await asked(run))) and request.payload.get("problem") == "running":
        with suppress(InvalidTransitionError, RequestClosedError, RequestNotFoundError):
            await run.respond("retry", request_id=request.id, by="ann")
    await continued(run)


async def approve(run):
    await continued(run)


def unfinished_work(name, help_it):
    """Register a function that gets the name of its scenario."""

    def register(prepare):
        scenario(undos_after(name, help_it), name)(lambda client: prepare(name))
        return prepare

    return register


@unfinished_work("rollback that asks about the thread of a dead worker: waiting", check_again)
async def with_a_dead_worker(name):
    return await held_up(name)


@unfinished_work("rollback that asks about a thread that has ended: waiting", check_again)
async def with_an_ended_thread(name):
    return await end_the_thread(await held_up(name), name)


@unfinished_work("rollback that a person told to check again: waiting", approve)
async def checked_again(name):
    run = await end_the_thread(await held_up(name), name)
    await answer(run, "retry")
    return await asking(run, LAST)


@unfinished_work("rollback that a person told not to wait: waiting", approve)
async def not_waited_for(name):
    run = await held_up(name)
    await answer(run, "skip")
    return await asking(run, LAST)
