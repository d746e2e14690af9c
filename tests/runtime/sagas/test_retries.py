"""A retry begins a saga again if that has rolled back, and keeps the rest."""

import asyncio
import contextlib

import pytest

from osprotocol import ApprovalConfig, Context, TerminalError, Timeout, step, workflow
from osprotocol.errors import InvalidTransitionError, StepFailedError
from tests.runtime.connected import connected
from tests.runtime.sagas.effects import (
    AGAIN,
    after_outage,
    both_ways,
    deploy,
    done,
    fail,
    forget,
    keys,
    later,
    note,
    order,
    outage,
    question,
    retried,
    ship,
    start,
    wait,
)

__all__ = ["forget"]


@both_ways
@connected
async def test_a_saga_whose_own_code_has_raised_begins_again(client, retry):
    async def check(ctx):
        if outage:
            raise ValueError("no address")

    run = await after_outage(client, order(check), retry=retry)
    assert (await run.wait(), done, len(set(keys))) == ("completed", ["charge", "refund", "charge"], 3)


@both_ways
@connected
async def test_a_handled_rollback_replays(client, retry):
    async def code(ctx):
        with contextlib.suppress(StepFailedError):
            await order(ship)(ctx)
        await ship(ctx)

    run = await after_outage(client, code, retry=retry)
    assert (await run.wait(), done) == ("completed", ["charge", "refund", "ship"])


@connected
async def test_an_undo_that_has_failed_in_a_handled_rollback_is_not_repeated(client):
    async def code(ctx):
        with contextlib.suppress(StepFailedError):
            await order(fail)(ctx)
        await ship(ctx)

    outage.update(("refund", "ship"))
    run = await start(client, code)
    outage.remove("refund")
    await (await question(client, run)).respond("retry")
    assert (await (await retried(client, run)).wait(), done) == ("completed", ["charge", "refund", "ship"])


@both_ways
@connected
async def test_what_followed_the_saga_is_reused(client, retry):
    async def code(ctx):
        try:
            await order(ship)(ctx)
        finally:
            await ctx.step(note, "report")

    await after_outage(client, code, retry=retry)
    assert done == ["charge", "refund", "report", "charge", "ship"]


@both_ways
@connected
async def test_the_loser_of_a_race_replays(client, retry):
    async def code(ctx):
        await ctx.first(order(wait)(ctx), ctx.sleep(5))
        await ship(ctx)

    outage.add("ship")
    run = await start(client, code, retry=retry)
    await client.clock.advance(5)
    assert (await (await retried(client, run)).wait(), done) == ("completed", ["charge", "refund", "ship"])


@both_ways
@connected
async def test_a_saga_that_another_branch_has_stopped_begins_again(client, retry):
    async def other(ctx):
        await ctx.wait_for_message("ready")
        await ship(ctx)

    outage.add("ship")
    run = await start(client, lambda ctx: ctx.gather(order(wait)(ctx), other(ctx)), retry=retry)
    await run.send("ready")
    run = await retried(client, run)
    await run.send("go")
    assert (await run.wait(), sorted(done)) == ("completed", ["charge", "charge", "refund", "ship"])


@both_ways
@connected
async def test_only_the_failed_sagas_of_a_gather_begin_again(client, retry):
    async def code(ctx):
        mailed = order(lambda ctx: ctx.sleep(0.5))
        if any(await ctx.gather(order(ship)(ctx), mailed(ctx), return_exceptions=True)):
            raise ValueError("an order has failed")

    outage.add("ship")
    run = await start(client, code, retry=retry)
    await client.clock.advance(0.5)
    run = await retried(client, run)
    assert (await run.wait(), done) == ("completed", ["charge", "charge", "refund", "charge", "ship"])


@connected
async def test_a_terminal_failure_stays_terminal(client):
    @step
    async def reject() -> None:
        raise TerminalError("no such article")

    async def code(ctx):
        await ctx.gather(order(lambda ctx: ctx.step(reject))(ctx), return_exceptions=True)
        raise ValueError("an order has failed")

    run = await after_outage(client, code, retry=AGAIN)
    assert (await run.wait(), done) == ("failed", ["charge", "refund"])


# ------------------------------------------------------------ other ways to stop


@pytest.mark.parametrize(("action", "retry"), [("fail", None), ("fail", AGAIN), ("cancel", None)])
@connected
async def test_a_saga_begins_again_after_the_timeout(client, action, retry):
    run = await start(client, order(wait), timeout=Timeout(ms=10_000, on_timeout=action, clock="wall"), retry=retry)
    await client.clock.advance(10)
    run = await retried(client, run)
    await run.send("go")
    assert (await run.wait(), done, len(set(keys))) == ("completed", ["charge", "refund", "charge"], 3)


@pytest.mark.parametrize("is_cancelled", [False, True])
@connected
async def test_a_saga_begins_again_if_the_run_was_stopped_during_its_rollback(client, is_cancelled):
    outage.add("ship")
    run = await start(client, order(ship, undo=(later, "refund", 20)), timeout=Timeout(ms=10_000))
    if is_cancelled:
        await run.cancel()
    await client.clock.advance(30)
    assert (await (await retried(client, run)).wait(), done) == ("completed", ["charge", "refund", "charge", "ship"])


async def wait_and_unlock(ctx, waiting=wait):
    try:
        await waiting(ctx)
    finally:
        await ctx.step(note, "unlock")


@connected
async def test_a_cleanup_inside_a_cancelled_saga_does_not_forbid_its_retry(client):
    run = await start(client, order(wait_and_unlock))
    await run.cancel()
    await retried(client, run)
    assert done == ["charge", "unlock", "refund", "charge"]


