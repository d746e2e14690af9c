"""Runs in the states in which the engine accepts different actions. Each builder returns its top-level run."""

from osprotocol import Context, Retry, step, workflow
from tests.runtime.sagas.effects import broken, fail, note, order, outage, question, start, wait


@workflow(name="states.payment")
async def payment(ctx: Context) -> None:
    await order(fail)(ctx)


@workflow(name="states.tidy")
async def tidy(ctx: Context) -> None:
    await ctx.step(note, "open")
    try:
        await wait(ctx)
    finally:
        await ctx.step(note, "close")


@workflow(name="states.plain")
async def plain(ctx: Context, fails: bool) -> None:
    await ctx.step(note, "work")
    if fails:
        await fail(ctx)


@step(retry=Retry(attempts=3, delay_ms=60_000))
async def flaky() -> None:
    raise ConnectionError("the bank is down")


async def settled(client, run):
    await client.clock.settle()
    return await run.refresh()


async def completed(client):
    return await settled(client, await plain.start(False))


async def failed(client):
    return await settled(client, await plain.start(True))


async def failed_and_retried(client):
    run = await failed(client)
    await run.retry()
    return await settled(client, run)


async def waiting(client):
    return await settled(client, await tidy.start())


async def paused(client):
    run = await waiting(client)
    await run.pause()
    return await settled(client, run)


async def retrying(client):
    return await start(client, lambda ctx: ctx.step(flaky))


async def retrying_and_paused(client):
    run = await retrying(client)
    await run.pause()
    return await settled(client, run)


async def cancelled_with_cleanup(client):
    run = await waiting(client)
    await run.cancel()
    return await settled(client, run)


async def cancelled_by_force(client):
    run = await waiting(client)
    await run.cancel(graceful=False)
    return await settled(client, run)


async def child_cancelled_with_cleanup(client):
    run = await start(client, lambda ctx: ctx.run(tidy))
    await run.cancel()
    return await settled(client, run)


async def child_paused_by_parent(client):
    run = await start(client, lambda ctx: ctx.run(tidy))
    await run.pause()
    return await settled(client, run)


async def inside_saga(client):
    return await start(client, order(wait))


async def rolled_back(client):
    return await start(client, order(fail))


async def rolled_back_after_other_work(client):
    async def code(ctx):
        await ctx.step(note, "reserve")
        await order(fail)(ctx)

    return await start(client, code)


async def rolled_back_in_child(client):
    return await start(client, lambda ctx: ctx.run(payment))


async def child_of_rolled_back_saga(client):
    return await start(client, order(lambda ctx: ctx.run(plain, True)))


async def forced_out_of_saga(client):
    run = await inside_saga(client)
    await run.cancel(graceful=False)
    return await settled(client, run)


async def cancelling_with_failed_undo(client):
    outage.add("refund")
    run = await inside_saga(client)
    await run.cancel()
    await client.clock.settle()
    outage.clear()
    return await run.refresh()


async def skip_the_undo(client, code):
    outage.add("refund")
    run = await start(client, code)
    [request] = (await client.requests()).items
    await request.respond("skip")
    outage.clear()
    return await settled(client, run)


async def skipped_undo(client):
    return await skip_the_undo(client, order(fail))


async def skipped_undo_in_child(client):
    return await skip_the_undo(client, lambda ctx: ctx.run(payment))


async def approved_before_saga(client):
    async def code(ctx):
        approval = await ctx.wait_for_approval("Pay?", approvers=["approver"])
        assert approval.approved
        await order(lambda ctx: ctx.step(note, "ship"))(ctx)
        await ctx.step(broken)

    run = await start(client, code)
    await (await question(client, run)).approve(by="approver")
    return await settled(client, run)


STATES = (
    *(completed, failed, failed_and_retried, waiting, paused, retrying, retrying_and_paused),
    *(cancelled_with_cleanup, cancelled_by_force, child_cancelled_with_cleanup, child_paused_by_parent),
    *(inside_saga, rolled_back, rolled_back_in_child, child_of_rolled_back_saga, forced_out_of_saga),
    *(cancelling_with_failed_undo, skipped_undo, skipped_undo_in_child, approved_before_saga),
)
