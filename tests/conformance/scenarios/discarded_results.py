"""Section 7: a retry that repeats a step which returned after it had seen its stop signal says so in its log."""

import asyncio
from contextlib import suppress
from typing import Any

from osprotocol.context import Context
from osprotocol.errors import RunCancelledError
from osprotocol.execution import Execution
from osprotocol.protocol.retry import Retry
from osprotocol.protocol.run import RunOptions
from osprotocol.protocol.timeout import Timeout
from osprotocol.workflow import step
from tests.conformance.scenarios.harness import CLOCK, CRASH, Harness
from tests.conformance.scenarios.scenario import scenario

_RECEIPT = "receipt-4711"


async def _start_booking(
    h: Harness, options: RunOptions | None = None, *, at_most_once: bool = False, returns: bool = True
) -> Execution[str]:
    """Start a run whose step is running. Its first call lasts until it is stopped, and then `returns` or raises."""
    begun = asyncio.Event()

    @step(at_most_once=at_most_once)
    async def book() -> str:
        h.ledger.append("book")
        if not begun.is_set():
            begun.set()
            with suppress(*([asyncio.CancelledError] if returns else [])):
                await asyncio.Event().wait()
        return _RECEIPT

    @h.workflow
    async def flow(ctx: Context) -> str:
        receipt = await ctx.step(book)
        await ctx.wait_for_message("confirmed")
        return receipt

    run: Execution[str] = await h.start(flow, options=options)
    await begun.wait()
    return run


async def _cancelled_booking(h: Harness, **how: bool) -> Execution[str]:
    run = await _start_booking(h, None, **how)
    await run.cancel()
    await h.error(run, RunCancelledError)
    return run


async def _warnings(h: Harness, run: Execution[Any]) -> list[str]:
    return [line for line in await h.log(run) if "discarded" in line]


@scenario(7)
async def a_manual_retry_names_the_result_that_it_discards(h: Harness) -> None:
    """The log names the step and at_most_once, and never shows the value."""
    retry = await (await _cancelled_booking(h)).retry()
    [warning] = await _warnings(h, retry)
    assert "step book at position 1" in warning
    assert "at_most_once=True" in warning
    assert _RECEIPT not in warning


@scenario(7, CLOCK, CRASH)
async def an_automatic_retry_names_the_result_that_it_discards_once(h: Harness) -> None:
    """A replay of the attempt that has repeated the step adds no second warning."""
    run = await _start_booking(h, RunOptions(timeout=Timeout(ms=5_000), retry=Retry(attempts=1, delay_ms=1_000)))
    await h.advance(5)
    await h.advance(2)
    await h.until(lambda: h.ledger == ["book", "book"])
    await h.settle()
    await h.restart()
    run = await h.again(run)
    await run.send("confirmed", None)
    await h.result(run)
    assert len(await _warnings(h, run)) == 1


@scenario(7)
async def a_step_that_raises_at_its_stop_has_no_result_to_discard(h: Harness) -> None:
    """A retry that repeats a step which let its cancel pass logs no warning."""
    retry = await (await _cancelled_booking(h, returns=False)).retry()
    assert await _warnings(h, retry) == []


@scenario(7)
async def a_run_that_is_not_retried_warns_of_no_discarded_result(h: Harness) -> None:
    """Returning early is how a step obeys a cancel, so only a retry mentions it."""
    assert await _warnings(h, await _cancelled_booking(h)) == []


@scenario(7)
async def at_most_once_lets_a_person_supply_a_discarded_result(h: Harness) -> None:
    """The retry asks instead of executing the step again, and continues with the given result."""
    retry = await (await _cancelled_booking(h, at_most_once=True)).retry()
    await h.settle()
    await retry.respond({"action": "skip", "value": "by hand"})
    await retry.send("confirmed", None)
    assert (await h.result(retry), h.ledger, await _warnings(h, retry)) == ("by hand", ["book"], [])
