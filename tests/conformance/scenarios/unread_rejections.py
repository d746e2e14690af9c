"""Section 8: a rejection that the code has not read stops its run."""

from osprotocol.context import Context
from osprotocol.errors import RunCancelledError
from tests.conformance.scenarios.harness import CRASH, Harness
from tests.conformance.scenarios.scenario import scenario


@scenario(8)
async def a_dropped_rejection_does_not_pay(h: Harness) -> None:
    """Code that drops a rejection asks for attention before its next step, and a cancel ends it there."""

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.wait_for_approval("Pay?")
        await ctx.step(h.note, "paid")

    run = await h.start(flow)
    await run.reject()
    assert await h.status(run) == "awaiting"
    assert [request.payload["reason"] for request in run.requests] == ["rejection"]
    await run.cancel()
    await h.error(run, RunCancelledError)
    assert h.ledger == []


@scenario(8, CRASH)
async def an_operator_may_continue_after_an_unread_rejection(h: Harness) -> None:
    """Code that takes a rejection for true continues after the answer, even in another process."""

    @h.workflow
    async def flow(ctx: Context) -> None:
        if await ctx.wait_for_approval("Pay?"):
            await ctx.step(h.note, "paid")

    run = await h.start(flow)
    await run.reject()
    await h.settle()
    await h.restart()
    run = await h.again(run)
    assert h.ledger == []
    await run.respond("retry")
    await h.result(run)
    assert h.ledger == ["paid"]


@scenario(8)
async def a_rejection_that_is_read_stops_nothing(h: Harness) -> None:
    """Code may test whether there is an approval before it reads the verdict."""

    @h.workflow
    async def flow(ctx: Context, amount: int) -> str:
        approval = await ctx.wait_for_approval("Pay?") if amount > 100 else None
        return await ctx.step(h.note, "declined" if approval and not approval.approved else "paid")

    run = await h.start(flow, 400)
    await run.reject()
    assert await h.result(run) == "declined"
    assert await h.log(run) == []
