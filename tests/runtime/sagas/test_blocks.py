"""How sagas compose, what a deploy may change in them, and their errors."""

import contextlib
import contextvars
from functools import partial

import pytest

from osprotocol import Timeout, testing
from osprotocol.errors import StepFailedError
from tests.runtime.connected import connected
from tests.runtime.sagas.effects import (
    deploy,
    done,
    fail,
    forget,
    gate,
    held,
    later,
    note,
    order,
    question,
    start,
    wait,
)

__all__ = ["forget"]

tenant = contextvars.ContextVar("tenant")


@connected
async def test_an_undo_gets_its_arguments_and_variables_as_they_were(client):
    async def code(ctx):
        items = ["book"]
        tenant.set("north")
        async with ctx.saga() as saga:
            saga.undo(partial(note, items))
            saga.undo(lambda: done.append(tenant.get()))
            items.append("pen")
            tenant.set("south")
            await fail(ctx)

    await (await start(client, code)).wait()
    assert done == ["north", ["book"]]


@connected
async def test_branches_that_share_a_saga_keep_their_order_in_a_replay(client):
    async def book(ctx, saga, seconds):
        await ctx.sleep(seconds)
        saga.undo(later, f"after {seconds}", 60)

    async def code(ctx):
        async with ctx.saga() as saga:
            await ctx.gather(*(book(ctx, saga, seconds) for seconds in (2, 3, 1)))
            await fail(ctx)

    run = await start(client, code)
    await client.clock.advance(600)
    assert (await run.wait(), done) == ("failed", ["after 3", "after 2", "after 1"])


@connected
async def test_an_inner_block_hands_its_undos_over(client):
    async def code(ctx):
        async with ctx.saga() as outer:
            async with ctx.saga() as inner:
                inner.undo(note, 1)
                outer.undo(note, 2)
                inner.undo(note, 3)
            await fail(ctx)

    await (await start(client, code)).wait()
    assert done == [3, 2, 1]


@connected
async def test_a_handled_rollback_is_replayed_and_not_handed_over(client):
    async def ship(ctx):
        with contextlib.suppress(StepFailedError):
            await order(fail, (note, "recall"))(ctx)
        await wait(ctx)

    run = await start(client, order(ship))
    await run.cancel()
    assert (await run.wait(), done) == ("cancelled", ["charge", "charge", "recall", "refund"])


@connected
async def test_a_timeout_rolls_back_the_inner_block_first(client):
    run = await start(client, order(order(wait, (later, "recall", 60))), timeout=Timeout(ms=1_000, clock="wall"))
    await client.clock.advance(61)
    assert (await run.wait(), done[2:]) == ("failed", ["recall", "refund"])


@connected
async def test_a_failure_rolls_back_the_saga_of_another_branch(client):
    async def fail_later(ctx):
        await ctx.sleep(1)
        await fail(ctx)

    run = await start(client, lambda ctx: ctx.gather(order(wait, (later, "refund", 60))(ctx), fail_later(ctx)))
    await client.clock.advance(61)
    assert (await run.wait(), done) == ("failed", ["charge", "refund"])


@connected
async def test_of_two_sagas_that_finish_a_race_together_one_is_undone(client):
    async def code(ctx):
        racer = order(lambda ctx: ctx.step(held, "ship"))
        await ctx.first(racer(ctx), racer(ctx))
        await ctx.sleep(60)

    run = await start(client, code)
    gate("ship").set()
    await client.clock.advance(60)
    assert (await run.wait(), done.count("refund")) == ("completed", 1)


@connected
async def test_a_saga_in_an_exit_stack_outlasts_a_cancel(client):
    async def code(ctx):
        async with contextlib.AsyncExitStack() as stack:
            saga = await stack.enter_async_context(ctx.saga())
            saga.undo(later, "refund", 60)
            await fail(ctx)

    run = await start(client, code)
    await run.cancel()
    await client.clock.advance(60)
    assert (await run.wait(), run.snapshot.error, done) == ("cancelled", None, ["refund"])


# --------------------------------------------------------------------- deploys


