"""A store for tests, and rows for it."""

import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import apsw

from osprotocol._engine.engine import EmbeddedEngine
from osprotocol._foundation.clock import SystemClock
from osprotocol._lifecycle import commands as c
from osprotocol._sqlite.store import SqliteStore
from osprotocol._store.interface import CommitBatch
from osprotocol._store.operations import FunctionOperation
from osprotocol._store.rows import checksum
from osprotocol._store.transaction import Transaction
from tests.lifecycle.situations import Story, start_command
from tests.patience import PATIENCE_S

NOBODY = 65534


class Small(SqliteStore):
    """A store on a disk that has room for so many pages only."""

    pages = 1_000_000

    def _connect(self) -> apsw.Connection:
        connection = super()._connect()
        connection.execute(f"PRAGMA max_page_count = {self.pages}")
        return connection

    def resize(self, pages: int) -> None:
        self.pages = pages
        self.commit_all(lambda transaction: self._checked_connection().execute(f"PRAGMA max_page_count = {pages}"))

    def commit_all(self, *runs: Callable[[Transaction], Any]) -> CommitBatch:
        return commit(self, *runs)


def sqlite_of(engine: EmbeddedEngine) -> SqliteStore:
    """The store of an engine, with what only SQLite's has."""
    store: Any = engine.store
    assert isinstance(store, SqliteStore)
    return store


def open_store(path: Path) -> SqliteStore:
    return SqliteStore(path, SystemClock(), "off")


def commit(store: SqliteStore, *runs: Callable[[Transaction], Any]) -> CommitBatch:
    """Several operations in one transaction."""
    with store.lock:
        return store.commit([FunctionOperation(run) for run in runs])


def starting(run_id: str, input: str = '"x"') -> Callable[[Transaction], Any]:
    """An operation that starts a run."""

    def start(transaction: Transaction) -> Any:
        return transaction.apply(None, start_command(key=transaction.next_run_key(), id=run_id, input=input))

    return start


def recording(key: int, value: str) -> Callable[[Transaction], Any]:
    """An operation that adds a note to a run."""
    return lambda transaction: transaction.apply(key, c.Note("callback.error", value))


def insert_old(connection: apsw.Connection, story: Story) -> None:
    """A run, as a file of an older version holds it: with fewer columns."""
    _insert(connection, "runs", vars(story.state.replace(owner=None, executing=False, ready_at=None)))
    for number, event in enumerate(story.events, 1):
        _insert(connection, "journal", {"id": number, "run": 1, **event._asdict(), "checksum": checksum(1, event)})
    for request in story.requests.values():
        _insert(connection, "requests", request._asdict())


def _insert(connection: apsw.Connection, table: str, fields: dict[str, Any]) -> None:
    known = {row[1] for row in connection.execute(f"PRAGMA table_info({table})")}
    row = {name: value for name, value in fields.items() if name in known}
    marks = ", ".join("?" * len(row))
    connection.execute(f"INSERT INTO {table} ({', '.join(row)}) VALUES ({marks})", tuple(row.values()))


def as_ordinary_user(path: Path) -> str:
    """What opening the database says to a user who is not root."""
    code = (
        "import os, sys, pathlib\n"
        "from osprotocol._sqlite.store import SqliteStore; from osprotocol._foundation.clock import SystemClock\n"
        f"if os.geteuid() == 0: os.setgroups([]); os.setgid({NOBODY}); os.setuid({NOBODY})\n"
        "try: SqliteStore(pathlib.Path(sys.argv[1]), SystemClock()); print('opened')\n"
        "except Exception as error: print(type(error).__name__, error)"
    )
    command = [sys.executable, "-c", code, str(path)]
    ran = subprocess.run(command, capture_output=True, text=True, check=False, timeout=PATIENCE_S)
    return ran.stdout + ran.stderr
