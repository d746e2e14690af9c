"""Section 7: retries and forks of code in `ctx.host`, whose operations have no order by position."""

import asyncio

from osprotocol import Retry, RunOptions, Timeout, step
from tests.conformance.scenarios.harness import CLOCK, CRASH, Latch, Shaky
from tests.conformance.scenarios.scenario import scenario


async def _failed_beside(h, operation):
    """Start a run whose first attempt fails, and so withdraws an operation that has begun."""
    shaky, latch = Shaky(h, 1), Latch()

    async def fail_once() -> str:
        return await shaky.step(await latch.step("try"))

    @h.workflow
    async def agent(ctx):
        async def framework():
            return await asyncio.gather(operation(ctx), ctx.step(fail_once))

        return await ctx.host(framework())

    execution = await h.start(agent, options=RunOptions(retry=Retry(attempts=1, delay_ms=0)))
    await h.until(lambda: "begun" in h.ledger)
    await h.settle()
    latch.opened.set()
    await h.until(lambda: len(shaky.tries) == 2)
    return execution


def _child(h, *, cleans_up):
    @h.workflow
    async def child(ctx):
        try:
            await ctx.step(h.note, "begun")
            return await ctx.wait_for_message("go", str, key="child")
        except asyncio.CancelledError:
            if cleans_up:
                await ctx.step(h.note, "refund")
            raise

    return lambda ctx: ctx.run(child)


@scenario(7, CRASH)
async def a_retry_asks_about_a_hosted_step_that_was_cut_off(h):
    """It is at most once, and may have had its effect. A replay does not ask again."""

    @step(at_most_once=True)
    async def pay() -> str:
        await h.note("begun")
        return await Latch().step()

    execution = await _failed_beside(h, lambda ctx: ctx.step(pay))
    await h.until(lambda: execution.requests)
    await h.settle()
    await h.restart()
    execution = await h.again(execution)
    await execution.respond({"action": "skip", "value": "paid"})
    assert (await h.result(execution), h.ledger.count("begun")) == (["paid", "try"], 1)


@scenario(7)
async def a_retry_continues_a_hosted_child_that_was_withdrawn(h):
    """The steps that the child had completed do not run again."""
    execution = await _failed_beside(h, _child(h, cleans_up=False))
    await h.client.send("go", "sent", key="child")
    assert (await h.result(execution), h.ledger.count("begun")) == (["sent", "try"], 1)


@scenario(7)
async def a_retry_fails_for_a_hosted_child_that_has_cleaned_up(h):
    """That child cannot be continued."""
    execution = await _failed_beside(h, _child(h, cleans_up=True))
    await h.until(lambda: execution.status.is_final)
    assert execution.snapshot.error.type == "ChildFailedError"


@scenario(7)
async def a_fork_asks_again_in_hosted_code(h):
    """The steps after the approval are kept."""

    @h.workflow
    async def agent(ctx):
        async def framework():
            await ctx.wait_for_approval("Pay?", approvers=["ann"])
            return await ctx.step(h.note, "prepare")

        return await ctx.host(framework())

    execution = await h.start(agent)
    await h.until(lambda: execution.requests)
    await execution.approve(by="ann")
    await h.result(execution)
    fork = await execution.fork((await execution.steps())[-1].key, by="olaf")
    await h.until(lambda: fork.requests)
    await fork.approve(by="ann")
    assert (await h.result(fork), h.ledger) == ("prepare", ["prepare"])


async def _waiting_for_all(h, options=None):
    """Start a run that follows the advice for a skipped cleanup. One task has failed, and the other holds a lock."""
    shaky = Shaky(h, 1)

    async def work(ctx):
        try:
            await ctx.wait_for_message("go", str, key="work")
        finally:
            await ctx.step(h.note, "unlock")

    @h.workflow
    async def agent(ctx):
        async def framework():
            for result in await asyncio.gather(work(ctx), ctx.step(shaky.step), return_exceptions=True):
                if isinstance(result, BaseException):
                    raise result

        await ctx.host(framework())

    execution = await h.start(agent, options=options)
    await h.until(lambda: shaky.tries)
    await h.settle()
    return execution


async def _cleanups(h, execution):
    """Return the run's final status, how often the cleanup ran, and what the log says about it."""
    await h.until(lambda: execution.status.is_final)
    return execution.status, h.ledger.count("unlock"), [line for line in await h.log(execution) if "cleanup" in line]


@scenario(7, CRASH)
async def gather_that_waits_for_all_cleans_up_and_then_fails(h):
    """The failure is not hidden, even if the process dies between it and the cleanup."""
    execution = await _waiting_for_all(h)
    await h.restart()
    await h.client.send("go", "sent", key="work")
    assert await _cleanups(h, await h.again(execution)) == ("failed", 1, [])


@scenario(7)
async def gather_that_waits_for_all_cleans_up_after_a_cancel(h):
    """The earlier failure does not end the wait for the other task."""
    execution = await _waiting_for_all(h)
    await execution.cancel()
    assert await _cleanups(h, execution) == ("cancelled", 1, [])


@scenario(7, CLOCK)
async def gather_that_waits_for_all_cleans_up_after_a_timeout(h):
    """The timeout cancels the run."""
    timeout = Timeout(ms=60_000, on_timeout="cancel", clock="wall")
    execution = await _waiting_for_all(h, RunOptions(timeout=timeout))
    await h.advance(61)
    assert await _cleanups(h, execution) == ("cancelled", 1, [])


@scenario(7)
async def a_retry_of_gather_that_waits_for_all_repeats_only_the_failure(h):
    """The cleanup has finished, and does not run again."""
    execution = await _waiting_for_all(h, RunOptions(retry=Retry(attempts=1, delay_ms=0)))
    await h.client.send("go", "sent", key="work")
    assert await _cleanups(h, execution) == ("completed", 1, [])
