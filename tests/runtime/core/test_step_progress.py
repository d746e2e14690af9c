"""The progress of a step is that of its run, while the run has no other."""

import pytest

from osprotocol import Context, current_step, testing, workflow


def count_in_thread(total):
    for done in range(1, total + 1):
        current_step().report_progress(done, total, "rows")


async def count(total):
    count_in_thread(total)


async def progress_of(body):
    """What a run has stored as its progress, in order, when it ends or parks."""

    @workflow(name="step-progress")
    async def flow(ctx: Context) -> None:
        await body(ctx)

    async with testing.connect(always_park=True):
        execution, stored = await flow.start(), []
        async for event in execution.events():
            if event.type == "run.progress":
                stored.append((event.data["current"], event.data["total"], event.data["message"]))
            if event.type == "run.parked":
                break
        return stored


async def test_a_step_sets_the_progress_of_its_run():
    assert await progress_of(lambda ctx: ctx.step(count, 2)) == [(1, 2, "rows"), (2, 2, "rows")]


@pytest.mark.parametrize("counter", [count, count_in_thread])
@pytest.mark.parametrize("parks", [False, True])
async def test_many_reports_make_few_events_that_end_with_the_last(counter, parks):
    async def body(ctx):
        await ctx.step(counter, 10_000)
        if parks:
            await ctx.wait_for_approval("Continue?")

    stored = await progress_of(body)
    assert len(stored) < 500
    assert stored[-1] == (10_000, 10_000, "rows")


async def test_the_runs_own_progress_wins():
    async def body(ctx):
        ctx.report_progress(1, 3, "own")
        await ctx.step(count, 2)

    assert await progress_of(body) == [(1, 3, "own")]


async def test_the_steps_of_a_map_do_not_set_it():
    assert "rows" not in [message for _, _, message in await progress_of(lambda ctx: ctx.map(count, [5, 6]))]
