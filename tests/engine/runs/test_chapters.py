"""Chapters of a run: what is kept of earlier ones, and what many of them cost."""

from __future__ import annotations

import asyncio
import gc
import tracemalloc
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import NoReturn

import pytest

from osprotocol import Context, RunStatus, step, testing, workflow
from osprotocol._engine.engine import EmbeddedEngine
from osprotocol._engine.runs import chapters
from osprotocol._foundation import limits

Check = Callable[[testing.VirtualClient, pytest.MonkeyPatch], Awaitable[None]]


def engine_of(client: testing.VirtualClient) -> EmbeddedEngine:
    engine = client._engine
    assert isinstance(engine, EmbeddedEngine)
    return engine


@step(name="chapters.echo")
async def echo(word: str) -> str:
    return word


@workflow(name="chapters.chat")
async def chat(ctx: Context, heard: int) -> int:
    word = await ctx.wait_for_message("word", str)
    ctx.log(await ctx.step(echo, word))
    if word == "bye":
        return heard
    await ctx.continue_with(heard + 1)


@workflow(name="chapters.pages")
async def pages(ctx: Context, number: int, page: str) -> int:
    assert page == f"{number}" * 70_000
    if number < 60:
        await ctx.continue_with(number + 1, f"{number + 1}" * 70_000)
    return number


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


async def check_the_past(client: testing.VirtualClient, monkeypatch: pytest.MonkeyPatch) -> None:
    """A run of many chapters keeps its first event and the newest; and no message comes twice."""
    monkeypatch.setattr(limits, "EARLIER_EVENTS_PER_RUN", 100)
    monkeypatch.setattr(chapters, "_EVENTS_PER_DELETION", 20)
    monkeypatch.setattr(chapters, "MIN_RETENTION_US", -1)
    execution = await client.create_run(chat, 0).start()
    for number in range(60):
        await execution.send("word", f"{number}")
        await client.clock.settle()
    here = engine_of(client).store.loop_reader
    numbers = [number for (number,) in here.rows("SELECT number FROM journal WHERE run > 0 ORDER BY number")]
    assert numbers[0] == 1
    assert numbers[1:] == list(range(numbers[1], numbers[-1] + 1))
    assert 100 < len(numbers) < 150 < numbers[-1]
    assert here.rows("SELECT count(*) FROM requests") < [(40,)]
    assert here.rows("SELECT count(*) FROM taken") < [(40,)]
    assert here.rows("SELECT count(*) FROM messages") < [(40,)]
    await execution.send("word", "bye")
    assert await execution.result == 60


async def check_large_values(client: testing.VirtualClient, monkeypatch: pytest.MonkeyPatch) -> None:
    """Each chapter gets a large input; those of chapters that are deleted go too."""
    monkeypatch.setattr(limits, "EARLIER_EVENTS_PER_RUN", 40)
    monkeypatch.setattr(chapters, "_EVENTS_PER_DELETION", 10)
    execution = await client.create_run(pages, 1, "1" * 70_000).start()
    assert await execution.result == 60
    [(kept,)] = engine_of(client).store.loop_reader.rows("SELECT count(DISTINCT digest) FROM large_values")
    assert 10 < kept < 25


async def check_the_log(client: testing.VirtualClient, monkeypatch: pytest.MonkeyPatch) -> None:
    """The log of a run of many chapters keeps its newest lines."""
    monkeypatch.setattr(limits, "LOG_LINES_PER_RUN", 20)
    execution = await client.create_run(chat, 0).start()
    for number in range(60):
        await execution.send("word", f"{number}")
        await client.clock.settle()
    lines = [line.message for line in await execution.read_logs(limit=200)]
    assert lines == [f"{number}" for number in range(60 - len(lines), 60)]
    assert 3 <= len(lines) <= 20
    await execution.cancel(graceful=False)


CHECKS: tuple[Check, ...] = (check_the_past, check_large_values, check_the_log)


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
