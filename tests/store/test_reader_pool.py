"""Reading beside the event loop: nobody waits for a question but who asked it."""

import asyncio
import threading
import weakref
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any, cast

import pytest

from osprotocol import Context, connect, step, workflow
from osprotocol._engine.engine import EmbeddedEngine
from osprotocol._engine.views import lists
from osprotocol._store.interface import Reader
from osprotocol._store.thread import DatabaseThread
from osprotocol.client import Client
from osprotocol.errors import EngineClosedError, RunNotFoundError
from osprotocol.protocol.events import Event
from tests.patience import PATIENCE_S

pytestmark = pytest.mark.slow

STEPS = 20
MOST_READINGS = 2_000
ENDLESS = "WITH RECURSIVE n (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM n) SELECT max(n) FROM n"


@step(name="readers.count")
async def count(number: int) -> int:
    return number


@workflow(name="readers.counts")
async def counts(ctx: Context) -> int:
    for number in range(STEPS):
        await ctx.step(count, number)
    return STEPS


@asynccontextmanager
async def opened(tmp_path: Path) -> AsyncIterator[tuple[Client, EmbeddedEngine]]:
    async with connect(tmp_path / "runs.db", durability="off") as client:
        engine = client._engine
        assert isinstance(engine, EmbeddedEngine)
        yield client, engine


READINGS: dict[str, Callable[[Client, str], Awaitable[Any]]] = {
    "list": lambda client, run_id: client.runs(),
    "search": lambda client, run_id: client.runs(text="nothing"),
    "requests": lambda client, run_id: client.requests(),
    "get": lambda client, run_id: client.get(run_id),
    "events": lambda client, run_id: client._engine.read_events(run_id, 0, 10),
    "steps": lambda client, run_id: client._engine.steps(run_id),
    "logs": lambda client, run_id: client._engine.logs(run_id, 0, 10),
    "workers": lambda client, run_id: client.workers(),
}


@pytest.mark.parametrize("name", READINGS)
async def test_a_run_goes_on_while_a_program_reads_without_end(name: str, tmp_path: Path) -> None:
    """However quickly it asks again."""
    async with opened(tmp_path) as (client, _):
        execution = await counts.start()
        for _ in range(MOST_READINGS):
            await READINGS[name](client, execution.id)
            if execution.status.is_final:
                break
        assert execution.status.is_final


async def test_nothing_waits_for_a_question_that_takes_long(tmp_path: Path) -> None:
    """Runs go on and other questions are answered while a thread looks for something."""
    async with opened(tmp_path) as (client, engine):
        begun, over = asyncio.Event(), threading.Event()
        loop = asyncio.get_running_loop()

        def look(reading: Reader) -> int:
            loop.call_soon_threadsafe(begun.set)
            assert over.wait(30)
            return len(reading.rows("SELECT key FROM runs"))

        looking = asyncio.create_task(engine.readers.read(look))
        await begun.wait()
        execution = await counts.start()
        assert await execution.result == STEPS
        assert [run.id for run in (await client.runs()).items] == [execution.id]
        assert not looking.done()
        over.set()
        assert await looking == 1


async def test_a_list_shows_what_was_started_before_it(tmp_path: Path) -> None:
    """Whichever thread answers."""
    async with opened(tmp_path) as (client, _):
        for number in range(1, 30):
            await counts.start()
            found = await asyncio.gather(*(client.runs() for _ in range(6)))
            assert {len(page.items) for page in found} == {number}


async def test_slices_make_the_same_pages(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Filtered or not, page by page, also where runs were deleted between others."""
    async with opened(tmp_path) as (client, _):
        runs = [await (await counts.start()).refresh() for _ in range(40)]
        for execution in runs:
            await execution.wait()
        for execution in runs[5:30]:
            await client.delete(execution.id)
        left = [execution.id for execution in (*runs[:5], *runs[30:])][::-1]
        monkeypatch.setattr(lists, "ROWS_AT_ONCE", 3)
        filters: tuple[dict[str, Any], ...] = ({}, {"status": "completed"}, {"text": "readers.counts"})
        for chosen in filters:
            found, cursor = list[str](), None
            while True:
                page = await client.runs(limit=4, cursor=cursor, **chosen)
                found += [run.id for run in page.items]
                cursor = page.next_cursor
                if cursor is None:
                    break
            assert found == left
        assert (await client.runs(status="failed")).items == ()


async def test_who_waits_is_told_that_the_client_was_closed(tmp_path: Path) -> None:
    """What is being looked for is given up."""
    async with opened(tmp_path) as (_, engine):
        looking = [asyncio.create_task(engine.readers.read(lambda reading: reading.rows(ENDLESS))) for _ in range(6)]
        await asyncio.sleep(0.01)
    for task in looking:
        with pytest.raises(EngineClosedError):
            await task


async def test_a_question_that_nobody_waits_for_is_given_up(tmp_path: Path) -> None:
    """Its thread answers the next one."""
    async with opened(tmp_path) as (client, engine):
        for _ in range(6):
            looking = asyncio.create_task(engine.readers.read(lambda reading: reading.rows(ENDLESS)))
            await asyncio.sleep(0)
            looking.cancel()
        assert (await client.runs()).items == ()


async def test_an_error_of_a_question_goes_to_who_asked(tmp_path: Path) -> None:
    """The next question is answered as usual."""
    async with opened(tmp_path) as (client, engine):
        with pytest.raises(ZeroDivisionError):
            await engine.readers.read(lambda reading: 1 // len(reading.rows("SELECT key FROM runs")))
        with pytest.raises(RunNotFoundError):
            await client.get("nothing")
        assert (await client.runs()).items == ()


async def test_who_watches_everything_learns_that_another_process_deleted_a_run(tmp_path: Path) -> None:
    """Also when that is all it did."""
    async with opened(tmp_path) as (_, engine):
        execution = await counts.start()
        await execution.result
        newest = (await engine.read_events(None, 0, -1))[-1].cursor
        watching = cast("AsyncGenerator[Event]", engine.events(None, newest))
        told = asyncio.ensure_future(anext(watching))
        await asyncio.sleep(0)
        async with connect(tmp_path / "runs.db", worker=False) as other:
            await other.delete(execution.id)
            async with asyncio.timeout(PATIENCE_S):
                assert not (await told).run_id
        await watching.aclose()


async def test_a_thread_keeps_nothing_of_its_last_job() -> None:
    """A commit of ten thousand runs would stay in memory until the next."""

    class Outcome:
        pass

    thread, forgotten, loop = DatabaseThread(), asyncio.Event(), asyncio.get_running_loop()

    def job() -> Outcome:
        outcome = Outcome()
        weakref.finalize(outcome, loop.call_soon_threadsafe, forgotten.set)
        return outcome

    thread.submit(job, lambda outcome: None)
    async with asyncio.timeout(PATIENCE_S):
        await forgotten.wait()
    await thread.close()
