"""Steps that nobody waits for any more, and answers about a step that was interrupted."""

import asyncio
import threading
from typing import cast

import pytest

from osprotocol import Context, CurrentStep, Limit, Retry, Timeout, current_step, step, testing, workflow
from osprotocol._engine.engine import EmbeddedEngine
from osprotocol.errors import StepTimedOutError

LONG_S = 30.0


async def test_the_late_result_of_a_timed_out_step_is_told_and_not_used() -> None:
    """A thread that ends after its step's timeout leaves an event, not a second outcome of the step."""
    finish = threading.Event()

    @step(timeout=Timeout(ms=1_000))
    def overlong() -> str:
        finish.wait(LONG_S)
        return "late"

    @workflow(name="impatient")
    async def impatient(ctx: Context) -> str:
        try:
            return await ctx.step(overlong)
        except StepTimedOutError:
            await ctx.wait_for_approval("Go on without it?")
            return "timed out"

    async with testing.connect(autojump=False) as client:
        execution = await impatient.start()
        await client.clock.settle()
        await client.clock.advance(1)
        types: list[str] = []
        async for event in execution.events():
            types.append(event.type)
            if event.type == "request.opened":
                finish.set()
            elif event.type == "attempt.late-result":
                break
        assert "step.completed" not in types
        await client.crash()
        async with testing.connect(beside=client) as heir:
            replayed = await heir.get(execution.id, impatient)
            await replayed.approve()
            assert await replayed.result == "timed out"


async def test_an_interrupted_step_may_be_answered_with_an_action() -> None:
    """`{"action": "retry"}` runs an interrupted at-most-once step again, as the plain word does."""
    started: list[int] = []
    hang = threading.Event()

    @step(at_most_once=True)
    def charge() -> str:
        started.append(current_step().attempt)
        if len(started) == 1:
            hang.wait(LONG_S)
        return "charged"

    @workflow(name="checkout")
    async def checkout(ctx: Context) -> str:
        return await ctx.step(charge)

    async with testing.connect(autojump=False) as client:
        execution = await checkout.start()
        async for event in execution.events():
            if event.type == "step.started":
                break
        await client.crash()
        hang.set()
        async with testing.connect(beside=client) as heir:
            again = await heir.get(execution.id, checkout)
            async for event in again.events():
                if event.type == "request.opened":
                    await again.respond({"action": "retry"})
            assert await again.result == "charged"


async def test_a_step_that_still_waited_for_a_thread_when_it_was_given_up_never_begins() -> None:
    """With all threads busy a step waits for one; by the time there is one its run may have ended, or be elsewhere."""
    finish, started, begun = threading.Event(), threading.Event(), list[str]()

    @step
    def busy(name: str) -> None:
        begun.append(name)
        started.set()
        finish.wait(LONG_S)

    @workflow(name="crowded")
    async def crowded(ctx: Context) -> None:
        await ctx.gather(ctx.step(busy, "first"), ctx.step(busy, "second"))

    async with testing.connect(concurrency=1) as client:
        execution = await crowded.start()
        await asyncio.to_thread(started.wait, LONG_S)
        await execution.cancel(graceful=False)
        await client.clock.settle()
        finish.set()
        worker = cast("EmbeddedEngine", client._engine).worker
        await asyncio.to_thread(worker.threads.shutdown)
    assert begun == ["first"]


def test_what_a_step_tells_after_its_client_closed_is_dropped() -> None:
    """A thread that a step left behind may outlive the client and the loop: it gets no error of theirs."""
    steps: list[CurrentStep] = []

    @step
    def leaves() -> None:
        steps.append(current_step())

    @workflow(name="left")
    async def left(ctx: Context) -> None:
        await ctx.step(leaves)

    async def live() -> None:
        async with testing.connect() as client:
            await (await left.start()).result
            engine = cast("EmbeddedEngine", client._engine)
        steps[0].log("the client is closed")
        engine.run_logs.flush()

    asyncio.run(live())
    steps[0].log("the loop is closed")
    steps[0].send("part")
    steps[0].spend(tokens=1)


@pytest.mark.parametrize("is_automatic", [True, False])
async def test_a_retry_uses_the_late_result_of_a_hosted_step_that_was_cut_off(is_automatic):
    loop, began, outages = asyncio.get_running_loop(), asyncio.Event(), [ConnectionError()]

    @step(at_most_once=True)
    def pay() -> str:
        loop.call_soon_threadsafe(began.set)
        threading.Event.wait(current_step().cancelled, LONG_S)  # without seeing the signal, as a slow bank would
        return "paid"

    async def ship() -> str:
        await began.wait()
        if outages:
            raise outages.pop()
        return "shipped"

    async def framework(ctx):
        return await asyncio.gather(ctx.step(pay), ctx.step(ship))

    # Under a limit, the attempt ends only after its thread.
    @workflow(name="late.cut-off", limit=Limit(runs=1), retry=Retry(attempts=int(is_automatic), delay_ms=0))
    async def order(ctx: Context) -> list[str]:
        return await ctx.host(framework(ctx))

    async with testing.connect():
        run = await order.start()
        if not is_automatic:
            await run.wait()
            run = await run.retry()
        assert await run.result == ["paid", "shipped"]
