"""Section 4: tasks, their queues, and the runs that `ctx.start` starts."""

from typing import Any

from osprotocol.context import Context, current_step
from osprotocol.errors import IdempotencyConflictError, NotAnApproverError, RunFailedError
from osprotocol.protocol.limit import Limit
from osprotocol.protocol.retry import Retry
from osprotocol.protocol.run import RunOptions, RunStatus
from osprotocol.workflow import Workflow
from tests.conformance.scenarios.harness import CLOCK, CRASH, SEVERAL_CLIENTS, Harness, Shaky, refused
from tests.conformance.scenarios.scenario import scenario

AT_ONCE = Retry(attempts=1, delay_ms=0)


def waiting(h: Harness, four_eyes: bool = False, **settings: Any) -> Workflow[..., str]:
    async def waits(ctx: Context, what: str = "x") -> str:
        await ctx.wait_for_approval("go?", four_eyes=four_eyes)
        return what

    return h.define(waits, **settings)


async def ids_of(h: Harness, workflow: Workflow[..., Any]) -> list[str]:
    await h.settle()
    return [run.id async for run in h.client.runs(workflow=workflow)][::-1]


# --------------------------------------------------------------------------- tasks


@scenario(4)
async def a_task_is_one_step_with_the_retries_and_the_run_has_the_labels(h: Harness) -> None:
    """A task is a run of one step: `retry` is the step's option, and `labels` the run's."""

    def total(first: int, *rest: int, factor: int = 1) -> int:
        if current_step().attempt == 1:
            raise ConnectionError
        return (first + sum(rest)) * factor

    execution = await h.start(h.task(total, retry=AT_ONCE, labels={"a": "b"}, queue="sums"), 1, 2, 3, factor=2)
    assert await h.result(execution) == 12
    assert [step.attempts for step in await execution.steps()] == [2]
    assert (execution.snapshot.attempt, execution.snapshot.labels) == (1, {"a": "b"})


@scenario(4, SEVERAL_CLIENTS)
async def a_child_with_a_queue_waits_for_a_worker_of_that_queue(h: Harness) -> None:
    """A child run with a queue is stuck, by the name of the queue, until a worker of that queue comes."""
    child = h.task(h.note, queue="video")

    @h.workflow
    async def flow(ctx: Context) -> str:
        return str(await ctx.run(child, "cut"))

    await h.client.close()
    h.client = await h.connect(queues="default")
    execution = await h.start(flow)
    [run] = await h.client.runs(workflow=child)
    assert (h.ledger, "queue 'video'" in (run.stuck or "")) == ([], True)
    await h.connect(queues="video")
    assert await h.result(execution) == "cut"
    assert [one.queues for one in await h.client.workers() if one.status == "alive"] == [("video",), ("default",)]


# ----------------------------------------------------------------------- ctx.start


@scenario(4, CRASH)
async def a_replay_starts_no_second_run(h: Harness) -> None:
    """`ctx.start` returns the id of one run, also after a crash, and is listed as a step with that result."""
    other = waiting(h)

    @h.workflow
    async def flow(ctx: Context) -> str:
        run_id = await ctx.start(other)
        await ctx.wait_for_approval("end?")
        return run_id

    execution = await h.start(flow)
    await h.restart()
    execution = await h.again(execution)
    await execution.approve(by="ann")
    assert await ids_of(h, other) == [run_id := await h.result(execution)]
    step = (await execution.steps())[0]
    assert (step.name, step.status, step.result) == (f"start {other.name}", "completed", run_id)


@scenario(4)
async def a_retry_starts_no_second_run(h: Harness) -> None:
    """Retries of a run, automatic or by hand, keep the runs that it started before and after the failure."""
    other, shaky = waiting(h), Shaky(h, 2)

    @h.workflow
    async def flow(ctx: Context) -> list[str]:
        before = await ctx.start(other, "before")
        try:
            await ctx.step(shaky.step)
        finally:
            after = await ctx.start(other, "after")
        return [before, after]

    failed = await h.start(flow.with_options(retry=AT_ONCE))
    await h.error(failed, RunFailedError)
    assert await h.result(await failed.retry()) == await ids_of(h, other)


@scenario(4, CLOCK)
async def a_started_run_outlives_its_starter(h: Harness) -> None:
    """A started run is no child: it continues through its starter's chapters, pause, cancel and deletion."""
    other = waiting(h)

    @h.workflow
    async def flow(ctx: Context, is_first: bool = True) -> None:
        if is_first:
            await ctx.start(other)
            await ctx.continue_with(False)
        await ctx.sleep(3_600)

    execution = await h.start(flow)
    await execution.pause()
    await execution.cancel()
    assert await h.status(execution) is RunStatus.CANCELLED
    await h.advance(60)
    assert await h.client.prune(older_than=0) == 1
    [run_id] = await ids_of(h, other)
    started = await h.client.get(run_id)
    await started.approve(by="ann")
    assert (await h.result(started), started.snapshot.parent_id) == ("x", None)


@scenario(4)
async def a_started_run_has_the_starters_of_its_starter(h: Harness) -> None:
    """Four eyes in a started run excludes who started the first run, and whom its own option `by` names."""
    other = waiting(h, four_eyes=True)

    @h.workflow
    async def flow(ctx: Context) -> str:
        return await ctx.start(other.with_options(by="bo"))

    started = await h.client.get(await h.result(await h.start(flow, options=RunOptions(by="ann"))))
    await h.settle()
    for person in ("ann", "bo"):
        with refused(NotAnApproverError):
            await started.approve(by=person)


@scenario(4, CLOCK)
async def a_started_run_has_its_options(h: Harness) -> None:
    """A started run has the limit, labels and start time of its workflow and of `with_options`."""
    other = waiting(h, options=RunOptions(limit=Limit(1)))

    @h.workflow
    async def flow(ctx: Context) -> list[str]:
        later = await ctx.start(other.with_options(start_at=60, labels={"when": "later"}))
        return [later, await ctx.start(other), await ctx.start(other)]

    ids = await h.result(await h.start(flow))
    await h.settle()
    later, first, second = [(await h.client.get(run_id)).snapshot for run_id in ids]
    assert (later.labels, later.status, later.start_at is not None) == ({"when": "later"}, RunStatus.PENDING, True)
    assert (first.status, second.status) == (RunStatus.AWAITING, RunStatus.PENDING)


@scenario(4)
async def a_start_may_yield_an_existing_run(h: Harness) -> None:
    """An idempotency key, or a full limit that joins, gives the id of the existing run; another input is an error."""
    other = waiting(h)
    keyed, joining = other.with_options(key="k"), other.with_options(limit=Limit(1, when_full="join"))

    @h.workflow
    async def flow(ctx: Context) -> list[str]:
        ids = [*await ctx.gather(ctx.start(keyed), ctx.start(keyed), ctx.start(joining), ctx.start(joining))]
        try:
            await ctx.start(keyed, "another")
        except IdempotencyConflictError as error:
            ids.append(error.run_id)
        await ctx.wait_for_approval("end?")
        return ids

    execution = await h.start(flow)
    await execution.approve(by="ann")
    first, second = await ids_of(h, other)
    assert await h.result(execution) == [first, first, second, second, first]
