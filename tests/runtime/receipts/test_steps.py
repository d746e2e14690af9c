"""`@step(transaction=...)`: what it accepts, what comes back from a receipt, and what is said of mistakes."""

from dataclasses import dataclass
from datetime import UTC, datetime
from decimal import Decimal

import pytest
from sqlalchemy import NullPool, create_engine, event, text
from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column, scoped_session, sessionmaker

from osprotocol import Retry, connect, current_step, step, testing, workflow
from osprotocol._definition import transactions
from osprotocol._runtime.operations.steps.transactional import check_declared_transactions
from osprotocol.errors import InvalidOptionError
from tests.runtime.receipts.errors import error_of
from tests.runtime.receipts.stories import fail, one_step, run


class Base(DeclarativeBase):
    pass


class Entry(Base):
    __tablename__ = "entries"
    id: Mapped[int] = mapped_column(primary_key=True)


@dataclass
class Booking:
    amount: Decimal
    at: datetime
    scan: str
    parts: tuple[int, ...]


@pytest.fixture(autouse=True)
def _no_other_steps(monkeypatch):
    monkeypatch.setattr(transactions, "source_by_step", {})


@pytest.fixture
def engine(tmp_path):
    engine = create_engine(f"sqlite:///{tmp_path}/app.db", poolclass=NullPool)
    Base.metadata.create_all(engine)
    return engine


def rows(engine, table="entries"):
    with engine.connect() as connection:
        return connection.scalar(text(f"SELECT count(*) FROM {table}"))


def add_entry() -> None:
    current_step().transaction.add(Entry())


@pytest.mark.parametrize(
    "factory_of",
    [sessionmaker, lambda engine: scoped_session(sessionmaker(engine)), lambda e: lambda: Session(e)],
    ids=["maker", "scoped", "function"],
)
async def test_objects_that_are_only_added_are_committed(engine, factory_of):
    await run(step(transaction=factory_of(engine))(add_entry))
    assert rows(engine) == 1


async def test_a_result_comes_back_from_its_receipt_as_it_was(engine):
    booking = Booking(Decimal("1.10"), datetime(2026, 1, 1, tzinfo=UTC), "\x00é" * 40_000, (1, 2))

    @step(transaction=sessionmaker(engine), retry=1)
    def book() -> Booking:
        event.listen(current_step().transaction, "after_commit", fail)
        return booking

    @workflow(name="booking.compared")
    async def flow(ctx):
        return await ctx.step(book) == booking

    async with testing.connect():
        assert await (await flow.start()).result


async def test_two_tests_with_the_same_run_ids_both_write(engine):
    for _ in range(2):
        await run(step(transaction=sessionmaker(engine))(add_entry))
    assert rows(engine) == 2


async def test_a_run_that_is_cancelled_between_tries_keeps_its_receipt_for_a_retry(engine):
    @step(transaction=sessionmaker(engine), retry=Retry(attempts=1, delay_ms=60_000))
    def book() -> None:
        add_entry()
        event.listen(current_step().transaction, "after_commit", fail)

    async with testing.connect(autojump=False):
        execution = await one_step(book).start()
        async for one in execution.events():
            if one.type == "step.retrying":
                await execution.cancel()
        await (await execution.retry()).result
    assert rows(engine) == 1


@pytest.mark.slow
async def test_verify_finds_a_transactional_step_safe_to_repeat(engine):
    def reset():
        with engine.begin() as connection:
            connection.execute(text("DELETE FROM entries"))

    verifier = testing.Verifier(reset=reset, probe=lambda: rows(engine))
    await verifier.verify(one_step(step(transaction=sessionmaker(engine))(add_entry)))
    assert rows(engine) == 1


@pytest.mark.slow
async def test_a_stand_in_opens_no_transaction():
    book = step(transaction=sessionmaker())(add_entry)
    assert await testing.Verifier(stand_ins={book: lambda: None}).verify(one_step(book)) is None


async def test_a_commit_inside_names_the_step_and_flush(engine):
    book = step(transaction=sessionmaker(engine), name="book")(lambda: current_step().transaction.commit())
    assert "step 'book': it must not commit" in await error_of(book)


async def test_a_commit_of_the_connection_leaves_no_rows_and_no_open_transaction(engine):
    def book() -> None:
        connection = current_step().transaction.connection()
        connection.execute(text("INSERT INTO entries DEFAULT VALUES"))
        connection.commit()

    pooled = create_engine(engine.url)
    assert "must not commit" in await error_of(step(transaction=sessionmaker(pooled))(book))
    assert rows(pooled) == rows(pooled, "osp_receipts") == 0
    pooled.dispose()


