"""Between the claim of a run and the begin of its step: expiry, the start record, and the clock of a cleanup."""

import asyncio
import contextlib

import pytest

from osprotocol import Budget, Context, Retry, current_step, step, task, testing, workflow
from osprotocol._lifecycle import commands as c
from osprotocol._runtime.core.pools.threads import StepThreads
from osprotocol.connect import connect_hooked
from osprotocol.testing.clock import VirtualClock
from tests.processes.waiting import until

effects = []
before_payment = []


@pytest.fixture(autouse=True)
def _nothing_done():
    effects.clear()
    before_payment.clear()


def act(what: str) -> None:
    effects.append(what)


send_code = task(name="starting.code", expires=60)(act)


@step(at_most_once=True)
async def pay() -> None:
    effects.append("paid")


@workflow(name="starting.payment")
async def payment(ctx: Context) -> None:
    while before_payment:
        before_payment.pop()(ctx._attempt)
    await ctx.step(pay)


@workflow(name="starting.order")
async def order(ctx: Context) -> None:
    try:
        await ctx.wait_for_approval("Packed?")
    except asyncio.CancelledError:
        await ctx.step(act, "refund")


INTERRUPTIONS = {
    "pause": lambda attempt: attempt.worker.writer.execute_nowait(
        lambda one: one.apply(attempt.claim.key, c.Pause("ann"))
    ),
    "cancel": lambda attempt: attempt.worker.writer.execute_nowait(
        lambda one: one.apply(attempt.claim.key, c.Cancel("ann"))
    ),
    "stop": lambda attempt: attempt.worker.loop.call_soon(attempt.worker.park_runs),
    "stop without grace": lambda attempt: attempt.worker.loop.call_soon(attempt.eviction.park_now),
}


@pytest.mark.parametrize("how", INTERRUPTIONS)
async def test_a_step_that_is_held_while_its_start_commits_asks_nobody(how):
    before_payment.append(INTERRUPTIONS[how])
    async with testing.connect(always_park=True) as client:
        run = await payment.start()
        await client.clock.settle()
        if how == "pause":
            assert effects == []
            await run.resume()
        await (await run.retry() if how == "cancel" else run).result
        assert "step.postponed" in [event.type async for event in run.events()]
    assert effects == ["paid"]


@contextlib.asynccontextmanager
async def without_threads(folder, clock):
    async with connect_hooked(folder / "runs.db", clock=clock, durability="off", grace=0) as client:
        slots = client._engine.worker.threads.slots
        slots.free = 0
        yield client, slots


async def test_a_task_expires_while_it_waits_for_a_thread(tmp_path):
    async with without_threads(tmp_path, clock := VirtualClock()) as (_, slots):
        run = await send_code.start("code")
        await until(slots.waits_by_run)
        await clock.advance(61)
        assert (await run.wait(), run.snapshot.cancel_reason, effects) == ("cancelled", "expired", [])


@pytest.mark.parametrize(("later_s", "expected"), [(59, ["code"]), (61, [])])
async def test_the_next_worker_knows_that_a_task_has_not_begun(tmp_path, later_s, expected):
    async with without_threads(tmp_path, clock := VirtualClock()) as (_, slots):
        run = await send_code.start("code")
        await until(slots.waits_by_run)
    await clock.advance(later_s)
    async with connect_hooked(tmp_path / "runs.db", clock=clock, durability="off") as client:
        await (await client.get(run.id)).wait()
    assert effects == expected


async def test_the_wait_for_a_thread_does_not_use_up_the_time_for_a_cleanup(tmp_path):
    async with without_threads(tmp_path, clock := VirtualClock()) as (client, slots):
        run = await order.start()
        await run.cancel()
        await until(slots.waits_by_run)
        await client._engine.writer.drain()
        await clock.advance(60)
        await client._engine.writer.drain()
        slots.release()
        assert (await run.wait(), effects) == ("cancelled", ["refund"])


async def test_a_task_expires_while_its_parent_asks_for_more_budget():
    sent = []

    async def think() -> None:
        current_step().spend(tokens=10)

    @task(name="step-start.reminder", expires=5)
    async def remind() -> None:
        sent.append("reminder")

    @workflow(name="step-start.thrifty", budget=Budget(tokens=10))
    async def thrifty(ctx: Context) -> None:
        await ctx.step(think)
        await ctx.run(remind)

    async with testing.connect(autojump=False) as client:
        run = await thrifty.start()
        await client.clock.settle()
        await client.crash()
        async with testing.connect(beside=client) as restarted:
            await client.clock.advance(60)
            run = await restarted.get(run.id)
            await run.respond(100)
            await run.wait()
    assert sent == []


@pytest.mark.parametrize("ending", ["automatic retry", "failure", "cancel"])
async def test_a_retry_asks_nobody_about_a_step_that_was_stopped_before_its_thread_began(monkeypatch, ending):
    effects, submitted, submit, held = [], asyncio.Event(), StepThreads.submit, []
    outages = [] if ending == "cancel" else [ConnectionError()]

    def start_slowly(self, function):
        if submitted.is_set():
            return submit(self, function)
        submitted.set()
        held.append(function)
        return asyncio.get_running_loop().create_future()

    def start_now(self, future, run_id, name):
        future.get_loop().call_soon(lambda: future.set_result(held.pop()()))

    monkeypatch.setattr(StepThreads, "submit", start_slowly)
    monkeypatch.setattr(StepThreads, "abandon", start_now)

    @step(at_most_once=True)
    def pay() -> None:
        effects.append("pay")

    async def ship() -> None:
        await submitted.wait()
        if outages:
            raise outages.pop()

    async def framework(ctx):
        await asyncio.gather(ctx.step(pay), ctx.step(ship))

    @workflow(name="start.slow-thread", retry=Retry(attempts=int(ending == "automatic retry"), delay_ms=0))
    async def order(ctx: Context) -> None:
        await ctx.host(framework(ctx))

    async with testing.connect() as client:
        run = await order.start()
        await submitted.wait()
        if ending == "cancel":
            await run.cancel()
        if ending != "automatic retry":
            await run.wait()
            run = await run.retry()
        await client.clock.settle()
        await run.refresh()
        assert (run.status, effects) == ("completed", ["pay"])
