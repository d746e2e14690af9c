"""A fork from after a rollback, when it has to request an approval again."""

import pytest

from osprotocol.errors import InvalidTransitionError
from tests.runtime.connected import connected
from tests.runtime.sagas.effects import deploy, done, fail, forget, note, order, ship, start, wait
from tests.runtime.sagas.shapes import (
    answer,
    block,
    caught,
    completed,
    first,
    gather,
    nap,
    quote,
    sequence,
    sign,
    signing,
    slow,
)

__all__ = ["forget"]


def signed_order(then):
    """Return the usual saga: it asks first, and registers its undo afterward."""

    async def code(ctx):
        async with ctx.saga() as saga:
            await sign(ctx)
            saga.undo(note, "refund")
            await ctx.step(note, "charge")
            await then(ctx)

    return code


WITHOUT_UNDOS = {
    "alone": signed_order(ship),
    "after a step": block(quote, sign),
    "in an inner block": block(block(sign)),
    "in hosted code": block(lambda ctx: ctx.host(sign(ctx))),
    "in a child run": block(quote, lambda ctx: ctx.run(signing)),
    "in the saga of a child run": lambda ctx: ctx.run(deploy(caught(block(sign)), "sagas.forks.child")),
    "in a branch": block(gather(sign, quote, wait)),
    "beside a running step": block(gather(sign, slow)),
    "beside the saga": gather(sign, block(quote, wait)),
}


@pytest.mark.parametrize("where", WITHOUT_UNDOS)
@connected
async def test_a_rejection_that_has_undone_nothing_is_requested_again(client, where):
    run = await completed(client, WITHOUT_UNDOS[where], "reject")
    fork = await run.fork(after_step="2")
    await answer(client, "reject")
    assert ((await fork.refresh()).status, done) == ("completed", ["b"])


@connected
async def test_the_saga_continues_if_the_new_answer_approves(client):
    run = await completed(client, signed_order(ship), "reject")
    fork = await run.fork(after_step="2")
    await answer(client, "approve")
    assert ((await fork.refresh()).status, done) == ("completed", ["charge", "ship", "b"])


@connected
async def test_a_second_retry_asks_again_too(client):
    run = await start(client, sequence(caught(signed_order(ship)), quote, fail))
    await answer(client, "reject")
    await (await run.retry()).wait()
    again = await run.retry(again=True)
    await answer(client, "approve")
    assert ((await again.refresh()).status, done) == ("failed", ["quote", "charge", "ship"])


WITH_UNDOS = {
    "the undo follows the approval": (signed_order(fail), "approve"),
    "a rejection has stopped the saga": (gather(sign, order(wait)), "reject"),
    "the saga had a running step": (gather(sign, order(slow)), "reject"),
    "a third branch had ended": (gather(sign, order(wait), quote), "reject"),
    "an approval has won the race": (first(sign, order(wait)), "approve"),
    "a child run has stopped the saga": (gather(sequence(quote, lambda ctx: ctx.run(signing)), order(wait)), "reject"),
    "another rollback has stopped the saga": (gather(block(sign), order(wait)), "reject"),
}


@pytest.mark.parametrize("case", WITH_UNDOS)
@connected
async def test_there_is_no_fork_if_the_decision_has_led_to_undos(client, case):
    run = await completed(client, *WITH_UNDOS[case])
    with pytest.raises(InvalidTransitionError, match="rests on a decision"):
        await run.fork(after_step="2")


OTHER_CAUSES = {
    "its own error": gather(sign, caught(order(sequence(nap, fail)))),
    "a failure in a third branch": gather(sequence(sign, wait), order(wait), sequence(nap, fail)),
    "a third branch has won": first(sequence(sign, wait), order(wait), nap),
    "an inner race": gather(sign, first(order(wait), nap)),
    "an inner race that ended before the answer": gather(sign, first(order(slow), quote)),
    "a failure beside the approval": gather(gather(sequence(sign, wait), sequence(nap, fail)), order(wait)),
    "a failure in the same saga": gather(block(gather(sequence(sign, wait), sequence(nap, fail))), order(wait)),
}


@pytest.mark.parametrize("cause", OTHER_CAUSES)
@connected
async def test_a_rollback_with_another_cause_is_replayed(client, cause):
    run = await completed(client, OTHER_CAUSES[cause], "approve")
    fork = await run.fork(after_step="2")
    await client.clock.settle()
    if (await fork.refresh()).requests:
        await answer(client, "approve")
    assert ((await fork.refresh()).status, done) == ("completed", ["b"])
