"""A fork that requests an approval again, when a parallel branch has reacted to the first answer."""

import asyncio

import pytest

from osprotocol import testing
from osprotocol._foundation import limits
from tests.runtime.connected import connected
from tests.runtime.sagas.effects import deploy, done, fail, forget, note, order, ship, start, wait
from tests.runtime.sagas.shapes import (
    answer,
    block,
    caught,
    completed,
    finishing,
    first,
    gather,
    nap,
    quote,
    say,
    sequence,
    sign,
    signing,
    slow,
)

__all__ = ["forget"]

locked = finishing(sequence(nap, ship), say("unlock"))


def reading_the_answer(ctx):
    is_signed = False

    async def signer():
        nonlocal is_signed
        await sign(ctx)
        is_signed = True

    async def reader():
        await nap(ctx)
        await ctx.step(note, f"signed: {is_signed}")

    return ctx.gather(signer(), reader())


def looping_until_the_answer(ctx):
    answers = []

    async def signer():
        answers.append(await sign(ctx))

    async def reminder():
        while not answers:
            await nap(ctx)
        await ctx.step(note, "thank")

    return ctx.gather(signer(), reminder())


REACTIONS = {
    "a cleanup": (gather(sign, locked), "reject"),
    "the cleanup of a loser": (first(sign, locked), "approve"),
    "a cleanup in an inner group": (gather(sign, gather(locked, wait)), "reject"),
    "a cleanup with branches": (gather(sign, finishing(wait, gather(say("x"), say("y")))), "reject"),
    "a cleanup with a child run": (gather(sign, finishing(wait, lambda ctx: ctx.run(deploy(quote, "x")))), "reject"),
    "a cleanup in hosted code": (gather(sign, lambda ctx: ctx.host(locked(ctx))), "reject"),
    "a cleanup after a saga": (gather(sign, finishing(block(wait), say("unlock"))), "reject"),
    "a cleanup in a saga": (block(gather(sign, locked)), "reject"),
    "a child run has stopped the branch": (gather(lambda ctx: ctx.run(signing), locked), "reject"),
    "a cleanup beside a finished saga": (gather(caught(gather(sign, locked)), order(slow)), "reject"),
    "a variable as an argument": (reading_the_answer, "approve"),
    "a variable that ends a loop": (looping_until_the_answer, "approve"),
}


@pytest.mark.parametrize("reaction", REACTIONS)
@connected
async def test_the_same_answer_repeats_nothing(client, reaction):
    part, verdict = REACTIONS[reaction]
    fork = await (await completed(client, part, verdict)).fork(after_step="2")
    await answer(client, verdict)
    await client.clock.advance(60)
    assert ((await fork.refresh()).status, done) == ("completed", ["b"])


@connected
async def test_the_fork_of_a_child_run_repeats_nothing(client):
    child = deploy(caught(gather(sign, locked)), "sagas.forks.child")
    fork = await (await completed(client, lambda ctx: ctx.run(child), "reject")).fork(after_step="2")
    await answer(client, "reject")
    assert ((await fork.refresh()).status, done) == ("completed", ["b"])


@connected
async def test_a_second_retry_repeats_nothing(client):
    run = await start(client, sequence(caught(gather(sign, locked)), quote, fail))
    await answer(client, "reject")
    await (await run.retry()).wait()
    again = await run.retry(again=True)
    await answer(client, "reject")
    assert ((await again.refresh()).status, done) == ("failed", ["unlock", "quote"])


@connected
async def test_the_fork_of_a_fork_replays_the_rollback_of_a_stopped_saga(client):
    run = await start(
        client, sequence(caught(gather(sequence(nap, fail), order(gather(wait, quote)))), say("a"), say("b"))
    )
    await client.clock.advance(60)
    for _ in range(2):
        done.clear()
        run = await run.fork(after_step="2")
        await client.clock.settle()
    assert ((await run.refresh()).status, done) == ("completed", ["b"])


async def stopped_fork(client):
    return await (await completed(client, gather(sign, locked), "reject")).fork(after_step="2")


@connected
async def test_another_answer_lets_the_stopped_branch_continue(client):
    fork = await stopped_fork(client)
    await answer(client, "approve")
    await client.clock.advance(60)
    assert ((await fork.refresh()).status, done) == ("completed", ["ship", "b"])


