"""A read-only connection to SQLite, and its queries."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path
from typing import Any

import apsw

from osprotocol._lifecycle.state import RequestState, RunState
from osprotocol._sqlite.database import translated
from osprotocol._sqlite.locks import FileLocks
from osprotocol._sqlite.queries import QUERIES
from osprotocol._store.reader import Reader
from osprotocol._store.rows import run_of_row
from osprotocol.errors import CorruptDatabaseError


class SqliteReader(Reader):
    """Runs queries, each against the current state of the database. Used by one thread at a time.

    Args:
        path: the file, for errors.
        reader: the connection.
        locks: of this process on the file; None if no other process uses it.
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
        self.reader = reader
        self._reads = contextlib.nullcontext if locks is None else locks.reading
        self._check = check

    @contextlib.contextmanager
    def reading(self) -> Iterator[apsw.Connection]:
        """Yield the connection, and keep what it reads from being overwritten meanwhile."""
        self._check()
        with translated(self.path), self._reads():
            yield self.reader

    @contextlib.contextmanager
    def snapshot(self) -> Iterator[None]:
        with self.reading() as reader:
            reader.execute("BEGIN")
            try:
                yield
            finally:
                if reader.in_transaction:  # some errors end it
                    reader.execute("ROLLBACK")

    def rows(self, query: str, arguments: Iterable[object] = ()) -> list[tuple[Any, ...]]:
        """Return the rows of a named query, or of SQL that a list view built."""
        self._check()
        with translated(self.path), self._reads():  # as `reading`, in six fewer calls
            try:
                return self.reader.execute(QUERIES.get(query, query), tuple(arguments)).fetchall()
            except UnicodeEncodeError:
                return []  # no row can contain a lone surrogate

    def each(self, query: str) -> Iterator[tuple[Any, ...]]:
        with self.reading() as reader:
            yield from reader.execute(QUERIES[query])

    def rows_for_display(self, query: str, arguments: Sequence[object] = ()) -> list[tuple[Any, ...]]:
        """Like `rows`, for display: invalid text gets replacement characters, so that the rest stays readable."""
        try:
            return self.rows(query, arguments)
        except CorruptDatabaseError as error:
            if not isinstance(error.__cause__, UnicodeDecodeError):
                raise
        sql = QUERIES.get(query, query)
        with self.reading() as reader:
            from apsw.ext import query_info  # slow to import, and only needed for damaged text

            names = [f"c{number}" for number, _ in enumerate(query_info(reader, sql).description)]
            raw = ", ".join(f"iif(typeof({name}) = 'text', CAST({name} AS BLOB), {name})" for name in names)
            # Only names generated here are interpolated into one of our own queries.
            found = reader.execute(f"WITH found ({', '.join(names)}) AS ({sql}) SELECT {raw} FROM found", arguments)  # noqa: S608
            return [
                tuple(one.decode("utf-8", "replace") if isinstance(one, bytes) else one for one in row) for row in found
            ]


def load_run(connection: apsw.Connection, key: int) -> RunState | None:
    """Return the run with that key, with its open requests."""
    row = connection.execute(QUERIES["load_run"], (key,)).fetchone()
    state = None if row is None else run_of_row(row)
    if state is None or not state.open_requests:
        return state
    rows = connection.execute(QUERIES["open_requests"], (state.key, None))
    return state.but(requests=tuple(map(RequestState._make, rows)))
