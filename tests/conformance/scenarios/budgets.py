"""Budgets: what runs may spend, and the person who is asked at the limit."""

import asyncio

from osprotocol.context import Context, current_context, current_step
from osprotocol.errors import BudgetExceededError, InvalidAnswerError, InvalidOptionError, RunFailedError
from osprotocol.execution import Execution
from osprotocol.protocol.budget import Budget
from osprotocol.protocol.retry import Retry
from osprotocol.protocol.run import RunOptions, RunStatus
from osprotocol.workflow import step
from tests.conformance.scenarios.harness import CRASH, Harness, Latch, Shaky, refused
from tests.conformance.scenarios.scenario import scenario

FIVE = RunOptions(budget=Budget(usd=5))


async def buy(usd: float) -> float:
    """A step that costs something."""
    current_step().spend(usd=usd / 2, tokens=10)
    current_step().spend(usd=usd / 2)
    return usd


def buy_in_thread(usd: float) -> float:
    """The same on a thread."""
    current_step().spend(usd=usd)
    return usd


async def spending(execution: Execution[object]) -> tuple[float, int, float | None]:
    """What the run has spent, and may spend."""
    await execution.refresh()
    told = execution.snapshot.spending
    assert told is not None
    return told.usd, told.tokens, told.budget_usd


@scenario(8)
async def a_run_that_has_spent_its_budget_asks_for_more(h: Harness) -> None:
    """No step begins after the budget is spent, until a person raises it."""

    @h.workflow
    async def flow(ctx: Context) -> float:
        return sum([await ctx.step(buy, 3) for _ in range(4)])

    execution = await h.start(flow, options=FIVE)
    assert await h.status(execution) is RunStatus.AWAITING
    assert await spending(execution) == (6, 20, 5)
    [request] = execution.requests
    assert "$6.00 of $5.00" in request.prompt
    assert request.payload["steps"] == [{"name": "buy", "usd": 6, "tokens": 20}]
    assert request.schema_ is not None
    assert request.schema_["default"] == request.payload["proposed"] == 5
    with refused(InvalidAnswerError):
        await execution.respond("much")
    await execution.respond(5)
    assert await h.result(execution) == 12
    assert await spending(execution) == (12, 40, 10)


@scenario(8)
async def a_run_without_another_step_needs_no_budget(h: Harness) -> None:
    """Whoever spends the rest with the last step is not asked."""

    @h.workflow
    async def flow(ctx: Context) -> float:
        return float(await ctx.step(buy_in_thread, 7))

    execution = await h.start(flow, options=FIVE)
    assert await h.result(execution) == 7
    assert await spending(execution) == (7, 0, 5)


@scenario(8)
async def what_is_spent_without_a_budget_is_told_too(h: Harness) -> None:
    """A run without a budget tells what it has spent, and one that spends nothing tells nothing."""

    @h.workflow
    async def flow(ctx: Context, usd: float) -> None:
        await ctx.step(buy, usd) if usd else None

    spender, saver = await h.start(flow, 0.1), await h.start(flow, 0)
    await h.result(spender)
    await h.result(saver)
    assert await spending(spender) == (0.1, 10, None)
    assert saver.snapshot.spending is None


@scenario(8)
async def code_without_a_budget_can_finish_with_what_it_has(h: Harness) -> None:
    """When a person adds nothing, each further step raises an error, which code can catch."""

    @h.workflow
    async def flow(ctx: Context) -> list[str]:
        found: list[str] = []
        for number in range(4):
            try:
                found.append(str(int(await ctx.step(buy, 3 + number))))
            except BudgetExceededError as error:
                found.append(f"{error.code} {error.step} {error.spent}")
        return found

    execution = await h.start(flow, options=FIVE)
    await execution.respond(0)
    said = "budget-exceeded buy $7.00 of $5.00, 20 tokens"
    assert await h.result(execution) == ["3", "4", said, said]


