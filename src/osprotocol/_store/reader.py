"""`Reader`: runs named queries, and builds the state of runs from their rows."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager
from typing import Any, TypeVar

from osprotocol._lifecycle.state import RUN_COLUMNS, Event, RequestState, RunState
from osprotocol._store.rows import checksum, event_in_journal_row, event_of_row, run_of_row
from osprotocol._values.json import digest as digest_of
from osprotocol._values.json import encode
from osprotocol._values.large import Large, large_value_in
from osprotocol.errors import CorruptDatabaseError
from osprotocol.protocol.run import RunStatus

Rows = Callable[[str, tuple[Any, ...]], list[tuple[Any, ...]]]
"""Returns the rows of a named query."""
Need = tuple[str, tuple[Any, ...]]
"""A query and its arguments."""

T = TypeVar("T")
K = TypeVar("K")


class Unfetched(BaseException):
    """Interrupts a shared read. Its arguments are the needs to fetch; without any, the read cannot be shared."""


class Reader(ABC):
    """A read-only connection that runs named queries, for one thread at a time. Each store has its own subclass."""

    server = ""
    """Identifies the server that answered the last query. After a failover, events may be gone and their ids reused."""
    is_shared = False
    """Whether a query that would take a round trip raises `Unfetched` instead."""
    must_confirm = False
    """Whether the end of this snapshot may wait for a standby."""

    def require_durable(self) -> None:  # noqa: B027 - a file has no standby
        """Let this snapshot end only when its rows would survive a failover: an answer or an effect rests on them."""

    def durable(self, found: T) -> T:
        """Return what was read, and `require_durable` unless that is nothing."""
        if found:
            self.require_durable()
        return found

    @abstractmethod
    def rows(self, query: str, arguments: Iterable[object] = ()) -> list[tuple[Any, ...]]:
        """Return the rows of a named query."""

    def query(self, query: str, *arguments: object) -> list[tuple[Any, ...]]:
        """As `rows`, with the arguments given one by one."""
        return self.rows(query, arguments)

    @abstractmethod
    def rows_for_display(self, query: str, arguments: Sequence[object] = ()) -> list[tuple[Any, ...]]:
        """As `rows`, for display: a damaged value does not hide the rest."""

    @abstractmethod
    def each(self, query: str) -> Iterator[tuple[Any, ...]]:
        """Iterate over the rows of a named query without loading them all."""

    @abstractmethod
    def snapshot(self) -> AbstractContextManager[None]:
        """Run all queries in the block against one snapshot."""

    def fetch(self, needs: Iterable[Need]) -> None:  # noqa: B027 - a file has no round trips
        """Run any queries in one round trip, and keep their rows for this snapshot."""

    def prefetch(self, query: str, arguments: Iterable[tuple[object, ...]]) -> list[tuple[Any, ...]]:
        """`fetch` one query for many arguments. Return all its rows; none where that fetches nothing."""
        return []

    def together(self, read: Callable[[K], T], items: Sequence[K], rounds: int) -> dict[int, T]:
        """Read items in shared round trips. Return, by index, the results of those that finish within `rounds`.

        A query that is not fetched interrupts `read`, which starts again after the next trip. So it must change
        nothing before its last query.
        """
        found, was_shared = dict[int, T](), self.is_shared
        for left in reversed(range(rounds)):
            needs: list[Need] = []
            for index in [one for one in range(len(items)) if one not in found]:
                self.is_shared = was_shared or len(items) > 1
                try:
                    found[index] = read(items[index])
                except Unfetched as unfetched:
                    needs += unfetched.args
                finally:
                    self.is_shared = was_shared
            if not needs or not left:
                break
            self.fetch(needs)
        return found

    def map(self, read: Callable[[K], T], items: Sequence[K]) -> list[T]:
        """As `together`, and finish the other items one by one."""
        found = self.together(read, items, rounds=20)
        return [found[index] if index in found else read(item) for index, item in enumerate(items)]

    def with_requests(self, row: tuple[Any, ...]) -> RunState:
        """Return the state in a row of ``runs``, with its open requests."""
        state = run_of_row(row)
        if not state.open_requests:
            return state
        rows = self.rows_for_display("open_requests", (state.key, None))
        return state.but(requests=tuple(map(RequestState._make, rows)))

    def find(self, run_id: str) -> RunState | None:
        """Return the run with that id."""
        rows = self.rows_for_display("load_run_by_id", (run_id,)) if run_id.isascii() else []
        return self.with_requests(rows[0]) if rows else None

    def load(self, key: int) -> RunState | None:
        """Return the run with that key."""
        rows = self.rows_for_display("load_run", (key,))
        return self.with_requests(rows[0]) if rows else None

    def result_of(self, state: RunState) -> str | None:
        """Return the JSON of a completed run's result.

        Raises:
            CorruptDatabaseError: it is damaged.
        """
        return _result_in(state, next(iter(self.rows("final_event", (state.key,))), None))

    def error_of(self, state: RunState) -> str | None:
        """Return the JSON of a failed run's error, with its traceback unless that record is damaged."""
        rows = self.rows("final_event", (state.key,)) if state.error is not None else []
        return _error_in(state, next(iter(rows), None))

    def ended_among(self, run_ids: Sequence[str]) -> Iterator[tuple[RunState, str | None, str | None]]:
        """Yield those of some runs that have ended, each with its `result_of` and `error_of`.

        Raises:
            CorruptDatabaseError: a result is damaged.
        """
        for row in self.rows("ended_among", (encode(run_ids),)):
            state, final = run_of_row(row[: len(RUN_COLUMNS)]), row[len(RUN_COLUMNS) :]
            number, *_ = final
            found = None if number is None else final
            result = _result_in(state, found) if state.status is RunStatus.COMPLETED else None
            yield state, result, None if state.error is None else _error_in(state, found)

    def value(self, digest: str) -> bytes:
        """Return the JSON of a large value. This takes time in proportion to its size.

        Raises:
            CorruptDatabaseError: it is damaged or missing.
        """
        return _read_value(self.rows, digest)