@connected
async def test_the_fork_warns_that_the_cleanup_has_run(client):
    fork = await stopped_fork(client)
    await client.clock.settle()
    [warning] = [line.message for line in await fork.read_logs() if line.level == "warning"]
    assert warning.startswith("step note already ran as cleanup")


@connected
async def test_a_plain_cancel_ends_the_fork(client):
    fork = await stopped_fork(client)
    await client.clock.settle()
    await fork.cancel()
    await client.clock.settle()
    assert (await fork.refresh()).status == "cancelled"


@connected
async def test_the_fork_continues_after_a_crash(client):
    fork = await stopped_fork(client)
    await client.clock.settle()
    await client.crash()
    async with testing.connect(beside=client) as heir:
        await answer(heir, "reject")
        assert ((await heir.get(fork.id)).status, done) == ("completed", ["b"])


@connected
async def test_a_branch_that_awaits_the_answer_in_asyncio_continues(client, monkeypatch):
    def code(ctx):
        signed = asyncio.Event()

        async def signer():
            await sign(ctx)
            signed.set()

        async def shipper():
            await signed.wait()
            await ship(ctx)

        return ctx.gather(signer(), shipper())

    run = await completed(client, code, "approve")
    monkeypatch.setattr(limits, "REHEARSAL_MS", 20)
    fork = await run.fork(after_step="2")
    await answer(client, "approve")
    assert ((await fork.refresh()).status, done) == ("completed", ["b"])


# ---------------------------------------------------------------- forks that end


def saga_after_the_answer(ctx):
    answers = []

    async def signer():
        answers.append(await sign(ctx))

    async def buyer():
        await nap(ctx)
        await (order(ship) if answers else quote)(ctx)

    return ctx.gather(signer(), buyer())


SPLIT_SAGAS = {
    "a saga in the cleanup": (gather(sign, finishing(wait, order(ship))), "reject"),
    "a saga that a variable has begun": (saga_after_the_answer, "approve"),
}


@pytest.mark.parametrize("case", SPLIT_SAGAS)
@connected
async def test_a_fork_that_cannot_keep_a_whole_saga_fails_without_an_effect(client, case):
    fork = await (await completed(client, *SPLIT_SAGAS[case])).fork(after_step="2")
    await client.clock.settle()
    assert ((await fork.refresh()).status, done) == ("failed", [])
    assert "rests on a decision" in fork.snapshot.error.message


@connected
async def test_the_retry_of_such_a_fork_fails_too(client):
    fork = await (await completed(client, saga_after_the_answer, "approve")).fork(after_step="2")
    await client.clock.settle()
    retry = await fork.retry()
    await client.clock.settle()
    assert ((await retry.refresh()).status, done) == ("failed", [])


@connected
async def test_such_a_fork_can_be_forked_from_before_the_saga(client):
    run = await completed(client, gather(sign, finishing(wait, sequence(say("unlock"), order(ship)))), "reject")
    fork = await run.fork(after_step="2")
    await client.clock.settle()
    second = await fork.fork(after_step="1.2.2")
    await answer(client, "reject")
    assert ((await second.refresh()).status, done.count("unlock")) == ("completed", 0)


# ------------------------------------------------------ what must stay as it is


@connected
async def test_a_race_beside_the_approval_keeps_its_winner(client):
    race = first(sequence(nap, say("late")), sequence(slow, say("early")))
    fork = await (await completed(client, gather(sign, race), "approve")).fork(after_step="2")
    await answer(client, "approve")
    assert ((await fork.refresh()).status, done) == ("completed", ["b"])


@connected
async def test_a_saga_beside_the_approval_is_replayed(client):
    fork = await (await completed(client, gather(sign, sequence(nap, order(ship))), "approve")).fork(after_step="2")
    await answer(client, "approve")
    assert ((await fork.refresh()).status, done) == ("completed", ["b"])


@connected
async def test_an_edited_call_beside_the_approval_is_a_mismatch(client):
    def paying(amount):
        return sequence(gather(sign, sequence(nap, say(f"pay {amount}"))), say("a"))

    run = await start(client, paying(1), version="1")
    await answer(client, "approve")
    await client.clock.advance(60)
    deploy(paying(2), version="2")
    fork = await run.fork(after_step="2")
    await client.clock.settle()
    [request] = (await fork.refresh()).requests
    assert (request.payload["reason"], done) == ("mismatch", ["pay 1", "a"])
