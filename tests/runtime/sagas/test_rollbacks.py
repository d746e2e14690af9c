"""When the undos of a saga run, and what they outlast."""

import asyncio
import contextlib

import pytest

from osprotocol import Budget, Cancel, Limit, Timeout, current_step
from osprotocol.errors import InvalidTransitionError, StepFailedError, StepTimedOutError
from tests.runtime.connected import connected
from tests.runtime.sagas.effects import (
    blocking,
    deploy,
    done,
    fail,
    forget,
    gate,
    held,
    keys,
    later,
    note,
    order,
    outage,
    question,
    start,
    thread_has_begun,
    thread_may_end,
    wait,
)

__all__ = ["forget"]

WALL = Timeout(ms=60_000, clock="wall")
WAITS = {
    "message": wait,
    "approval": lambda ctx: ctx.wait_for_approval("Ship?"),
    "sleep": lambda ctx: ctx.sleep(3_600),
    "retry-delay": lambda ctx: ctx.step(later, "ship", 3_600),
    "gather": lambda ctx: ctx.gather(wait(ctx), ctx.sleep(3_600)),
    "hosted": lambda ctx: ctx.host(_hosted(ctx)),
    "child": lambda ctx: ctx.run(deploy(wait, "sagas.child")),
}


async def _hosted(ctx):
    await asyncio.gather(wait(ctx), ctx.sleep(3_600))


async def cancel(client, run, then_s=0):
    await run.cancel()
    await client.clock.settle()
    await client.clock.advance(then_s)


async def end_of(run):
    return await run.wait(), run.snapshot.error and run.snapshot.error.type


# ------------------------------------------------------------------------ when


@connected
async def test_a_block_that_waits_and_ends_normally_undoes_nothing(client):
    run = await start(client, order(wait))
    await run.send("go", None)
    assert (await run.wait(), done) == ("completed", ["charge"])


@connected
async def test_an_error_continues_after_the_undos(client):
    run = await start(client, order(fail))
    assert (await end_of(run), done) == (("failed", "StepFailedError"), ["charge", "refund"])


@pytest.mark.parametrize("kind", WAITS)
@connected
async def test_a_cancel_rolls_back(client, kind):
    run = await start(client, order(WAITS[kind]))
    await cancel(client, run)
    assert (await end_of(run), done) == (("cancelled", None), ["charge", "refund"])


@pytest.mark.parametrize("kind", WAITS)
@connected
async def test_a_timeout_rolls_back_even_if_that_needs_a_person(client, kind):
    outage.add("refund")
    run = await start(client, order(WAITS[kind]), timeout=WALL)
    await client.clock.advance(7_200)
    assert (await question(client, run)).payload["reason"] == "undo"
    outage.clear()
    await run.respond("retry")
    assert (await end_of(run), done) == (("failed", "RunTimedOutError"), ["charge", "refund"])


@connected
async def test_a_timeout_stops_the_step_and_runs_an_inner_finally_block_before_the_undos(client):
    async def ship(ctx):
        try:
            await ctx.step(held, "ship")
        finally:
            await ctx.step(note, "finally")

    run = await start(client, order(ship), timeout=60)
    await client.clock.advance(60)
    assert (await run.wait(), done) == ("failed", ["charge", "ship stopped", "finally", "refund"])


@connected
async def test_a_cancel_that_is_pending_at_the_end_of_the_block_rolls_back(client):
    run = await start(client, order(lambda ctx: ctx.step(held, "ship")))
    await run.pause()
    gate("ship").set()
    await client.clock.settle()
    await cancel(client, run)
    assert (await run.wait(), done) == ("cancelled", ["charge", "ship", "refund"])


@connected
async def test_a_cancel_before_the_block_undoes_nothing(client):
    async def code(ctx):
        await ctx.step(held, "check")
        await order(wait)(ctx)

    run = await start(client, code)
    await run.pause()
    gate("check").set()
    await client.clock.settle()
    await cancel(client, run)
    assert (await run.wait(), done) == ("cancelled", ["check"])


@connected
async def test_a_forgotten_await_rolls_back(client):
    async def ship(ctx):
        ctx.step(note, "ship")

    run = await start(client, order(ship, (later, "refund", 60)))
    await client.clock.advance(60)
    assert (await end_of(run), done) == (("failed", "NotAwaitedError"), ["charge", "refund"])


