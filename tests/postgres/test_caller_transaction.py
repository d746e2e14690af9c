"""A run that is started in the caller's own transaction exists exactly if that is committed."""

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, contextmanager
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import psycopg
import pytest

from osprotocol import Context, RunOptions, Workflow, connect, task, workflow
from osprotocol._postgres.changes import listener
from osprotocol._postgres.notify_payload import parse_payloads
from osprotocol.errors import InvalidOptionError, UncommittedRunError
from osprotocol.protocol.limit import Limit
from tests.patience import PATIENCE_S
from tests.postgres.harness import new_schema
from tests.postgres.server import Server

pytestmark = pytest.mark.postgres


@workflow(name="enlisted")
async def enlisted(ctx: Context, number: int) -> int:
    return 2 * number


@pytest.fixture
def url(server: Server) -> str:
    """A schema that the test's table is in as well."""
    schema = new_schema()
    with psycopg.connect(server.url) as owner:
        owner.execute(f"CREATE TABLE orders_{schema} (run text)")
    return f"{server.url}?schema={schema}"


def orders(url: str) -> str:
    return f"orders_{url.rpartition('=')[2]}"


@asynccontextmanager
async def psycopg_sync(url: str) -> AsyncIterator[Any]:
    with psycopg.connect(url.partition("?")[0], row_factory=psycopg.rows.dict_row) as connection:
        yield connection, connection.execute


@asynccontextmanager
async def psycopg_async(url: str) -> AsyncIterator[Any]:
    async with await psycopg.AsyncConnection.connect(url.partition("?")[0]) as connection:
        yield connection, connection.execute


def _alchemy(url: str) -> str:
    return url.partition("?")[0].replace("postgresql:", "postgresql+psycopg:")


@asynccontextmanager
async def alchemy_session(url: str) -> AsyncIterator[Any]:
    sqlalchemy, orm = pytest.importorskip("sqlalchemy"), pytest.importorskip("sqlalchemy.orm")
    engine = sqlalchemy.create_engine(_alchemy(url))
    try:
        with orm.Session(engine) as session, session.begin():
            yield session, lambda query: session.execute(sqlalchemy.text(query))
    finally:
        engine.dispose()


@asynccontextmanager
async def alchemy_async(url: str) -> AsyncIterator[Any]:
    sqlalchemy, asyncio = pytest.importorskip("sqlalchemy"), pytest.importorskip("sqlalchemy.ext.asyncio")
    engine = asyncio.create_async_engine(_alchemy(url))
    try:
        async with engine.begin() as connection:
            yield connection, lambda query: connection.execute(sqlalchemy.text(query))
    finally:
        await engine.dispose()


@pytest.mark.parametrize("opened", [psycopg_sync, psycopg_async, alchemy_session, alchemy_async])
async def test_the_run_and_the_callers_row_exist_both_or_neither(url: str, opened: Callable[[str], Any]) -> None:
    """Before the commit nobody can await it; after it, it runs."""
    async with connect(url) as client:
        with pytest.raises(ZeroDivisionError):  # noqa: PT012 - the transaction is left by it
            async with opened(url) as (connection, execute):
                lost = await client.start(enlisted.with_options(connection=connection), 1)
                await _done(execute(f"INSERT INTO {orders(url)} VALUES ('{lost.id}')"))
                raise ZeroDivisionError
        async with opened(url) as (connection, execute):
            kept = await client.start(enlisted.with_options(connection=connection), 4)
            await _done(execute(f"INSERT INTO {orders(url)} VALUES ('{kept.id}')"))
            with pytest.raises(UncommittedRunError):
                await kept.result
        assert await kept.result == 8
        with pytest.raises(UncommittedRunError):
            await lost.result
        assert [run.id async for run in client.runs()] == [kept.id]
    with psycopg.connect(url.partition("?")[0]) as reader:
        assert reader.execute(f"SELECT run FROM {orders(url)}").fetchall() == [(kept.id,)]


@pytest.mark.parametrize("opened", [psycopg_sync, psycopg_async, alchemy_session, alchemy_async])
async def test_another_connection_notifies_of_the_committed_runs(url: str, opened: Callable[[str], Any]) -> None:
    """A notification in the caller's transaction would serialize the commits."""
    with psycopg.connect(url.partition("?")[0], autocommit=True) as hearer:
        hearer.execute(f'LISTEN "osprotocol {url.rpartition("=")[2]}"')
        async with connect(url, worker=False) as client, opened(url) as (connection, execute):
            await _done(execute(f"INSERT INTO {orders(url)} VALUES (pg_backend_pid())"))
            for ending in ("ROLLBACK TO", "RELEASE"):
                await _done(execute("SAVEPOINT part"))
                await client.start(enlisted.with_options(connection=connection), 1)
                await _done(execute(f"{ending} part"))
        [heard] = hearer.notifies(timeout=PATIENCE_S, stop_after=1)
        [(caller, key)] = hearer.execute(f"SELECT run::int, key FROM {orders(url)}, {url.rpartition('=')[2]}.runs")
    assert heard.pid != caller
    assert parse_payloads([heard.payload]).first_event_by_run == {key: 1}


