"""Sections 2 and 5: stopped work ends, with its cleanup, before its successor begins."""

import asyncio
import contextlib
import threading

from osprotocol import Limit, Retry, RunOptions, Timeout, step
from osprotocol.errors import RunCancelledError, RunFailedError, StepFailedError
from tests.conformance.scenarios.harness import CLOCK, CRASH, PATIENCE_S, Latch, Shaky
from tests.conformance.scenarios.scenario import scenario


async def _offer(h, ctx, wait=None):
    await ctx.step(h.note, "hold")
    try:
        await (ctx.wait_for_message("answer") if wait is None else wait())
    finally:
        await ctx.step(h.note, "release")


async def _race(h, loser):
    """Start a run in which code loses against a minute, and let that pass. It then waits for an approval."""

    @h.workflow
    async def flow(ctx):
        await ctx.first(loser(ctx), ctx.sleep(60))
        await ctx.step(h.note, "next")
        await ctx.wait_for_approval("Done?")

    execution = await h.start(flow)
    await h.advance(61)
    return execution


async def _replayed(h, execution):
    await h.settle()
    await h.restart()
    execution = await h.again(execution)
    await execution.approve()
    await h.result(execution)
    return h.ledger


@contextlib.contextmanager
def slow_thread(h):
    opened = threading.Event()

    def reserve():
        h.ledger.append("begin")
        opened.wait(PATIENCE_S)
        h.ledger.append("end")

    try:
        yield reserve
    finally:
        opened.set()


@scenario(2, CLOCK, CRASH)
async def a_loser_runs_its_cleanup_once(h):
    """A branch that loses a race runs the step in its finally before the code continues, and not again on a replay."""
    execution = await _race(h, lambda ctx: _offer(h, ctx))
    assert await _replayed(h, execution) == ["hold", "release", "next"]


@scenario(2, CLOCK, CRASH)
async def a_loser_cleans_up_after_its_running_step(h):
    """The cleanup of a losing branch follows the step that was running."""
    latch = Latch()
    execution = await _race(h, lambda ctx: _offer(h, ctx, lambda: ctx.step(latch.step)))
    assert h.ledger == ["hold"]
    latch.opened.set()
    assert await _replayed(h, execution) == ["hold", "release", "next"]


@scenario(2, CLOCK, CRASH)
async def a_loser_cleans_up_from_the_inside_out(h):
    """A losing branch leaves its async context manager after the branches inside it have cleaned up."""

    @contextlib.asynccontextmanager
    async def session(ctx):
        try:
            yield
        except asyncio.CancelledError:
            await ctx.step(h.note, "abort")
            raise

    async def loser(ctx):
        async with session(ctx):
            await ctx.gather(_offer(h, ctx), ctx.sleep(600))

    assert await _replayed(h, await _race(h, loser)) == ["hold", "release", "abort", "next"]


@scenario(2, CLOCK, CRASH)
async def hosted_tasks_of_a_loser_clean_up(h):
    """The tasks of hosted code that loses a race run their cleanup."""

    async def tasks(ctx):
        async with asyncio.TaskGroup() as group:
            group.create_task(_offer(h, ctx))

    execution = await _race(h, lambda ctx: ctx.host(tasks(ctx)))
    assert await _replayed(h, execution) == ["hold", "release", "next"]


@scenario(2, CLOCK, CRASH)
async def a_crash_does_not_end_the_cleanup_of_a_loser(h):
    """A cleanup step of a losing branch that a crash interrupts runs again."""
    latch = Latch()

    async def loser(ctx):
        try:
            await ctx.sleep(600)
        finally:
            await ctx.step(latch.step)

    execution = await _race(h, loser)
    await h.restart()
    latch.opened.set()
    assert (await _replayed(h, execution), latch.passes) == (["next"], 1)


@scenario(2)
async def a_stopped_branch_without_cleanup_gets_the_result_of_its_step(h):
    """Code can compensate for a step that was still running when another branch failed."""
    latch = Latch()

    @h.workflow
    async def flow(ctx):
        booked = []

        async def book():
            try:
                async with asyncio.Semaphore():
                    booked.append(await ctx.step(latch.step, "hotel"))
            finally:
                ctx.log("asked")
            await ctx.step(h.note, "confirm")

        with contextlib.suppress(StepFailedError):
            await ctx.gather(book(), ctx.step(h.fail, "flight"))
        return booked

    execution = await h.start(flow)
    latch.opened.set()
    assert (await h.result(execution), h.ledger) == (["hotel"], ["flight"])


