"""What people, parents and limits can do to a rollback, and what they see of it."""

import pytest

from osprotocol import Cancel, Limit, Retry
from osprotocol._engine.views.step_pages import step_page
from osprotocol._lifecycle import commands as c
from osprotocol.errors import InvalidAnswerError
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
    outage,
    question,
    start,
    wait,
)

__all__ = ["forget"]

AT_ONCE = Cancel(graceful=False)


async def asking(client):
    outage.add("refund")
    run = await start(client, order(fail))
    return run, await question(client, run)


async def skipped_in_log(run):
    lines = [line.message for line in await run.read_logs() if "inside a saga" in line.message]
    return [line.partition("cut off: ")[2].partition(". Check")[0] for line in lines]


async def rows(run):
    return [(step.key, step.kind, step.status, step.attempts) for step in await run.steps()]


@pytest.mark.parametrize("answer", ["skip", {"action": "skip"}, {"action": "skip", "value": 1}])
@connected
async def test_a_skip_needs_no_value(client, answer):
    run, request = await asking(client)
    await request.respond(answer)
    assert (await run.wait(), done) == ("failed", ["charge"])


@connected
async def test_another_answer_is_rejected_with_the_two_that_fit(client):
    _, request = await asking(client)
    with pytest.raises(InvalidAnswerError, match='must be "retry" or "skip"'):
        await request.respond("accept")


@connected
async def test_a_cancel_leaves_the_request_of_a_rollback_open(client):
    run, request = await asking(client)
    assert await run.cancel() == "cancelling"
    await client.clock.advance(3_600)
    assert ((await question(client, run)).id, run.status) == (request.id, "awaiting")
    outage.clear()
    await request.respond("retry")
    assert (await run.wait(), done) == ("cancelled", ["charge", "refund"])


@connected
async def test_the_advice_to_force_has_its_price(client):
    outage.add("refund")
    run = await start(client, order(wait))
    await run.cancel()
    assert "force skips all remaining undos" in (await question(client, run)).prompt


@pytest.mark.parametrize("graceful", [True, False])
@connected
async def test_a_parent_does_not_cut_off_a_rollback_that_is_under_way(client, graceful):
    flow = deploy(order(fail, (later, "refund", 600)), "sagas.child", cancel=AT_ONCE)
    parent = await start(client, lambda ctx: ctx.run(flow))
    await parent.cancel(graceful=graceful)
    await client.clock.advance(700)
    assert done == ["charge", "refund"]


@connected
async def test_a_newer_run_waits_for_the_rollback_of_the_one_that_it_cancels(client):
    limit = Limit(runs=1, when_full="cancel")
    flow = deploy(order(fail, (later, "refund", 600)), cancel=AT_ONCE, limit=limit)
    for _ in range(2):
        await flow.start()
        await client.clock.settle()
    await client.clock.advance(700)
    assert done == ["charge", "refund", "charge"]


@connected
async def test_a_parent_is_not_pruned_while_its_child_rolls_back(client):
    flow = deploy(order(wait, (later, "refund", 600)), "sagas.child")
    parent = await start(client, lambda ctx: ctx.run(flow), keep=1)
    await parent.cancel(graceful=False)
    await client.clock.advance(700)
    assert done == ["charge", "refund"]


@pytest.mark.parametrize(("body", "cancels"), [(fail, False), (fail, True), (wait, True)])
@connected
async def test_retry_now_ends_the_delay_of_an_undo(client, body, cancels):
    run = await start(client, order(body, (later, "refund", 600)))
    if cancels:
        await run.cancel()
    await client.clock.advance(60)
    await run.retry_now()
    await client.clock.settle()
    assert done == ["charge", "refund"]


# --------------------------------------------------------------------- the log


@connected
async def test_the_log_lists_the_undos_of_open_blocks_with_those_handed_to_them(client):
    async def code(ctx):
        async with ctx.saga() as finished:
            finished.undo(note, "never")
        async with ctx.saga() as outer:
            outer.undo(note, "refund")
            async with ctx.saga() as inner:
                inner.undo(held, "recall")
            await wait(ctx)

    run = await start(client, code, cancel=AT_ONCE)
    await client.clock.advance(600)
    await run.cancel()
    assert await skipped_in_log(run) == ["held (2.1.2.1.1), note (2.1.1)"]


@connected
async def test_the_log_leaves_out_the_undos_that_have_finished(client):
    async def code(ctx):
        async with ctx.saga() as saga:
            for what in ("release", "refund", "recall"):
                saga.undo(held, what)
            await fail(ctx)

    gate("recall").set()
    run = await start(client, code)
    await run.cancel(graceful=False)
    assert await skipped_in_log(run) == ["held (1.1.2), held (1.1.1)"]


@connected
async def test_the_log_of_a_child_lists_what_the_cancel_of_its_parent_skipped(client):
    flow = deploy(order(wait), "sagas.child", cancel=AT_ONCE)
    parent = await start(client, lambda ctx: ctx.run(flow))
    await parent.cancel()
    [child] = await client.runs(parent=parent.id)
    assert await skipped_in_log(await client.get(child.id)) == ["note (1.1.1)"]


@connected
async def test_an_end_that_is_not_kept_logs_nothing(client):
    def cancel_in_vain(transaction):
        transaction.apply(transaction.find(run.id).key, c.Cancel("ann", graceful=False))
        raise LookupError

    run = await start(client, order(wait))
    with pytest.raises(LookupError):
        await client._engine.writer.execute(cancel_in_vain)
    assert await skipped_in_log(run) == []


# ------------------------------------------------------------------- the views


@connected
async def test_a_run_says_that_it_is_rolling_back_until_that_ends(client):
    run, request = await asking(client)
    assert [listed.progress.message for listed in await client.runs()] == ["rolling back its saga"]
    await request.respond("skip")
    await run.wait()
    assert run.progress.message is None


@connected
async def test_the_steps_end_with_the_skipped_undos(client):
    run = await start(client, order(wait))
    await run.cancel(graceful=False)
    assert (await rows(run))[-1] == ("1.1.1", "undo", "failed", 0)


@connected
async def test_the_steps_keep_the_round_that_was_undone_before_a_retry(client):
    run = await start(client, order(fail), retry=Retry(1, delay_ms=0))
    await run.wait()
    assert [row[:2] for row in await rows(run)] == [
        *(("1.1.2", "step"), ("1.1.3", "step"), ("1.2.2", "undo")),
        *(("1.3.2", "step"), ("1.3.3", "step"), ("1.4.2", "undo")),
    ]


@connected
async def test_pages_of_steps_agree_with_the_whole_list(client):
    run = await start(client, order(fail), retry=Retry(1, delay_ms=1_000))
    outage.add("refund")
    await client.clock.advance(60)
    await run.respond("skip")
    await run.wait()
    state = await client._engine.find(run.id)
    found, cursor = [], "0"
    while cursor is not None:
        page = step_page(client._engine.store.loop_reader, state, int(cursor), 1)
        found += page.items
        cursor = page.next_cursor
    assert found == await run.steps()


@pytest.mark.parametrize("by_hand", [False, True])
@connected
async def test_a_completed_saga_that_a_retry_reuses_shows_no_undos(client, by_hand):
    async def code(ctx):
        try:
            await fail(ctx)
        finally:
            await order(lambda ctx: ctx.step(note, "ship"))(ctx)

    run = await start(client, code, retry=None if by_hand else Retry(1, delay_ms=0))
    await run.wait()
    if by_hand:
        run = await run.retry()
        await run.wait()
    assert {step.kind for step in await run.steps()} == {"step"}
