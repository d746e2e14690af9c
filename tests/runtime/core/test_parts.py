"""What running steps send, where the conformance suite does not look: bounds, threads, other processes, the store."""

import asyncio
import threading
from collections.abc import AsyncGenerator
from pathlib import Path
from typing import Any, cast

import pytest

from osprotocol import Client, Context, Execution, Part, connect, current_step, step, workflow
from osprotocol._engine.engine import EmbeddedEngine
from osprotocol._foundation import limits
from tests.patience import PATIENCE_S

_words: dict[str, list[str]] = {}
_doors: dict[str, asyncio.Event] = {}


@step
async def say(name: str) -> str:
    for word in _words[name]:
        current_step().send(word)
    await _doors[name].wait()
    return "".join(_words[name])


@workflow(name="parts.saying")
async def saying(ctx: Context, name: str) -> str:
    return await ctx.step(say, name)


@step
def say_in_threads(words: int) -> None:
    here = current_step()
    threads = [threading.Thread(target=here.send, args=(number,)) for number in range(words)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()


@workflow(name="parts.threads")
async def threads(ctx: Context, words: int) -> None:
    await ctx.wait_for_approval("Begin?")
    await ctx.step(say_in_threads, words)


@pytest.fixture
def name(request: pytest.FixtureRequest) -> str:
    """Of what a step says, and where it waits."""
    _doors[request.node.name] = asyncio.Event()
    return str(request.node.name)


def reading(execution: Execution[Any]) -> AsyncGenerator[Part]:
    return cast("AsyncGenerator[Part]", execution.parts())


async def rest(parts: AsyncGenerator[Part]) -> list[Part]:
    async with asyncio.timeout(PATIENCE_S):
        return [part async for part in parts]


def engine_of(client: Client) -> EmbeddedEngine:
    engine = client._engine
    assert isinstance(engine, EmbeddedEngine)
    return engine


def stored(client: Client) -> int:
    """How many rows the table has."""
    return int(engine_of(client).store.loop_reader.rows("SELECT count(*) FROM parts")[0][0])


async def test_a_slow_reader_misses_the_oldest_parts(
    tmp_path: Path, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It is told how many; the step did not wait for it, and no more than the limit is stored."""
    monkeypatch.setattr(limits, "PARTS_PER_STEP", 3)
    _words[name] = list("abcdefgh")
    async with connect(tmp_path / "runs.db") as client:
        execution = await saying.start(name)
        parts = reading(execution)
        first = await anext(parts)
        assert (first.data, first.missed) == ("f", 5)
        _doors[name].set()
        await execution.result
        assert [part.data for part in await rest(parts)] == ["g", "h", None]
        assert stored(client) <= 3


async def test_rows_of_many_parts_make_room_for_later_ones(
    tmp_path: Path, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Also when they were stored at different times."""
    monkeypatch.setattr(limits, "PART_BYTES_PER_STEP", 40)
    _words[name] = ["0" * 20]
    async with connect(tmp_path / "runs.db") as client:
        execution, engine = await saying.start(name), engine_of(client)
        parts = reading(execution)
        await anext(parts)
        [running] = engine.worker.running.of_run(await engine._key_of(execution.id))
        for number in (1, 2, 3):
            running.send(str(number) * 20)
            assert (await anext(parts)).data == str(number) * 20
        late = await anext(reading(execution))
        assert (late.data, late.missed) == ("3" * 20, 3)
        assert stored(client) == 1
        _doors[name].set()
        await execution.result


async def test_a_store_that_hangs_is_not_given_more_and_more(tmp_path: Path, name: str) -> None:
    """What is sent meanwhile waits with its step, where it is bounded, and comes when the store is free."""
    _words[name] = ["0"]
    async with connect(tmp_path / "runs.db") as client:
        execution, engine = await saying.start(name), engine_of(client)
        parts, sent = reading(execution), engine.worker.running.parts
        await anext(parts)
        [running] = engine.worker.running.of_run(await engine._key_of(execution.id))
        with engine.store.lock:
            running.send("1")
            while not sent._in_flight:  # noqa: ASYNC110 - it has no event for that
                await asyncio.sleep(0)
            for number in range(2, 100):
                running.send(str(number))
                await asyncio.sleep(0)
            assert (sent._in_flight, sent._write_timer) == (1, None)
        assert [(await anext(parts)).data for _ in range(1, 100)] == [str(number) for number in range(1, 100)]
        _doors[name].set()
        await execution.result


async def test_threads_of_a_step_can_send(tmp_path: Path) -> None:
    """Each part arrives once."""
    async with connect(tmp_path / "runs.db"):
        execution = await threads.start(50)
        parts = asyncio.create_task(rest(reading(execution)))
        await execution.attend(lambda request: request.approve())
        found = await parts
    assert sorted(part.data for part in found if not part.ended) == list(range(50))


async def test_parts_reach_a_client_beside_the_worker(tmp_path: Path, name: str) -> None:
    """All that both know of each other is in the file."""
    _words[name] = ["one", "two"]
    path = tmp_path / "runs.db"
    async with connect(path) as client, connect(path, worker=False) as other:
        execution = await client.start(saying, name)
        parts = reading(await other.get(execution.id))
        assert [(await anext(parts)).data for _ in range(2)] == ["one", "two"]
        _doors[name].set()
        assert [part.ended for part in await rest(parts)] == [True]


async def test_a_closed_client_ends_its_readers(tmp_path: Path, name: str) -> None:
    """They hear that it is closed, and do not wait for ever."""
    _words[name] = ["one"]
    async with connect(tmp_path / "runs.db", grace=0) as client:
        parts = reading(await client.start(saying, name))
        await anext(parts)
        waiting = asyncio.create_task(rest(parts))
        await asyncio.sleep(0)
    with pytest.raises(Exception, match="closed"):
        await waiting
