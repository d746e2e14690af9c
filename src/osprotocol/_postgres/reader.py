"""A read-only connection to PostgreSQL, and its queries."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any

import psycopg

from osprotocol._clock import monotonic_s
from osprotocol._lifecycle.state import REQUEST_COLUMNS, RequestState, RunState
from osprotocol._postgres.connection import Connection, translated
from osprotocol._postgres.watermark import Watermark
from osprotocol._store.reader import Reader
from osprotocol._store.transaction import RUN_KEY, RUN_OPEN_REQUESTS, run_of_row

_IN_ORDER = ("events_since", "newest_events", "heads_since")
"""The queries that read all events in order. They take the watermark as their last argument."""
_ROWS_AT_ONCE = 1_000
_IDLE_S = 3.0
_RUN = REQUEST_COLUMNS.index("run")


class PostgresReader(Reader):
    """Runs queries, each against the current state of the database. Used by one thread at a time.

    Args:
        rows_for_display: the database, for errors.
        connect: returns a connection; called for the first query, and again after the connection was lost.
        watermark: of all events.
        check: called before each query; raises if it is already known that the query cannot succeed.
    """

    def __init__(
        self, shown: str, connect: Callable[[], Connection], watermark: Watermark, check: Callable[[], None]
    ) -> None:
        self._shown = shown
        self._connect = connect
        self._watermark = watermark
        self._check = check
        self._reader: Connection | None = None
        self._as_of: int | None = None
        self._in_use = threading.RLock()
        self.used_at = 0.0
        self._cache: dict[tuple[str, tuple[object, ...]], list[tuple[Any, ...]]] = {}

    def _connected(self) -> Connection:
        if self._reader is None or self._reader.is_lost:
            self._reader = self._connect()
        return self._reader

    def rows(self, query: str, arguments: Iterable[object] = ()) -> list[tuple[Any, ...]]:
        """Return the rows of a named query, or of SQL that a list view built."""
        self._check()
        values = tuple(arguments)
        with translated(self._shown):
            try:
                return self._retry_if_lost(lambda: self._query(query, values))
            except (UnicodeEncodeError, psycopg.DataError):
                if any(isinstance(one, str) and not _can_be_stored(one) for one in values):
                    return []  # no row can contain it
                raise

    def _retry_if_lost(self, run_query: Callable[[], list[tuple[Any, ...]]]) -> list[tuple[Any, ...]]:
        """Run a query, and run it once more if the connection turns out to have been lost while idle."""
        try:
            return run_query()
        except psycopg.OperationalError:
            if self._as_of is not None or self._reader is None or not self._reader.is_lost:
                raise
            return run_query()

    def _query(self, query: str, arguments: tuple[object, ...]) -> list[tuple[Any, ...]]:
        reader = self._connected()
        if query in _IN_ORDER:
            arguments = (*arguments, self._watermark.advance(reader) if self._as_of is None else self._as_of)
        return reader.rows(query, arguments)

    def rows_for_display(self, query: str, arguments: Sequence[object] = ()) -> list[tuple[Any, ...]]:
        """Like `rows`, since PostgreSQL stores no invalid text. Within a snapshot, results are cached."""
        if self._as_of is None:
            return self.rows(query, arguments)
        cache_key = query, tuple(arguments)
        if cache_key not in self._cache:
            self._cache[cache_key] = self.rows(query, arguments)
        return self._cache[cache_key]

    def prepare(self, runs: Sequence[tuple[Any, ...]]) -> None:
        requests: dict[int, list[tuple[Any, ...]]] = {row[RUN_KEY]: [] for row in runs if row[RUN_OPEN_REQUESTS]}
        for request in self.rows("requests_of_runs", (list(requests),)) if requests else ():
            requests[request[_RUN]].append(request)
        self._cache |= {("open_requests", (run, None)): rows for run, rows in requests.items()}

    def each(self, query: str) -> Iterator[tuple[Any, ...]]:
        """Stream the rows of a named query, however many there are; only in `snapshot`."""
        self._check()
        with translated(self._shown), self._connected().stream(query, _ROWS_AT_ONCE) as rows:
            yield from rows

    @contextlib.contextmanager
    def snapshot(self) -> Iterator[None]:
        self._check()
        with self._in_use, translated(self._shown):
            # Read before the snapshot is taken, which then has all events up to the watermark.
            [(self._as_of,)] = self._retry_if_lost(lambda: [(self._watermark.advance(self._connected()),)])
            reader = self._connected()
            try:
                reader.begin_long(is_snapshot=True)
                yield
            finally:
                self._as_of, self.used_at = None, monotonic_s()
                self._cache.clear()
                if not reader.is_lost:
                    reader.end("ROLLBACK")

    def release_if_idle(self) -> None:
        """Close the connection if it has been idle for a while; the next query opens another. Safe from any thread."""
        if monotonic_s() - self.used_at > _IDLE_S and self._in_use.acquire(blocking=False):
            try:
                self.release()
            finally:
                self._in_use.release()

    def release(self) -> None:
        """Close the connection."""
        if self._reader is not None:
            self._reader.close()


def _can_be_stored(text: str) -> bool:
    try:
        return b"\0" not in text.encode()
    except UnicodeEncodeError:
        return False


def with_requests(connection: Connection, runs: Iterable[tuple[Any, ...]]) -> dict[int, RunState]:
    """Return rows of ``runs`` as states, with their open requests."""
    states = {state.key: state for state in map(run_of_row, runs)}
    with_open_requests = [key for key, state in states.items() if state.open_requests]
    requests: dict[int, list[RequestState]] = {}
    for request in map(
        RequestState._make, connection.rows("requests_of_runs", (with_open_requests,)) if with_open_requests else ()
    ):
        requests.setdefault(request.run, []).append(request)
    return states | {key: states[key].but(requests=tuple(found)) for key, found in requests.items()}
