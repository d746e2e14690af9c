"""What a run publishes for others to read."""

from datetime import date
from decimal import Decimal
from unittest import mock

from osprotocol._engine.runs import chapters
from osprotocol._foundation import limits
from osprotocol.errors import RunFailedError
from tests.conformance.scenarios.harness import CRASH, SEVERAL_CLIENTS, Latch, Shaky
from tests.conformance.scenarios.scenario import scenario


async def _published(h, execution):
    return [event.data["value"] for event in await h.events(execution) if event.type == "state.published"]


@scenario(8, SEVERAL_CLIENTS)
async def state_needs_no_worker(h):
    """The state has the last value of each name as it was when published, without a worker and after the end."""

    @h.workflow
    async def flow(ctx):
        cart = ["tea"]
        ctx.publish(cart=cart, stage="open")
        ctx.publish(stage="paid")
        cart.clear()

    execution = await h.start(flow)
    await h.client.close()
    h.client = await h.connect(worker=False)
    assert await (await h.again(execution)).state() == {"cart": ["tea"], "stage": "paid"}


@scenario(8)
async def state_keeps_the_classes_of_plain_values(h):
    """Decimals, dates, tuples, numbers as keys and large values come back as they were published."""
    values = {"total": Decimal("1.50"), "days": {7: (date(2026, 1, 2), None)}, "text": ["x" * 70_000, Decimal(2)]}

    @h.workflow
    async def flow(ctx):
        ctx.publish(**values)

    assert await (await h.start(flow)).state() == values


@scenario(8, CRASH)
async def a_replay_publishes_nothing_again(h):
    """The state never goes back while a run is replayed."""
    latch = Latch()

    @h.workflow
    async def flow(ctx):
        ctx.publish(stage=1)
        await ctx.step(h.note, "a")
        ctx.publish(stage=2)
        ctx.publish(stage=3)
        await ctx.step(latch.step)
        ctx.publish(stage=4)

    execution = await h.start(flow)
    await latch.reached.wait()
    await h.restart()
    latch.opened.set()
    await h.result(execution := await h.again(execution))
    assert await _published(h, execution) == [1, 2, 3, 4]


@scenario(8, CRASH)
async def a_deploy_can_add_a_publish(h):
    """A waiting run continues under code that publishes earlier on, and then has that state."""

    async def before(ctx):
        await ctx.step(h.note, "a")
        await ctx.wait_for_message("go")

    async def after(ctx):
        ctx.publish(stage="new")
        ctx.publish(stage=await ctx.step(h.note, "a"))
        await ctx.wait_for_message("go")

    execution = await h.redeploy(await h.start(h.define(before)), after)
    await execution.send("go")
    await h.result(execution)
    assert (await _published(h, execution), h.ledger) == (["a"], ["a"])


@scenario(8)
async def state_outlasts_chapters_and_a_retry(h):
    """A value stays when the events of its chapter are deleted, and a retry has it too."""
    shaky, text = Shaky(h, 1), "x" * 70_000

    @h.workflow
    async def flow(ctx, number: int):
        ctx.publish(**{"number": number} if number else {"text": text})
        if number < 12:
            await ctx.continue_with(number + 1)
        await ctx.step(shaky.step)

    with (
        mock.patch.object(limits, "EARLIER_EVENTS_PER_RUN", 10),
        mock.patch.object(chapters, "_EVENTS_PER_DELETION", 5),
    ):
        execution = await h.start(flow, 0)
        await h.error(execution, RunFailedError)
    retry = await execution.retry()
    await h.result(retry)
    assert await execution.state() == await retry.state() == {"number": 12, "text": text}


@scenario(8)
async def state_has_a_size_limit(h):
    """A publish with a value that is too large names it, and sets nothing."""

    @h.workflow
    async def flow(ctx):
        ctx.publish(small=1, report="x" * limits.PAYLOAD_BYTES)

    execution = await h.start(flow)
    assert "state 'report'" in str(await h.error(execution, RunFailedError))
    assert await execution.state() == {}
