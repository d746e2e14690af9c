"""Whichever comes first: `ctx.first`."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import timedelta
from typing import Any

from osprotocol.context import Context
from osprotocol.errors import InputExpiredError, RunFailedError
from osprotocol.execution import Execution
from osprotocol.protocol.retry import Retry
from osprotocol.protocol.run import RunStatus
from osprotocol.workflow import step
from tests.conformance.scenarios.harness import CLOCK, CRASH, Harness, Latch, Shaky
from tests.conformance.scenarios.scenario import scenario


@scenario(2, CLOCK)
async def the_first_outcome_wins(h: Harness) -> None:
    """The first outcome is given with its number, and what the others waited for is withdrawn."""

    @h.workflow
    async def flow(ctx: Context) -> tuple[int, str]:
        number, value = await ctx.first(
            ctx.wait_for_input("Title?"), ctx.wait_for_message("title", str), ctx.sleep(timedelta(seconds=9))
        )
        return number, await ctx.step(h.note, str(value))

    answered, sent, late = [await h.start(flow) for _ in range(3)]
    await answered.respond("by hand")
    await sent.send("title", "by machine")
    assert await h.result(answered) == (0, "by hand")
    assert await h.result(sent) == (1, "by machine")
    await h.advance(9)
    assert await h.result(late) == (2, "None")
    assert (await h.client.requests()).items == ()


@scenario(2, CRASH)
async def what_was_first_stays_first(h: Harness) -> None:
    """After a restart the same outcome is first, whatever came since."""

    @h.workflow
    async def flow(ctx: Context) -> tuple[int, str]:
        found: tuple[int, str] = await ctx.first(ctx.wait_for_message("a", str), ctx.wait_for_message("b", str))
        await ctx.wait_for_approval("go?")
        return found

    execution = await h.start(flow)
    await execution.send("b", "second branch")
    await h.settle()
    await execution.send("a", "too late")
    await h.restart()
    execution = await h.again(execution)
    await execution.approve()
    assert await h.result(execution) == (1, "second branch")


@scenario(2)
async def a_child_run_that_is_not_first_is_cancelled(h: Harness) -> None:
    """A child run that loses is cancelled before the code goes on."""

    @h.workflow
    async def child(ctx: Context) -> None:
        await ctx.wait_for_approval("slow?")

    @h.workflow
    async def flow(ctx: Context) -> int:
        number, _ = await ctx.first(ctx.run(child), ctx.wait_for_message("stop"))
        return number

    execution = await h.start(flow)
    await execution.send("stop")
    assert await h.result(execution) == 1
    (lost,) = (await h.client.runs(parent=execution.id)).items
    assert lost.status is RunStatus.CANCELLED


@scenario(2)
async def a_child_run_that_loses_before_its_start_is_stored_is_cancelled(h: Harness) -> None:
    """A child run is cancelled even if it starts and loses in one commit."""

    @h.workflow
    async def child(ctx: Context) -> None:
        await ctx.wait_for_approval("slow?")

    async def at_once() -> None:
        pass

    @h.workflow
    async def flow(ctx: Context) -> int:
        number, _ = await ctx.first(ctx.run(child), at_once())
        return number

    execution = await h.start(flow)
    await h.settle()
    (lost,) = (await h.client.runs(parent=execution.id)).items
    assert lost.status is RunStatus.CANCELLED
    assert await h.result(execution) == 1


@scenario(2, CLOCK)
async def a_failure_that_is_first_is_raised(h: Harness) -> None:
    """When the first outcome is an error, it is raised."""

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.first(ctx.wait_for_message("a", str, timeout=timedelta(seconds=1)), ctx.wait_for_input("Title?"))

    execution = await h.start(flow)
    await h.advance(1)
    assert InputExpiredError.__name__ in str(await h.error(execution, RunFailedError))


@scenario(2, CRASH)
async def the_message_that_came_first_is_first(h: Harness) -> None:
    """In whichever order the code names its waits; the other message is there for a later wait."""

    @h.workflow
    async def flow(ctx: Context) -> list[str]:
        await ctx.wait_for_approval("ready?")
        number, value = await ctx.first(ctx.wait_for_message("payment", str), ctx.wait_for_message("cancel", str))
        other = await ctx.wait_for_message("payment" if number else "cancel", str)
        return [value, other]

    before, meanwhile = [await h.start(flow) for _ in range(2)]
    for execution, approve in ((before, True), (meanwhile, False)):
        await execution.send("cancel", "cancelled")
        await execution.send("payment", "paid")
        if approve:
            await execution.approve()
    await h.settle()
    await h.restart()
    assert await h.result(await h.again(before)) == ["cancelled", "paid"]
    meanwhile = await h.again(meanwhile)
    await meanwhile.approve()
    assert await h.result(meanwhile) == ["cancelled", "paid"]


@scenario(2, CRASH)
async def what_came_first_without_a_worker_is_first(h: Harness) -> None:
    """Answers that come while nobody works on the run keep their order."""

    @h.workflow
    async def flow(ctx: Context) -> tuple[int, str]:
        found: tuple[int, str] = await ctx.first(
            ctx.wait_for_message("payment", str), ctx.wait_for_input("Title?"), ctx.wait_for_message("cancel", str)
        )
        return found

    execution = await h.start(flow)
    await h.settle()
    await h.crash(h.client)
    teller = await (await h.connect(worker=False)).get(execution.id)
    await teller.send("cancel", "cancelled")
    await teller.send("payment", "paid")
    h.client = await h.connect()
    assert await h.result(await h.again(execution)) == (2, "cancelled")


@asynccontextmanager
async def _downtime(h: Harness, execution: Execution[Any]) -> AsyncIterator[Execution[Any]]:
    """No worker runs in the block, nor for a minute after it; gives the run, for those who talk to it meanwhile."""
    await h.crash(h.client)
    yield await (await h.connect(worker=False)).get(execution.id)
    await h.advance(60)
    h.client = await h.connect()


@scenario(2, CRASH, CLOCK)
async def a_message_in_time_wins_after_downtime(h: Harness) -> None:
    """A message that came before a sleep ended wins, also with steps behind it, when a worker looks after both."""

    @h.workflow
    async def flow(ctx: Context) -> tuple[int, str | None]:
        async def paid() -> str:
            return await ctx.step(h.note, await ctx.step(h.note, await ctx.wait_for_message("payment", str)))

        found: tuple[int, str | None] = await ctx.first(ctx.sleep(9), paid())
        return found

    execution = await h.start(flow)
    async with _downtime(h, execution) as teller:
        await h.advance(8)
        await teller.send("payment", "paid")
    assert await h.result(await h.again(execution)) == (1, "paid")


@scenario(2, CRASH, CLOCK)
async def a_late_message_loses_after_downtime(h: Harness) -> None:
    """A message that came after a sleep ended loses, and is there for a later wait."""

    @h.workflow
    async def flow(ctx: Context) -> tuple[int, str]:
        number, _ = await ctx.first(ctx.wait_for_message("payment", str), ctx.sleep(9))
        return number, await ctx.wait_for_message("payment", str)

    execution = await h.start(flow)
    async with _downtime(h, execution) as teller:
        await h.advance(10)
        await teller.send("payment", "late")
    assert await h.result(await h.again(execution)) == (1, "late")


@scenario(2, CRASH, CLOCK)
async def the_earliest_of_overdue_timers_wins(h: Harness) -> None:
    """Sleeps, timeouts and retry delays that ended without a worker count at their own ends."""
    shaky = step(retry=Retry(attempts=1, delay_ms=7_000, jitter=0))(Shaky(h, 1).step)

    @h.workflow
    async def flow(ctx: Context) -> int:
        async def twice() -> None:
            await ctx.sleep(2)
            await ctx.sleep(2)

        number, _ = await ctx.first(ctx.sleep(9), ctx.wait_for_input("Title?", timeout=5), ctx.step(shaky), twice())
        return number

    execution = await h.start(flow)
    async with _downtime(h, execution):
        pass
    assert (await h.result(await h.again(execution)), h.ledger) == (3, ["shaky"])


@scenario(2, CRASH, CLOCK)
async def a_timeout_counts_at_its_end(h: Harness) -> None:
    """A wait whose time was over before another was answered is first, although no worker had closed it."""

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.first(ctx.wait_for_input("Title?"), ctx.wait_for_message("payment", timeout=5))

    execution = await h.start(flow)
    async with _downtime(h, execution) as teller:
        await h.advance(6)
        await teller.send("payment")
        await teller.respond("late")
    assert InputExpiredError.__name__ in str(await h.error(await h.again(execution), RunFailedError))


@scenario(2, CRASH, CLOCK)
async def a_pause_does_not_move_a_sleep_that_was_over(h: Harness) -> None:
    """A sleep that ended before a pause began stays ahead of a message that came after it."""

    @h.workflow
    async def flow(ctx: Context) -> int:
        number, _ = await ctx.first(ctx.wait_for_message("payment"), ctx.sleep(2))
        return number

    execution = await h.start(flow)
    async with _downtime(h, execution) as teller:
        await h.advance(3)
        await teller.send("payment")
        await teller.pause()
        await h.advance(20)
        await teller.resume()
    assert await h.result(await h.again(execution)) == 1


@scenario(2, CRASH, CLOCK)
async def an_inner_race_counts_when_it_was_won(h: Harness) -> None:
    """The time that it takes to cancel the child run that lost does not count against a race after downtime."""

    @h.workflow
    async def child(ctx: Context) -> None:
        await ctx.wait_for_approval("slow?")

    @h.workflow
    async def flow(ctx: Context) -> int:
        number, _ = await ctx.first(ctx.sleep(9), ctx.first(ctx.run(child), ctx.wait_for_message("stop")))
        return number

    execution = await h.start(flow)
    async with _downtime(h, execution) as teller:
        await teller.send("stop")
    assert await h.result(await h.again(execution)) == 1


@scenario(2, CLOCK)
async def a_retry_keeps_who_was_first(h: Harness) -> None:
    """A race behind a failure has the same winner in the retry, although the losers have outcomes too."""
    shaky, latch = Shaky(h, 1), Latch()

    @h.workflow
    async def child(ctx: Context) -> None:
        await ctx.wait_for_approval("slow?")

    @h.workflow
    async def flow(ctx: Context) -> int:
        (outcome,) = await ctx.gather(ctx.step(shaky.step), return_exceptions=True)
        number, _ = await ctx.first(ctx.run(child), ctx.step(latch.step), ctx.wait_for_message("stop"))
        if isinstance(outcome, Exception):
            raise outcome
        return number

    execution = await h.start(flow)
    await execution.send("stop")
    await h.settle()
    latch.opened.set()
    await h.error(execution, RunFailedError)
    assert await h.result(await execution.retry()) == 2
