"""Services for tests, people who act, commits that fail, and a log that somebody tampers with."""

import copy
import logging
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager
from datetime import datetime, timedelta
from pathlib import Path

import apsw

from osprotocol._engine.engine import EmbeddedEngine
from osprotocol._foundation.clock import Clock, to_datetime
from osprotocol._services.audit_log import verify_chain
from osprotocol._services.services import Services
from osprotocol._sqlite.backend import SqliteBackend
from osprotocol._sqlite.database import open_reader
from osprotocol._sqlite.reader import SqliteReader
from osprotocol._store.database import Database
from osprotocol.client import Client
from osprotocol.engine import Acting, acting
from osprotocol.testing import VirtualClock
from tests.store.stores import sqlite_of

DAY = timedelta(days=1)


class EngineServices(Services):
    """Services with their engine, for tests that look at its store or make it fail."""

    def __init__(self, engine: EmbeddedEngine) -> None:
        super().__init__(engine.database)
        self.engine = engine


def services_of(client: Client) -> EngineServices:
    """The services of a client's database."""
    return EngineServices(engine_of(client))


async def open_services(path: Path, *, clock: Clock | None = None) -> EngineServices:
    """The services in a file, which is closed with them."""
    engine = EmbeddedEngine(path, backend=SqliteBackend(), clock=clock)
    try:
        await engine.begin(worker=False, log_level=logging.INFO)
    except BaseException:
        await engine.close()
        raise
    return EngineServices(engine)


def verify_audit(path: Path, head: tuple[int, str] | None = None) -> int | None:
    """As `AuditLog.verify`, on a connection of its own."""
    reading = SqliteReader(path, open_reader(path))
    try:
        with reading.snapshot():
            return verify_chain(reading, head)
    finally:
        reading.connection.close()


@asynccontextmanager
async def opened(path: Path, clock: Clock | None = None) -> AsyncIterator[EngineServices]:
    """Services in a file, with a clock that stands still."""
    services = await open_services(path / "books.db", clock=clock or VirtualClock())
    try:
        yield services
    finally:
        await services.engine.close()


def ahead(services: Services, by: timedelta = DAY) -> datetime:
    """An instant after now."""
    return to_datetime(services.clock.now()) + by


def without_jitter(database: Database) -> Database:
    """A copy whose random numbers are 0, so that retries come at known times."""
    made = copy.copy(database)
    made.ids = copy.copy(database.ids)
    made.ids.fraction = lambda: 0.0  # type: ignore[method-assign]
    return made


def engine_of(client: Client) -> EmbeddedEngine:
    """The embedded engine under a client."""
    engine = client._engine
    assert isinstance(engine, EmbeddedEngine)
    return engine


@contextmanager
def signed_in(person: str = "ann", via: str = "session", key: str | None = None) -> Iterator[None]:
    """As a server does what a person asks for."""
    before = acting.set(Acting(person, via, key, "digest"))
    try:
        yield
    finally:
        acting.reset(before)


def refuse_next_commit(engine: EmbeddedEngine) -> None:
    """SQLite rolls the next commit back and reports an error, once."""
    connection = sqlite_of(engine)._checked_connection()

    def refuse() -> bool:
        connection.set_commit_hook(None)
        return True

    connection.set_commit_hook(refuse)


def hide_next_commit(engine: EmbeddedEngine) -> None:
    """The next commit happens, and SQLite reports an error all the same."""
    connection = sqlite_of(engine)._checked_connection()

    def deny(_connection: apsw.Connection, _name: str, _pages: int) -> int:
        connection.set_wal_hook(None)
        return apsw.SQLITE_IOERR

    connection.set_wal_hook(deny)


@contextmanager
def tampering(path: Path) -> Iterator[apsw.Connection]:
    """Somebody who can write the file, and removes the triggers first."""
    connection = apsw.Connection(str(path))
    triggers = connection.execute("SELECT name, sql FROM sqlite_schema WHERE type = 'trigger'").fetchall()
    for name, _ in triggers:
        connection.execute(f"DROP TRIGGER {name}")
    yield connection
    for _, sql in triggers:
        connection.execute(str(sql))
    connection.close()
