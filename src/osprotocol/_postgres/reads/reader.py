"""Runs the engine's read-only queries on a PostgreSQL connection of their own.

`PostgresReader` implements `Reader` (`_store/reader.py`), which describes the overridden methods. Outside a `snapshot`
block, each query sees the latest commits. Inside one, the queries share a ``REPEATABLE READ`` transaction, and their
rows can be fetched ahead and cached. The connection is opened on demand, and the store closes it when it is idle.

A `Need` is the name of a query with its arguments. The *watermark* (`watermark.py`) is the event id below which no open
transaction can still commit an event. `Reader.read_together` sets `is_shared` while it collects several reads for one
round trip. A query then raises `Unfetched` with its needs instead of being sent, or without any if it cannot join.
"""

import contextlib
import threading
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any

import psycopg

from osprotocol._foundation.clock import monotonic_s
from osprotocol._lifecycle.state import RequestState, RunState
from osprotocol._postgres.connections.connection import Connection, translating_errors
from osprotocol._postgres.connections.replication import Replication
from osprotocol._postgres.reads.batches import rows_by_need
from osprotocol._postgres.reads.watermark import Watermark
from osprotocol._store.reader import Need, Reader, Unfetched
from osprotocol._store.rows import run_of_row

_WATERMARK_QUERIES = ("events_since", "newest_events", "heads_since")
"""The queries that read the events of all runs in the order of their ids.

The watermark is appended to their arguments, so that they stop before any id that an open transaction may still commit.
"""
_STREAM_BATCH_ROWS = 1_000
"""How many rows a streamed query fetches in each round trip."""
_IDLE_S = 3.0
"""How long a connection must be unused before `release_if_idle` closes it."""


