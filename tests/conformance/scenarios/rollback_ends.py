"""Section 7: a rollback needs a person only while something is wrong."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager

from osprotocol.context import Context
from osprotocol.errors import RunCancelledError, RunFailedError
from osprotocol.workflow import step
from tests.conformance.scenarios.harness import CLOCK, CRASH, Harness, Shaky
from tests.conformance.scenarios.scenario import scenario


@contextmanager
def _thread_that_hangs() -> Iterator[threading.Event]:
    may_end = threading.Event()
    try:
        yield may_end
    finally:
        may_end.set()


async def _asking_about_a_thread(h: Harness, may_end: threading.Event):
    @step(timeout=5)
    def charge() -> None:
        h.ledger.append("charging")
        may_end.wait()

    @h.workflow
    async def flow(ctx: Context) -> None:
        async with ctx.saga() as saga:
            saga.undo(h.note, "refund")
            await ctx.step(charge)

    run = await h.start(flow)
    await h.until(lambda: h.ledger)
    await h.advance(30)
    await h.until(lambda: run.requests)
    assert h.ledger == ["charging"]
    return run


@scenario(7, CLOCK)
async def a_rollback_continues_when_the_thread_ends(h: Harness) -> None:
    """A rollback that has asked about a step's thread closes that request and continues when the thread ends."""
    with _thread_that_hangs() as may_end:
        run = await _asking_about_a_thread(h, may_end)
    await h.error(run, RunFailedError)
    assert (h.ledger, (await h.client.requests()).items) == (["charging", "refund"], ())


@scenario(7, CLOCK, CRASH)
async def a_rollback_continues_when_the_worker_of_the_thread_dies(h: Harness) -> None:
    """It also continues when that thread's worker is gone."""
    with _thread_that_hangs() as may_end:
        run = await _asking_about_a_thread(h, may_end)
        await h.restart()
        await h.error(await h.again(run), RunFailedError)
    assert h.ledger == ["charging", "refund"]


@scenario(7, CRASH)
async def a_rollback_finishes_after_a_deploy_that_fixes_its_bug(h: Harness) -> None:
    """The rollback finishes from the journal, the attempt fails, and its retry executes the fixed code."""
    refund = Shaky(h, 1)

    def ordering(key: str):
        async def flow(ctx: Context) -> None:
            async with ctx.saga() as saga:
                saga.undo(refund.step, "refund")
                paid = {"receipt": await ctx.step(h.note, "charge")}
                await ctx.step(h.note, f"ship after {paid[key]}")

        return flow

    run = await h.redeploy(await h.start(h.define(ordering("reciept"))), ordering("receipt"))
    await run.respond("retry")
    await h.error(run, RunFailedError)
    await h.result(await run.retry())
    assert h.ledger == ["charge", "refund", "refund", "charge", "ship after charge"]


@scenario(7)
async def a_cancel_after_a_saga_says_that_nothing_was_undone(h: Harness) -> None:
    """The log of a run that is cancelled after its block has ended says that its work stays."""

    @h.workflow
    async def flow(ctx: Context) -> None:
        async with ctx.saga() as saga:
            saga.undo(h.note, "refund")
            await ctx.step(h.note, "charge")
        await ctx.wait_for_message("delivered")

    run = await h.start(flow)
    await run.cancel()
    await h.error(run, RunCancelledError)
    assert h.ledger == ["charge"]
    assert any("nothing was undone" in line for line in await h.log(run))
