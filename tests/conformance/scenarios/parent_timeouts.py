"""Section 6: what the timeout of a parent counts."""

from typing import Any

from osprotocol import Context, Execution, Limit, RunOptions, RunStatus, Timeout, Workflow
from tests.conformance.scenarios.harness import CLOCK, CRASH, SEVERAL_CLIENTS, Harness, Latch
from tests.conformance.scenarios.scenario import scenario

_PLAIN = Timeout(ms=100_000)


async def _sleep(ctx: Context, seconds: int = 100_000) -> None:
    await ctx.sleep(seconds)


def _above(
    h: Harness, *children: Workflow[..., Any], name: str = "timed-parent", timeout: Timeout | None = _PLAIN
) -> Any:
    async def flow(ctx: Context) -> None:
        await ctx.gather(*(ctx.run(child) for child in children))

    return h.define(flow, name=name, options=RunOptions(timeout=timeout))


async def _times_out_in(h: Harness, execution: Execution[Any], seconds: int) -> None:
    execution = await h.again(execution)
    await h.advance(seconds - 1)
    assert await h.status(execution) is RunStatus.IN_PROGRESS
    await h.advance(1)
    assert await h.status(execution) is RunStatus.FAILED


async def _deploy_and_start(h: Harness, workflow: Workflow[..., Any]) -> Execution[Any]:
    """Start a run on a worker that has had its workflow since it joined."""
    await h.client.close()
    h.client = await h.connect()
    return await h.start(workflow)


async def _run_of(h: Harness, workflow: Workflow[..., Any]) -> Execution[Any]:
    [found] = (await h.client.runs(workflow=workflow.name, children=True)).items
    return await h.client.get(found.id)


async def _pause_for(h: Harness, workflow: Workflow[..., Any], seconds: int) -> None:
    await h.client.pause_workflow(workflow)
    await h.advance(seconds)
    await h.client.resume_workflow(workflow)


@scenario(6, CLOCK)
async def a_paused_workflow_of_a_child_stops_the_timeout(h: Harness) -> None:
    """A parent has as much time left after a pause of its child's workflow as before."""
    child = h.define(_sleep)
    execution = await h.start(_above(h, child))
    await h.advance(30)
    await _pause_for(h, child, 500)
    await _times_out_in(h, execution, 70)


@scenario(6, CLOCK)
async def a_paused_queue_of_a_grandchild_stops_the_timeout(h: Harness) -> None:
    """A pause reaches a timeout through a run without one, also if it began before both."""
    middle = _above(h, h.define(_sleep, queue="slow"), name="untimed-middle", timeout=None)
    await h.client.pause_queue("slow")
    execution = await h.start(_above(h, middle))
    await h.advance(500)
    await h.client.resume_queue("slow")
    await _times_out_in(h, execution, 100)


@scenario(6, CLOCK)
async def a_child_that_is_paused_before_it_begins_stops_the_timeout(h: Harness) -> None:
    """A child's wait for a limit counts, and its pause in that queue does not."""
    limit = Limit(1, name="timed-slot")
    await h.start(h.define(_sleep, name="slot-holder", options=RunOptions(limit=limit)))
    child = h.define(_sleep, options=RunOptions(limit=limit))
    execution = await h.start(_above(h, child))
    queued = await _run_of(h, child)
    await h.advance(30)
    await queued.pause()
    await h.advance(500)
    await queued.resume()
    await _times_out_in(h, execution, 70)


@scenario(6, CLOCK)
async def a_timeout_counts_until_only_paused_children_are_left(h: Harness) -> None:
    """One child that is not paused keeps the clock of its parent running."""

    @h.workflow
    async def short(ctx: Context) -> None:
        await ctx.sleep(40)

    child = h.define(_sleep)
    execution = await h.start(_above(h, child, short))
    await _pause_for(h, child, 500)
    await _times_out_in(h, execution, 60)


@scenario(6, CLOCK)
async def a_step_beside_paused_children_counts(h: Harness) -> None:
    """A parent that executes a step times out although its children are paused."""
    child, latch = h.define(_sleep), Latch()

    async def flow(ctx: Context) -> None:
        await ctx.gather(ctx.run(child), ctx.step(latch.step))

    await h.client.pause_workflow(child)
    await _times_out_in(h, await h.start(h.define(flow, options=RunOptions(timeout=_PLAIN))), 100)


@scenario(6, CLOCK)
async def the_wall_clock_counts_paused_children(h: Harness) -> None:
    """A timeout on the wall clock passes while the children are paused."""
    child = h.define(_sleep)
    await h.client.pause_workflow(child)
    await _times_out_in(h, await h.start(_above(h, child, timeout=Timeout(ms=100_000, clock="wall"))), 100)


@scenario(6, CLOCK, SEVERAL_CLIENTS)
async def a_parent_does_not_count_downtime(h: Harness) -> None:
    """Each time without a worker is left out of a parent's timeout, once."""
    execution = await _deploy_and_start(h, _above(h, h.define(_sleep)))
    for down_s in (500, 10):
        await h.advance(20)
        await h.client.close()
        await h.advance(down_s)
        h.client = await h.connect()
    await _times_out_in(h, execution, 60)


@scenario(6, CLOCK, CRASH)
async def a_parent_does_not_count_the_time_after_a_crash(h: Harness) -> None:
    """The time from a worker's death to its successor is left out of a parent's timeout."""
    execution = await _deploy_and_start(h, _above(h, h.define(_sleep)))
    await h.crash(h.client)
    await h.advance(500)
    h.client = await h.connect()
    await _times_out_in(h, execution, 100)


@scenario(6, CLOCK, SEVERAL_CLIENTS)
async def a_child_that_is_approved_during_downtime_does_not_start_the_clock(h: Harness) -> None:
    """Downtime does not count although a child is approved in it, and a worker of another queue fires the timers."""

    @h.workflow
    async def child(ctx: Context) -> None:
        await ctx.sleep(30)
        await ctx.wait_for_approval("go?")
        await ctx.sleep(100_000)

    execution = await _deploy_and_start(h, _above(h, child))
    await h.advance(40)
    await h.client.close()
    h.client = await h.connect(queues="other")
    await h.advance(50)
    await (await _run_of(h, child)).approve(by="ann")
    await h.advance(500)
    h.client = await h.connect()
    await _times_out_in(h, execution, 70)


@scenario(6, CLOCK, SEVERAL_CLIENTS)
async def a_parent_whose_child_ended_during_downtime_completes(h: Harness) -> None:
    """A parent that is woken during its downtime, after its timeout would have passed, continues."""
    child = h.define(_sleep, queue="other")

    async def flow(ctx: Context) -> str:
        await ctx.run(child, 200)
        return await ctx.step(h.note, "after")

    execution = await _deploy_and_start(h, h.define(flow, options=RunOptions(timeout=_PLAIN)))
    await h.client.close()
    await h.connect(queues="other")
    await h.advance(500)
    h.client = await h.connect()
    assert await h.result(await h.again(execution)) == "after"


@scenario(6, CLOCK, SEVERAL_CLIENTS)
async def an_unserved_queue_of_a_child_counts(h: Harness) -> None:
    """A parent whose workers overlap has no downtime, although its child has no worker."""
    flow = _above(h, h.define(_sleep, queue="unserved"))
    await h.client.close()
    first = h.client = await h.connect(queues="default")
    execution = await h.start(flow)
    await h.advance(20)
    h.client = await h.connect(queues="default")
    await h.advance(20)
    await first.close()
    await _times_out_in(h, execution, 60)
