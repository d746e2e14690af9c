"""`Reader`: runs named queries outside of a commit, and builds the states of runs from their rows.

A query is passed by the name that it has in the ``sql`` folders. A *need* is such a name with its arguments.

On PostgreSQL each query is a round trip, so several reads can *share* their round trips. Each read function runs until
it needs a result that has not been fetched, which raises `Unfetched`. The needs of all the functions are then fetched
together, and the functions start again (`read_together`). On SQLite, every query simply runs at once.

Code normally gets a reader from `ReaderPool` (`reader_pool.py`), which opens a `snapshot` around each read on a thread.
The subclasses are in `_sqlite/reader.py` and `_postgres/reads/`.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager
from typing import Any

from osprotocol._foundation.clock import Clock, SystemClock
from osprotocol._lifecycle.state import RUN_COLUMNS, Event, RequestState, RunState
from osprotocol._store.rows import checksum, event_in_journal_row, event_of_row, run_of_row
from osprotocol._values.json import digest as digest_of
from osprotocol._values.json import encode
from osprotocol._values.large import LoadedRecord, large_value_in
from osprotocol.errors import CorruptDatabaseError
from osprotocol.protocol.run import RunStatus

RowsFunction = Callable[[str, tuple[Any, ...]], list[tuple[Any, ...]]]
"""A function that returns the rows of a named query, given its name and arguments."""
Need = tuple[str, tuple[Any, ...]]
"""The name of a query, and its arguments."""


_MAX_SHARED_ROUNDS = 20
"""How often `Reader.read_all` starts a read again, before it lets the read finish alone."""


class Unfetched(BaseException):
    """Interrupts a shared read that needs rows which have not been fetched yet.

    Its arguments are the needs to fetch. Without arguments, it means that the read cannot be shared. It derives from
    `BaseException`, so that ``except Exception`` in the read does not catch it.
    """


class Reader(ABC):
    """A read-only connection that runs named queries, for one thread at a time. Each store has its own subclass."""

    clock: Clock = SystemClock()
    """The clock of the store that opened the reader, for views that depend on the time."""
    server = ""
    """Identifies the server that answered the last query. After a failover, events may be gone and their ids reused."""
    is_shared = False
    """Whether a shared read is under way, in which a query that would take a round trip raises `Unfetched`."""
    needs_standby_wait = False
    """Whether `require_durable` was called in this snapshot, so that its end may wait for a standby server.

    `ReaderPool` resets it for each read of a batch, to learn which of them must wait.
    """

    def require_durable(self) -> None:  # noqa: B027 - a file has no standby
        """Make the end of the current snapshot wait until the rows that it read would survive a failover.

        On PostgreSQL, a visible row may not have reached the standby yet. Call this inside a snapshot if a response or
        an effect depends on the rows, and no commit follows.
        """

    def durable[T](self, result: T) -> T:
        """Return `result`, and call `require_durable` unless it is empty or None."""
        if result:
            self.require_durable()
        return result

    @abstractmethod
    def rows(self, query: str, arguments: Iterable[object] = ()) -> list[tuple[Any, ...]]:
        """Return the rows of a named query."""

    def query(self, query: str, *arguments: object) -> list[tuple[Any, ...]]:
        """Return the rows of a named query, as `rows` does, but with the arguments passed one by one."""
        return self.rows(query, arguments)

    @abstractmethod
    def rows_for_display(self, query: str, arguments: Sequence[object] = ()) -> list[tuple[Any, ...]]:
        """Return the rows of a named query, with replacement characters for damaged text instead of an error."""

    @abstractmethod
    def iter_rows(self, query: str) -> Iterator[tuple[Any, ...]]:
        """Iterate over the rows of a named query without loading them all."""

    @abstractmethod
    def snapshot(self) -> AbstractContextManager[None]:
        """Return a context manager in whose block all queries see the same snapshot of the database."""

    def fetch(self, needs: Iterable[Need]) -> None:  # noqa: B027 - a file has no round trips
        """Run several queries in one round trip, and cache their rows until the snapshot ends."""

    def prefetch(self, query: str, arguments: Iterable[tuple[object, ...]]) -> list[tuple[Any, ...]]:
        """Fetch one query for many sets of arguments, as `fetch` does, and return all the rows.

        The rows are only a hint for further prefetching: a store without round trips fetches and returns nothing.
        """
        return []

    def read_together[K, T](self, read: Callable[[K], T], items: Sequence[K], rounds: int) -> dict[int, T]:
        """Call `read` for each item, so that the calls share their round trips.

        A query that has not been fetched interrupts `read`, which starts again after the next round trip. So `read`
        must change nothing before its last query.

        Returns:
            The results by the index of their item. An item is missing if it did not finish within `rounds` calls, or if
            its read cannot be shared.
        """
        results: dict[int, T] = {}
        was_shared = self.is_shared
        for rounds_left in reversed(range(rounds)):
            needs: list[Need] = []
            unfinished = [index for index in range(len(items)) if index not in results]
            for index in unfinished:
                # A single item has nobody to share with, unless this call is itself part of a shared read.
                self.is_shared = was_shared or len(items) > 1
                try:
                    results[index] = read(items[index])
                except Unfetched as unfetched:
                    needs += unfetched.args
                finally:
                    self.is_shared = was_shared
            # Without needs, each item has finished or cannot be shared. After the last round, a fetch would be wasted.
            if not needs or not rounds_left:
                break
            self.fetch(needs)
        return results

    def read_all[K, T](self, read: Callable[[K], T], items: Sequence[K]) -> list[T]:
        """Return the result of `read` for each item. The calls share round trips, as in `read_together`."""
        results = self.read_together(read, items, rounds=_MAX_SHARED_ROUNDS)
        return [results[index] if index in results else read(item) for index, item in enumerate(items)]

    def state_of_row(self, row: tuple[Any, ...]) -> RunState:
        """Return the state in a row of ``runs``, with its open requests."""
        state = run_of_row(row)
        if not state.open_requests:
            return state
        # None means that no closed request is wanted in addition.
        rows = self.rows_for_display("open_requests", (state.key, None))
        return state.replace(requests=tuple(map(RequestState._make, rows)))

    def find(self, run_id: str) -> RunState | None:
        """Return the run with an id, with its open requests; None if there is no such run."""
        # Run ids are ASCII, so any other text needs no query.
        rows = self.rows_for_display("load_run_by_id", (run_id,)) if run_id.isascii() else []
        return self.state_of_row(rows[0]) if rows else None

    def load(self, key: int) -> RunState | None:
        """Return the run with a key, with its open requests; None if there is no such run."""
        rows = self.rows_for_display("load_run", (key,))
        return self.state_of_row(rows[0]) if rows else None

    def result_of(self, state: RunState) -> str | None:
        """Return the JSON of a completed run's result.

        Raises:
            CorruptDatabaseError: the record of the result is damaged or missing.
        """
        return _result_in(state, next(iter(self.rows("final_event", (state.key,))), None))

    def error_of(self, state: RunState) -> str | None:
        """Return the JSON of a run's error; None if the run has no error.

        The error comes from the final event, which has the traceback. If that event is damaged or missing, the copy in
        the run's row is returned.
        """
        rows = self.rows("final_event", (state.key,)) if state.error is not None else []
        return _error_in(state, next(iter(rows), None))

    def find_ended(self, run_ids: Sequence[str]) -> Iterator[tuple[RunState, str | None, str | None]]:
        """Yield the state, the JSON result and the JSON error of each given run that has ended.

        The result is None unless the run has completed, and the error is None if it has none.

        Raises:
            CorruptDatabaseError: a result is damaged.
        """
        for row in self.rows("ended_among", (encode(run_ids),)):
            # The run's columns are followed by those of its final event, which are NULL if it has none.
            state = run_of_row(row[: len(RUN_COLUMNS)])
            event_columns = row[len(RUN_COLUMNS) :]
            number, *_ = event_columns
            event_row = None if number is None else event_columns
            result = _result_in(state, event_row) if state.status is RunStatus.COMPLETED else None
            yield state, result, None if state.error is None else _error_in(state, event_row)

    def large_value(self, digest: str) -> bytes:
        """Return the JSON of the large value with a digest. This takes time in proportion to the value's size.

        Raises:
            CorruptDatabaseError: the value is damaged or missing.
        """
        return _read_value(self.rows, digest)


def _verified_event(state: RunState, row: tuple[Any, ...] | None) -> Event | None:
    """Return the event in a row of ``final_event``; None if there is no row, or its checksum does not match."""
    if row is None:
        return None
    *columns, stored_checksum = row
    return event_of_row(columns) if checksum(state.key, columns) == stored_checksum else None


def _result_in(state: RunState, row: tuple[Any, ...] | None) -> str | None:
    event = _verified_event(state, row)
    if event is None:
        raise CorruptDatabaseError(f"journal of run {state.key}", "the record of the result is damaged")
    return event.value


def _error_in(state: RunState, row: tuple[Any, ...] | None) -> str | None:
    event = _verified_event(state, row)
    return state.error if event is None else event.value


def _read_value(rows: RowsFunction, digest: str) -> bytes:
    """Join the stored chunks of a large value, and verify them against the digest."""
    data = b"".join([part for (part,) in rows("value_parts", (digest,))])
    if digest_of(data) != digest:
        raise CorruptDatabaseError(f"large value {digest[:12]}", "it is damaged or missing")
    return data


def read_input(rows: RowsFunction, key: int) -> bytes | None:
    """Return the JSON of the input of the run with a key; None if the run no longer exists."""
    # Read the events after number 0, but at most one.
    first_events = rows("events_of_run", (key, 0, 1))
    return input_in(rows, event_in_journal_row(first_events[0])) if first_events else None


def input_in(rows: RowsFunction, started: Event) -> bytes:
    """Return the JSON of the input in a run's first event.

    For a large input, the event has only a placeholder. The input is then read with `rows`, unless the placeholder is a
    `LoadedRecord`, which carries it.
    """
    text = started.value or "null"
    if isinstance(text, LoadedRecord):
        return text.data
    large = large_value_in(text)
    return text.encode() if large is None else _read_value(rows, large.digest)


def last_successor(find: Callable[[str], RunState | None], run_id: str) -> RunState | None:
    """Follow a run's retries and forks to the newest one, and return that run.

    A run without a successor is returned itself. None means that the run does not exist.
    """
    newest = None
    following = find(run_id)
    while following is not None:
        newest = following
        following = find(newest.successor) if newest.successor else None
    return newest
