"""Values over 64 KiB in a file: kept once, written beside the event loop, and gone with the last run that has them."""

import asyncio
import threading
from collections.abc import Callable
from datetime import timedelta
from pathlib import Path
from typing import Any

import apsw
import pytest

from osprotocol import Context, connect, step, workflow
from osprotocol._sqlite.doctor import examine
from osprotocol._store.operations import Operation
from osprotocol.client import Client
from osprotocol.connect import connect_hooked
from osprotocol.errors import CorruptDatabaseError, LimitExceededError, ValueNotFoundError
from osprotocol.protocol.large import LargeValue
from tests.engine.flows import until_it
from tests.sqlite.measures import stored
from tests.store.stores import sqlite_of

pytestmark = pytest.mark.slow

PAGE = "é" * 50_000
GOLDEN = Path(__file__).with_name("large-6.sql")


@step
async def load(number: int) -> str:
    return PAGE


@workflow(name="large.pages")
async def pages(ctx: Context, given: str, number: int = 0) -> int:
    loaded = await ctx.step(load, number)
    return len(given) + len(loaded)


@workflow(name="large.waits")
async def waits(ctx: Context, given: str) -> int:
    loaded = await ctx.step(load, 1)
    await ctx.wait_for_approval("go?")
    return len(given) + len(loaded)


async def test_the_same_value_is_there_once(tmp_path: Path) -> None:
    """In ten runs and ten steps; it goes with the last of them."""
    path = tmp_path / "runs.db"
    async with connect(path) as client:
        runs = [await client.start(pages, PAGE) for _ in range(10)]
        assert [await run.result for run in runs] == [2 * len(PAGE)] * 10
        assert stored(path) == (2, 20)  # the input is an object, the result of the step a text
        for run in runs[1:]:
            await client.delete(run.id)
        assert stored(path) == (2, 2)
        [first] = await runs[0].steps()
        assert first.large is not None
        assert await runs[0].read_value(first.large) == PAGE
        assert await client.prune(older_than=timedelta(0)) == 1
        assert stored(path) == (0, 0)


async def test_small_values_stay_in_their_records(tmp_path: Path) -> None:
    """Up to 64 KiB, as JSON."""
    async with connect(tmp_path / "runs.db") as client:
        run = await client.start(pages, "x" * 65_000)
        await run.result
        assert stored(tmp_path / "runs.db") == (1, 1)  # that of the step


async def test_starts_and_deletions_at_the_same_time(tmp_path: Path) -> None:
    """Whatever the order, who has a value can read it, and nothing else is left."""
    path = tmp_path / "runs.db"
    async with connect(path) as client, connect(path, worker=False) as other:
        kept: list[str] = []

        async def come_and_go(here: Client, number: int) -> None:
            for turn in range(8):
                run = await here.start(pages, PAGE)
                assert await run.result == 2 * len(PAGE)
                if turn < 7 or number % 2:
                    await (other if turn % 2 else client).delete(run.id)
                else:
                    kept.append(run.id)

        await asyncio.gather(*(come_and_go(one, number) for number in range(4) for one in (client, other)))
        assert len(kept) == 4
        assert stored(path) == (2, 8)
        for run_id in kept:
            [found] = await (await client.get(run_id)).steps()
            assert found.large is not None
            assert await (await client.get(run_id)).read_value(found.large) == PAGE


async def test_a_message_keeps_its_value_until_it_is_forgotten(tmp_path: Path) -> None:
    """A run that had it keeps it for longer."""
    path = tmp_path / "runs.db"
    async with connect(path) as client:
        await client.send("page", PAGE, key="")
        assert stored(path) == (1, 1)
        connection = apsw.Connection(str(path), flags=apsw.SQLITE_OPEN_READWRITE)
        connection.execute("UPDATE messages SET at = 0")
        connection.close()
        await client.send("other", 1, key="")
        await client.send("other", 2, key="")  # the newest message is never forgotten
        assert stored(path) == (0, 0)