@scenario(8, CRASH)
async def a_refused_budget_is_the_same_on_replay(h: Harness) -> None:
    """After a crash the code gets the same error at the same place, and nothing is counted twice."""

    @h.workflow
    async def flow(ctx: Context) -> list[str]:
        found = [str(int(await ctx.step(buy, 6)))]
        try:
            await ctx.step(buy, 1)
        except BudgetExceededError as error:
            found.append(error.spent)
        await ctx.wait_for_approval("go?")
        return found

    execution = await h.start(flow, options=FIVE)
    await execution.respond(0)
    await h.settle()
    await h.restart()
    execution = await h.again(execution)
    await execution.approve()
    assert await h.result(execution) == ["6", "$6.00 of $5.00, 10 tokens"]
    assert await spending(execution) == (6, 10, 5)


@scenario(8, CRASH)
async def the_question_for_a_budget_survives_a_crash(h: Harness) -> None:
    """A run that waits for a larger budget needs no process, and is asked once."""

    @h.workflow
    async def flow(ctx: Context) -> float:
        return float(await ctx.step(buy, 5)) + float(await ctx.step(buy, 1))

    execution = await h.start(flow, options=FIVE)
    await h.restart()
    execution = await h.again(execution)
    assert len(execution.requests) == 1
    await execution.respond(1.5)
    assert await h.result(execution) == 6
    assert await spending(execution) == (6, 20, 6.5)
    assert (await h.types(execution)).count("request.opened") == 1


@scenario(8)
async def branches_ask_once_for_a_budget(h: Harness) -> None:
    """One request holds the whole run. What runs already finishes, and is kept."""
    latch = Latch()

    @h.workflow
    async def flow(ctx: Context) -> list[object]:
        async def branch(number: int) -> float:
            return sum([float(await ctx.step(buy, 3)) for _ in range(number)])

        return list(await ctx.gather(branch(2), branch(3), ctx.step(latch.step)))

    execution = await h.start(flow, options=FIVE)
    await latch.reached.wait()
    await execution.refresh()
    assert len(execution.requests) == 1
    latch.opened.set()
    assert await h.status(execution) is RunStatus.AWAITING
    assert (await h.types(execution)).count("step.completed") == 3
    await execution.respond(100)
    assert await h.result(execution) == [6, 9, "done"]
    assert (await h.types(execution)).count("request.opened") == 1


@scenario(8)
async def failed_tries_count(h: Harness) -> None:
    """What a try spends counts although it fails, and the next try waits for the budget."""
    shaky = Shaky(h, 2)

    @step(retry=Retry(attempts=2, delay_ms=0))
    async def try_to_buy() -> str:
        current_step().spend(tokens=30)
        return str(await shaky.step())

    @h.workflow
    async def flow(ctx: Context) -> str:
        return await ctx.step(try_to_buy)

    execution = await h.start(flow, options=RunOptions(budget=Budget(tokens=50)))
    assert await h.status(execution) is RunStatus.AWAITING
    assert len(shaky.tries) == 2
    await execution.respond(50)
    assert await h.result(execution) == "shaky"
    assert (await spending(execution))[1] == 90


@scenario(8)
async def an_amount_that_makes_no_sense_is_rejected(h: Harness) -> None:
    """A step that spends less than nothing gets an error, and nothing is counted."""

    @h.workflow
    async def flow(ctx: Context) -> str:
        return await ctx.step(odd)

    async def odd() -> str:
        with refused(InvalidOptionError) as caught:
            current_step().spend(usd=-1)
        return str(caught.error)

    execution = await h.start(flow)
    assert "spend.usd: must be a number of US dollars, at least 0, not -1" in await h.result(execution)
    assert execution.snapshot.spending is None


@scenario(8)
async def what_child_runs_spend_counts_for_their_parent(h: Harness) -> None:
    """A budget is that of a run with all runs below it: those wait as well, and one request is for all."""

    @h.workflow
    async def leaf(ctx: Context, usd: float) -> float:
        return float(await ctx.step(buy, usd)) + float(await ctx.step(buy, usd))

    @h.workflow
    async def middle(ctx: Context, usd: float) -> float:
        return float(await ctx.run(leaf, usd))

    @h.workflow
    async def flow(ctx: Context) -> float:
        return float(sum(await ctx.gather(ctx.run(middle, 6), ctx.run(leaf, 7))))

    execution = await h.start(flow, options=FIVE)
    assert await h.status(execution) is RunStatus.AWAITING
    assert (await spending(execution))[0] in (6, 7, 13)
    [request] = execution.requests
    assert request.run_id == execution.id
    assert all(one["name"].startswith("child run ") for one in request.payload["steps"])
    children = [run async for run in h.client.runs(parent=execution.id)]
    assert {run.status for run in children} == {RunStatus.AWAITING}
    assert [wait.kind for wait in execution.waiting_on] == ["input"]
    below = [run async for child in h.client.runs(parent=execution.id) async for run in h.client.runs(parent=child.id)]
    resumed = await h.client.get(below[0].id)
    await resumed.resume()
    assert await h.status(resumed) is RunStatus.AWAITING
    await execution.respond(95)
    assert await h.result(execution) == 26
    assert await spending(execution) == (26, 40, 100)