@scenario(2)
async def cleanup_that_was_called_before_the_stop_runs(h):
    """The steps in a finally block run even if another branch fails meanwhile, and those after it do not."""

    @h.workflow
    async def flow(ctx):
        async def work():
            try:
                await ctx.step(h.note, "work")
            finally:
                await ctx.step(h.note, "release")
                await ctx.step(h.note, "tell")
            await ctx.step(h.note, "pay")

        await ctx.gather(work(), ctx.step(h.fail, "other"))

    await h.error(await h.start(flow), RunFailedError)
    assert sorted(h.ledger) == ["other", "release", "tell", "work"]


@scenario(7)
async def one_retry_repeats_all_branches_that_failed_and_cleaned_up(h):
    """A retry repeats the failed step of each branch of a gather, and none of their cleanup steps."""
    shaky, both = Shaky(h, 2), asyncio.Barrier(2)

    async def together(name):
        await both.wait()
        await shaky.step(name)

    @h.workflow
    async def flow(ctx):
        async def work(name):
            try:
                await ctx.step(together, name)
            finally:
                await ctx.step(h.note, f"release {name}")

        await ctx.gather(work("a"), work("b"))

    execution = await h.start(flow)
    await h.error(execution, RunFailedError)
    await h.result(await execution.retry())
    assert sorted(h.ledger) == ["a", "a", "b", "b", "release a", "release b"]


async def _cancel_during(h, operation):
    @h.workflow
    async def flow(ctx):
        try:
            await operation(ctx)
        except asyncio.CancelledError:
            await ctx.step(h.note, "undo")
            raise

    execution = await h.start(flow)
    await h.until(lambda: h.ledger)
    await execution.cancel()
    await h.settle()
    return execution


@scenario(5)
async def compensation_waits_for_a_thread(h):
    """After a cancel, the cleanup starts when the thread of the running step has ended."""
    with slow_thread(h) as reserve:
        execution = await _cancel_during(h, lambda ctx: ctx.step(reserve))
    await h.error(execution, RunCancelledError)
    assert h.ledger == ["begin", "end", "undo"]


@scenario(5)
async def compensation_waits_for_a_child_run(h):
    """After a cancel, the cleanup starts when the child run and its thread have ended."""
    with slow_thread(h) as reserve:
        child = h.task(reserve)
        execution = await _cancel_during(h, lambda ctx: ctx.run(child))
    await h.error(execution, RunCancelledError)
    assert h.ledger == ["begin", "end", "undo"]


@scenario(5, CLOCK)
async def compensation_waits_for_a_thread_however_long(h):
    """After a minute the run is stuck and names the step. Only force ends it."""
    with slow_thread(h) as reserve:
        execution = await _cancel_during(h, lambda ctx: ctx.step(reserve))
        await h.advance(61)
        assert "the thread of step 'reserve'" in (await execution.refresh()).snapshot.stuck
        await execution.cancel(graceful=False)
        assert (await h.status(execution), h.ledger) == ("cancelled", ["begin"])


@scenario(5)
async def a_cancelled_child_run_waits_for_its_thread_only_for_its_parent(h):
    """If no run above it has a cleanup, they all end beside the thread, and can be retried."""
    with slow_thread(h) as reserve:
        task = h.task(reserve)

        @h.workflow
        async def child(ctx):
            await ctx.run(task)

        @h.workflow
        async def parent(ctx):
            await ctx.run(child)

        execution = await h.start(parent)
        await h.until(lambda: h.ledger)
        await execution.cancel()
        while children := (await h.client.runs(parent=execution.id)).items:
            execution = await h.client.get(children[0].id)
            await h.error(execution, RunCancelledError)
        assert h.ledger == ["begin"]


async def _releasing_in_a_child(h):
    @h.workflow
    async def release(ctx):
        await ctx.sleep(60)
        await ctx.step(h.note, "released")

    @h.workflow
    async def flow(ctx):
        try:
            await ctx.step(h.note, "work")
        finally:
            await ctx.run(release)
            await ctx.step(h.note, "told")

    return await h.start(flow)


@scenario(5, CLOCK)
async def a_cancel_lets_the_child_run_of_a_finally_block_finish(h):
    """The child continues even if the run was paused, and the rest of the block follows."""
    execution = await _releasing_in_a_child(h)
    await execution.pause()
    await h.settle()
    await execution.cancel()
    await h.settle()
    await h.advance(61)
    await h.error(execution, RunCancelledError)
    assert (h.ledger, execution.snapshot.error) == (["work", "released", "told"], None)


