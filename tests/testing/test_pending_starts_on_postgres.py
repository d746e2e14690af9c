"""A program that starts runs in its transactions sees the same under the fixture as with its runs in PostgreSQL."""

import asyncio
import inspect
import subprocess
import sys
from contextlib import AsyncExitStack, asynccontextmanager, nullcontext, suppress
from pathlib import Path

import psycopg
import pytest
from sqlalchemy import create_engine, text
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from sqlalchemy.orm import Session

from osprotocol import Context, Limit, connect, task, testing, workflow
from osprotocol.errors import EngineError, IdempotencyConflictError, InvalidOptionError, UncommittedRunError
from tests.patience import PATIENCE_S
from tests.postgres.conftest import server  # noqa: F401 - a fixture
from tests.postgres.harness import new_schema

pytestmark = pytest.mark.postgres


@task(name="pending_on_postgres.double")
async def double(number: int) -> int:
    return 2 * number


@workflow(name="pending_on_postgres.asking")
async def asking(ctx: Context, number: int) -> None:
    await ctx.wait_for_approval(f"{number}?")


@pytest.fixture
def url(server):  # noqa: F811
    return server.url


@pytest.fixture(params=["real", "fixture"])
def client(request, url):
    """The application's client, not yet open."""
    with testing.blocking() if request.param == "fixture" else nullcontext():
        yield connect() if request.param == "fixture" else connect(f"{url}?schema={new_schema()}")


async def done(outcome):
    return await outcome if inspect.isawaitable(outcome) else outcome


@pytest.fixture(params=["psycopg", "async psycopg", "connection", "async connection", "session", "async session"])
def opened(request, url):
    """Opens a connection, and yields it with a function that executes SQL on it."""

    @asynccontextmanager
    async def open_connection(*, autocommit=False):
        kind, is_async = request.param.removeprefix("async "), request.param.startswith("async")
        async with AsyncExitStack() as stack:
            if kind == "psycopg":
                kind = psycopg.AsyncConnection if is_async else psycopg.Connection
                db, as_statement = await done(kind.connect(url, autocommit=autocommit)), str
            else:
                options = {"isolation_level": "AUTOCOMMIT"} if autocommit else {}
                create = create_async_engine if is_async else create_engine
                engine = create(url.replace("postgresql:", "postgresql+psycopg:"), **options)
                stack.push_async_callback(lambda: done(engine.dispose()))
                session = AsyncSession if is_async else Session
                db, as_statement = session(engine) if kind == "session" else await done(engine.connect()), text
            stack.push_async_callback(lambda: done(db.close()))
            yield db, lambda sql: done(db.execute(as_statement(sql)))

    return open_connection


async def stored(client) -> set[str]:
    return {run.id for run in (await client.runs()).items if run.workflow.startswith("pending_on_postgres.")}


async def test_a_run_exists_only_after_the_commit(client, opened):
    async with client, opened() as (db, _):
        run = await double.with_options(connection=db).start(7)
        with pytest.raises(UncommittedRunError):
            await run.result
        assert await stored(client) == set()
        await done(db.commit())
        assert await run.result == 14


@pytest.mark.parametrize("end", ["rollback", "close", "failed statement", "failed commit"])
async def test_no_run_exists_without_a_commit(client, opened, end):
    async with client:
        async with opened() as (db, execute):
            await double.with_options(connection=db).start(7)
            with suppress(Exception):
                if end == "failed statement":
                    await execute("SELECT 1 / 0")
                elif end == "failed commit":
                    await execute("CREATE TEMP TABLE twice (id int UNIQUE INITIALLY DEFERRED)")
                    await execute("INSERT INTO twice VALUES (1), (1)")
            with suppress(Exception):
                await done(getattr(db, end, db.commit)())
        assert await stored(client) == set()


async def test_a_savepoint_takes_only_its_own_starts_with_it(client, opened):
    async with client, opened() as (db, execute):
        start = double.with_options(connection=db).start
        before = await start(1)
        await execute("SAVEPOINT lost")
        await execute("SAVEPOINT released")
        await start(2)
        await execute("RELEASE released")
        await start(3)
        await execute("ROLLBACK TO lost")
        after = await start(4)
        await done(db.commit())
        assert await stored(client) == {before.id, after.id}


