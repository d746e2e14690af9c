"""The stream of a run, where the conformance suite does not look: limits, compaction, deletion."""

import asyncio
from datetime import timedelta
from pathlib import Path

import pytest

from osprotocol import Client, Context, connect, workflow
from osprotocol._engine.engine import EmbeddedEngine
from osprotocol._engine.runs import chapters
from osprotocol._foundation import limits
from osprotocol.errors import InvalidOptionError
from tests.conformance.scenarios.discards import break_off
from tests.conformance.scenarios.stream import read, read_from_each_cursor, say, told
from tests.engine.flows import saying
from tests.processes.waiting import until


def sizes(client: Client) -> list[int]:
    assert isinstance(client._engine, EmbeddedEngine)
    return [size for (size,) in client._engine.store.loop_reader.rows("SELECT size FROM kept_parts")]


async def test_the_parts_of_many_steps_share_a_row_that_prune_deletes(tmp_path: Path) -> None:
    async with connect(tmp_path / "runs.db") as client:
        assert told(await read(await saying.start([[n] for n in range(30)]))) == [*range(30), "end"]
        assert len(sizes(client)) == 1
        await client.prune(older_than=timedelta(0))
        assert not sizes(client)


async def test_a_kept_stream_has_more_parts_than_a_step_buffers(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limits, "PARTS_PER_STEP", 50)
    async with connect(tmp_path / "runs.db"):
        assert told(await read(await saying.start([list(range(1_200))]))) == [*range(1_200), "end"]


@pytest.mark.parametrize("per_step", [1, 6])
async def test_a_gap_replaces_the_oldest_parts_beyond_the_limit(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, per_step: int
) -> None:
    monkeypatch.setattr(limits, "KEPT_STREAM_BYTES", 100_000)
    texts = [letter * 40_000 for letter in "abcdef"]
    async with connect(tmp_path / "runs.db") as client:
        execution = await saying.start([texts[at : at + per_step] for at in range(0, 6, per_step)])
        await execution.result
        assert told(await read_from_each_cursor(execution, [])) == ["gap", *texts[-2:], "end"]
        assert sum(sizes(client)) <= 100_000


async def test_parts_outlive_the_events_of_earlier_chapters(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "EARLIER_EVENTS_PER_RUN", 5)
    monkeypatch.setattr(chapters, "_EVENTS_PER_DELETION", 2)

    @workflow(name="stream.chapters", keep_stream=True)
    async def flow(ctx: Context, chapter: int) -> None:
        await ctx.step(say, chapter)
        if chapter < 7:
            await ctx.continue_with(chapter + 1)

    async with connect(tmp_path / "runs.db"):
        execution = await flow.start(0)
        await execution.result
        items = told(await read_from_each_cursor(execution, []))
    items.remove("gap")
    assert items == [*range(8), "end"]


async def test_a_live_reader_gets_the_parts_of_a_stream_that_is_not_kept(tmp_path: Path) -> None:
    @workflow(name="stream.unkept")
    async def flow(ctx: Context) -> None:
        await ctx.wait_for_approval("Begin?")
        await ctx.gather(ctx.step(say), ctx.step(say, "a", "b"))

    async with connect(tmp_path / "runs.db") as client:
        execution = await flow.start()
        [asked] = await read(execution, count=1)
        rest, _ = await asyncio.gather(read(execution, asked.cursor), execution.approve())
        assert (told(rest), sizes(client)) == (["outcome", "a", "b", "end"], [])


def test_keep_stream_must_be_a_boolean() -> None:
    with pytest.raises(InvalidOptionError, match="keep_stream"):
        workflow(name="stream.wrong", keep_stream="yes")(saying.function)  # type: ignore[call-overload]


async def test_a_discard_outlives_the_parts_that_are_not_kept(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "ENDED_PARTS_MS", 0)
    is_read = asyncio.Event()

    async def speak() -> None:
        await say("first")
        await is_read.wait()
        await break_off()

    @workflow(name="stream.slow_reader")
    async def flow(ctx: Context) -> None:
        await ctx.step(speak)

    async with connect(tmp_path / "runs.db") as client:
        engine = client._engine
        assert isinstance(engine, EmbeddedEngine)
        [first] = await read(execution := await flow.start(), count=1)
        is_read.set()
        await until(lambda: not engine.store.loop_reader.rows("SELECT 1 FROM parts WHERE attempt = 1"))
        assert told(await read(execution, first.cursor)) == ["gap", "discard", "end"]
