"""Section 2: new code claims every record of a waiting run, or the run stops."""

import asyncio
import dataclasses

from osprotocol import Retry, current_step, step
from tests.conformance.scenarios.harness import CLOCK, CRASH
from tests.conformance.scenarios.scenario import scenario


async def _deployed_in_host(h, before, after):
    async def old(ctx):
        await ctx.host(before(ctx))

    async def new(ctx):
        await ctx.host(after(ctx))

    return await _deployed(h, old, new)


async def _deployed(h, before, after):
    return await h.redeploy(await h.start(h.define(before)), after)


async def _asks(h, execution):
    await h.status(execution)
    return [request.kind for request in execution.requests]


@scenario(2, CRASH)
async def a_wait_that_new_code_wraps_keeps_its_message(h):
    """A run whose open wait was wrapped in a race stops, and gets its message once the old code is back."""

    async def before(ctx):
        return await ctx.wait_for_message("payment", int)

    async def after(ctx):
        return await ctx.first(ctx.wait_for_message("payment", int), ctx.sleep(60))

    execution = await _deployed(h, before, after)
    await execution.send("payment", 900)
    assert await _asks(h, execution) == ["attention"]
    execution = await h.redeploy(execution, before)
    await h.settle()
    assert await h.result(execution) == 900


@scenario(2, CRASH, CLOCK)
async def a_child_run_that_new_code_moves_does_not_start_again(h):
    """A child run does not start a second time when the draw before it is deleted."""

    @h.workflow
    async def child(ctx):
        await ctx.step(h.note, "child")
        await ctx.sleep(60)

    async def before(ctx):
        ctx.uuid()
        await ctx.run(child)

    async def after(ctx):
        await ctx.run(child)

    execution = await _deployed(h, before, after)
    await h.advance(61)
    assert (await _asks(h, execution), h.ledger) == (["attention"], ["child"])


@scenario(2, CRASH)
async def a_run_does_not_end_without_an_answer_that_it_asked_for(h):
    """Code that returns without asking a question that a person has answered stops the run."""

    async def before(ctx):
        await ctx.wait_for_approval("Pay?")

    async def after(ctx): ...

    execution = await _deployed(h, before, after)
    await execution.reject()
    assert await _asks(h, execution) == ["attention"]


@scenario(2, CRASH)
async def hosted_code_does_not_pass_over_a_rejection(h):
    """Tasks of hosted code start nothing while a rejected request is unclaimed."""

    async def before(ctx):
        await ctx.wait_for_approval("Pay?")

    async def after(ctx):
        await asyncio.gather(ctx.step(h.note, "pay"), ctx.wait_for_approval("Tell them?"))

    execution = await _deployed_in_host(h, before, after)
    await execution.reject()
    assert (await _asks(h, execution), h.ledger) == (["attention"], [])


@scenario(2, CRASH)
async def a_delivered_message_is_not_replaced_by_another_wait(h):
    """New code that waits for another message where one has arrived stops the run."""

    async def before(ctx):
        await ctx.wait_for_message("payment")

    async def after(ctx):
        await ctx.wait_for_message("delivery")

    execution = await _deployed(h, before, after)
    await execution.send("payment")
    assert await _asks(h, execution) == ["attention"]


@scenario(2, CRASH, CLOCK)
async def a_failing_step_keeps_its_key_when_new_code_moves_it(h):
    """A step between two tries keeps its idempotency key when a deploy puts another step in its place."""
    keys = []

    @step(retry=Retry(1, delay_ms=60_000))
    async def pay():
        keys.append(current_step().idempotency_key)
        assert len(keys) > 1

    async def before(ctx):
        await ctx.step(pay)

    async def after(ctx):
        await ctx.step(h.note, "check")
        await ctx.step(pay)

    execution = await _deployed(h, before, after)
    await h.advance(100)
    await h.result(execution)
    assert keys == [keys[0]] * 2


@scenario(2, CRASH, CLOCK)
async def a_hosted_sleep_keeps_its_end_when_its_duration_changes(h):
    """A sleep of hosted code wakes at its original time after its duration has changed, and on later replays."""

    async def before(ctx):
        await ctx.sleep(60)

    async def after(ctx):
        await ctx.sleep(6_000)
        await ctx.wait_for_approval("Ship?")

    execution = await _deployed_in_host(h, before, after)
    await h.advance(61)
    await h.restart()
    execution = await h.again(execution)
    await execution.approve()
    assert await h.status(execution) == "completed"


