"""Section 7: what a new try does with child runs, decisions and gates that were there before."""

import asyncio

from osprotocol.context import Context, current_step
from osprotocol.errors import InvalidTransitionError, RunFailedError, StepFailedError
from osprotocol.protocol.retry import Retry
from osprotocol.protocol.run import RunOptions
from osprotocol.workflow import step
from tests.conformance.scenarios.harness import Harness, Shaky, refused
from tests.conformance.scenarios.scenario import scenario

_TWICE = RunOptions(retry=Retry(attempts=2, delay_ms=0))


@scenario(7)
async def a_rejected_child_is_not_tried_again_by_itself(h: Harness) -> None:
    """A no in a child run ends the parent: its own retry does not ask again until somebody says yes."""

    @h.workflow
    async def child(ctx: Context) -> str:
        (await ctx.wait_for_approval("Pay?")).require()
        return await ctx.step(h.note, "pay")

    @h.workflow
    async def flow(ctx: Context) -> str:
        return str(await ctx.run(child))

    run = await h.start(flow, options=_TWICE)
    await h.settle()
    (request,) = (await h.client.requests()).items
    await request.reject("no")
    await h.error(run, RunFailedError)
    assert run.attempt == 1
    assert (await h.client.requests()).items == ()
    assert h.ledger == []


@scenario(2)
async def an_effect_of_a_child_is_attempted_at_most_once(h: Harness) -> None:
    """A step that is not to be tried twice by itself is not tried twice by the retry of the run above it either."""

    @step(at_most_once=True)
    async def wire() -> None:
        h.ledger.append("wire")
        raise ConnectionError("no answer")

    @h.workflow
    async def child(ctx: Context) -> None:
        await ctx.step(wire)

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.run(child)

    await h.error(await h.start(flow, options=_TWICE), RunFailedError)
    assert h.ledger == ["wire"]


@scenario(7)
async def a_child_that_somebody_continued_is_not_executed_again(h: Harness) -> None:
    """If the failed child run was retried and completed meanwhile, the retry of its parent takes that result."""
    shaky = Shaky(h, 1)

    @h.workflow
    async def child(ctx: Context) -> str:
        await ctx.step(h.note, "reserve")
        return str(await ctx.step(shaky.step))

    @h.workflow
    async def flow(ctx: Context) -> str:
        return str(await ctx.run(child))

    failed = await h.start(flow)
    await h.error(failed, RunFailedError)
    (below,) = (await h.client.runs(parent=failed.id)).items
    result = await h.result(await (await h.client.get(below.id)).retry())
    assert await h.result(await failed.retry()) == result
    assert h.ledger == ["reserve", "shaky", "shaky"]


@scenario(7)
async def a_child_that_cleaned_up_is_not_begun_anew(h: Harness) -> None:
    """A child run was cancelled by itself and its cleanup steps have run: the retry of its parent is refused."""

    @h.workflow
    async def child(ctx: Context) -> None:
        await ctx.step(h.note, "charge")
        try:
            await ctx.wait_for_approval("Ship?")
        finally:
            await ctx.step(h.note, "clean up")

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.run(child)

    failed = await h.start(flow)
    await h.settle()
    (below,) = (await h.client.runs(parent=failed.id)).items
    await (await h.client.get(below.id)).cancel("stop")
    await h.error(failed, RunFailedError)
    with refused(InvalidTransitionError):
        await failed.retry()
    assert h.ledger.count("charge") == 1


@scenario(7)
async def a_retry_continues_the_second_of_two_equal_children(h: Harness) -> None:
    """The first has completed. The second was cancelled, and keeps its steps."""

    @h.workflow
    async def child(ctx: Context) -> None:
        await ctx.step(h.note, "charge")
        await ctx.wait_for_approval("Ship?")

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.run(child)
        await ctx.run(child)

    async def approve() -> None:
        await h.settle()
        (request,) = (await h.client.requests()).items
        await request.approve(by="ann")
        await h.settle()

    cancelled = await h.start(flow)
    await approve()
    await cancelled.cancel()
    await h.settle()
    retried = await cancelled.retry()
    await approve()
    await h.result(retried)
    assert h.ledger == ["charge", "charge"]


