"""Section 6: a timeout that ends the run cancels its code first, and one that is retried does not."""

import contextlib

from osprotocol import Cancel, Limit, Retry, RunOptions, Timeout
from osprotocol.errors import InvalidTransitionError, RunCancelledError, RunFailedError, RunTimedOutError
from tests.conformance.scenarios.harness import CALLBACKS, CLOCK, CRASH, Latch, refused
from tests.conformance.scenarios.scenario import scenario
from tests.conformance.scenarios.stopping import slow_thread

_MINUTE = Timeout(ms=60_000, clock="wall")
_ONCE_MORE = Retry(attempts=1, delay_ms=0)


def _hang(ctx):
    return ctx.step(Latch().step)


def _rental(h, work=_hang, pause_s=0, **options):
    async def flow(ctx):
        await ctx.step(h.note, "rent")
        try:
            await work(ctx)
        finally:
            await ctx.sleep(pause_s)
            await ctx.step(h.note, "give back")

    return h.define(flow, options=RunOptions(timeout=_MINUTE, **options))


async def _renting(h, work=_hang, **options):
    return await h.start(_rental(h, work, **options))


async def _assert_given_back(h, execution):
    assert (await h.error(execution, RunTimedOutError)).timeout_ms == 60_000
    assert h.ledger == ["rent", "give back"]


@scenario(6, CLOCK)
async def a_timeout_runs_the_finally_block_of_a_hung_step(h):
    """The run then fails, and shows no cancel."""
    execution = await _renting(h)
    await h.advance(60)
    await _assert_given_back(h, execution)
    assert (execution.snapshot.cancelled_by, execution.snapshot.cancel_reason) == (None, None)


@scenario(6, CLOCK)
async def a_timeout_runs_the_finally_block_of_a_wait(h):
    """The run may be parked when its time is up."""
    execution = await _renting(h, lambda ctx: ctx.wait_for_approval("Train?"))
    await h.advance(60)
    await _assert_given_back(h, execution)


@scenario(6, CLOCK)
async def a_timeout_finishes_async_with_in_a_branch_and_in_hosted_code(h):
    """Each of them leaves its block."""

    @contextlib.asynccontextmanager
    async def machine(ctx, name):
        try:
            yield
        finally:
            await ctx.step(h.note, name)

    async def use(ctx, name):
        async with machine(ctx, name):
            await _hang(ctx)

    async def flow(ctx):
        await ctx.gather(use(ctx, "branch"), ctx.host(use(ctx, "hosted")))

    execution = await h.start(h.define(flow, options=RunOptions(timeout=_MINUTE)))
    await h.advance(60)
    await h.error(execution, RunTimedOutError)
    assert sorted(h.ledger) == ["branch", "hosted"]


@scenario(6, CLOCK, CRASH)
async def the_cleanup_after_a_timeout_survives_a_crash(h):
    """The next worker finishes it, and fails the run."""
    execution = await _renting(h, pause_s=600)
    await h.advance(60)
    await h.restart()
    await h.advance(600)
    await _assert_given_back(h, await h.again(execution))


@scenario(6, CLOCK, CALLBACKS)
async def a_timeout_calls_no_callback_of_a_cancel(h):
    """So ``before_cancel`` cannot veto it."""
    cancel = Cancel(before_cancel=lambda: h.ledger.append("asked") or False, after_cancel=h.ledger.append)
    execution = await _renting(h, cancel=cancel)
    await h.advance(60)
    await _assert_given_back(h, execution)


@scenario(6, CLOCK)
async def a_cancel_during_the_cleanup_after_a_timeout_lets_it_finish(h):
    """The run then ends as cancelled."""
    execution = await _renting(h, pause_s=600)
    await h.advance(60)
    await execution.cancel("enough")
    await h.advance(600)
    assert ((await h.error(execution, RunCancelledError)).reason, h.ledger) == ("enough", ["rent", "give back"])


@scenario(6, CLOCK)
async def a_limit_cuts_the_cleanup_after_a_timeout_off(h):
    """The run still fails for its timeout, and its error says so."""
    execution = await _renting(h, pause_s=600, cancel=Cancel(graceful_timeout_ms=5_000))
    await h.advance(65)
    await h.error(execution, RunTimedOutError)
    assert ("cut off after 5 s" in execution.snapshot.error.message, h.ledger) == (True, ["rent"])


@scenario(6, CLOCK)
async def a_timeout_runs_no_cleanup_that_the_options_rule_out(h):
    """``graceful=False`` applies to it too."""
    execution = await _renting(h, cancel=Cancel(graceful=False))
    await h.advance(60)
    await h.error(execution, RunTimedOutError)
    assert h.ledger == ["rent"]


@scenario(6, CLOCK)
async def a_run_that_cleaned_up_after_its_timeout_cannot_be_retried(h):
    """It would continue without its machine."""
    execution = await _renting(h)
    await h.advance(60)
    await h.error(execution, RunTimedOutError)
    with refused(InvalidTransitionError) as caught:
        await execution.retry()
    assert "cleanup steps" in str(caught.error)


