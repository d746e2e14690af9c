"""Checkpoints: when a step continues where it stopped, and when it starts over."""

import asyncio
from contextlib import suppress

from osprotocol.context import current_step
from osprotocol.errors import InvalidTransitionError, RunFailedError, StepFailedError
from osprotocol.protocol.cancel import Cancel
from osprotocol.protocol.retry import Retry
from osprotocol.protocol.run import RunOptions
from osprotocol.protocol.timeout import Timeout
from osprotocol.workflow import step
from tests.conformance.scenarios.harness import CLOCK, CRASH, Latch
from tests.conformance.scenarios.scenario import scenario

AT_ONCE = Retry(1, delay_ms=0)
RETRIED = RunOptions(retry=AT_ONCE)
ITEMS = 5


class Import:
    """A function for steps that handles five items. Its first try fails before item 3, or stands at a latch there."""

    def __init__(self, latch=None, *, fails_at=(3,)):
        starts, items, stops = [], [], list(fails_at)
        self.starts, self.items = starts, items

        async def run(shop="shop"):
            current = current_step()
            starts.append(current.checkpoint)
            for item in range(current.checkpoint or 0, ITEMS):
                if stops and item == stops[0]:
                    del stops[0]
                    if latch is None:
                        raise ConnectionError
                    await latch.step()
                items.append(item)
                current.save_checkpoint(item + 1)

        self.run = run


def caller_of(h, function, **settings):
    async def caller(ctx):
        await ctx.step(function)

    return h.define(caller, **settings)


async def retry_failed(h, execution):
    await h.error(execution, RunFailedError)
    retry = await execution.retry()
    await h.result(retry)
    return retry


# ------------------------------------------------------------------------ it continues


@scenario(2)
async def the_next_try_continues_from_the_checkpoint(h):
    """After an error, a step repeats no item that it has saved."""
    work = Import()
    await h.result(await h.start(caller_of(h, step(retry=AT_ONCE)(work.run))))
    assert (work.starts, work.items) == ([None, 3], [0, 1, 2, 3, 4])


@scenario(2, CRASH, CLOCK)
async def a_checkpoint_outlasts_the_worker_in_a_retry_delay(h):
    """Another worker makes the next try from the checkpoint, and the log says so."""
    work = Import()
    execution = await h.start(caller_of(h, step(retry=Retry(1, delay_ms=60_000))(work.run)))
    await h.restart()
    await h.advance(120)
    await h.result(execution := await h.again(execution))
    assert work.starts == [None, 3]
    assert any("step run continues from its checkpoint" in line for line in await h.log(execution))


@scenario(7)
async def a_retry_by_hand_continues_from_the_checkpoint(h):
    """The retry of a failed task has the idempotency key of its step, and so its checkpoint."""
    work = Import()
    await retry_failed(h, await h.start(h.task(work.run)))
    assert work.starts == [None, 3]


@scenario(7)
async def a_checkpoint_outlasts_a_retry_that_saves_none(h):
    """A second retry continues from the checkpoint of the first run."""
    work = Import(fails_at=(3, 3))
    first = await h.start(h.task(work.run))
    await h.error(first, RunFailedError)
    await retry_failed(h, await first.retry())
    assert work.starts == [None, 3, 3]


@scenario(7)
async def an_automatic_retry_continues_from_the_checkpoint(h):
    """The next attempt of a run continues its failed step, whatever steps have preceded that."""
    work = Import()

    async def flow(ctx):
        await ctx.step(h.note, "create table")
        await ctx.step(work.run)

    await h.result(await h.start(h.define(flow, options=RETRIED)))
    assert work.starts == [None, 3]


@scenario(5)
async def a_cancel_keeps_the_checkpoint(h):
    """The retry of a cancelled run continues the step that the cancel has cut off."""
    work = Import(latch := Latch())
    execution = await h.start(caller_of(h, work.run))
    await latch.reached.wait()
    await execution.cancel()
    await execution.wait()
    await h.result(await execution.retry())
    assert (work.starts, work.items) == ([None, 3], [0, 1, 2, 3, 4])


