"""Section 7: what a run shows while it retries, and retry_now()."""

from datetime import timedelta

from osprotocol import Retry, RunOptions, step
from osprotocol.errors import InvalidTransitionError
from tests.conformance.scenarios.harness import CLOCK, CRASH, Shaky, refused
from tests.conformance.scenarios.scenario import scenario

HOUR = timedelta(hours=1)
HOURLY = Retry(5, delay_ms=3_600_000, backoff="none", jitter=0)


async def _retrying(h, execution):
    await h.settle()
    return (await execution.refresh()).snapshot.retrying


@scenario(7, CLOCK)
async def a_run_shows_its_failed_try_until_it_gets_past_it(h):
    """A snapshot has the last error and the next try of a step or an attempt, and `retry_now` begins that try."""
    for of_step, of_run in ((HOURLY, None), (None, HOURLY)):
        tried, began = step(retry=of_step)(Shaky(h, 2).step), h.now()

        def define(tried):
            async def flow(ctx):
                await ctx.step(tried)
                await ctx.sleep(HOUR)

            return flow

        execution = await h.start(h.define(define(tried)), options=RunOptions(retry=of_run))
        await h.advance(60)
        await execution.retry_now()
        shown = await _retrying(h, execution)
        assert (shown.failures, shown.since, shown.next_at) == (2, began, h.now() + HOUR)
        assert (shown.step is None, "ValueError" in repr(shown.error)) == (of_step is None, True)
        await execution.retry_now()
        assert (await _retrying(h, execution), execution.status) == (None, "in-progress")
        with refused(InvalidTransitionError):
            await execution.retry_now()


@scenario(7, CLOCK)
async def retry_now_ends_the_delay_of_each_step_and_no_sleep(h):
    """`retry_now` gives each retrying step one try, and a sleep beside them keeps its length."""
    once, twice = Shaky(h, 1), Shaky(h, 2)
    steps = [step(retry=HOURLY)(one.step) for one in (twice, once)]

    async def sleeping(ctx):
        await ctx.sleep(HOUR)
        await ctx.step(h.note, "slept")

    @h.workflow
    async def flow(ctx):
        await ctx.gather(*(ctx.step(one) for one in steps), sleeping(ctx))

    execution = await h.start(flow)
    await h.settle()
    await execution.retry_now()
    assert (await _retrying(h, execution)).failures == 2
    assert (len(once.tries), len(twice.tries), "slept" in h.ledger) == (2, 2, False)


@scenario(7, CLOCK)
async def a_step_that_lost_a_race_is_not_retrying(h):
    """A run no longer shows the failure of a step that was stopped in its delay."""
    tried = step(retry=HOURLY)(Shaky(h, 9).step)

    @h.workflow
    async def flow(ctx):
        await ctx.first(ctx.step(tried), ctx.sleep(60))
        await ctx.sleep(HOUR)

    execution = await h.start(flow)
    assert await _retrying(h, execution) is not None
    await h.advance(61)
    assert await _retrying(h, execution) is None


@scenario(7, CLOCK, CRASH)
async def a_pause_postpones_the_next_try(h):
    """A paused run rejects `retry_now`. Afterwards it shows the postponed try, which another worker can begin."""
    execution = await h.start(h.task(Shaky(h, 1).step, retry=HOURLY))
    await h.settle()
    await execution.pause()
    await h.advance(60)
    with refused(InvalidTransitionError):
        await execution.retry_now()
    await execution.resume()
    await h.restart()
    execution = await h.again(execution)
    assert (await _retrying(h, execution)).next_at == h.now() + HOUR
    await execution.retry_now()
    await h.result(execution)
