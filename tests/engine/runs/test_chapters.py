"""Chapters of a run: what is kept of earlier ones, and what many of them cost."""

import asyncio
import gc
import tracemalloc
from pathlib import Path
from typing import NoReturn

import pytest

from osprotocol import Context, RunStatus, testing, workflow
from osprotocol._engine.runs import chapters
from osprotocol._foundation import limits
from tests.engine.runs.chapters import CHECKS, Check, chat, echo, engine_of


@workflow(name="chapters.endless")
async def endless(ctx: Context, number: int) -> NoReturn:
    while True:
        await ctx.continue_with(number + 1)


@workflow(name="chapters.long")
async def long(ctx: Context, chapter: int) -> int:
    for _ in range(35):
        await ctx.step(echo, "x")
    if chapter < 3:
        await ctx.continue_with(chapter + 1)
    return chapter


async def test_events_are_counted_in_each_chapter(monkeypatch: pytest.MonkeyPatch) -> None:
    """A run may have more than EVENTS_PER_RUN of them in several, and is not warned."""
    monkeypatch.setattr(limits, "EVENTS_PER_RUN", 50)
    async with testing.connect() as client:
        execution = await client.create_run(long, 1).start()
        assert await execution.result == 3
        assert execution.snapshot.event > 100
        assert "run.near-limit" not in [event.type async for event in execution.events()]


@pytest.mark.parametrize("check", CHECKS, ids=["past", "values", "log"])
@pytest.mark.slow
async def test_a_run_of_years_stays_small(check: Check, monkeypatch: pytest.MonkeyPatch) -> None:
    """Whatever it did."""
    async with testing.connect() as client:
        await check(client, monkeypatch)


async def test_two_messages_at_once_reach_two_chapters() -> None:
    """One that was given to a branch, and that its code had not seen when another ended the chapter, comes again."""

    @workflow(name="chapters.two")
    async def two(ctx: Context, chapter: int) -> str:
        async def end() -> None:
            await ctx.wait_for_message("end")
            await ctx.continue_with(2)

        if chapter == 1:
            await ctx.gather(end(), ctx.wait_for_message("word", str))
        return await ctx.wait_for_message("word", str)

    async with testing.connect() as client:
        execution = await client.create_run(two, 1).start()
        await client.clock.settle()
        await asyncio.gather(execution.send("end", None), execution.send("word", "hello"))
        assert await execution.result == "hello"
        types = [event.type async for event in execution.events()]
        assert types.index("run.continued") > types.index("request.closed")


@pytest.mark.counts
@pytest.mark.usefixtures("only_when_told")
async def test_a_loop_without_end_takes_no_memory(monkeypatch: pytest.MonkeyPatch) -> None:
    """A run that only begins chapters leaves the loop to others, and nothing behind."""
    monkeypatch.setattr(limits, "EARLIER_EVENTS_PER_RUN", 100)
    monkeypatch.setattr(chapters, "_EVENTS_PER_DELETION", 100)

    async def reach(number: int) -> None:
        async for event in execution.events(execution.snapshot.event):
            if event.type == "run.continued" and int(event.name or 0) >= number:
                return

    async with testing.connect() as client:
        execution = await client.create_run(endless, 1).start()
        await reach(100)
        tracemalloc.start()
        await reach(200)
        gc.collect()
        before = tracemalloc.get_traced_memory()[0]
        await reach(500)
        gc.collect()
        grown = tracemalloc.get_traced_memory()[0] - before
        tracemalloc.stop()
        assert grown < 50_000
        assert len(engine_of(client).worker.attempts) <= 1
        assert engine_of(client).store.loop_reader.rows("SELECT count(*) FROM journal") < [(400,)]
        assert execution.status is RunStatus.IN_PROGRESS
        await execution.cancel(graceful=False)


async def test_other_code_can_be_tried_on_a_later_chapter(tmp_path: Path) -> None:
    """`osp check` replays the chapter, not the whole past."""
    from osprotocol._sqlite.replay_check import check_replays

    async with testing.connect(path=tmp_path / "runs.db") as client:
        execution = await client.create_run(chat, 0).start()
        for word in ("a", "b"):
            await execution.send("word", word)
            await client.clock.settle()
        assert [found.problem async for found in check_replays(tmp_path / "runs.db", None)] == [None]
        await execution.cancel(graceful=False)


def test_a_workflow_that_never_returns_has_a_schema() -> None:
    """A server lists all workflows, and one without a schema would keep it from listing any."""
    assert endless.info.output_schema == {"type": "null"}