@scenario(7)
async def a_second_retry_asks_again_in_child_runs(h: Harness) -> None:
    """What a second retry does again was approved once: in child runs too it is asked for again."""
    shaky = Shaky(h, 1)

    @h.workflow
    async def child(ctx: Context) -> str:
        (await ctx.wait_for_approval("Pay?", approvers=("ann", "bob"), required=2)).require()
        await ctx.step(shaky.step)
        return await ctx.step(h.note, "pay")

    @h.workflow
    async def flow(ctx: Context) -> str:
        return str(await ctx.run(child))

    failed = await h.start(flow)
    await h.settle()
    for name in ("ann", "bob"):
        (request,) = (await h.client.requests()).items
        await request.approve(by=name)
    await h.error(failed, RunFailedError)
    assert await h.result(await failed.retry()) == "pay"
    await failed.retry(again=True)
    await h.settle()
    assert h.ledger.count("pay") == 1


@scenario(8)
async def a_yes_counts_only_under_its_own_rules(h: Harness) -> None:
    """After a retry, an approval that one vote gave is none for the same question that asks for two."""
    shaky = Shaky(h, 1)

    @h.workflow
    async def flow(ctx: Context) -> str:
        votes = 2
        try:
            await ctx.step(shaky.step)
        except StepFailedError as error:
            await ctx.wait_for_approval("Pay?", required=1)
            raise RuntimeError("later") from error
        await ctx.wait_for_approval("Pay?", required=votes)
        return await ctx.step(h.note, "pay")

    run = await h.start(flow, options=_TWICE)
    await h.settle()
    await run.approve(by="ann")
    await h.settle()
    (request,) = run.requests
    assert request.required_approvals == 2
    assert "pay" not in h.ledger


@scenario(8)
async def a_gate_also_holds_the_copies_of_a_run(h: Harness) -> None:
    """Who stops a run with a gate stops its forks, also those from a step before the gate."""

    @h.workflow
    async def flow(ctx: Context) -> str:
        await ctx.step(h.note, "prepare")
        await ctx.sleep(1)
        return await ctx.step(h.note, "pay")

    run = await h.start(flow)
    await h.settle()
    gate = asyncio.create_task(run.wait_for_approval("Audit?", approvers=("cy",)))
    await h.settle()
    fork = await run.fork("1")
    await h.advance(2)
    assert [one.prompt for one in fork.requests] == ["Audit?"]
    assert h.ledger == ["prepare"]
    gate.cancel()


@scenario(1)
async def another_call_has_another_idempotency_key(h: Harness) -> None:
    """Where a new try asks for something else than the one before, receivers do not take it for that."""
    shaky = Shaky(h, 1)

    async def pay(what: str) -> None:
        h.ledger.append(f"{what} {current_step().idempotency_key}")

    @h.workflow
    async def flow(ctx: Context) -> None:
        try:
            await ctx.step(shaky.step)
        except StepFailedError as error:
            await ctx.step(pay, "fee")
            raise RuntimeError("later") from error
        await ctx.step(pay, "salary")

    await h.result(await h.start(flow, options=_TWICE))
    fee, salary = (line.split()[1] for line in h.ledger if line[0] in "fs" and " " in line)
    assert fee != salary


@scenario(7)
async def a_retry_by_hand_keeps_the_idempotency_key(h: Harness) -> None:
    """What failed may have had its effect: receivers know it by the same key, but not what a fork repeats."""
    shaky, keys = Shaky(h, 2), list[str]()

    async def pay() -> None:
        keys.append(current_step().idempotency_key)
        await shaky.step()

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.step(pay)

    first = await h.start(flow)
    await h.error(first, RunFailedError)
    second = await first.retry()
    await h.error(second, RunFailedError)
    third = await second.retry()
    await h.result(third)
    await h.result(await third.fork())
    await h.result(await first.retry(again=True))
    assert [keys.count(key) for key in keys] == [3, 3, 3, 1, 1]


@scenario(7)
async def another_call_after_a_retry_by_hand_has_another_idempotency_key(h: Harness) -> None:
    """Where the new run asks for something else than what failed, receivers do not take it for that."""
    keys, amounts = dict[int, str](), iter((10, 20))

    async def pay(amount: int) -> None:
        keys[amount] = current_step().idempotency_key
        if amount == 10:
            raise ConnectionError("no answer")

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.step(pay, next(amounts))

    first = await h.start(flow)
    await h.error(first, RunFailedError)
    await h.result(await first.retry())
    assert keys[10] != keys[20]