@connected
async def test_nor_does_a_handler_after_it_whose_key_is_not_used_again(client):
    async def code(ctx):
        try:
            await order(wait)(ctx)
        except asyncio.CancelledError:
            await ctx.step(note, "apologize")
            raise
        await ctx.step(note, "confirm")

    run = await start(client, code)
    await run.cancel()
    run = await retried(client, run)
    await run.send("go", None)
    assert await run.wait() == "completed"
    assert (done, len(set(keys))) == (["charge", "refund", "apologize", "charge", "confirm"], 5)


@connected
async def test_a_cleanup_that_may_have_undone_earlier_work_does(client):
    async def code(ctx):
        await ctx.step(note, "lock")
        await wait_and_unlock(ctx, order(wait))

    run = await start(client, code)
    await run.cancel()
    with pytest.raises(InvalidTransitionError, match="its cleanup steps have run"):
        await retried(client, run)


@connected
async def test_a_cancel_between_two_attempts_undoes_nothing_twice(client):
    outage.add("ship")
    run = await start(client, order(ship), retry=AGAIN)
    await run.cancel()
    assert (await (await retried(client, run)).wait(), done) == ("completed", ["charge", "refund", "charge", "ship"])


@workflow(name="sagas.retries.approved")
async def ship_if_approved(ctx: Context, parcel: str) -> None:
    config = ApprovalConfig(timeout_ms=60_000, auto_approve_on_timeout=True)
    (await ctx.wait_for_approval(f"Ship {parcel}?", config=config)).require()
    await ship(ctx)


@pytest.mark.parametrize("is_in_child", [False, True])
@connected
async def test_a_rejection_in_a_saga_is_asked_again_and_no_timeout_overrides_it(client, is_in_child):
    def ask(ctx):
        parcel = str(ctx.uuid())
        return ctx.run(ship_if_approved, parcel) if is_in_child else ship_if_approved.function(ctx, parcel)

    run = await start(client, order(ask))
    [request] = (await client.requests()).items
    await request.reject("no")
    await retried(client, run)
    await client.clock.advance(60)
    assert done == ["charge", "refund"] * 2


# ---------------------------------------------------------- what is in the block


@both_ways
@connected
async def test_its_approvals_are_asked_again(client, retry):
    async def ask(ctx):
        await ctx.wait_for_approval("Ship?")
        await ship(ctx)

    outage.add("ship")
    run = await start(client, order(ask), retry=retry)
    await (await question(client, run)).approve()
    assert (await question(client, await retried(client, run))).prompt == "Ship?"


@both_ways
@connected
async def test_those_of_a_completed_saga_after_it_are_not(client, retry):
    async def code(ctx):
        try:
            await order(ship)(ctx)
        finally:
            await order(lambda ctx: ctx.wait_for_approval("Report?"))(ctx)

    outage.add("ship")
    run = await start(client, code, retry=retry)
    await (await question(client, run)).approve()
    assert (await (await retried(client, run)).refresh()).status == "completed"


@both_ways
@connected
async def test_its_messages_are_delivered_again_in_order(client, retry):
    async def read(ctx):
        await ctx.step(note, [await wait(ctx), await wait(ctx)])
        await ship(ctx)

    outage.add("ship")
    run = await start(client, order(read), retry=retry)
    for number in (1, 2):
        await run.send("go", number)
    await retried(client, run)
    assert done == ["charge", [1, 2], "refund", "charge", [1, 2], "ship"]


@both_ways
@connected
async def test_its_calls_are_delivered_again_and_keep_their_first_answer(client, retry):
    async def serve(ctx):
        call = await ctx.wait_for_call("order")
        try:
            await ship(ctx)
        except StepFailedError:
            call.reply("sorry")
            raise
        call.reject("too late")

    outage.add("ship")
    run = await start(client, order(serve), retry=retry)
    assert await run.call("order") == "sorry"
    assert (await (await retried(client, run)).refresh()).status == "completed"


async def pack(ctx):
    await ctx.step(note, "pack")


async def pack_in_task(ctx):
    await asyncio.gather(pack(ctx))


WAYS_TO_PACK = {
    "child": lambda ctx, child: ctx.run(child),
    "start": lambda ctx, child: ctx.start(child),
    "host": lambda ctx, child: ctx.host(pack_in_task(ctx)),
}


@pytest.mark.parametrize("way", WAYS_TO_PACK)
@connected
async def test_its_runs_and_hosted_code_begin_anew(client, way):
    child = deploy(pack, "sagas.retries.child")

    async def then(ctx):
        await WAYS_TO_PACK[way](ctx, child)
        await ship(ctx)

    await after_outage(client, order(then))
    assert (done.count("pack"), len(set(keys))) == (2, len(keys))


@connected
async def test_other_code_in_its_place_gets_none_of_its_keys(client):
    async def twice(ctx):
        await pack(ctx)
        await pack(ctx)

    outage.add("ship")
    run = await start(client, order(ship))
    deploy(lambda ctx: ctx.gather(twice(ctx)))
    assert (await (await retried(client, run)).wait(), len(set(keys))) == ("completed", 5)


@both_ways
@connected
async def test_the_retry_of_a_parent_begins_the_saga_of_its_child_again(client, retry):
    child = deploy(order(ship), "sagas.retries.child")
    run = await after_outage(client, lambda ctx: ctx.run(child), retry=retry)
    assert (await run.wait(), done, len(set(keys))) == ("completed", ["charge", "refund", "charge", "ship"], 5)


@connected
async def test_so_does_that_of_a_cancelled_parent(client):
    child = deploy(order(wait), "sagas.retries.child")
    run = await start(client, lambda ctx: ctx.run(child))
    await run.cancel()
    await retried(client, run)
    assert done == ["charge", "refund", "charge"]
