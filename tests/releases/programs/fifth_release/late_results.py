"""Steps that outlast a timeout or a cancel. Each that returns has done all of its work, so its result is right."""

import asyncio
import threading
from collections import defaultdict
from contextlib import suppress

from osprotocol import Context, current_step, step, task, workflow

from ..bank import PAYMENTS, has_paid, transfer
from ..fourth_release.stops import at_each_stop, charge, stop_here, stopped, to_the_end
from ..scenario import PHASE, effect, outcome, scenario, until
from .watching import answer, journaled

STEP_TIMEOUT_S = 0.5 if PHASE == "before" else 600
RUN_TIMEOUT_S = 40
"""A retry inherits it, and must not time out on a busy machine."""
REPLY_BY_NAME = defaultdict(threading.Event)


def pay_slowly(name: str) -> str:
    PAYMENTS.append([name, current_step().idempotency_key])
    if PHASE == "before":
        REPLY_BY_NAME[name].wait()
    return effect(name)


@step(timeout=STEP_TIMEOUT_S)
def pay_and_notice(name: str) -> list[str | bool]:
    return [pay_slowly(name), current_step().cancelled.is_set()]


@step(timeout=STEP_TIMEOUT_S)
def pay_and_fail(name: str) -> str:
    paid = pay_slowly(name)
    if PHASE == "before":
        raise ConnectionError("the reply is lost")
    return paid


STEP_BY_KIND = {
    "plain": step(pay_slowly),
    "timed": step(name="pay_in_time", timeout=STEP_TIMEOUT_S)(pay_slowly),
    "once": step(name="pay_once_in_time", timeout=STEP_TIMEOUT_S, at_most_once=True)(pay_slowly),
    "noticing": pay_and_notice,
    "failing": pay_and_fail,
}


@workflow
async def slow_payment(ctx: Context, name: str, kind: str):
    return [await ctx.step(STEP_BY_KIND[kind], name), await ctx.step(charge, f"{name} fee")]


@workflow(timeout=RUN_TIMEOUT_S)
async def hurried_payment(ctx: Context, name: str):
    return [await ctx.step(STEP_BY_KIND["plain"], name), await ctx.step(charge, f"{name} fee")]


@task(timeout=STEP_TIMEOUT_S)
def slow_task(name: str) -> str:
    return pay_slowly(name)


async def time_out(run):
    assert await run.wait() == "failed"


async def cancel(run):
    await run.cancel(by="ann")
    await run.wait()


async def retried(client, run):
    return await outcome(client, await run.retry())


def _register(name, flow, *arguments, stop=time_out):
    @scenario(retried, name)
    async def prepare(client):
        run = await until(await flow.start(name, *arguments), lambda _: has_paid(name))
        await stop(run)
        REPLY_BY_NAME[name].set()
        return await journaled(run, "attempt.late-result")


_register("late result of a step: failed", slow_payment, "timed")
_register("late result of a task: failed", slow_task)
_register("late result of an at-most-once step: failed", slow_payment, "once")
_register("late result of a step that saw the stop: failed", slow_payment, "noticing")
_register("late error of a step: failed", slow_payment, "failing")
_register("late result after the run's timeout: failed", hurried_payment)
_register("late result after a cancel: cancelled", slow_payment, "plain", stop=cancel)


@workflow
async def slow_deposit(ctx: Context, name: str):
    return [await ctx.step(STEP_BY_KIND["timed"], "slow deposit"), await stop_here(ctx, name)]


@scenario(to_the_end, "late result that a retry has used: waiting")
async def reused(client):
    run = await slow_deposit.start("reused: waiting")
    await time_out(run)
    REPLY_BY_NAME["slow deposit"].set()
    await journaled(run, "attempt.late-result")
    return await stopped(await run.retry(), "reused: waiting")


async def retried_with_permission(client, run):
    """0.4.0 does not ask before it pays again. A later release may."""
    retry = await run.retry()
    await answer(retry, "retry")
    return await outcome(client, retry)


@scenario(retried_with_permission, "no result of an at-most-once step: failed")
async def never_replied(client):
    run = await slow_payment.start("never replied", "once")
    await time_out(run)
    return run


@step(timeout=STEP_TIMEOUT_S)
async def pay_and_linger(name: str) -> str:
    paid = await transfer(name)
    with suppress(asyncio.CancelledError):
        await asyncio.Event().wait()
    return paid


@at_each_stop()
@workflow
async def caught_its_timeout(ctx: Context, name: str):
    return [await ctx.step(pay_and_linger, f"{name} deposit"), await stop_here(ctx, name)]
