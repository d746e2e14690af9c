"""A read-only connection to PostgreSQL, and its queries."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any

import psycopg

from osprotocol._foundation.clock import monotonic_s
from osprotocol._lifecycle.state import RequestState, RunState
from osprotocol._postgres.batches import rows_for_each
from osprotocol._postgres.connection import Connection, translated
from osprotocol._postgres.replication import Replication
from osprotocol._postgres.watermark import Watermark
from osprotocol._store.reader import Reader
from osprotocol._store.transaction import run_of_row

_IN_ORDER = ("events_since", "newest_events", "heads_since")
"""The queries that read all events in order. They take the watermark as their last argument."""
_ROWS_AT_ONCE = 1_000
_IDLE_S = 3.0


class PostgresReader(Reader):
    """Runs queries, each against the current state of the database. Used by one thread at a time.

    Args:
        rows_for_display: the database, for errors.
        connect: returns a connection; called for the first query, and again after the connection was lost.
        watermark: of all events.
        replication: of the server.
        check: called before each query; raises if it is already known that the query cannot succeed.
    """

    def __init__(
        self,
        shown: str,
        connect: Callable[[], Connection],
        watermark: Watermark,
        replication: Replication,
        check: Callable[[], None],
    ) -> None:
        self._shown = shown
        self._connect = connect
        self._watermark = watermark
        self._replication = replication
        self._check = check
        self._in_snapshot = self._has_read = self._must_confirm = False
        self._reader: Connection | None = None
        self._as_of: int | None = None
        self._in_use = threading.RLock()
        self.used_at = 0.0
        self._cache: dict[tuple[str, tuple[object, ...]], list[tuple[Any, ...]]] = {}

    def _connected(self) -> Connection:
        if self._reader is None or self._reader.is_lost:
            self._reader = self._connect()
            self._reader.replans = not self._reader.is_pooled
            self.server = self._reader.server
        return self._reader

    def _begun(self) -> Connection:
        """Return the connection, in the transaction of the snapshot if there is one."""
        reader = self._connected()
        if self._in_snapshot and not reader.in_transaction:
            reader.begin_long(is_snapshot=True)
        return reader

    def require_durable(self) -> None:
        assert self._in_snapshot, "the event loop must not wait for a standby"
        self._must_confirm = True

    def rows(self, query: str, arguments: Iterable[object] = ()) -> list[tuple[Any, ...]]:
        """Return the rows of a named query, or of SQL that a list view built."""
        self._check()
        values = tuple(arguments)
        with self._in_use, translated(self._shown):
            self.used_at = monotonic_s()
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
            if self._has_read or self._reader is None or not self._reader.is_lost:
                raise
            return run_query()

    def _query(self, query: str, arguments: tuple[object, ...]) -> list[tuple[Any, ...]]:
        if query in _IN_ORDER:
            if self._as_of is None or not self._has_read:
                # Only a snapshot that is taken after the watermark has all events up to it.
                self._connected().end("ROLLBACK")
                self._cache.clear()
                self._as_of = self._watermark.advance(self._connected())
            arguments = (*arguments, self._as_of)
        rows = self._begun().rows(query, arguments)
        self._has_read = self._in_snapshot
        return rows

    def rows_for_display(self, query: str, arguments: Sequence[object] = ()) -> list[tuple[Any, ...]]:
        """Like `rows`, since PostgreSQL stores no invalid text. Within a snapshot, results are cached."""
        if not self._in_snapshot:
            return self.rows(query, arguments)
        cache_key = query, tuple(arguments)
        if cache_key not in self._cache:
            self._cache[cache_key] = self.rows(query, arguments)
        return self._cache[cache_key]

    def prefetch(self, query: str, arguments: Iterable[tuple[object, ...]]) -> list[tuple[Any, ...]]:
        missing = [one for one in dict.fromkeys(arguments) if (query, one) not in self._cache]
        found = rows_for_each(self, query, missing) if missing else []
        self._cache |= {(query, one): rows for one, rows in zip(missing, found, strict=True)}
        return [row for rows in found for row in rows]

    def each(self, query: str) -> Iterator[tuple[Any, ...]]:
        """Stream the rows of a named query, however many there are; only in `snapshot`."""
        self.rows("SELECT 1")  # replaces a connection that was lost while idle
        with translated(self._shown), self._begun().stream(query, _ROWS_AT_ONCE) as rows:
            yield from rows

    @contextlib.contextmanager
    def snapshot(self) -> Iterator[None]:
        """Run the queries in the block against one snapshot. The first of `_IN_ORDER` moves on to a newer one."""
        self._check()
        with self._in_use, translated(self._shown):
            self._in_snapshot, self._must_confirm, self._as_of = True, False, None
            try:
                yield
            finally:
                self._in_snapshot, self._has_read, self.used_at = False, False, monotonic_s()
                self._cache.clear()
                if self._reader is not None and not self._reader.is_lost:
                    self._reader.end("ROLLBACK")
            if self._must_confirm and self._reader is not None:
                self._replication.confirm(self._reader)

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
