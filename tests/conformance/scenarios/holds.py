"""Section 4: what holds a run holds its descendants, keeps it from a slot, and is told to those who wait behind it."""

import asyncio

from osprotocol import Limit, RunOptions
from osprotocol.errors import InvalidTransitionError
from tests.conformance.scenarios.harness import CLOCK, refused
from tests.conformance.scenarios.scenario import scenario


async def _family(h):
    """Start three generations, of which the last waits for an approval before its step."""

    @h.workflow
    async def leaf(ctx):
        await ctx.wait_for_approval("Copied?")
        return await ctx.step(h.note, "drop")

    @h.workflow
    async def middle(ctx):
        return await ctx.run(leaf)

    @h.workflow
    async def top(ctx):
        return await ctx.run(middle)

    root = await h.start(top)
    [request] = (await h.client.requests()).items
    return root, await h.client.get(request.run_id)


async def _gate(h, execution):
    """Put a gate on a run, and return a function that approves it."""
    known = {one.id for one in (await execution.refresh()).requests}
    decided = asyncio.create_task(execution.wait_for_approval("Continue?"))
    await h.until(lambda: len(execution.requests) > len(known))
    [request] = [one for one in execution.requests if one.id not in known]

    async def approve():
        await execution.approve(request_id=request.id)
        await decided
        await h.settle()

    return approve


def _mails(h, slots=1):
    async def newsletter(name: str) -> str:
        return await h.note(name)

    async def reset() -> str:
        return await h.note("reset")

    return [h.task(one, limit=Limit(slots, name="mail")) for one in (newsletter, reset)]


async def _stuck(h, execution):
    await h.status(execution)
    return execution.snapshot.stuck


@scenario(4)
async def the_last_gate_holds_all_descendants(h):
    """A grandchild takes its answer, but begins no step until every gate above it is passed."""
    root, leaf = await _family(h)
    first, second = await _gate(h, root), await _gate(h, root)
    await leaf.approve()
    await first()
    assert h.ledger == []
    await second()
    assert await h.result(root) == "drop"


@scenario(4)
async def no_resume_gets_past_a_gate(h):
    """Neither a resume of the gated run nor one of its descendant lets that descendant continue."""
    root, leaf = await _family(h)
    await leaf.pause()
    approve = await _gate(h, root)
    await leaf.approve()
    await root.pause()
    await root.resume()
    await leaf.resume()
    with refused(InvalidTransitionError):
        await leaf.resume()
    assert (await h.status(leaf), h.ledger) == ("awaiting", [])
    await approve()
    assert await h.result(root) == "drop"


@scenario(4)
async def a_pause_outlasts_the_gate_above(h):
    """A child that somebody pauses while a gate holds it stays paused when the gate is passed."""
    root, leaf = await _family(h)
    approve = await _gate(h, root)
    await leaf.pause()
    await leaf.approve()
    await approve()
    assert h.ledger == []
    await leaf.resume()
    assert await h.result(root) == "drop"


@scenario(4)
async def a_paused_workflow_holds_its_descendants(h):
    """They say which pause holds them, and continue when it ends."""
    root, leaf = await _family(h)
    await h.client.pause_workflow(root.snapshot.workflow)
    await leaf.approve()
    assert f"workflow {root.snapshot.workflow!r} is paused" in await _stuck(h, leaf)
    assert h.ledger == []
    await h.client.resume_workflow(root.snapshot.workflow)
    assert await h.result(root) == "drop"


@scenario(4)
async def a_paused_workflow_takes_no_slot(h):
    """Another workflow under its limit passes its runs, which keep their order for the resume."""
    newsletter, reset = _mails(h)
    await h.client.pause_workflow(newsletter)
    waiting = [await h.start(newsletter, name) for name in "abc"]
    await h.result(await h.start(reset))
    assert "is paused" in await _stuck(h, waiting[1])
    await h.client.resume_workflow(newsletter)
    await h.result(waiting[-1])
    assert h.ledger == ["reset", "a", "b", "c"]


@scenario(4)
async def held_runs_in_line_are_passed(h):
    """A free slot goes neither to a run with a gate nor to the child of a paused workflow."""
    newsletter, reset = _mails(h)

    async def holding(ctx):
        await ctx.wait_for_approval("Done?")

    @h.workflow
    async def campaign(ctx):
        return await ctx.map(newsletter, "ab")

    holder = await h.start(h.define(holding, options=RunOptions(limit=Limit(1, name="mail"))))
    approve = await _gate(h, await h.start(newsletter, "gated"))
    parent, last = await h.start(campaign), await h.start(reset)
    await h.client.pause_workflow(campaign)
    await holder.approve()
    await h.result(last)
    await approve()
    await h.client.resume_workflow(campaign)
    await h.result(parent)
    assert h.ledger == ["reset", "gated", "a", "b"]


@scenario(4, CLOCK)
async def a_run_behind_a_paused_holder_is_told(h):
    """It is stuck while the run that has the slot is paused, alone or with its workflow, and names that run."""

    async def holding(ctx):
        await ctx.sleep(60)

    flow = h.define(holding, options=RunOptions(limit=Limit(1, name="mail")))
    holder, behind = await h.start(flow), await h.start(_mails(h)[1])
    await holder.pause()
    assert f"run {holder.id} is paused" in await _stuck(h, behind)
    await holder.resume()
    assert await _stuck(h, behind) is None
    await h.client.pause_workflow(flow)
    assert f"workflow {flow.name!r} is paused" in await _stuck(h, behind)