@scenario(8)
async def a_child_run_without_a_budget_above_it_fails(h: Harness) -> None:
    """When a person adds nothing to its parent's budget, a child run gets the error too."""

    @h.workflow
    async def child(ctx: Context) -> str:
        await ctx.step(buy, 6)
        try:
            await ctx.step(buy, 6)
        except BudgetExceededError as error:
            return error.run_id
        return "bought"

    @h.workflow
    async def flow(ctx: Context) -> str:
        return await ctx.run(child)

    execution = await h.start(flow, options=FIVE)
    await execution.respond(0)
    assert await h.result(execution) == execution.id


@scenario(7)
async def a_retry_keeps_what_was_spent_and_a_fork_does_not(h: Harness) -> None:
    """A retried run continues to count and asks again; a forked one has its whole budget."""

    @h.workflow
    async def flow(ctx: Context) -> float:
        return float(await ctx.step(buy, 6)) + float(await ctx.step(buy, 1))

    failed = await h.start(flow, options=RunOptions(budget=Budget(usd=5), retry=Retry(attempts=3, delay_ms=0)))
    await failed.respond(0)
    error = await h.error(failed, RunFailedError)
    assert (error.error_type, error.attempts) == ("BudgetExceededError", 1)
    retried = await failed.retry()
    assert await h.status(retried) is RunStatus.AWAITING
    assert await spending(retried) == (6, 10, 5)
    await retried.respond(5)
    assert await h.result(retried) == 7
    assert await spending(retried) == (7, 20, 10)
    forked = await retried.fork(after_step="1")
    assert await h.result(forked) == 7
    assert await spending(forked) == (1, 10, 5)


@scenario(5)
async def cleanup_needs_no_budget(h: Harness) -> None:
    """A run that waits for a larger budget can be cancelled, and its cleanup is not asked about."""

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.step(buy, 6)
        try:
            await ctx.step(buy, 1)
        finally:
            await ctx.step(h.note, "cleaned")

    execution = await h.start(flow, options=FIVE)
    await execution.cancel()
    assert await h.status(execution) is RunStatus.CANCELLED
    assert h.ledger == ["cleaned"]


@scenario(2, CRASH)
async def a_crash_loses_only_what_interrupted_tries_spent(h: Harness) -> None:
    """What a step has spent is stored with its outcome: a crash in between loses the amounts of that try alone."""
    latch = Latch()

    async def buy_slowly() -> str:
        current_step().spend(usd=2)
        return await latch.step()

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.step(buy, 1)
        await ctx.step(buy_slowly)

    execution = await h.start(flow)
    await latch.reached.wait()
    await h.restart()
    latch.opened.set()
    execution = await h.again(execution)
    await h.result(execution)
    assert await spending(execution) == (3, 10, None)


@scenario(8, CRASH)
async def a_budget_holds_hosted_code(h: Harness) -> None:
    """The tasks of an agent framework wait for a larger budget together, also after a crash."""

    async def agent() -> float:
        async def tool(number: int) -> float:
            return sum([float(await current_context().step(buy, 3 + number)) for _ in range(2)])

        return sum(await asyncio.gather(tool(0), tool(1)))

    @h.workflow
    async def flow(ctx: Context) -> float:
        return await ctx.host(agent())

    execution = await h.start(flow, options=FIVE)
    assert await h.status(execution) is RunStatus.AWAITING
    await h.restart()
    execution = await h.again(execution)
    assert len(execution.requests) == 1
    await execution.respond(95)
    assert await h.result(execution) == 14
    assert await spending(execution) == (14, 40, 100)