@connected
async def test_a_spent_budget_does_not_hold_the_undos(client):
    async def ship(ctx):
        await ctx.step(lambda: current_step().spend(usd=2))
        raise ValueError("too dear")

    run = await start(client, order(ship), budget=Budget(usd=1))
    assert (await run.wait(), done) == ("failed", ["charge", "refund"])


# ------------------------------------------------------------ what they outlast


@connected
async def test_a_cancel_during_an_undo_reaches_the_code_after_it(client):
    async def code(ctx):
        try:
            await order(fail, (held, "refund"))(ctx)
        except asyncio.CancelledError:
            await ctx.step(note, "handler")
            raise

    run = await start(client, code)
    await cancel(client, run, then_s=7_200)
    gate("refund").set()
    assert (await end_of(run), done) == (("cancelled", None), ["charge", "refund", "handler"])


@connected
async def test_an_undo_outlasts_the_default_time_for_cleanup(client):
    run = await start(client, order(wait, (later, "refund", 86_400)))
    await cancel(client, run, then_s=86_400)
    assert (await end_of(run), done) == (("cancelled", None), ["charge", "refund"])


@connected
async def test_an_undo_outlasts_the_timeout(client):
    run = await start(client, order(fail, (later, "refund", 600)), timeout=WALL)
    await client.clock.advance(600)
    assert (await end_of(run), done) == (("failed", "StepFailedError"), ["charge", "refund"])


@connected
async def test_code_that_handles_its_rollback_after_the_timeout_begins_nothing(client):
    async def code(ctx):
        with contextlib.suppress(StepFailedError):
            await order(fail, (later, "refund", 600))(ctx)
        await ctx.step(note, "next")

    run = await start(client, code, timeout=WALL)
    await client.clock.advance(600)
    assert (await end_of(run), done) == (("failed", "RunTimedOutError"), ["charge", "refund"])


@connected
async def test_the_undos_of_a_timeout_outlast_a_cancel(client):
    run = await start(client, order(wait, (later, "refund", 600)), timeout=WALL)
    await client.clock.advance(60)
    await cancel(client, run, then_s=600)
    assert (await end_of(run), done) == (("cancelled", None), ["charge", "refund"])


@connected
async def test_a_cleanup_in_the_block_that_is_cut_off_still_leads_to_the_undos(client):
    async def ship(ctx):
        try:
            await wait(ctx)
        finally:
            await ctx.step(held, "tidy")

    outage.add("refund")
    run = await start(client, order(ship), cancel=Cancel(graceful_timeout_ms=10_000))
    await cancel(client, run, then_s=10)
    await question(client, run)
    outage.clear()
    await run.respond("retry")
    assert (await run.wait(), done) == ("cancelled", ["charge", "tidy stopped", "refund"])
    assert "cut off after 10 s" in run.snapshot.error.message


@connected
async def test_a_pause_holds_the_undos_until_the_run_resumes(client):
    run = await start(client, order(fail, (later, "refund", 60)))
    await run.pause()
    await client.clock.advance(600)
    assert done == ["charge"]
    await run.resume()
    await client.clock.advance(60)
    assert (await run.wait(), done) == ("failed", ["charge", "refund"])


# ---------------------------------------------------------------------- people


@connected
async def test_a_failed_undo_is_retried_with_its_key(client):
    outage.add("refund")
    run = await start(client, order(fail))
    for _ in range(2):
        await question(client, run)
        await run.respond("retry")
    await question(client, run)
    charge, *refunds = keys
    assert refunds == [refunds[0]] * 3
    assert charge not in refunds


@connected
async def test_after_a_skipped_undo_the_older_ones_run(client):
    outage.add("recall")
    run = await start(client, order(order(fail, (note, "recall"))))
    assert "'note' failed (ConnectionError: the bank is down)" in (await question(client, run)).prompt
    await run.respond("skip")
    assert (await run.wait(), done) == ("failed", ["charge", "charge", "refund"])


@connected
async def test_the_question_about_an_undo_outlasts_a_cancel(client):
    outage.add("refund")
    run = await start(client, order(fail))
    await cancel(client, run, then_s=600)
    outage.clear()
    await run.respond("retry")
    assert (await run.wait(), done) == ("cancelled", ["charge", "refund"])


@pytest.mark.parametrize("undo", [(held, "refund"), (later, "refund", 60)], ids=["executing", "delayed"])
@pytest.mark.parametrize("then", [wait, fail])
@connected
async def test_a_time_that_the_program_has_set_asks_once(client, undo, then):
    run = await start(client, order(then, undo), cancel=Cancel(graceful_timeout_ms=2_000))
    await cancel(client, run, then_s=2)
    assert (await question(client, run)).payload["problem"] == "overdue"
    await run.respond("retry")
    await client.clock.advance(60)
    gate("refund").set()
    assert (await end_of(run), done[-1]) == (("cancelled", None), "refund")