@scenario(5)
async def a_cancel_after_the_failure_keeps_the_checkpoint(h):
    """A step fails in a paused run, which is then cancelled. No cleanup has run, so the retry continues the step."""
    work, latch = Import(), Latch()

    async def load():
        await latch.step()
        await work.run()

    execution = await h.start(caller_of(h, load))
    await latch.reached.wait()
    await execution.pause()
    await h.settle()  # whoever executes it has heard of the pause
    latch.opened.set()
    async for event in execution.events():
        if event.type == "step.failed":
            break
    await execution.cancel()
    await execution.wait()
    await h.result(await execution.retry())
    assert work.starts == [None, 3]


@scenario(6, CLOCK)
async def the_timeout_of_a_run_keeps_the_checkpoint(h):
    """The attempt after a run's timeout continues the step that was executing."""
    work = Import(latch := Latch())
    execution = await h.start(caller_of(h, work.run, options=RunOptions(timeout=Timeout(ms=60_000), retry=AT_ONCE)))
    await latch.reached.wait()
    await h.advance(61)
    await h.result(execution)
    assert work.starts == [None, 3]


@scenario(7)
async def steps_beside_a_step_leave_its_checkpoint(h):
    """What other branches execute after a step's failure does not make it start over."""
    work, latch = Import(), Latch()

    async def flow(ctx):
        async def beside():
            await ctx.step(latch.step)
            await ctx.step(h.note, "beside")

        failure, _ = await ctx.gather(ctx.step(work.run), beside(), return_exceptions=True)
        if failure is not None:
            raise failure

    execution = await h.start(h.define(flow))
    await h.until(lambda: work.starts)
    latch.opened.set()
    await retry_failed(h, execution)
    assert (h.ledger, work.starts) == (["beside"], [None, 3])


@scenario(2, CRASH, CLOCK)
async def hosted_steps_beside_a_retrying_step_leave_its_checkpoint(h):
    """In `ctx.host`, other steps do not count while the code still waits for the step."""
    work = Import()

    async def flow(ctx):
        async def beside():
            await ctx.sleep(1)
            await ctx.step(h.note, "beside")

        async def hosted():
            await asyncio.gather(ctx.step(step(retry=Retry(1, delay_ms=60_000))(work.run)), beside())

        await ctx.host(hosted())

    execution = await h.start(h.define(flow))
    await h.advance(2)
    await h.restart()
    await h.advance(120)
    await h.result(await h.again(execution))
    assert (h.ledger, work.starts) == (["beside"], [None, 3])


@scenario(7)
async def a_child_run_continues_in_the_retry_of_its_parent(h):
    """The task of a retried workflow gets the checkpoint of the one that failed."""
    work = Import()
    child = h.task(work.run)

    async def flow(ctx):
        await ctx.step(h.note, "create table")
        await ctx.run(child)

    await retry_failed(h, await h.start(h.define(flow)))
    assert work.starts == [None, 3]


@scenario(2)
async def an_undo_continues_from_its_checkpoint(h):
    """An undo that has failed continues when a person has it tried again."""
    work = Import()

    async def flow(ctx):
        async with ctx.saga() as saga:
            saga.undo(work.run)
            await ctx.step(h.fail, "ship")

    execution = await h.start(h.define(flow))
    await h.status(execution)
    await execution.respond("retry")
    await h.error(execution, RunFailedError)
    assert work.starts == [None, 3]


# ---------------------------------------------------------------------- it starts over


@scenario(2)
async def each_call_has_its_own_checkpoint(h):
    """A second call of a step with the same arguments knows nothing of the first, which has failed."""
    work = Import()

    async def flow(ctx):
        with suppress(StepFailedError):
            await ctx.step(work.run)
        await ctx.step(work.run)

    await h.result(await h.start(h.define(flow)))
    assert work.starts == [None, None]


