"""`SqliteReader`: the `Reader` (`_store/reader.py`) on a read-only SQLite connection.

`_sqlite/store.py` has one reader for the event loop, and opens more for the threads of the reader pool. SQLite's errors
are raised as `StoreError`. Each read holds the process's read lock (`FileLocks.reading` in `locks.py`), because a
process can lose SQLite's own locks without noticing.
"""

import contextlib
from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path
from typing import Any

import apsw
lazy from apsw.ext import query_info

from osprotocol._lifecycle.state import RequestState, RunState
from osprotocol._sqlite.database import translate_errors
from osprotocol._sqlite.locks import FileLocks
from osprotocol._sqlite.queries import QUERIES
from osprotocol._store.reader import Reader
from osprotocol._store.rows import run_of_row
from osprotocol.errors import CorruptDatabaseError


class SqliteReader(Reader):
    """Runs queries on one connection. Only one thread may use it at a time.

    Each query sees the latest commit, unless it is inside `snapshot`.

    Args:
        path: the database file, for error messages.
        reader: the connection.
        locks: this process's locks on the file; None if no other process uses it.
        check: called before each query; raises if it is already known that the query cannot succeed.
    """

    def __init__(
        self,
        path: Path,
        reader: apsw.Connection,
        locks: FileLocks | None = None,
        check: Callable[[], None] = lambda: None,
    ) -> None:
        self.path = path
        self.connection = reader
        self._read_lock = contextlib.nullcontext if locks is None else locks.reading
        self._check = check

    @contextlib.contextmanager
    def reading(self) -> Iterator[apsw.Connection]:
        """Yield the connection, with the read lock held and SQLite's errors translated."""
        self._check()
        with translate_errors(self.path), self._read_lock():
            yield self.connection

    @contextlib.contextmanager
    def snapshot(self) -> Iterator[None]:
        with self.reading() as connection:
            connection.execute("BEGIN")
            try:
                yield
            finally:
                if connection.in_transaction:  # SQLite rolls back by itself after some errors
                    connection.execute("ROLLBACK")

    def rows(self, query: str, arguments: Iterable[Any] = ()) -> list[tuple[Any, ...]]:
        """Return the rows of a query. `query` is a name in `QUERIES`, or else SQL that a list view has built."""
        self._check()
        with translate_errors(self.path), self._read_lock():  # `reading`, inlined to save six calls
            try:
                return self.connection.execute(QUERIES.get(query, query), tuple(arguments)).fetchall()
            except UnicodeEncodeError:
                return []  # no row can contain a lone surrogate

    def iter_rows(self, query: str) -> Iterator[tuple[Any, ...]]:
        with self.reading() as connection:
            yield from connection.execute(QUERIES[query])

    def rows_for_display(self, query: str, arguments: Sequence[Any] = ()) -> list[tuple[Any, ...]]:
        """Return the same as `rows`, but replace invalid UTF-8, so that the rest stays readable."""
        try:
            return self.rows(query, arguments)
        except CorruptDatabaseError as error:
            if not isinstance(error.__cause__, UnicodeDecodeError):
                raise
        # Run the query again with each text column cast to bytes, and decode those leniently.
        sql = QUERIES.get(query, query)
        with self.reading() as connection:
            names = [f"c{number}" for number, _ in enumerate(query_info(connection, sql).description)]
            raw = ", ".join(f"iif(typeof({name}) = 'text', CAST({name} AS BLOB), {name})" for name in names)
            # Only names generated here are interpolated into one of our own queries.
            rows = connection.execute(f"WITH found ({', '.join(names)}) AS ({sql}) SELECT {raw} FROM found", arguments)  # noqa: S608
            return [
                tuple(cell.decode("utf-8", "replace") if isinstance(cell, bytes) else cell for cell in row)
                for row in rows
            ]


def load_run(connection: apsw.Connection, key: int) -> RunState | None:
    """Return the run with the given key, including its open requests; None if there is no such run.

    This is for the store's own connection. It takes no lock and translates no errors.
    """
    row = connection.execute(QUERIES["load_run"], (key,)).fetchone()
    state = None if row is None else run_of_row(row)
    if state is None or not state.open_requests:
        return state
    # `open_requests` on the state is only a count. None means that no closed request is wanted in addition.
    rows = connection.execute(QUERIES["open_requests"], (state.key, None))
    return state.replace(requests=tuple(map(RequestState._make, rows)))
