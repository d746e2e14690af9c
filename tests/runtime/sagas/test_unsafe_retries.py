"""Where repeating a saga needs a person, and where it is rejected."""

import asyncio
import contextlib

import pytest

from osprotocol import ApprovalConfig, step, task
from osprotocol.errors import InvalidOptionError, InvalidTransitionError, StepFailedError
from tests.runtime.connected import connected
from tests.runtime.sagas.effects import (
    AGAIN,
    after_outage,
    both_ways,
    deploy,
    done,
    fail,
    forget,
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


@step(at_most_once=True)
async def wire(reference: str) -> None:
    done.append("wire")
    if "wire" in outage:
        raise ConnectionError("declined")
    if "answer" in outage:
        await asyncio.Event().wait()


@task(name="sagas.retries.wire", at_most_once=True)
async def wire_task(reference: str) -> None:
    done.append("wire")


def by_step(ctx):
    return ctx.step(wire, str(ctx.uuid()))


def by_task(ctx):
    return ctx.run(wire_task, str(ctx.uuid()))


def by_start(ctx):
    return ctx.start(wire_task, str(ctx.uuid()))


wiring = deploy(by_task, "sagas.retries.wiring")


def by_grandchild(ctx):
    return ctx.run(wiring)


def paid(pay):
    async def then(ctx):
        await pay(ctx)
        await ship(ctx)

    return order(then)


@pytest.mark.parametrize("pay", [by_step, by_task, by_start, by_grandchild])
@connected
async def test_an_at_most_once_step_asks_first_even_with_other_arguments(client, pay):
    run = await after_outage(client, paid(pay))
    request = await question(client, run)
    assert ("at most once" in request.prompt, done.count("wire")) == (True, 1)
    await request.respond("retry")
    await client.clock.settle()
    assert (await run.wait(), done.count("wire")) == ("completed", 2)


@both_ways
@connected
async def test_the_answer_skip_settles_only_that_call(client, retry):
    async def code(ctx):
        await paid(by_step)(ctx)
        await by_step(ctx)

    run = await after_outage(client, code, retry=retry)
    await (await question(client, run)).respond({"action": "skip", "value": None})
    await client.clock.settle()
    assert done == ["charge", "wire", "refund", "charge", "ship", "wire"]


@connected
async def test_it_still_asks_after_a_retry_that_did_not_reach_it(client):
    outage.add("ship")
    run = await start(client, paid(by_step))
    outage.add("charge")
    run = await retried(client, await run.retry())
    assert (await question(client, run)).payload["step"] == "wire"


@connected
async def test_one_that_was_cut_off_asks_too(client):
    outage.add("answer")
    run = await start(client, paid(by_step))
    await run.cancel()
    assert (await question(client, await retried(client, run))).payload["step"] == "wire"


@connected
async def test_one_that_has_failed_is_executed_by_a_retry_by_hand(client):
    outage.add("wire")
    run = await after_outage(client, paid(by_step))
    assert (await run.refresh()).status == "completed"


# ------------------------------------------------------- undos that have not run


@connected
async def test_no_retry_follows_a_skipped_undo(client):
    outage.add("refund")
    run = await start(client, order(fail), retry=AGAIN)
    await (await question(client, run)).respond("skip")
    with pytest.raises(InvalidTransitionError, match=r"has skipped the undo note .* undo it by hand"):
        await retried(client, run)
    assert "not retried because it has skipped" in (await run.read_logs())[-1].message


@pytest.mark.parametrize("depth", [0, 2])
@connected
async def test_no_retry_follows_a_forced_cancel(client, depth):
    code = order(wait)
    for level in range(depth):
        code = calling(deploy(code, f"sagas.retries.level{level}"))
    run = await start(client, code)
    [innermost] = (await client.runs(workflow="sagas.retries.level0" if depth else "sagas.order")).items
    await (await client.get(innermost.id)).cancel(graceful=False)
    with pytest.raises(InvalidTransitionError, match="has ended before a saga was rolled back"):
        await retried(client, run)


def calling(child):
    return lambda ctx: ctx.run(child)


@both_ways
@connected
async def test_a_child_run_of_a_saga_that_has_rolled_back_is_not_retried_alone(client, retry):
    await start(client, order(calling(deploy(fail, "sagas.retries.child"))), retry=retry)
    [child] = (await client.runs(workflow="sagas.retries.child")).items
    with pytest.raises(InvalidTransitionError, match="it is part of a saga of run"):
        await (await client.get(child.id)).retry()


# ------------------------------------------------------------------------ forks


@pytest.mark.parametrize(("then", "after_step"), [(fail, "1.1.2"), (fail, "1.2.2"), (wait, "note"), (ship, "1.1.2")])
@connected
async def test_there_is_no_fork_inside_a_saga(client, then, after_step):
    run = await start(client, order(then))
    with pytest.raises(InvalidOptionError, match="while a saga was open"):
        await run.fork(after_step=after_step)


@pytest.mark.parametrize(("then", "after_step", "repeated"), [(ship, "1.1.3", ["a", "b"]), (fail, "2", ["b"])])
@connected
async def test_a_fork_after_a_saga_keeps_it_whole(client, then, after_step, repeated):
    async def code(ctx):
        with contextlib.suppress(StepFailedError):
            await order(then)(ctx)
        await ctx.step(note, "a")
        await ctx.step(note, "b")

    run = await start(client, code)
    done.clear()
    assert (await (await run.fork(after_step=after_step)).wait(), done) == ("completed", repeated)


@connected
async def test_no_copy_draws_the_random_values_of_a_saga_that_has_rolled_back(client):
    async def code(ctx):
        async with ctx.saga():
            await ctx.step(note, ctx.uuid())
            await fail(ctx)

    run = await start(client, code)
    await (await run.retry()).wait()
    await (await run.retry(again=True)).wait()
    await (await run.fork()).wait()
    assert len(set(done)) == 4


@pytest.mark.parametrize("is_in_child", [False, True])
@connected
async def test_no_fork_reopens_a_saga_to_ask_for_an_approval(client, is_in_child):
    approved = order(lambda ctx: ctx.wait_for_approval("Ship?", config=ApprovalConfig(approvers=["ada"])))
    first = calling(deploy(approved, "sagas.retries.child")) if is_in_child else approved

    async def code(ctx):
        await first(ctx)
        await ship(ctx)

    run = await start(client, code)
    [request] = (await client.requests()).items
    await request.approve(by="ada")
    await run.wait()
    with pytest.raises(InvalidTransitionError, match="rests on a decision"):
        await run.fork(after_step="2")
