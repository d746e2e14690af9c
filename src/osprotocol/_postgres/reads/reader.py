"""A read-only connection to PostgreSQL, and its queries."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any

import psycopg

from osprotocol._foundation.clock import monotonic_s
from osprotocol._lifecycle.state import RequestState, RunState
from osprotocol._postgres.connections.connection import Connection, translated
from osprotocol._postgres.connections.replication import Replication
from osprotocol._postgres.reads.batches import rows_by_need
from osprotocol._postgres.reads.watermark import Watermark
from osprotocol._store.reader import Need, Reader, Unfetched
from osprotocol._store.rows import run_of_row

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
        self._in_snapshot = self._has_read = False
        self._reader: Connection | None = None
        self._as_of: int | None = None
        self._in_use = threading.RLock()
        self.used_at = 0.0
        self._cache: dict[Need, list[tuple[Any, ...]]] = {}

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
        self.must_confirm = True

    def rows(self, query: str, arguments: Iterable[object] = ()) -> list[tuple[Any, ...]]:
        """Return the rows of a named query, or of SQL that a list view built."""
        need = query, tuple(arguments)
        if need in self._cache or not _can_match(need):
            return list(self._cache.get(need, ()))
        if self.is_shared:
            raise Unfetched() if query in _IN_ORDER else Unfetched(need)
        return self._send([need])[0]

    def _send(self, needs: list[Need]) -> list[list[tuple[Any, ...]]]:
        """Run queries, and run them once more if the connection turns out to have been lost while idle."""
        self._check()
        with self._in_use, translated(self._shown):
            self.used_at = monotonic_s()
            try:
                return self._query(needs)
            except psycopg.OperationalError:
                if self._has_read or self._reader is None or not self._reader.is_lost:
                    raise
                return self._query(needs)

    def _query(self, needs: list[Need]) -> list[list[tuple[Any, ...]]]:
        if any(query in _IN_ORDER for query, _ in needs):
            if self._as_of is None or not self._has_read:
                # Only a snapshot that is taken after the watermark has all events up to it.
                self._connected().end_snapshot()
                self._cache.clear()
                self._as_of = self._watermark.advance(self._connected())
            needs = [(query, (*given, self._as_of) if query in _IN_ORDER else given) for query, given in needs]
        found = self._begun().rows_of_all(needs)
        self._has_read = self._in_snapshot
        return found

    def rows_for_display(self, query: str, arguments: Sequence[object] = ()) -> list[tuple[Any, ...]]:
        """Like `rows`, since PostgreSQL stores no invalid text. Within a snapshot, results are cached."""
        rows = self.rows(query, arguments)
        if self._in_snapshot:
            self._cache[query, tuple(arguments)] = rows
        return rows

    def fetch(self, needs: Iterable[Need]) -> None:
        if self._in_snapshot and (missing := [one for one in needs if one not in self._cache and _can_match(one)]):
            if self.is_shared:
                raise Unfetched(*missing)
            self._cache |= rows_by_need(self._send, missing)

    def prefetch(self, query: str, arguments: Iterable[tuple[object, ...]]) -> list[tuple[Any, ...]]:
        needs = [(query, one) for one in dict.fromkeys(arguments)]
        self.fetch(needs)
        return [row for need in needs for row in self._cache.get(need, ())]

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
            self._in_snapshot, self.must_confirm, self._as_of = True, False, None
            try:
                yield
            finally:
                self._in_snapshot, self._has_read, self.used_at = False, False, monotonic_s()
                self._cache.clear()
                if self._reader is not None:
                    self._reader.end_snapshot()
            if self.must_confirm and self._reader is not None:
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


def _can_match(need: Need) -> bool:
    """Return False if an argument is a text that no row can contain."""
    _, arguments = need
    try:
        return not any(isinstance(argument, str) and b"\0" in argument.encode() for argument in arguments)
    except UnicodeEncodeError:
        return False


def with_requests(
    connection: Connection, runs: Iterable[tuple[Any, ...]], rows: list[tuple[Any, ...]] | None = None
) -> dict[int, RunState]:
    """Return rows of ``runs`` as states, with their open requests. `rows` has those, if they are read already."""
    states = {state.key: state for state in map(run_of_row, runs)}
    requests: dict[int, list[RequestState]] = {key: [] for key, state in states.items() if state.open_requests}
    if rows is None:
        rows = connection.rows("requests_of_runs", (list(requests),)) if requests else []
    for request in map(RequestState._make, rows):
        if request.run in requests:
            requests[request.run].append(request)
    return states | {key: states[key].but(requests=tuple(found)) for key, found in requests.items()}