# ----------------------------------------------------------- what they wait for


async def with_blocked_thread(client, then=None, **options):
    run = await deploy(order(then or (lambda ctx: ctx.step(blocking, "ship"))), **options).start()
    await asyncio.to_thread(thread_has_begun.wait)
    return run


@pytest.mark.parametrize("options", [{}, {"timeout": 2}, {"limit": Limit(1)}], ids=["step", "run", "limited"])
@connected
async def test_the_undos_wait_for_a_thread_that_has_timed_out(client, options):
    run = await with_blocked_thread(client, **options)
    await client.clock.advance(6)
    thread_may_end.set()
    assert (await run.wait(), done) == ("failed", ["charge", "ship", "refund"])


@connected
async def test_the_undos_wait_for_a_thread_whose_timeout_the_block_has_handled(client):
    async def ship(ctx):
        with contextlib.suppress(StepTimedOutError):
            await ctx.step(blocking, "ship")
        await wait(ctx)

    run = await with_blocked_thread(client, ship)
    await client.clock.advance(60)
    await cancel(client, run)
    thread_may_end.set()
    assert (await run.wait(), done) == ("cancelled", ["charge", "ship", "refund"])


@pytest.mark.parametrize("options", [{}, {"timeout": 2}], ids=["step", "run"])
@connected
async def test_the_undos_wait_for_the_thread_of_a_child_that_has_timed_out(client, options):
    child = deploy(lambda ctx: ctx.step(blocking, "ship"), "sagas.child", **options)
    run = await with_blocked_thread(client, lambda ctx: ctx.run(child))
    await client.clock.advance(6)
    thread_may_end.set()
    assert (await run.wait(), done) == ("failed", ["charge", "ship", "refund"])


@connected
async def test_the_undos_wait_for_an_async_step_of_a_child_that_has_timed_out(client):
    async def slow_to_stop():
        try:
            await gate("never").wait()
        finally:
            await held("ship")

    child = deploy(lambda ctx: ctx.step(slow_to_stop), "sagas.child", timeout=2)
    run = await start(client, order(lambda ctx: ctx.run(child)))
    await client.clock.advance(3)
    gate("ship").set()
    assert (await run.wait(), done) == ("failed", ["charge", "ship", "refund"])


@connected
async def test_an_undo_is_not_repeated_beside_its_own_thread(client):
    run = await with_blocked_thread(client, order(fail, (blocking, "recall")))
    await client.clock.advance(5)
    await run.respond("retry")
    await client.clock.advance(10)
    assert (await question(client, run)).payload["problem"] == "running"


@connected
async def test_a_thread_that_outlasts_the_wait_needs_a_person(client):
    run = await with_blocked_thread(client)
    await client.clock.advance(15)
    await run.respond("retry")
    await client.clock.advance(10)
    assert (await question(client, run)).payload["problem"] == "running"
    await run.respond("skip")
    assert (await run.wait(), done) == ("failed", ["charge", "refund"])


@connected
async def test_there_is_no_retry_after_the_wait_for_a_thread_was_skipped(client):
    run = await with_blocked_thread(client)
    await client.clock.advance(15)
    await run.respond("skip")
    await run.wait()
    with pytest.raises(InvalidTransitionError, match="before all of its work had ended"):
        await run.retry()


@pytest.mark.parametrize("on_timeout", ["fail", "cancel"])
@connected
async def test_the_undos_wait_for_the_slow_rollback_of_a_child(client, on_timeout):
    child = deploy(order(wait, (later, "recall", 45)), "sagas.child")
    timeout = Timeout(ms=60_000, clock="wall", on_timeout=on_timeout)
    run = await start(client, order(lambda ctx: ctx.run(child)), timeout=timeout)
    await client.clock.advance(120)
    await run.wait()
    assert done == ["charge", "charge", "recall", "refund"]


@connected
async def test_a_child_that_needs_a_person_is_named_by_its_position(client):
    outage.add("recall")
    child = deploy(order(wait, (note, "recall")), "sagas.child")
    run = await start(client, order(lambda ctx: ctx.run(child)))
    await cancel(client, run, then_s=10)
    [request] = [request for request in (await run.refresh()).requests if request.run_id == run.id]
    assert request.prompt.startswith("The rollback waits for the child run at position 1.1.3,")
