"""Section 5: a run that has been cancelling for a minute is stuck, and says what it waits for."""

import asyncio

from osprotocol import Cancel, Retry, RunOptions, step
from tests.conformance.scenarios.harness import CLOCK
from tests.conformance.scenarios.scenario import scenario

_PATIENT = RunOptions(cancel=Cancel(graceful_timeout_ms=86_400_000))


async def _cancelled(h, cleanup, seconds=60):
    async def rental(ctx):
        try:
            await ctx.sleep(86_400)
        except asyncio.CancelledError:
            await cleanup(ctx)
            raise

    execution = await h.start(h.define(rental, options=_PATIENT))
    await execution.cancel()
    await h.settle()
    await h.advance(seconds)
    return await execution.refresh()


@scenario(5, CLOCK)
async def a_cleanup_is_stuck_after_a_minute(h):
    """The text names what the run waits for, and how to end it."""
    execution = await _cancelled(h, lambda ctx: ctx.sleep(3_600), seconds=59)
    assert execution.snapshot.stuck is None
    await h.advance(1)
    assert (await execution.refresh()).snapshot.stuck == (
        "its cleanup has taken over a minute, and waits for the end of a sleep; "
        f"wait, or end the run with 'osp cancel {execution.id} --force' (force skips the rest of the cleanup)"
    )


@scenario(5, CLOCK)
async def a_slow_cleanup_is_stuck_in_lists_until_it_ends(h):
    """The minute passes without an event."""
    await _cancelled(h, lambda ctx: ctx.sleep(90))
    assert [run.stuck is not None for run in (await h.client.runs()).items] == [True]
    await h.advance(30)
    assert [(run.status, run.stuck) for run in (await h.client.runs()).items] == [("cancelled", None)]


@scenario(5, CLOCK)
async def a_slow_cleanup_names_the_step_that_it_retries(h):
    """The step is between two tries."""

    @step(retry=Retry(attempts=3, delay_ms=3_600_000, backoff="none", jitter=0))
    async def free_seat():
        raise ConnectionError("the airline is down")

    execution = await _cancelled(h, lambda ctx: ctx.step(free_seat))
    assert "waits for the next try of step 'free_seat';" in execution.snapshot.stuck