@scenario(5)
async def a_forced_cancel_ends_the_child_run_of_a_finally_block(h):
    """No child run outlasts its parent."""
    execution = await _releasing_in_a_child(h)
    await execution.cancel(graceful=False)
    [child] = (await h.client.runs(parent=execution.id)).items
    await h.error(await h.client.get(child.id), RunCancelledError)


async def _two_under_a_limit(h, function, **options):
    """Start two runs that share one slot, and let the first one's thread execute for a minute."""

    async def flow(ctx, is_first: bool):
        await (ctx.step(function) if is_first else ctx.step(h.note, "second"))

    limited = h.define(flow, options=RunOptions(limit=Limit(1), **options))
    runs = await h.start(limited, True), await h.start(limited, False)
    await h.until(lambda: h.ledger)
    await h.advance(60)
    return runs


@scenario(6, CLOCK)
async def a_thread_that_timed_out_keeps_its_slot(h):
    """Under a concurrency limit, a step that timed out delays its retry and the next run, and its run is stuck."""
    with slow_thread(h) as reserve:
        first, second = await _two_under_a_limit(h, step(timeout=5, retry=Retry(1, delay_ms=0))(reserve))
        assert await h.status(first) == "in-progress"
        assert "'reserve'" in first.snapshot.stuck
    await h.result(second)
    assert h.ledger == ["begin", "end", "begin", "end", "second"]


@scenario(6, CLOCK)
async def a_run_that_timed_out_keeps_its_slot(h):
    """Under a concurrency limit, a run that times out fails only when its thread has ended."""
    with slow_thread(h) as reserve:
        first, second = await _two_under_a_limit(h, reserve, timeout=Timeout(ms=5_000))
    await h.result(second)
    assert (await h.status(first), h.ledger) == ("failed", ["begin", "end", "second"])


@scenario(5, CLOCK)
async def only_force_frees_the_slot_of_a_thread(h):
    """Under a concurrency limit, a cancelled run keeps its slot while its thread executes, unless force is used."""
    with slow_thread(h) as reserve:
        first, second = await _two_under_a_limit(h, reserve)
        await first.cancel()
        await h.advance(60)
        assert h.ledger == ["begin"]
        await first.cancel(graceful=False)
        await h.result(second)


@scenario(2)
async def code_continues_after_a_hosted_child_run_was_withdrawn(h):
    """The code after ctx.host continues once a child run has ended that the hosted code left behind."""

    @h.workflow
    async def child(ctx):
        await ctx.wait_for_message("never")

    async def tasks(ctx):
        running = asyncio.ensure_future(ctx.run(child))
        await ctx.step(h.note, "first")
        running.cancel()

    @h.workflow
    async def flow(ctx):
        await ctx.host(tasks(ctx))
        return await ctx.step(h.note, "next")

    assert await h.result(await h.start(flow)) == "next"


@scenario(7, CLOCK)
async def a_retry_warns_that_a_branch_has_already_cleaned_up(h):
    """A retry that continues a stopped branch says that it does not repeat the branch's cleanup."""
    shaky = Shaky(h, 1)

    @h.workflow
    async def flow(ctx):
        async def fail_later():
            await ctx.sleep(10)
            await ctx.step(shaky.step)

        await ctx.gather(_offer(h, ctx, lambda: ctx.sleep(60)), fail_later())

    execution = await h.start(flow)
    await h.advance(11)
    execution = await execution.retry()
    await h.advance(61)
    assert any("step note already ran" in line for line in await h.log(execution))


@scenario(6, CLOCK)
async def a_thread_of_a_child_run_keeps_the_slot_of_its_parent(h):
    """A child run whose step has timed out waits for the thread if its parent has a concurrency limit."""
    with slow_thread(h) as reserve:
        child = h.task(reserve, timeout=5)

        async def flow(ctx):
            await ctx.run(child)

        execution = await h.start(h.define(flow, options=RunOptions(limit=Limit(1))))
        await h.until(lambda: h.ledger)
        await h.advance(60)
        assert await h.status(execution) == "in-progress"
    await h.error(execution, RunFailedError)


@scenario(6, CLOCK, CRASH)
async def a_timeout_that_waits_for_a_thread_survives_a_crash(h):
    """The next worker fails a run that had timed out under a limit, and does not execute its step again."""
    with slow_thread(h) as reserve:
        first, second = await _two_under_a_limit(h, reserve, timeout=Timeout(ms=5_000))
        await h.restart()
        await h.result(await h.again(second))
        assert (await h.status(await h.again(first)), h.ledger) == ("failed", ["begin", "second"])
