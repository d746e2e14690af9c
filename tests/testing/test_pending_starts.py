"""Under a test client, a start with ``connection=`` waits for its commit, also in the application's own SQLite."""

import sqlite3
from contextlib import asynccontextmanager, closing

import pytest
from fastapi import FastAPI
from fastapi.testclient import TestClient
from sqlalchemy import create_engine, event, text
from sqlalchemy.exc import IntegrityError
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from sqlalchemy.orm import Session, scoped_session, sessionmaker

from osprotocol import Context, connect, task, testing, workflow
from osprotocol.errors import IdempotencyConflictError, InvalidOptionError, UncommittedRunError

sent: list[int] = []


@task(name="pending_starts.receipt")
def receipt(order: int) -> int:
    sent.append(order)
    return order


@pytest.fixture
def engine(tmp_path):
    """With the listeners that SQLAlchemy recommends for savepoints in SQLite."""
    sent.clear()
    engine = create_engine(f"sqlite:///{tmp_path}/shop.db")

    @event.listens_for(engine, "connect")
    def prepare(connection, _):
        connection.isolation_level = None
        connection.execute("PRAGMA foreign_keys = 1")

    event.listen(engine, "begin", lambda connection: connection.exec_driver_sql("BEGIN"))
    yield engine
    engine.dispose()


@pytest.fixture(params=["connection", "session", "scoped session", "session in a test's transaction"])
def db(request, engine):
    with engine.connect() as connection:
        if request.param == "connection":
            yield connection
        elif request.param == "session in a test's transaction":
            connection.begin()
            with Session(connection, join_transaction_mode="create_savepoint") as session:
                yield session
        else:
            scoped = scoped_session(sessionmaker(engine))
            yield scoped if request.param == "scoped session" else scoped()
            scoped.remove()


def start(db, order, **options):
    return receipt.with_options(connection=db, **options).delay(order)


def executed(osp) -> list[int]:
    osp.clock.settle()
    return sorted(sent)


def test_a_run_begins_after_the_commit(osp, db):
    run = start(db, 7)
    with pytest.raises(UncommittedRunError):
        run.result()
    assert (executed(osp), list(osp.runs())) == ([], [])
    db.commit()
    assert run.result() == 7


@pytest.mark.parametrize("end", ["rollback", "close"])
def test_no_run_begins_without_a_commit(osp, db, end):
    start(db, 7)
    getattr(db, end)()
    if end == "rollback":
        db.execute(text("SELECT 1"))
        db.commit()
    assert executed(osp) == []


def test_a_savepoint_takes_only_its_own_starts_with_it(osp, db):
    start(db, 1)
    outer = db.begin_nested()
    with db.begin_nested():
        start(db, 2)
    outer.rollback()
    with db.begin_nested():
        start(db, 3)
        inner = db.begin_nested()
        start(db, 4)
        inner.rollback()
    assert executed(osp) == []
    db.commit()
    assert executed(osp) == [1, 3]


def test_no_run_begins_if_the_commit_fails(osp, engine):
    with Session(engine) as db:
        db.execute(text("CREATE TABLE orders (id INT PRIMARY KEY, of REFERENCES orders DEFERRABLE INITIALLY DEFERRED)"))
        db.execute(text("INSERT INTO orders VALUES (1, 2)"))
        start(db, 7)
        with pytest.raises(IntegrityError):
            db.commit()
    assert executed(osp) == []


def test_a_session_that_only_joins_a_transaction_follows_that(osp, engine):
    with engine.connect() as connection, connection.begin():
        with Session(connection) as db, db.begin():
            start(db, 7)
        assert executed(osp) == []
    assert executed(osp) == [7]


def test_autocommit_starts_at_once(osp):
    engine = create_engine("sqlite://", isolation_level="AUTOCOMMIT")
    with engine.connect() as db:
        assert start(db, 7).status == "completed"
    engine.dispose()


def test_a_key_that_another_input_took_first_is_reported(osp, db, caplog):
    start(db, 7, key="order")
    osp.start(receipt.with_options(key="order"), 8)
    db.commit()
    assert executed(osp) == [8]
    assert "was not started" in caplog.text


def test_a_key_of_an_open_transaction_rejects_another_input(osp, db):
    start(db, 7, key="order")
    with pytest.raises(IdempotencyConflictError):
        start(db, 8, key="order")


def test_a_step_may_start_a_run_in_its_transaction(osp, engine):
    def order() -> None:
        with Session(engine) as db, db.begin():
            start(db, 7)

    @workflow(name="pending_starts.ordering")
    async def ordering(ctx: Context) -> list[int]:
        await ctx.step(order)
        await ctx.sleep(60)
        return await ctx.step(lambda: list(sent))

    assert osp.start(ordering).result() == [7]


def test_a_callback_may_start_a_run_in_its_transaction(osp, engine):
    def follow_up(_) -> None:
        with Session(engine) as db:
            start(db, 2)
            db.rollback()
            start(db, 3)
            db.commit()

    receipt.with_options(on_complete=follow_up).delay(1)
    assert executed(osp) == [1, 3]


@pytest.mark.parametrize("worker", [True, False])
def test_a_route_may_await_the_run_that_it_has_committed(osp, tmp_path, worker):
    @asynccontextmanager
    async def lifespan(app):
        app.state.engine = create_async_engine(f"sqlite+aiosqlite:///{tmp_path}/shop.db")
        async with connect(worker=worker):
            yield
        await app.state.engine.dispose()

    app = FastAPI(lifespan=lifespan)

    @app.post("/")
    async def order():
        async with AsyncSession(app.state.engine) as db, db.begin():
            execution = await receipt.with_options(connection=db).start(7)
        return await execution.result

    with TestClient(app) as web:
        assert web.post("/").json() == 7


async def test_an_async_test_client_tells_the_handle(engine):
    async with testing.connect() as client:
        with Session(engine) as db, db.begin():
            execution = await receipt.with_options(connection=db).start(7)
        await client.clock.settle()
        assert execution.status == "completed"


async def test_a_committed_start_survives_a_crash(engine):
    async with testing.connect(worker=False) as first:
        with Session(engine) as db, db.begin():
            started = await receipt.with_options(connection=db).start(7)
        await first.crash()
        async with testing.connect(beside=first) as second:
            assert await (await second.get(started.id)).result == 7


def test_a_connection_that_production_rejects_is_rejected(osp):
    with closing(sqlite3.connect(":memory:")) as db, pytest.raises(InvalidOptionError, match="must be a psycopg 3"):
        start(db, 7)


def test_the_listeners_are_removed_with_the_client(engine):
    with engine.connect() as db:
        with testing.blocking():
            start(db, 7)
        assert [*db.dispatch.commit, *engine.dialect.dispatch.handle_error] == []