async def test_a_commit_with_a_large_value_is_not_made_on_the_event_loop(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Wherever the value comes from; the commits of small ones are."""
    async with connect_hooked(tmp_path / "runs.db", durability="off") as client:
        store, where = sqlite_of(client._engine), list[tuple[bool, int]]()  # type: ignore[arg-type]
        commit: Callable[[list[Operation]], Any] = store.commit

        def watched(operations: list[Operation]) -> Any:
            before = stored(store.path)[0]
            group = commit(operations)
            where.append((threading.current_thread() is threading.main_thread(), stored(store.path)[0] - before))
            return group

        monkeypatch.setattr(store, "commit", watched)
        run = await client.start(waits, PAGE)
        await until_it(run, "request.opened")
        await client.send("page", PAGE + "x", key="")
        await run.approve()
        await run.result
    assert sum(added for _, added in where) == 3
    assert all(not is_on_loop for is_on_loop, added in where if added)
    assert any(is_on_loop for is_on_loop, _ in where)


async def test_a_damaged_value_stops_its_run(tmp_path: Path) -> None:
    """A person is asked, and `osp doctor` names it."""
    path = tmp_path / "runs.db"
    async with connect_hooked(path, linger_ms=0) as client:
        run = await client.start(waits, PAGE)
        await until_it(run, "run.parked")
    assert [one.level for one in examine(path) if one.check == "values"] == ["good"]
    connection = apsw.Connection(str(path), flags=apsw.SQLITE_OPEN_READWRITE)
    connection.execute("UPDATE large_values SET data = CAST(x'20' || data AS BLOB)")
    connection.close()
    [told] = [one for one in examine(path) if one.check == "values"]
    assert (told.level, told.message[:34]) == ("bad", "2 of 2 large values are damaged; r")
    async with connect(path) as client:
        run = await client.get(run.id)
        await run.approve()
        await until_it(run, "request.opened", "attention")
        assert "large value" in run.requests[0].prompt
        first = (await run.steps())[0]
        assert first.large is not None
        assert (first.result, first.error.type) == (None, "CorruptDatabaseError")
        with pytest.raises(CorruptDatabaseError):
            await run.read_value(first.large)


async def test_a_backup_has_them(tmp_path: Path) -> None:
    """And a run reads only its own."""
    async with connect(tmp_path / "runs.db") as client:
        run = await client.start(pages, PAGE)
        await run.result
        await client.backup(tmp_path / "copy.db")
    async with connect(tmp_path / "copy.db") as client:
        run = await client.get(run.id)
        [found] = await run.steps()
        assert found.large is not None
        assert await run.read_value(found.large) == PAGE
        with pytest.raises(ValueNotFoundError):
            await run.read_value(LargeValue(digest="0" * 64, size=1))


async def test_what_is_not_kept_apart_has_the_smaller_limit(tmp_path: Path) -> None:
    """A schedule holds its input, and every list of schedules shows it."""
    async with connect(tmp_path / "runs.db") as client:
        with pytest.raises(LimitExceededError, match=r"input of schedule 'daily'.*PAYLOAD_BYTES = 1,048,576"):
            await client.schedule("daily", timedelta(days=1), client.create_run(pages, "x" * 1_048_577))


async def test_a_kept_file_with_large_values_is_replayed(tmp_path: Path) -> None:
    """The format stays: a run that waited in it has its input and the result of its step."""
    path = tmp_path / "runs.db"
    connection = apsw.Connection(str(path))
    connection.execute("PRAGMA journal_mode = WAL")
    connection.execute(GOLDEN.read_text(encoding="utf-8"))
    connection.close()
    path.chmod(0o600)
    async with connect(path) as client:
        [run] = (await client.runs()).items
        execution = await client.get(run.id, waits)
        await execution.approve()
        assert await execution.result == 70_000 + len(PAGE)