async def test_a_run_begins_without_a_scan_while_an_older_transaction_is_open(url: str, monkeypatch: Any) -> None:
    monkeypatch.setattr(listener, "_CHECK_EVERY_S", 3_600.0)
    async with connect(url) as client, psycopg_sync(url) as (older, _):
        await client.start(enlisted.with_options(connection=older), 1)
        async with psycopg_sync(url) as (connection, _):
            execution = await client.start(enlisted.with_options(connection=connection), 2)
        assert await execution.result == 4


async def test_a_scan_finds_the_run_of_a_starter_that_is_gone(url: str, monkeypatch: Any) -> None:
    monkeypatch.setattr(listener, "_CHECK_EVERY_S", 0.05)
    async with connect(url) as worker:
        async with psycopg_sync(url) as (connection, _), connect(url, worker=False) as starter:
            execution = await starter.start(enlisted.with_options(connection=connection, limit=Limit(runs=1)), 2)
        assert await (await worker.get(execution.id)).result == 4


async def _done(outcome: Any) -> None:
    if isinstance(outcome, Awaitable):
        await outcome


async def test_a_key_and_a_limit_count_there_too(url: str) -> None:
    """The same key gives the same run, within a transaction and after it; a run with a limit waits for its place."""

    def keyed(connection: Any) -> Workflow[[int], int]:
        return enlisted.with_options(connection=connection, key="k", limit=Limit(runs=1))

    async with connect(url) as client:
        async with psycopg_sync(url) as (connection, _):
            first = await client.start(keyed(connection), 1)
            again = await client.start(keyed(connection), 1)
            assert first.id == again.id
        assert [await first.result, await again.result] == [2, 2]
        async with psycopg_sync(url) as (connection, _):
            later = await client.start(keyed(connection), 1)
        assert (later.id, await later.result) == (first.id, 2)


@contextmanager
def refused() -> Any:
    with pytest.raises(InvalidOptionError, match=r"RunOptions\.connection"):
        yield


async def test_it_is_refused_where_it_cannot_be_true(url: str, tmp_path: Path) -> None:
    """On a file, as a workflow's default, for many runs at once, and with something that is no connection."""
    nothing: Any = SimpleNamespace(execute=None)
    async with connect(tmp_path / "runs.db") as client:
        with refused():
            await client.start(enlisted.with_options(connection=nothing), 1)
    with refused():

        @workflow(name="enlisted-by-default", options=RunOptions(connection=nothing))
        async def by_default(ctx: Context) -> None:
            """Never made."""

    async with connect(url) as client:
        with refused():
            await client.start(enlisted.with_options(connection=nothing), 1)
        with refused():
            await client.start_many(enlisted.with_options(connection=nothing), [1])


@workflow(name="enlisted-waiting")
async def waiting(ctx: Context) -> None:
    await ctx.wait_for_message("go")


async def test_starts_join_within_a_transaction_and_after_it(url: str) -> None:
    """A start sees the runs of its own transaction, and those that are committed."""
    joining, ids = waiting.with_options(limit=Limit(1, when_full="join")), set()
    async with connect(url) as client:
        for _ in range(2):
            async with psycopg_sync(url) as (connection, _):
                ids |= {(await client.start(joining.with_options(connection=connection))).id for _ in range(3)}
        ids.add((await client.start(joining)).id)
        assert {run.id for run in await client.runs()} == ids
    assert len(ids) == 1


async def test_a_start_cancels_only_once_it_is_committed(url: str) -> None:
    """A rollback cancels nothing. After a commit, only the newest of its starts goes on."""
    cancelling = waiting.with_options(limit=Limit(1, when_full="cancel"))
    async with connect(url) as client:
        old = await client.start(cancelling)
        async with psycopg_sync(url) as (connection, _):
            await client.start(cancelling.with_options(connection=connection))
            connection.rollback()
            assert not (await old.refresh()).snapshot.cancelling
            first, second = [await client.start(cancelling.with_options(connection=connection)) for _ in range(2)]
        await second.send("go")
        await second.result
        assert [(await run.refresh()).status for run in (old, first)] == ["cancelled", "cancelled"]


@workflow(name="enlisted-asking")
async def asking(ctx: Context) -> None:
    await ctx.wait_for_approval("Pay?", four_eyes=True)


@pytest.mark.parametrize("opened", [psycopg_sync, alchemy_session])
@pytest.mark.parametrize("same", [{"key": "k"}, {"limit": Limit(runs=1, when_full="join")}], ids=["key", "join"])
async def test_a_start_that_gets_another_run_adds_its_starter(url: str, opened: Any, same: dict[str, Any]) -> None:
    """Whether that run is committed, or only the caller's transaction has it."""
    async with connect(url) as client:
        async with opened(url) as (connection, _):
            for name in ("ann", "Zoë"):
                execution = await asking.with_options(connection=connection, by=name, **same).start()
        async for event in (await client.get(execution.id)).events():
            if event.type == "request.opened":
                break
        async with opened(url) as (connection, _):
            await asking.with_options(connection=connection, by="cy", **same).start()
        assert [one.started_by async for one in client.requests()] == [("ann", "Zoë", "cy")]


async def test_a_prune_follows_a_start_in_the_transaction_of_a_step(url: str) -> None:
    @task(name="enlisting")
    async def enlisting() -> str:
        async with psycopg_sync(url) as (connection, _):
            return (await enlisted.with_options(connection=connection).start(1)).id

    async with connect(url) as client:
        await (await client.get(await (await enlisting.start()).result)).wait()
        assert await client.prune(older_than=0, workflow=enlisting, started=True) == 2