class PostgresReader(Reader):
    """Runs read-only queries on one connection, for one thread at a time.

    Args:
        display_url: the database's URL without the password, for error messages.
        connect: opens a connection. It is called for the first query, and again after the connection was closed or
            lost.
        watermark: the event id up to which the commits of all processes are visible.
        replication: waits for the synchronous standby after `require_durable`.
        check_usable: called before each query. It raises if the query cannot succeed, as when the store is closed.

    Attributes:
        used_at: when the reader was last used, on the monotonic clock.
    """

    def __init__(
        self,
        display_url: str,
        connect: Callable[[], Connection],
        watermark: Watermark,
        replication: Replication,
        check_usable: Callable[[], None],
    ) -> None:
        self._display_url = display_url
        self._connect = connect
        self._watermark = watermark
        self._replication = replication
        self._check_usable = check_usable
        # `_has_read` says that the current snapshot block has already run a query.
        self._in_snapshot = self._has_read = False
        self._connection: Connection | None = None
        # The watermark for the `_WATERMARK_QUERIES` of the current snapshot.
        self._snapshot_watermark: int | None = None
        self._in_use = threading.RLock()  # keeps `release_if_idle`, on another thread, from closing the connection
        self.used_at = 0.0
        self._cache: dict[Need, list[tuple[Any, ...]]] = {}  # rows of the current snapshot

    def _ensure_connected(self) -> Connection:
        """Return the connection, opening one if there is none or it was lost."""
        if self._connection is None or self._connection.is_lost:
            self._connection = self._connect()
            # Discard cached plans when tables grow. Behind a pooler, no plans are cached.
            self._connection.replans = not self._connection.is_pooled
            self.server = self._connection.server
        return self._connection

    def _ensure_snapshot(self) -> Connection:
        """Return the connection, after beginning the snapshot's transaction if inside a `snapshot` block."""
        connection = self._ensure_connected()
        if self._in_snapshot and not connection.in_transaction:
            connection.begin_long(is_snapshot=True)
        return connection

    def require_durable(self) -> None:
        """Make the end of the `snapshot` block wait until the synchronous standby has what the block has read."""
        assert self._in_snapshot, "the event loop must not wait for a standby"
        self.needs_standby_wait = True

    def rows(self, query: str, arguments: Iterable[object] = ()) -> list[tuple[Any, ...]]:
        """Return the rows of a named query, or of SQL that a list view built."""
        need = query, tuple(arguments)
        if need in self._cache or not _can_match(need):
            return list(self._cache.get(need, ()))
        # `Reader.read_together` is collecting reads for a shared round trip. One that needs the watermark cannot join
        # it.
        if self.is_shared:
            raise Unfetched() if query in _WATERMARK_QUERIES else Unfetched(need)
        return self._send([need])[0]

    def _send(self, needs: list[Need]) -> list[list[tuple[Any, ...]]]:
        """Run queries in one round trip, and once more if the connection turns out to have been lost while idle.

        They are not repeated in the middle of a snapshot, because a new connection would see a different one.
        """
        self._check_usable()
        with self._in_use, translating_errors(self._display_url):
            self.used_at = monotonic_s()
            try:
                return self._query(needs)
            except psycopg.OperationalError:
                was_lost = self._connection is not None and self._connection.is_lost
                if self._has_read or not was_lost:
                    raise
                return self._query(needs)

    def _query(self, needs: list[Need]) -> list[list[tuple[Any, ...]]]:
        """Return the rows of each query. Those in `_WATERMARK_QUERIES` get the watermark as their last argument."""
        if any(query in _WATERMARK_QUERIES for query, _ in needs):
            # The watermark is read once in a snapshot block, and for each query outside one, where `_has_read` is
            # False.
            if self._snapshot_watermark is None or not self._has_read:
                # Only a snapshot that is taken after the watermark was read is sure to have all events up to it.
                self._ensure_connected().end_snapshot()
                self._cache.clear()
                self._snapshot_watermark = self._watermark.advance(self._ensure_connected())
            needs = [
                (query, (*arguments, self._snapshot_watermark) if query in _WATERMARK_QUERIES else arguments)
                for query, arguments in needs
            ]
        results = self._ensure_snapshot().rows_of_all(needs)
        self._has_read = self._in_snapshot
        return results

    def rows_for_display(self, query: str, arguments: Sequence[object] = ()) -> list[tuple[Any, ...]]:
        """Return `rows`, and cache them within a snapshot. PostgreSQL stores no invalid text that would need repair."""
        rows = self.rows(query, arguments)
        if self._in_snapshot:
            self._cache[query, tuple(arguments)] = rows
        return rows

    def fetch(self, needs: Iterable[Need]) -> None:
        """Run the uncached reads in one round trip and cache their rows. Outside a snapshot, do nothing."""
        if self._in_snapshot and (missing := [need for need in needs if need not in self._cache and _can_match(need)]):
            if self.is_shared:
                raise Unfetched(*missing)
            self._cache |= rows_by_need(self._send, missing)

    def prefetch(self, query: str, arguments: Iterable[tuple[object, ...]]) -> list[tuple[Any, ...]]:
        needs = [(query, query_arguments) for query_arguments in dict.fromkeys(arguments)]
        self.fetch(needs)
        return [row for need in needs for row in self._cache.get(need, ())]

    def iter_rows(self, query: str) -> Iterator[tuple[Any, ...]]:
        """Stream the rows of a named query through a server-side cursor. This works only inside `snapshot`."""
        self.rows("SELECT 1")  # This replaces the connection if it was lost while idle.
        with translating_errors(self._display_url), self._ensure_snapshot().stream(query, _STREAM_BATCH_ROWS) as rows:
            yield from rows

    @contextlib.contextmanager
    def snapshot(self) -> Iterator[None]:
        """Run the queries in the block against one snapshot of the database.

        There is one exception: the first query of `_WATERMARK_QUERIES` begins a newer snapshot. If `require_durable`
        was called, the end of the block waits for the synchronous standby.
        """
        self._check_usable()
        with self._in_use, translating_errors(self._display_url):
            self._in_snapshot = True
            self.needs_standby_wait = False
            self._snapshot_watermark = None
            try:
                yield
            finally:
                self._in_snapshot = self._has_read = False
                self.used_at = monotonic_s()
                self._cache.clear()
                if self._connection is not None:
                    self._connection.end_snapshot()
            if self.needs_standby_wait and self._connection is not None:
                self._replication.wait_until_durable(self._connection)

    def release_if_idle(self) -> None:
        """Close the connection if it has been idle for a while; the next query opens another. Safe from any thread."""
        if monotonic_s() - self.used_at > _IDLE_S and self._in_use.acquire(blocking=False):
            try:
                self.release()
            finally:
                self._in_use.release()

    def release(self) -> None:
        """Close the connection."""
        if self._connection is not None:
            self._connection.close()


def _can_match(need: Need) -> bool:
    """Return False if an argument is a text that PostgreSQL cannot store, so that no row can match it.

    Such a text has a NUL character or a lone surrogate, and sending it would raise an error.
    """
    _, arguments = need
    try:
        return not any(isinstance(argument, str) and b"\0" in argument.encode() for argument in arguments)
    except UnicodeEncodeError:
        return False


def with_requests(
    connection: Connection, run_rows: Iterable[tuple[Any, ...]], request_rows: list[tuple[Any, ...]] | None = None
) -> dict[int, RunState]:
    """Convert rows of ``runs`` to states with their open requests, and return them by key.

    `request_rows` is the result of ``requests_of_runs``. If it is None, the requests are read on `connection`.
    """
    states = {state.key: state for state in map(run_of_row, run_rows)}
    requests_by_run: dict[int, list[RequestState]] = {key: [] for key, state in states.items() if state.open_requests}
    if request_rows is None:
        request_rows = connection.rows("requests_of_runs", (list(requests_by_run),)) if requests_by_run else []
    for request in map(RequestState._make, request_rows):
        if request.run in requests_by_run:
            requests_by_run[request.run].append(request)
    return states | {
        key: states[key].replace(requests=tuple(open_requests)) for key, open_requests in requests_by_run.items()
    }