@scenario(6, CLOCK)
async def no_retry_of_a_parent_continues_a_child_that_cleaned_up_after_its_timeout(h):
    """An automatic retry says so in its log, and one by hand is refused."""
    child = _rental(h)

    async def parent(ctx):
        await ctx.run(child)

    execution = await h.start(h.define(parent, options=RunOptions(retry=_ONCE_MORE)))
    await h.advance(60)
    await h.error(execution, RunFailedError)
    assert any("cannot be retried" in line for line in await h.log(execution))
    with refused(InvalidTransitionError) as caught:
        await execution.retry()
    assert ("cleanup steps of its child run" in str(caught.error), h.ledger) == (True, ["rent", "give back"])


@scenario(6, CLOCK)
async def a_timeout_ends_a_run_without_cleanup_beside_its_thread(h):
    """It does not wait for the thread, even as a child run or with a ``finally`` block that calls no step."""
    with slow_thread(h) as reserve:

        async def hanging(ctx):
            try:
                await ctx.step(reserve)
            finally:
                h.ledger.append("left")

        child = h.define(hanging, options=RunOptions(timeout=_MINUTE))

        @h.workflow
        async def parent(ctx):
            await ctx.gather(ctx.run(child), return_exceptions=True)

        execution = await h.start(parent)
        await h.until(lambda: h.ledger)
        await h.advance(60)
        await h.result(execution)
        assert "end" not in h.ledger


@scenario(6, CLOCK)
async def a_run_that_times_out_keeps_its_slot_for_the_thread_of_its_child(h):
    """The next run under its limit begins when that thread has ended."""
    with slow_thread(h) as reserve:
        task = h.task(reserve)

        async def flow(ctx, is_first: bool):
            await (ctx.run(task) if is_first else ctx.step(h.note, "second"))

        limited = h.define(flow, options=RunOptions(timeout=_MINUTE, limit=Limit(1)))
        first = await h.start(limited, True)
        await h.until(lambda: h.ledger)
        second = await h.start(limited, False)
        await h.advance(60)
    await h.error(first, RunTimedOutError)
    await h.result(second)
    assert h.ledger == ["begin", "end", "second"]


@scenario(6, CLOCK)
async def a_cancel_between_attempts_waits_for_the_thread_that_timed_out(h):
    """The cleanup begins after it."""
    with slow_thread(h) as reserve:
        execution = await _renting(h, lambda ctx: ctx.step(reserve), retry=Retry(attempts=1, delay_ms=600_000))
        await h.until(lambda: "begin" in h.ledger)
        await h.advance(60)
        await execution.cancel()
        await h.advance(1)
    await h.error(execution, RunCancelledError)
    assert h.ledger == ["rent", "begin", "end", "give back"]


@scenario(6, CLOCK)
async def only_the_last_timeout_leaves_the_try_block(h):
    """One that is retried continues inside it."""
    execution = await _renting(h, retry=_ONCE_MORE)
    await h.advance(60)
    assert h.ledger == ["rent"]
    await h.advance(60)
    await _assert_given_back(h, execution)


@scenario(6, CLOCK, CALLBACKS)
async def a_timeout_that_should_retry_refuses_is_the_last(h):
    """Its cleanup runs although attempts are left."""
    execution = await _renting(h, retry=Retry(attempts=3, should_retry=lambda error: False))
    await h.advance(60)
    await _assert_given_back(h, execution)


@scenario(6, CLOCK)
async def the_retry_after_a_timeout_begins_the_hung_step_of_a_descendant_again(h):
    """The descendant keeps its completed steps, and stays in its ``try`` block."""

    async def train():
        h.ledger.append("train")
        if h.ledger.count("train") == 1:
            await Latch().step()

    @h.workflow
    async def grandchild(ctx):
        await ctx.step(h.note, "load")
        try:
            await ctx.step(train)
        finally:
            await ctx.step(h.note, "unload")

    @h.workflow
    async def child(ctx):
        await ctx.run(grandchild)

    execution = await _renting(h, lambda ctx: ctx.run(child), retry=_ONCE_MORE)
    await h.advance(60)
    await h.result(execution)
    assert h.ledger == ["rent", "load", "train", "train", "unload", "give back"]


@scenario(6, CLOCK)
async def a_cancel_during_the_rollback_for_a_retry_still_runs_the_outer_cleanup(h):
    """The undo runs once, and then the ``finally`` block around the saga."""
    refund = Latch()

    async def order(ctx):
        async with ctx.saga() as saga:
            saga.undo(refund.step)
            await _hang(ctx)

    execution = await _renting(h, order, retry=_ONCE_MORE)
    await h.advance(60)
    await execution.cancel()
    await h.settle()
    refund.opened.set()
    await h.error(execution, RunCancelledError)
    assert (refund.passes, h.ledger, execution.snapshot.error) == (1, ["rent", "give back"], None)