def _intact(state: RunState, row: tuple[Any, ...] | None) -> Event | None:
    """Return the event in a row of ``final_event`` if it matches its checksum."""
    if row is None:
        return None
    *columns, stored = row
    return event_of_row(columns) if checksum(state.key, columns) == stored else None


def _result_in(state: RunState, row: tuple[Any, ...] | None) -> str | None:
    event = _intact(state, row)
    if event is None:
        raise CorruptDatabaseError(f"journal of run {state.key}", "the record of the result is damaged")
    return event.value


def _error_in(state: RunState, row: tuple[Any, ...] | None) -> str | None:
    event = _intact(state, row)
    return state.error if event is None else event.value


def _read_value(rows: Rows, digest: str) -> bytes:
    data = b"".join([part for (part,) in rows("value_parts", (digest,))])
    if digest_of(data) != digest:
        raise CorruptDatabaseError(f"large value {digest[:12]}", "it is damaged or missing")
    return data


def read_input(rows: Rows, key: int) -> bytes | None:
    """Return the JSON of a stored run's input; None if the run is gone."""
    found = rows("events_of_run", (key, 0, 1))
    return input_in(rows, event_in_journal_row(found[0])) if found else None


def input_in(rows: Rows, started: Event) -> bytes:
    """Return the JSON of the input in the first event of a run."""
    text = started.value or "null"
    if isinstance(text, Large):
        return text.data
    large = large_value_in(text)
    return text.encode() if large is None else _read_value(rows, large.digest)


def last_successor(find: Callable[[str], RunState | None], run_id: str) -> RunState | None:
    """Return the last run in a run's chain of successors, or the run itself; None if it does not exist."""
    newest, following = None, find(run_id)
    while following is not None:
        newest = following
        following = find(newest.successor) if newest.successor else None
    return newest