def editable(edits):
    async def branch(ctx, saga):
        await ctx.step(note, "reserve")
        if "removed in a branch" not in edits:
            saga.undo(note, "release")

    async def code(ctx):
        async with ctx.saga() as saga:
            if "removed" not in edits:
                saga.undo(note, "repay" if "changed" in edits else "refund")
            if "added" in edits:
                saga.undo(note, "other")
            if "raises" in edits:
                raise KeyError("a new bug")
            if "returns" in edits:
                return
            await ctx.gather(branch(ctx, saga))
            await wait(ctx)
            await fail(ctx)

    return code


@contextlib.asynccontextmanager
async def mismatched(edit):
    edits = set()
    async with testing.connect(autojump=False, always_park=True) as client:
        run = await start(client, editable(edits))
        edits.add(edit)
        await run.send("go", None)
        assert (await question(client, run)).payload["reason"] == "mismatch"
        yield run, edits


@pytest.mark.parametrize("edit", ["removed", "removed in a branch", "changed", "added", "raises", "returns"])
async def test_a_mismatch_undoes_nothing_until_the_code_is_repaired(edit):
    async with mismatched(edit) as (run, edits):
        assert done == ["reserve"]
        edits.clear()
        await run.respond("retry")
        assert (await run.wait(), done) == ("failed", ["reserve", "release", "refund"])


async def test_a_patch_keeps_the_error_that_has_begun_a_rollback():
    edits = set()

    async def ship(ctx):
        if not (edits and ctx.patched("repaired")):
            raise KeyError("a bug")

    async with testing.connect(autojump=False, always_park=True) as client:
        run = await start(client, order(ship, (later, "refund", 60)))
        edits.add("repaired")
        await client.clock.advance(60)
        assert ((await run.refresh()).status, done) == ("failed", ["charge", "refund"])


async def test_a_person_can_accept_other_arguments_for_an_undo():
    async with mismatched("changed") as (run, _):
        assert "a rollback then executes the new call" in run.requests[0].prompt
        await run.respond("accept")
        assert (await run.wait(), done) == ("failed", ["reserve", "release", "repay"])


# ---------------------------------------------------------------------- errors


async def undo_before(ctx):
    ctx.saga().undo(note, "never")


async def undo_after(ctx):
    async with ctx.saga() as saga:
        pass
    saga.undo(note, "never")


async def enter_twice(ctx):
    async with ctx.saga() as saga, saga:
        pass


async def undo_in_step(ctx):
    async with ctx.saga() as saga:

        async def register():
            saga.undo(note, "never")

        await ctx.step(register)


async def without_async(ctx):
    with ctx.saga():
        pass


async def leave_open(ctx):
    async def numbers():
        async with ctx.saga():
            yield 1

    async for _ in numbers():
        break


MISUSES = {
    "before": (undo_before, "is outside the block"),
    "after": (undo_after, "is outside the block"),
    "twice": (enter_twice, "was entered twice"),
    "step": (undo_in_step, "was called inside step"),
    "generator": (leave_open, "was not left by the code that entered it"),
    "hosted": (lambda ctx: ctx.host(order(wait)(ctx)), "has no fixed order in code that ctx.host runs"),
    "chapter": (lambda ctx: ctx.continue_with(), "call it after the block"),
    "arguments": (order(wait, (note,)), "the arguments do not fit note"),
    "workflow": (order(wait, (deploy(wait, "sagas.undo"),)), "an undo is a step"),
    "lambda": (lambda ctx: order(wait, (lambda: ctx.step(note, "never"),))(ctx), "an undo is already a step"),
    "ctx.step": (lambda ctx: order(wait, (ctx.step, note, "never"))(ctx), "an undo is already a step"),
    "with": (without_async, "needs 'async with'"),
    "called": (order(wait, (None,)), "is not a function"),
}


@pytest.mark.parametrize("misuse", MISUSES)
@connected
async def test_a_misuse_is_a_clear_error_that_rolls_back(client, misuse):
    code, text = MISUSES[misuse]
    run = await start(client, order(code))
    assert (await run.wait(), done) == ("failed", ["charge", "refund"])
    assert text in run.snapshot.error.message


@pytest.mark.parametrize(("items", "count"), [("ab", 1), ("a", 0)])
@connected
async def test_undos_that_share_the_variable_of_a_loop_warn_before_any_rollback(client, items, count):
    async def code(ctx):
        async with ctx.saga() as saga:
            for item in items:
                saga.undo(lambda: done.append(item))  # noqa: B023

    run = await start(client, code)
    assert sum("share the variable 'item'" in line.message for line in await run.read_logs()) == count
