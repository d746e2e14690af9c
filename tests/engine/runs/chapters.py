"""Checks of what a run of many chapters keeps, for both engines."""

from collections.abc import Awaitable, Callable

import pytest

from osprotocol import Context, step, testing, workflow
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
