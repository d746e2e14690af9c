"""Section 8: a denial never pays, and an approval fails closed."""

import asyncio

from osprotocol.context import Context
from osprotocol.errors import ApprovalRejectedError, InvalidOptionError, NotAnApproverError, RunCancelledError
from osprotocol.protocol.request import Approval
from tests.conformance.scenarios.harness import CRASH, Harness, refused
from tests.conformance.scenarios.scenario import scenario


@scenario(8)
async def a_discarded_rejection_cancels_the_run(h: Harness) -> None:
    """Code that discards a rejection is cancelled, and its saga rolls back."""

    @h.workflow
    async def flow(ctx: Context) -> None:
        async with ctx.saga() as saga:
            saga.undo(h.note, "released")
            await ctx.wait_for_approval("Pay?")
            await ctx.step(h.note, "paid")

    run = await h.start(flow)
    await run.reject()
    assert ".approved" in str(await h.error(run, RunCancelledError))
    assert h.ledger == ["released"]


@scenario(8, CRASH)
async def a_tested_rejection_raises_in_every_pass(h: Harness) -> None:
    """The error of a truth test can be caught, and a replay in another process raises it again."""

    @h.workflow
    async def flow(ctx: Context) -> None:
        try:
            if await ctx.wait_for_approval("Pay?"):
                await ctx.step(h.note, "paid")
        except ApprovalRejectedError:
            await ctx.step(h.note, "declined")
        await ctx.wait_for_message("go")

    run = await h.start(flow)
    await run.reject()
    await h.settle()
    await h.restart()
    run = await h.again(run)
    await run.send("go")
    await h.result(run)
    assert h.ledger == ["declined"]


@scenario(8)
async def a_parent_may_discard_only_a_denial_that_its_child_has_read(h: Harness) -> None:
    """A child run that only returns a denial leaves the verdict to its parent."""

    @h.workflow
    async def reading(ctx: Context) -> Approval:
        approval = await ctx.wait_for_approval("Read?")
        await ctx.step(h.note, approval.outcome)
        return approval

    @h.workflow
    async def returning(ctx: Context) -> Approval:
        return await ctx.wait_for_approval("Pay?")

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.run(reading)
        await ctx.run(returning)
        await ctx.step(h.note, "paid")

    run = await h.start(flow)
    for _ in range(2):
        await h.settle()
        await (await h.client.requests()).items[0].reject()
    await h.error(run, RunCancelledError)
    assert h.ledger == ["rejected"]


@scenario(8)
async def a_rejection_that_is_read_stops_nothing(h: Harness) -> None:
    """Code may test whether there is an approval before it reads the verdict."""

    @h.workflow
    async def flow(ctx: Context, amount: int) -> str:
        approval = await ctx.wait_for_approval("Pay?") if amount > 100 else None
        return await ctx.step(h.note, "declined" if approval is not None and not approval.approved else "paid")

    run = await h.start(flow, 400)
    await run.reject()
    assert await h.result(run) == "declined"
    assert await h.log(run) == []


@scenario(8)
async def an_empty_list_of_approvers_opens_no_request(h: Harness) -> None:
    """It raises for approvals, inputs and gates."""

    @h.workflow
    async def flow(ctx: Context) -> None:
        with refused(InvalidOptionError):
            await ctx.wait_for_approval("Pay?", approvers=[])
        with refused(InvalidOptionError):
            await ctx.wait_for_input("IBAN?", approvers=())
        await ctx.wait_for_message("go")

    run = await h.start(flow)
    with refused(InvalidOptionError) as caught:
        await run.wait_for_approval("Ship?", approvers=[])
    assert "pass None" in str(caught.error)
    assert (await h.status(run), (await h.client.requests()).items) == ("awaiting", ())


def _with_four_eyes(h: Harness):
    @h.workflow
    async def guarded(ctx: Context) -> str:
        try:
            return (await ctx.wait_for_approval("Pay?", four_eyes=True)).outcome
        except InvalidOptionError as error:
            return str(error)

    return guarded


@scenario(8)
async def four_eyes_needs_a_named_starter(h: Harness) -> None:
    """Without `by`, the request is an error that names it, also in a fork."""
    guarded = _with_four_eyes(h)
    run = await h.start(guarded)
    assert "without by=" in await h.result(run)
    assert "without by=" in await h.result(await run.fork(by="ann"))


@scenario(8)
async def a_gate_with_four_eyes_needs_a_named_starter(h: Harness) -> None:
    """A gate follows the same rule."""

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.wait_for_message("go")

    with refused(InvalidOptionError):
        await (await h.start(flow)).wait_for_approval("Ship?", four_eyes=True)
    named = await h.start(flow.with_options(by="cy"))
    gate = asyncio.create_task(named.wait_for_approval("Ship?", four_eyes=True))
    await h.until(lambda: named.requests)
    with refused(NotAnApproverError):
        await named.approve(by="cy")
    await named.approve(by="ann")
    assert (await gate).approved


@scenario(8)
async def a_run_that_another_starts_is_named_by_either_start(h: Harness) -> None:
    """A child run, a `ctx.start` and a start in a step need `by` only if the outer run has none."""
    guarded = _with_four_eyes(h)

    async def start_in_step(by: str | None) -> str:
        return (await h.client.start(guarded.with_options(by=by) if by else guarded)).id

    @h.workflow
    async def outer(ctx: Context, by: str | None) -> None:
        inner = guarded.with_options(by=by) if by else guarded
        await ctx.start(inner)
        await ctx.step(start_in_step, by)
        await ctx.run(inner)

    counts = []
    for flow, by in ((outer, None), (outer, "cy"), (outer.with_options(by="cy"), None)):
        await h.start(flow, by)
        await h.settle()
        counts.append(len((await h.client.requests()).items))
    assert counts == [0, 3, 6]