async def test_a_commit_of_the_async_connection_leaves_no_rows(engine):
    async def book() -> None:
        connection = await current_step().transaction.connection()
        await connection.execute(text("INSERT INTO entries DEFAULT VALUES"))
        await connection.commit()

    sessions = async_sessionmaker(
        create_async_engine(engine.url.set(drivername="sqlite+aiosqlite"), poolclass=NullPool)
    )
    assert "must not commit" in await error_of(step(transaction=sessions)(book))
    assert rows(engine) == 0


async def test_rows_after_a_rollback_inside_are_not_committed(engine):
    def book() -> None:
        current_step().transaction.rollback()
        add_entry()

    assert "must not roll back" in await error_of(step(transaction=sessionmaker(engine))(book))
    assert rows(engine) == 0


async def test_an_engine_without_transactions_is_rejected_before_the_function(engine):
    sessions = sessionmaker(create_engine(engine.url, connect_args={"isolation_level": None}, poolclass=NullPool))
    assert "without AUTOCOMMIT" in await error_of(step(transaction=sessions)(add_entry))
    assert rows(engine) == 0


async def test_an_engine_that_begins_its_transactions_itself_is_accepted(engine):
    event.listen(engine, "connect", lambda driver, _: setattr(driver, "isolation_level", None))
    event.listen(engine, "begin", lambda connection: connection.exec_driver_sql("BEGIN IMMEDIATE"))
    await run(step(transaction=sessionmaker(engine))(add_entry))
    assert rows(engine) == 1


async def test_a_step_without_a_transaction_says_how_to_get_one():
    assert "@step(transaction=...)" in await error_of(add_entry)


def get_db():
    yield


async def asynchronous(): ...


@pytest.mark.parametrize(
    ("function", "options", "words"),
    [
        (add_entry, {"transaction": create_engine("sqlite://")}, "an object of Engine.*sessionmaker"),
        (add_entry, {"transaction": Session()}, "an object of Session.*sessionmaker"),
        (add_entry, {"transaction": get_db}, "the function get_db, not a session factory"),
        (add_entry, {"transaction": True}, "alias of a Django database"),
        (add_entry, {"transaction": "postgresql://app:secret@db/app"}, "is a URL; pass"),
        (add_entry, {"transaction": async_sessionmaker()}, "a 'def' step needs sessionmaker"),
        (asynchronous, {"transaction": sessionmaker()}, "needs async_sessionmaker"),
        (asynchronous, {"transaction": "default"}, "no transactions in async code"),
        (add_entry, {"transaction": sessionmaker(), "process": True}, "combined with process=True"),
        (add_entry, {"transaction": sessionmaker(), "at_most_once": True}, "combined with at_most_once=True"),
    ],
)
def test_a_wrong_transaction_is_an_error_at_the_definition(function, options, words):
    with pytest.raises(InvalidOptionError, match=words):
        step(**options)(function)


@pytest.mark.parametrize(
    ("source", "words"),
    [
        (sessionmaker(), "without an engine"),
        (lambda: 7, "makes objects of int"),
        ("default", "Django is not set up"),
        (sessionmaker(create_engine("sqlite://", isolation_level="AUTOCOMMIT")), "without AUTOCOMMIT"),
        (
            sessionmaker(create_engine("sqlite://").execution_options(isolation_level="AUTOCOMMIT")),
            "without AUTOCOMMIT",
        ),
        (sessionmaker(create_engine("postgresql+psycopg://", isolation_level="AUTOCOMMIT")), "without AUTOCOMMIT"),
    ],
)
def test_what_the_definition_cannot_know_is_an_error_when_osp_starts(source, words):
    step(transaction=source)(add_entry)
    with pytest.raises(InvalidOptionError, match=words):
        check_declared_transactions()


async def test_the_file_of_the_runs_is_an_error_when_osp_starts(tmp_path):
    path = tmp_path / "my runs.db"
    step(transaction=sessionmaker(create_engine(f"sqlite:///{path}")))(add_entry)
    async with connect(path, worker=False):
        with pytest.raises(InvalidOptionError, match="give the runs a file of their own"):
            check_declared_transactions()


def test_the_check_at_the_start_creates_no_database(tmp_path):
    step(transaction=sessionmaker(create_engine(f"sqlite:///{tmp_path}/app.db")))(add_entry)
    check_declared_transactions()
    assert not (tmp_path / "app.db").exists()