@scenario(7)
async def a_fork_starts_over(h):
    """A fork has new idempotency keys, and so no checkpoint."""
    work = Import()
    execution = await h.start(caller_of(h, work.run))
    await h.error(execution, RunFailedError)
    await h.result(await execution.fork())
    assert work.starts == [None, None]


def with_cleanup(h, call, **settings):
    """Define a workflow that drops a table after a call, whatever its outcome."""

    async def flow(ctx):
        try:
            await call(ctx)
        finally:
            await ctx.step(h.note, "drop table")

    return h.define(flow, **settings)


@scenario(7)
async def a_step_after_the_failure_discards_the_checkpoint(h):
    """A `finally` step may have undone the work, so a retry starts over, and its log names that step."""
    work = Import()
    retry = await retry_failed(h, await h.start(with_cleanup(h, lambda ctx: ctx.step(work.run))))
    assert work.starts == [None, None]
    assert any("step run starts over" in line and "note has run after it" in line for line in await h.log(retry))


@scenario(7)
async def an_automatic_retry_starts_over_after_a_cleanup(h):
    """The next attempt of the same run does not continue behind a `finally` step either."""
    work = Import()
    await h.result(await h.start(with_cleanup(h, lambda ctx: ctx.step(work.run), options=RETRIED)))
    assert work.starts == [None, None]


@scenario(7)
async def a_child_run_after_the_failure_discards_the_checkpoint(h):
    """A cleanup counts as well if it is a task."""
    work, drop = Import(), h.task(h.note)

    async def flow(ctx):
        try:
            await ctx.step(work.run)
        finally:
            await ctx.run(drop, "drop table")

    await retry_failed(h, await h.start(h.define(flow)))
    assert work.starts == [None, None]


@scenario(7)
async def the_cleanup_of_a_parent_discards_the_checkpoint_of_its_child(h):
    """A `finally` step two runs above a task makes it start over."""
    work = Import()
    grandchild = h.task(work.run)

    async def middle(ctx):
        await ctx.run(grandchild)

    child = h.define(middle)
    await retry_failed(h, await h.start(with_cleanup(h, lambda ctx: ctx.run(child))))
    assert work.starts == [None, None]


@scenario(7)
async def a_child_that_is_retried_alone_starts_over_after_the_cleanup_of_its_parent(h):
    """The `finally` step of a workflow also counts when a person retries its task."""
    work = Import()
    child = h.task(work.run)
    await h.error(await h.start(with_cleanup(h, lambda ctx: ctx.run(child))), RunFailedError)
    [failed] = await h.client.runs(workflow=child.name)
    await retry_failed(h, await h.client.get(failed.id))
    assert work.starts == [None, None]


@scenario(7)
async def a_cleanup_after_a_sibling_failed_discards_the_checkpoint(h):
    """A `finally` step behind a gather counts for every step in that."""
    work = Import()
    flow = with_cleanup(h, lambda ctx: ctx.gather(ctx.step(work.run), ctx.step(h.note, "beside")))
    await retry_failed(h, await h.start(flow))
    assert work.starts == [None, None]


@scenario(7)
async def a_cleanup_in_hosted_code_discards_the_checkpoint(h):
    """In `ctx.host`, every step counts that has begun since the checkpoint."""
    work = Import()

    async def flow(ctx):
        async def hosted():
            try:
                await asyncio.create_task(ctx.step(work.run))
            finally:
                await ctx.step(h.note, "drop table")

        await ctx.host(hosted())

    await retry_failed(h, await h.start(h.define(flow)))
    assert work.starts == [None, None]


