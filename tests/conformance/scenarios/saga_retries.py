"""Section 7: a retry does not reuse what a saga has undone."""

from osprotocol.context import Context, current_step
from osprotocol.errors import InvalidTransitionError, RunFailedError
from osprotocol.protocol.retry import Retry
from osprotocol.protocol.run import RunOptions
from tests.conformance.scenarios.harness import Harness, Shaky, refused
from tests.conformance.scenarios.scenario import scenario

_ONCE_MORE = RunOptions(retry=Retry(attempts=1, delay_ms=0))


@scenario(7)
async def a_retry_begins_a_saga_again(h: Harness) -> None:
    """A retry, automatic or by hand, executes a saga that has rolled back with new keys and the same messages."""
    shaky = Shaky(h, 2)
    keys = []

    async def bank(what: str) -> None:
        h.ledger.append(what)
        keys.append(current_step().idempotency_key)

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.step(h.note, "before")
        async with ctx.saga() as saga:
            saga.undo(bank, "refund")
            await ctx.step(bank, await ctx.wait_for_message("card", str))
            await ctx.step(shaky.step)

    run = await h.start(flow, options=_ONCE_MORE)
    await run.send("card", "visa")
    await h.error(run, RunFailedError)
    await h.result(await run.retry())
    assert h.ledger == ["before", *["visa", "shaky", "refund"] * 2, "visa", "shaky"]
    assert len(set(keys)) == len(keys)


@scenario(7)
async def a_saga_asks_before_it_repeats_an_at_most_once_task(h: Harness) -> None:
    """A person decides whether the retry of a saga executes an at-most-once task again."""
    shaky = Shaky(h, 1)

    async def wire() -> None:
        h.ledger.append("wire")

    task = h.task(wire, at_most_once=True)

    @h.workflow
    async def flow(ctx: Context) -> None:
        async with ctx.saga():
            await ctx.run(task)
            await ctx.step(shaky.step)

    run = await h.start(flow, options=_ONCE_MORE)
    (request,) = (await h.client.requests()).items
    assert h.ledger == ["wire", "shaky"]
    await request.respond("retry")
    await h.result(run)
    assert h.ledger == ["wire", "shaky"] * 2


@scenario(7)
async def no_retry_follows_a_skipped_undo_of_a_child(h: Harness) -> None:
    """A run whose child run has skipped an undo is retried neither automatically nor by hand."""

    @h.workflow
    async def child(ctx: Context) -> None:
        async with ctx.saga() as saga:
            saga.undo(h.fail, "refund")
            await ctx.step(h.fail, "ship")

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.run(child)

    run = await h.start(flow, options=_ONCE_MORE)
    (request,) = (await h.client.requests()).items
    await request.respond("skip")
    await h.error(run, RunFailedError)
    with refused(InvalidTransitionError) as caught:
        await run.retry()
    assert "has skipped the undo" in str(caught.error)
    assert run.attempt == 1
