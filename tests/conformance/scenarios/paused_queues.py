"""Section 4: the pause of a whole queue or workflow."""

from datetime import timedelta

from osprotocol.context import Context
from osprotocol.protocol.retry import Retry
from osprotocol.protocol.run import RunStatus
from tests.conformance.scenarios.harness import CLOCK, CRASH, SEVERAL_CLIENTS, Harness, Latch, Shaky
from tests.conformance.scenarios.scenario import scenario


@scenario(4)
async def runs_of_a_paused_workflow_are_accepted_and_wait(h: Harness) -> None:
    """Runs of a paused workflow wait and say why, however they were started, while other workflows execute."""

    @h.workflow
    async def held(ctx: Context, what: str) -> str:
        return await ctx.step(h.note, what)

    @h.workflow
    async def other(ctx: Context) -> str:
        await ctx.start(held, await ctx.step(h.note, "other"))
        return await ctx.run(held, "child")

    await h.client.pause_workflow(held)
    execution, parent = await h.start(held, "one"), await h.start(other)
    await h.client.start_many(held, ["many"])
    assert (await h.status(execution), h.ledger) == (RunStatus.PENDING, ["other"])
    assert f"osp workflow resume {held.name}" in (execution.snapshot.stuck or "")
    await h.client.resume_workflow(held.name)
    assert await h.result(parent) == "child"
    await h.until(lambda: sorted(h.ledger) == ["child", "many", "one", "other", "other"])


@scenario(4, SEVERAL_CLIENTS)
async def a_paused_queue_finishes_running_steps_and_begins_no_other(h: Harness) -> None:
    """Once any client has paused a queue, its running steps finish, and the next ones wait for the resume."""
    latch = Latch()

    @h.workflow
    async def flow(ctx: Context) -> str:
        return await ctx.step(h.note, await ctx.step(latch.step))

    execution, operator = await h.start(flow), await h.connect(worker=False)
    await latch.reached.wait()
    await operator.pause_queue("default")
    await h.settle()
    latch.opened.set()
    await h.until(lambda: execution.snapshot.stuck)
    assert ([one.status for one in await execution.steps()], h.ledger) == (["completed"], [])
    await operator.resume_queue("default")
    assert (await h.result(execution), latch.passes) == ("done", 1)


@scenario(4)
async def a_running_task_completes_in_a_paused_queue(h: Harness) -> None:
    """A task that executes when its queue is paused completes."""
    latch = Latch()

    async def work() -> str:
        return await latch.step()

    execution = await h.start(h.task(work))
    await latch.reached.wait()
    await h.client.pause_queue("default")
    latch.opened.set()
    assert await h.result(execution) == "done"


@scenario(4)
async def a_resumed_queue_continues_a_branch_beside_a_running_step(h: Harness) -> None:
    """After a resume, a held branch continues although a step of another branch has executed throughout."""
    short, long = Latch(), Latch()

    @h.workflow
    async def flow(ctx: Context) -> None:
        async def branch() -> None:
            await ctx.step(h.note, await ctx.step(short.step))

        await ctx.gather(branch(), ctx.step(long.step))

    execution = await h.start(flow)
    await short.reached.wait()
    await long.reached.wait()
    await h.client.pause_queue("default")
    short.opened.set()
    await h.settle()
    assert h.ledger == []
    await h.client.resume_queue("default")
    await h.until(lambda: h.ledger)
    long.opened.set()
    await h.result(execution)


@scenario(4, CLOCK)
async def nothing_wakes_a_run_in_a_paused_queue(h: Harness) -> None:
    """Neither a vote, a timer, a retry nor a schedule begins a step in a paused queue."""
    shaky = Shaky(h, 1)

    @h.workflow
    async def flow(ctx: Context, how: str) -> None:
        if how == "vote":
            await ctx.wait_for_approval("go?")
        elif how == "timer":
            await ctx.sleep(30)
        await ctx.step(shaky.step if how == "retry" else h.note, how)

    voted = await h.start(flow, "vote")
    await h.start(flow, "timer")
    await h.start(flow.with_options(retry=Retry(attempts=2, delay_ms=30_000)), "retry")
    await h.client.schedule("tick", timedelta(minutes=1), flow.create_run("schedule"))
    await h.client.pause_queue("default")
    await voted.approve()
    await h.advance(90)
    assert h.ledger == ["retry"]
    await h.client.resume_queue("default")
    await h.until(lambda: sorted(h.ledger) == ["retry", "retry", "schedule", "timer", "vote"])


@scenario(4, CRASH)
async def pauses_outlive_their_workers_and_end_one_by_one(h: Harness) -> None:
    """A worker that starts later obeys the pauses, and a run waits until its queue and its workflow are resumed."""

    @h.workflow
    async def flow(ctx: Context) -> str:
        return await ctx.step(h.note, "done")

    await h.client.pause_queue("default")
    await h.client.pause_workflow(flow)
    started = await h.start(flow)
    await h.restart()
    execution = await h.again(started)
    await h.client.resume_workflow(flow)
    assert await h.status(execution) is RunStatus.PENDING
    await h.client.resume_queue("default")
    assert await h.result(execution) == "done"