async def test_autocommit_starts_at_once(client, opened):
    async with client, opened(autocommit=True) as (db, _):
        assert await (await double.with_options(connection=db).start(7)).result == 14


async def test_a_key_counts_until_its_rollback(client, opened):
    async with client, opened() as (db, _):
        start = double.with_options(connection=db, key="order").start
        assert (await start(7)).id == (await start(7)).id
        with pytest.raises(IdempotencyConflictError):
            await start(8)
        await done(db.rollback())
        run = await start(8)
        await done(db.commit())
        assert (await run.result, await (await start(8)).result) == (16, 16)
        with pytest.raises(IdempotencyConflictError):
            await start(7)


async def test_a_start_joins_a_run_of_its_transaction_and_a_stored_one(client, url):
    async with client:
        with psycopg.connect(url) as db:
            start = asking.with_options(connection=db, limit=Limit(1, when_full="join")).start
            first, second = await start(1), await start(2)
            db.commit()
            assert {first.id} == {second.id, (await start(3)).id} == await stored(client)


async def test_a_start_cancels_only_after_its_commit(client, url):
    limited = asking.with_options(limit=Limit(1, when_full="cancel"))
    async with client:
        older = await limited.start(1)
        with psycopg.connect(url) as db:
            await limited.with_options(connection=db).start(2)
            assert not (await older.refresh()).status.is_final
        assert await older.wait() == "cancelled"


async def test_the_blocking_client_takes_only_a_sync_connection(client, opened, request):
    async with client, opened() as (db, _):
        delay = asyncio.to_thread(double.with_options(connection=db).delay, 7)
        if request.node.callspec.params["opened"].startswith("async"):
            with pytest.raises(InvalidOptionError, match="is async"):
                await delay
            return
        run = await delay
        db.commit()
        assert await asyncio.to_thread(run.result) == 14


async def test_many_starts_reject_a_connection(client, url):
    async with client:
        with psycopg.connect(url) as db, pytest.raises(InvalidOptionError, match="a single run"):
            await client.start_many(double.with_options(connection=db), [1, 2])


def test_the_commit_of_a_session_counts_in_the_transaction_of_a_test(osp, url):
    engine = create_engine(url.replace("postgresql:", "postgresql+psycopg:"))
    with engine.connect() as outer:
        outer.begin()
        with Session(outer, join_transaction_mode="create_savepoint") as db, db.begin():
            run = double.with_options(connection=db).delay(7)
        assert run.result() == 14
    engine.dispose()


def test_nothing_remains_in_the_database_and_it_can_be_dropped(osp, url):
    name = new_schema()
    with psycopg.connect(url, autocommit=True) as admin:
        admin.execute(f"CREATE DATABASE {name}")
        with psycopg.connect(url, dbname=name) as db:
            double.with_options(connection=db).delay(7)
            assert db.execute("SELECT count(*) FROM pg_largeobject_metadata").fetchone() == (0,)
        admin.execute(f"DROP DATABASE {name}")
    assert len(osp.runs(workflow=double).items) == 1


def test_a_start_fails_if_no_second_connection_is_allowed(osp, url):
    name = new_schema()
    with psycopg.connect(url, autocommit=True) as admin:
        admin.execute(f"CREATE ROLE {name} LOGIN CONNECTION LIMIT 1")
    with psycopg.connect(url, user=name) as db, pytest.raises(EngineError, match="cannot tell whether"):
        double.with_options(connection=db).delay(7)


@pytest.mark.parametrize("app", ["with the app", "without it"])
@pytest.mark.parametrize("world", ["real", "fixture", "fixture on sqlite"])
def test_django_connections(url, world, app):
    program = Path(__file__).with_name("django_program.py")
    subprocess.run([sys.executable, program, url, new_schema(), world, app], check=True, timeout=PATIENCE_S)