@scenario(2, CRASH)
async def a_hosted_question_is_asked_again_in_its_new_words(h):
    """Hosted code whose open request has another text asks again."""

    async def before(ctx):
        await ctx.wait_for_approval("Ship?")

    async def after(ctx):
        await ctx.wait_for_approval("Ship today?")

    execution = await _deployed_in_host(h, before, after)
    await execution.approve()
    await h.status(execution)
    assert [request.prompt for request in execution.requests] == ["Ship today?"]


@scenario(2, CRASH)
async def a_hosted_step_keeps_its_result_when_its_argument_gains_a_field(h):
    """A step of hosted code is not executed again after a field with a default was added to its argument."""
    old = dataclasses.make_dataclass("Order", ["item", "amount"])
    new = dataclasses.make_dataclass("Order", ["item", "amount", ("note", str, "")])

    async def pay(order):
        h.ledger.append(order.item)

    async def before(ctx):
        await ctx.step(pay, old("tea", 3))
        await ctx.wait_for_approval("Ship?")

    async def after(ctx):
        await ctx.step(pay, new("tea", 3))
        await ctx.wait_for_approval("Ship?")

    execution = await _deployed_in_host(h, before, after)
    await execution.approve()
    assert (await h.status(execution), h.ledger) == ("completed", ["tea"])


@scenario(2, CRASH, CLOCK)
async def two_lines_with_one_patch_agree_in_each_iteration(h):
    """A step that a patch moves behind a wait runs once in each iteration, and at its new place in later ones."""

    async def before(ctx):
        for name in "ab":
            await ctx.step(h.note, f"early {name}")
            await ctx.sleep(60)

    async def after(ctx):
        def is_later():
            return ctx.patched("later")

        for name in "ab":
            if not is_later():
                await ctx.step(h.note, f"early {name}")
            await ctx.sleep(60)
            if is_later():
                await ctx.step(h.note, f"late {name}")

    await _deployed(h, before, after)
    await h.advance(200)
    assert h.ledger == ["early a", "late b"]


@scenario(2, CRASH, CLOCK)
async def a_patch_that_cannot_agree_stops_the_run(h):
    """A second line with a patch's name stops a run to which a loop has given both answers."""

    async def before(ctx):
        for name in "ab":
            await ctx.step(h.note, name)
            await ctx.sleep(60)

    async def after(ctx):
        for name in "ab":
            if not ctx.patched("together"):
                await ctx.step(h.note, name)
            await ctx.sleep(60)
        if ctx.patched("together"):
            await ctx.map(h.note, "ab")

    execution = await _deployed(h, before, after)
    await h.advance(200)
    assert (await _asks(h, execution), h.ledger) == (["attention"], ["a"])


@scenario(5, CRASH)
async def a_cancel_does_not_account_for_an_open_wait(h):
    """A cancelled run asks if new code has not reached its open wait: the cancel would miss the cleanup around it."""

    async def before(ctx):
        try:
            await ctx.wait_for_message("payment")
        finally:
            await ctx.step(h.note, "release")

    async def after(ctx):
        await ctx.map(h.note, "ab")
        await before(ctx)

    execution = await _deployed(h, before, after)
    await execution.cancel()
    assert (await _asks(h, execution), h.ledger) == (["attention"], [])


@scenario(2, CRASH)
async def new_code_does_not_take_a_race_from_its_message(h):
    """A run stops if new code lets another branch win a race that a message has won."""

    async def before(ctx):
        await ctx.first(ctx.wait_for_message("payment"), ctx.sleep(60))
        await ctx.wait_for_approval("Ship?")

    async def at_once(): ...

    async def after(ctx):
        await ctx.first(ctx.wait_for_message("payment"), at_once())
        await ctx.wait_for_approval("Ship?")

    execution = await h.start(h.define(before))
    await execution.send("payment")
    await h.settle()
    execution = await h.redeploy(execution, after)
    await execution.approve()
    assert await _asks(h, execution) == ["attention"]


@scenario(2, CRASH)
async def an_approval_can_replace_an_answered_input(h):
    """New code that has an approval in the place of an input asks for it."""

    async def before(ctx):
        await ctx.wait_for_input("How many?", int)

    async def after(ctx):
        await ctx.wait_for_approval("Ship?")

    execution = await _deployed(h, before, after)
    await execution.respond(1)
    assert await _asks(h, execution) == ["approval"]
