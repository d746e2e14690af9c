"""`Reading`: questions to a store, and runs as state made of its rows."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager
from typing import Any

from osprotocol._lifecycle.state import RUN_COLUMNS, Event, RequestState, RunState
from osprotocol._store.transaction import checksum, event_in_journal_row, event_of_row, run_of_row
from osprotocol._values.json import digest as digest_of
from osprotocol._values.json import encode
from osprotocol._values.large import Large, found_in
from osprotocol.errors import CorruptDatabaseError
from osprotocol.protocol.run import RunStatus

Rows = Callable[[str, tuple[Any, ...]], list[tuple[Any, ...]]]
"""Returns the rows of a named query."""


class Reading(ABC):
    """Questions to a store, by the names of its queries. Used by one thread at a time. Each store has its own."""

    @abstractmethod
    def rows(self, query: str, arguments: Iterable[object] = ()) -> list[tuple[Any, ...]]:
        """The rows of a named query."""

    def ask(self, query: str, *arguments: object) -> list[tuple[Any, ...]]:
        """As `rows`, with the arguments one by one."""
        return self.rows(query, arguments)

    @abstractmethod
    def shown(self, query: str, arguments: Sequence[object] = ()) -> list[tuple[Any, ...]]:
        """As `rows`, for people to look at: damage hides nothing else."""

    @abstractmethod
    def each(self, query: str) -> Iterator[tuple[Any, ...]]:
        """The rows of a named query one after the other, however many there are."""

    @abstractmethod
    def as_of_one_commit(self) -> AbstractContextManager[None]:
        """All questions inside are answered as of the same commit."""

    @abstractmethod
    def prepare(self, runs: Sequence[tuple[Any, ...]]) -> None:
        """Rows of runs are about to be shown: where each question takes long, what belongs to them is asked at once."""

    def with_requests(self, row: tuple[Any, ...]) -> RunState:
        """A row of ``runs`` as state with its open requests."""
        state = run_of_row(row)
        if not state.open_requests:
            return state
        rows = self.shown("open_requests", (state.key, None))
        return state.but(requests=tuple(map(RequestState._make, rows)))

    def find(self, run_id: str) -> RunState | None:
        """The run with that id."""
        rows = self.shown("load_run_by_id", (run_id,)) if run_id.isascii() else []
        return self.with_requests(rows[0]) if rows else None

    def load(self, key: int) -> RunState | None:
        """The run in that row."""
        rows = self.shown("load_run", (key,))
        return self.with_requests(rows[0]) if rows else None

    def result_of(self, state: RunState) -> str | None:
        """JSON of what a completed run returned.

        Raises:
            CorruptDatabaseError: it is damaged.
        """
        return _result_in(state, next(iter(self.rows("final_event", (state.key,))), None))

    def error_of(self, state: RunState) -> str | None:
        """JSON of what ended a failed run, with its traceback; without it where the record is damaged."""
        rows = self.rows("final_event", (state.key,)) if state.error is not None else []
        return _error_in(state, next(iter(rows), None))

    def ended_among(self, run_ids: Sequence[str]) -> Iterator[tuple[RunState, str | None, str | None]]:
        """Those of some runs that have ended, each with what `result_of` or `error_of` gives.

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
        """JSON of a large value, which takes as long as it is large.

        Raises:
            CorruptDatabaseError: it is damaged or missing.
        """
        return _read_value(self.rows, digest)


def _intact(state: RunState, row: tuple[Any, ...] | None) -> Event | None:
    """The event in a row of ``final_event``, if it has its checksum."""
    if row is None:
        return None
    *columns, stored = row
    event = event_of_row(columns)
    return event if checksum(state.key, event) == stored else None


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
    """JSON of what a stored run was started with; None if the run is gone."""
    found = rows("events_of_run", (key, 0, 1))
    return input_in(rows, event_in_journal_row(found[0])) if found else None


def input_in(rows: Rows, started: Event) -> bytes:
    """JSON of the input in the first event of a run."""
    text = started.value or "null"
    if isinstance(text, Large):
        return text.data
    large = found_in(text)
    return text.encode() if large is None else _read_value(rows, large[0])


def newest_of(find: Callable[[str], RunState | None], run_id: str) -> RunState | None:
    """The last of the runs that continue a run, one after the other; the run itself if there is none."""
    newest, following = None, find(run_id)
    while following is not None:
        newest = following
        following = find(newest.successor) if newest.successor else None
    return newest
