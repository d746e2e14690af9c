"""Section 5: a cancel runs its cleanup, or asks."""

import asyncio

from osprotocol import Cancel, Limit, Retry, RunOptions, Timeout, step
from tests.conformance.scenarios.harness import CLOCK, CRASH, Latch
from tests.conformance.scenarios.scenario import scenario


def _order(h, text, **settings):
    async def order(ctx):
        await ctx.step(h.note, text)
        try:
            await ctx.sleep(86_400)
        except asyncio.CancelledError:
            await ctx.step(h.note, "refund")
            raise

    return h.define(order, version=text, options=RunOptions(**settings))


async def _deploy(h, execution, text, **settings):
    await h.crash(h.client)
    _order(h, text, **settings)
    h.client = await h.connect()
    await h.settle()
    return await h.again(execution)


async def _cancelled_after_deploy(h, **settings):
    execution = await _deploy(h, await h.start(_order(h, "typo", **settings)), "fixed", **settings)
    assert await execution.cancel() == "cancelling"
    await h.settle()
    return execution


async def _asks(h, execution):
    await h.status(execution)
    return execution.cancelling and [one.payload["reason"] for one in execution.requests]


@scenario(5, CRASH, CLOCK)
async def a_cleanup_waits_for_matching_code(h):
    """Neither time nor another cancel ends a run whose code does not match. Matching code runs its cleanup."""
    execution = await _cancelled_after_deploy(h)
    await h.advance(3_600)
    assert await execution.cancel() == "cancelling"
    assert await _asks(h, execution) == ["mismatch"]
    execution = await _deploy(h, execution, "typo")
    assert (await h.status(execution), h.ledger) == ("cancelled", ["typo", "refund"])


@scenario(5, CRASH, CLOCK)
async def a_cleanup_that_needs_attention_is_not_also_stuck(h):
    """Its request already says why it waits."""
    execution = await _cancelled_after_deploy(h)
    await h.advance(60)
    assert (await execution.refresh()).snapshot.stuck is None


@scenario(5, CRASH)
async def an_accepted_record_lets_the_cleanup_run(h):
    """A run with a `before_cancel` gets its verdict first, and then asks once."""

    async def allow():
        await h.client.runs()

    execution = await _cancelled_after_deploy(h, cancel=Cancel(before_cancel=allow))
    assert await _asks(h, execution) == ["mismatch"]
    await execution.respond("accept")
    assert (await h.status(execution), h.ledger) == ("cancelled", ["typo", "refund"])


@scenario(5, CRASH)
async def a_held_cleanup_keeps_its_slot_until_it_is_forced(h):
    """The run behind it says why it waits."""
    execution = await _cancelled_after_deploy(h, limit=Limit(1))
    behind = await h.start(_order(h, "fixed", limit=Limit(1)))
    assert f"run {execution.id} is cancelling" in (await behind.refresh()).snapshot.stuck
    assert await execution.cancel(graceful=False) == "cancelled"
    await h.settle()
    assert h.ledger == ["typo", "fixed"]


@scenario(5, CRASH, CLOCK)
async def a_timeout_after_a_deploy_does_not_skip_the_cleanup(h):
    """With ``on_timeout="cancel"``, the run asks, and cleans up once the code matches."""
    execution = await h.start(_order(h, "typo", timeout=Timeout(ms=60_000, on_timeout="cancel", clock="wall")))
    await h.advance(30)
    execution = await _deploy(h, execution, "fixed")
    await h.advance(3_600)
    assert await h.status(execution) == "awaiting"
    execution = await _deploy(h, execution, "typo")
    assert (await h.status(execution), h.ledger) == ("cancelled", ["typo", "refund"])


@scenario(5, CRASH, CLOCK)
async def a_parent_waits_for_a_held_cleanup(h):
    """Its own cleanup begins when the child's has ended."""
    order = _order(h, "typo")

    @h.workflow
    async def parent(ctx):
        try:
            await ctx.run(order)
        finally:
            await ctx.step(h.note, "parent")

    execution = await _deploy(h, await h.start(parent), "fixed")
    await execution.cancel()
    await h.settle()
    await h.advance(3_600)
    assert h.ledger == ["typo"]
    [request] = (await h.client.requests()).items
    await request.respond("accept")
    await h.settle()
    assert (await h.status(execution), h.ledger) == ("cancelled", ["typo", "refund", "parent"])


@scenario(5, CRASH, CLOCK)
async def a_race_waits_for_the_held_cleanup_of_its_loser_only_the_cleanup_time(h):
    """The loser still asks after that."""
    order = _order(h, "typo")

    @h.workflow
    async def parent(ctx):
        await ctx.first(ctx.run(order), ctx.sleep(60))

    execution = await _deploy(h, await h.start(parent), "fixed")
    await h.advance(61)
    assert not (await h.status(execution)).is_final
    await h.advance(10)
    assert await h.status(execution) == "completed"
    assert [one.payload["reason"] async for one in h.client.requests()] == ["mismatch"]


@scenario(5, CLOCK)
async def a_cancel_between_attempts_runs_the_cleanup(h):
    """The code gets the cancel at the step that failed, which is not tried again."""

    async def flow(ctx):
        await ctx.step(h.note, "charge")
        try:
            await ctx.step(h.fail, "ship")
        except asyncio.CancelledError:
            await ctx.step(h.note, "refund")

    execution = await h.start(h.define(flow, options=RunOptions(retry=Retry(attempts=3, delay_ms=60_000))))
    await execution.cancel()
    assert (await h.status(execution), h.ledger) == ("cancelled", ["charge", "ship", "refund"])


@scenario(5, CLOCK)
async def a_cancel_between_attempts_repeats_no_cleanup(h):
    """A ``finally`` block that the failed attempt has executed has no second effect."""

    async def flow(ctx):
        try:
            await ctx.step(h.fail, "ship")
        finally:
            await ctx.step(h.note, "release")

    execution = await h.start(h.define(flow, options=RunOptions(retry=Retry(attempts=3, delay_ms=60_000))))
    await execution.cancel()
    assert (await h.status(execution), h.ledger) == ("cancelled", ["ship", "release"])


@scenario(5, CRASH, CLOCK)
async def an_interrupted_step_of_a_cleanup_asks(h):
    """If it is at most once, a person says what became of it, and the rest of the cleanup follows."""
    latch = Latch()

    @step(at_most_once=True)
    async def refund() -> str:
        return await latch.step()

    @h.workflow
    async def flow(ctx):
        try:
            await ctx.wait_for_message("packed")
        except asyncio.CancelledError:
            await ctx.step(h.note, await ctx.step(refund))

    execution = await h.start(flow)
    await execution.cancel()
    await latch.reached.wait()
    await h.restart()
    await h.advance(3_600)
    execution = await h.again(execution)
    assert await _asks(h, execution) == ["interrupted"]
    await execution.respond({"action": "skip", "value": "refunded"})
    assert (await h.status(execution), h.ledger) == ("cancelled", ["refunded"])
