"""Section 1: what a prune by label deletes, and what it says of the rest."""

import logging
from datetime import timedelta
from logging.handlers import BufferingHandler
from typing import Any

from osprotocol.context import Context
from osprotocol.workflow import Workflow
from tests.conformance.scenarios.harness import Harness
from tests.conformance.scenarios.scenario import scenario

ACME = {"customer": "acme"}


def chain(h: Harness) -> Workflow[..., Any]:
    @h.workflow
    async def flow(ctx: Context, plan: list[str]) -> None:
        match plan[:1]:
            case ["start"]:
                await ctx.start(flow, plan[1:])
            case ["child"]:
                await ctx.run(flow.with_options(labels=ACME), plan[1:])
            case ["wait"]:
                await ctx.wait_for_approval("go?")

    return flow


async def erase(h: Harness, **options: bool) -> tuple[int, list[str]]:
    lines, log = BufferingHandler(1_000), logging.getLogger("osprotocol")
    log.addHandler(lines)
    try:
        count = await h.client.prune(older_than=h.now() + timedelta(hours=1), label=ACME, **options)
    finally:
        log.removeHandler(lines)
    return count, [text for line in lines.buffer if (text := line.getMessage()).startswith("prune: ")]


@scenario(1)
async def a_prune_by_label_names_the_runs_that_remain(h: Harness) -> None:
    """A prune by label warns of children of other runs, of runs that were started, and of unfinished runs."""
    flow = chain(h)
    other = await h.start(flow, ["child"])
    for plan in (["child", "start", "start"], ["wait"]):
        await h.start(flow.with_options(labels=ACME), plan)
    count, (children, started, unfinished) = await erase(h)
    assert count == 2
    assert "1 run remains (child of" in children
    assert "2 runs remain (started by" in started
    assert "1 run remains (not ended" in unfinished
    assert [run.id async for run in h.client.runs() if run.id not in children + started + unfinished] == [other.id]


@scenario(1)
async def a_prune_deletes_started_runs_if_it_is_asked_to(h: Harness) -> None:
    """With `started`, a prune also deletes the ended runs that were started, at any depth."""
    await h.start(chain(h).with_options(labels=ACME), ["start", "start", "start", "wait"])
    count, [line] = await erase(h, started=True)
    [waiting] = (await h.client.runs()).items
    assert (count, line.endswith(waiting.id)) == (3, True)


@scenario(1)
async def a_prune_finds_started_runs_past_deleted_ones(h: Harness) -> None:
    """A run still counts as started after the runs between it and the matching one are deleted."""
    await h.start(chain(h).with_options(labels=ACME), ["start", "start", "start", "wait"])
    waiting, third, second = [run async for run in h.client.runs() if not run.labels]
    for run in (second, third):
        await h.client.delete(run.id)
    count, [line] = await erase(h)
    assert (count, line.endswith(waiting.id)) == (1, True)
