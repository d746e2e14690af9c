"""What steps spend on threads, too late, or when their process stops."""

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from osprotocol import Budget, Context, Execution, Timeout, connect, current_step, step, testing, workflow
from osprotocol._foundation import limits
from osprotocol.errors import RunFailedError, StepTimedOutError

LONG_S = 30.0


async def usd_of(execution: Execution[object]) -> float:
    await execution.refresh()
    assert execution.snapshot.spending is not None
    return execution.snapshot.spending.usd


async def test_threads_of_a_step_can_spend_at_the_same_time() -> None:
    """No amount is lost."""

    @step
    def spend_a_lot() -> None:
        current = current_step()
        with ThreadPoolExecutor(4) as threads:
            list(threads.map(lambda _: [current.spend(usd=0.001) for _ in range(500)], range(8)))

    @workflow(name="spending-threads")
    async def flow(ctx: Context) -> None:
        await ctx.step(spend_a_lot)

    async with testing.connect():
        execution = await flow.start()
        await execution.result
        assert await usd_of(execution) == 4


async def test_a_thread_that_nobody_waits_for_still_counts() -> None:
    """Its step has timed out, and its money is spent all the same."""
    finish = threading.Event()

    @step(timeout=Timeout(ms=1_000))
    def overlong() -> None:
        current_step().spend(usd=1)
        finish.wait(LONG_S)
        current_step().spend(usd=2)

    @workflow(name="spending-late")
    async def flow(ctx: Context) -> None:
        try:
            await ctx.step(overlong)
        except StepTimedOutError:
            await ctx.wait_for_approval("Go on?")

    async with testing.connect(autojump=False) as client:
        execution = await flow.start()
        await client.clock.settle()
        await client.clock.advance(1)
        assert await usd_of(execution) == 1
        finish.set()
        async for event in execution.events():
            if event.type == "step.spent" and event.data["usd"] == 2:
                break
        assert await usd_of(execution) == 3


async def test_a_step_that_is_interrupted_by_a_stop_counts(tmp_path: Path) -> None:
    """The process stops in order, so what the try has spent is stored."""
    began, hang = asyncio.Event(), asyncio.Event()

    @step
    async def ask_model() -> None:
        current_step().spend(usd=1)
        began.set()
        await hang.wait()

    @workflow(name="spending-stop")
    async def flow(ctx: Context) -> None:
        await ctx.step(ask_model)

    async with connect(tmp_path / "runs.db", grace=0):
        run_id = (await flow.start()).id
        await began.wait()
    async with connect(tmp_path / "runs.db", worker=False) as client:
        assert await usd_of(await client.get(run_id)) == 1


async def test_a_run_with_too_many_requests_to_ask_for_a_budget_fails(monkeypatch: pytest.MonkeyPatch) -> None:
    """The error names the limit."""
    monkeypatch.setattr(limits, "OPEN_REQUESTS_PER_RUN", 1)

    @step
    def buy() -> None:
        current_step().spend(usd=1)

    @workflow(name="spending-asks", budget=Budget(usd=1))
    async def flow(ctx: Context) -> None:
        async def twice() -> None:
            await ctx.step(buy)
            await ctx.step(buy)

        await ctx.gather(ctx.wait_for_input("Why?"), twice())

    async with testing.connect():
        with pytest.raises(RunFailedError, match="OPEN_REQUESTS_PER_RUN"):
            await (await flow.start()).result