@scenario(7)
async def a_cleanup_after_hosted_code_gave_up_discards_the_checkpoint(h):
    """A step that hosted code has cancelled starts over after the next step of that code."""
    work = Import(latch := Latch())

    async def refuse_once():
        if not h.ledger:
            await latch.reached.wait()
            raise LookupError

    async def flow(ctx):
        async def hosted():
            try:
                async with asyncio.TaskGroup() as group:
                    group.create_task(ctx.step(work.run))
                    group.create_task(ctx.step(refuse_once))
            finally:
                await ctx.step(h.note, "drop table")

        await ctx.host(hosted())

    await retry_failed(h, await h.start(h.define(flow)))
    assert work.starts == [None, None]


def _flow_with_hanging_cleanup(work, cleanup):
    async def drop_table():
        # The latch never opens: a worker elsewhere hears of the cancel after the client, and would finish the step.
        if not cleanup.reached.is_set():
            await cleanup.step()

    async def flow(ctx):
        try:
            await ctx.step(work.run)
        finally:
            await ctx.step(drop_table)

    return flow


@scenario(5, CLOCK)  # while the clock stands still, the cleanup gets no record of its own
async def a_cleanup_that_is_cut_off_at_once_discards_the_checkpoint(h):
    """A forced cancel ends a `finally` step before that has a record, and the retry still starts over."""
    work, cleanup = Import(latch := Latch()), Latch()
    flow = _flow_with_hanging_cleanup(work, cleanup)
    execution = await h.start(h.define(flow))
    await latch.reached.wait()
    await execution.cancel()
    await cleanup.reached.wait()
    await execution.cancel(graceful=False)
    await execution.wait()
    await h.result(await execution.retry())
    assert work.starts == [None, None]


@scenario(6, CLOCK)
async def a_cleanup_that_is_cut_off_after_a_timeout_discards_the_checkpoint(h):
    """The run fails for its timeout before the `finally` step has a record, and the retry still starts over."""
    work, cleanup = Import(latch := Latch()), Latch()
    flow = _flow_with_hanging_cleanup(work, cleanup)
    options = RunOptions(timeout=Timeout(ms=60_000), cancel=Cancel(graceful_timeout_ms=1))
    execution = await h.start(h.define(flow, options=options))
    await latch.reached.wait()
    await h.advance(61)
    await execution.wait()
    try:
        retry = await execution.retry()
    except InvalidTransitionError:  # The worker was slow enough to record that the step was running.
        retry = await execution.fork()
    await h.result(retry)
    assert work.starts == [None, None]


@scenario(5)
async def a_step_that_swallows_its_cancel_saves_nothing_more(h):
    """The item that a cancel has interrupted is repeated, even if the step's code has gone on to the next."""
    latch, done = Latch(), []

    async def work():
        for item in range(current_step().checkpoint or 0, 3):
            with suppress(asyncio.CancelledError):
                if item == 1:
                    await latch.step()
                done.append(item)
            current_step().save_checkpoint(item + 1)

    execution = await h.start(h.task(work))
    await latch.reached.wait()
    await execution.cancel()
    await execution.wait()
    latch.opened.set()
    await h.result(await execution.retry())
    assert done == [0, 1, 2]


@scenario(7)
async def a_saga_that_rolled_back_starts_over(h):
    """The retry of an undone saga has no checkpoint."""
    work = Import()

    async def flow(ctx):
        async with ctx.saga() as saga:
            saga.undo(h.note, "drop table")
            await ctx.step(work.run)

    await retry_failed(h, await h.start(h.define(flow)))
    assert work.starts == [None, None]


@scenario(2, CRASH, CLOCK)
async def a_step_with_other_arguments_starts_over(h):
    """A deploy changes an argument that may differ from the record, so the checkpoint is that of another call."""
    work = Import()
    tolerant = step(retry=Retry(1, delay_ms=60_000), ignore_changes=("shop",))(work.run)

    async def old(ctx):
        await ctx.step(tolerant, "north")

    async def new(ctx):
        await ctx.step(tolerant, "south")

    execution = await h.redeploy(await h.start(h.define(old)), new)
    await h.advance(120)
    await h.result(execution)
    assert work.starts == [None, None]
