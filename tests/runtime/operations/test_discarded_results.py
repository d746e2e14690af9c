"""The warning about a discarded result, for steps in threads, which may return at any time after their stop."""

import asyncio
import threading
from contextlib import suppress

import pytest

from osprotocol import Context, Retry, current_step, step, workflow
from osprotocol.errors import StepTimedOutError
from tests.patience import PATIENCE_S
from tests.runtime.connected import connected


class Charge:
    """A sync step whose first call sees its stop signal, and returns once it `may_return`."""

    def __init__(self):
        self.calls, self.begun, self.may_return = 0, threading.Event(), threading.Event()

    def step(self, **options):
        @step(**options)
        def charge() -> str:
            self.calls += 1
            if not self.begun.is_set():
                self.begun.set()
                current_step().cancelled.wait(PATIENCE_S)
                self.may_return.wait(PATIENCE_S)
            return "charged"

        return charge

    async def start(self, *, step_options=None, handles_timeout=False, **options):
        charge = self.step(**step_options or {})

        @workflow(name="discarded.order", **options)
        async def order(ctx: Context) -> None:
            with suppress(*([StepTimedOutError] if handles_timeout else [])):
                await ctx.step(charge)
            await ctx.wait_for_message("shipped")

        run = await order.start()
        await asyncio.to_thread(self.begun.wait, PATIENCE_S)
        return run

    async def finish(self, client):
        """Let the first call return, and wait until the journal says so."""
        self.may_return.set()
        async for event in client.events():
            if event.type == "attempt.late-result":
                return


@pytest.fixture
def charge():
    made = Charge()
    yield made
    made.may_return.set()


async def warnings_of(client, run):
    await client.clock.settle()
    return [line.message for line in await run.read_logs() if "discarded" in line.message]


@pytest.mark.parametrize("stop", ["step timeout", "run timeout", "cancel"])
@connected
async def test_a_manual_retry_warns_whatever_stopped_the_step(client, charge, stop):
    step_options = {"timeout": 5} if stop == "step timeout" else None
    run = await charge.start(step_options=step_options, timeout=5 if stop == "run timeout" else None)
    await (run.cancel(graceful=False) if stop == "cancel" else client.clock.advance(5))
    await charge.finish(client)
    await run.wait()
    assert len(await warnings_of(client, await run.retry())) == 1


@connected
async def test_an_automatic_retry_warns_of_a_result_that_came_during_its_delay(client, charge):
    run = await charge.start(step_options={"timeout": 5}, retry=Retry(1, delay_ms=50_000))
    await client.clock.advance(5)
    await charge.finish(client)
    await client.clock.advance(100)
    assert len(await warnings_of(client, run)) == 1


@pytest.mark.parametrize("is_automatic", [False, True])
@connected
async def test_a_retry_that_has_begun_learns_of_a_result_that_comes_later(client, charge, is_automatic):
    run = await charge.start(step_options={"timeout": 5}, retry=Retry(int(is_automatic), delay_ms=0))
    await client.clock.advance(5)
    retry = run if is_automatic else await run.retry()
    await client.clock.settle()
    await charge.finish(client)
    assert (charge.calls, len(await warnings_of(client, retry))) == (2, 1)


@connected
async def test_a_retry_that_replays_the_handled_timeout_does_not_warn(client, charge):
    run = await charge.start(step_options={"timeout": 5}, handles_timeout=True)
    await client.clock.advance(5)
    await charge.finish(client)
    await run.cancel()
    await run.wait()
    assert (await warnings_of(client, await run.retry()), charge.calls) == ([], 1)


@connected
async def test_a_fork_does_not_warn(client, charge):
    run = await charge.start(step_options={"timeout": 5})
    await client.clock.advance(5)
    fork = await run.fork()
    await charge.finish(client)
    assert await warnings_of(client, fork) == []
