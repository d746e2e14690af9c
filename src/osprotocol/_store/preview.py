"""`Preview`: a transaction on a reader's snapshot, which decides commands and stores nothing."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple, NoReturn

from osprotocol._lifecycle.state import Decision, Event, RunState
from osprotocol._store.queries import ALL_ROWS
from osprotocol._store.reader import Reader
from osprotocol._store.rows import RUN_KEY, run_of_row
from osprotocol._store.transaction import SHORT_JOURNAL_EVENTS, Transaction


class Budget(NamedTuple):
    """How much one preview may read: the number of its queries, and of the events in its journals."""

    queries: int
    events: int


class OverBudgetError(Exception):
    """The answer would take more reading than the preview's `Budget` allows."""


class Preview(Transaction):
    """Lets a page ask the rules of an action whether they would accept it, without waiting for the writer.

    Every command is decided against the stored state, because no decision is kept. Any read may raise
    `OverBudgetError`.
    """

    is_dry = True

    def __init__(self, reader: Reader, now: int, budget: Budget) -> None:
        super().__init__({}, now)
        self._reader = reader
        self._queries_left = budget.queries
        self._events_left = budget.events
        self._journal_by_key: dict[int, list[Event]] = {}

    @property
    def runs_read(self) -> Iterable[RunState]:
        """The runs that the rules have looked at."""
        return self._loaded.values()

    def assume(self, state: RunState) -> RunState:
        """Use a state that the caller has read before, and return it. That run's journal must not be asked for."""
        self._loaded[state.key] = state
        return state

    def _find(self, query: str, *arguments: str) -> RunState | None:
        """Use the row that was found. Nothing can have changed it, so it need not be loaded again."""
        rows = self.rows(query, *arguments)
        if not rows:
            return None
        if (key := rows[0][RUN_KEY]) not in self._loaded:
            state = run_of_row(rows[0])
            self._loaded[key] = self._with_requests(state, None) if state.open_requests else state
        return self._loaded[key]

    def expect_retry_reads(self, state: RunState) -> None:
        """Fetch in one round trip what the check of a short run's retry begins with."""
        if state.length <= min(SHORT_JOURNAL_EVENTS, self._events_left):
            self._reader.fetch([("family", (state.key,)), ("events_of_run", (state.key, state.chapter - 1, ALL_ROWS))])

    def journal(self, key: int) -> list[Event]:
        if key not in self._journal_by_key:
            length = self.state(key).length
            if length > self._events_left:
                raise OverBudgetError
            self._events_left -= length
            self._journal_by_key[key] = super().journal(key)
        return self._journal_by_key[key]

    def iter_rows(self, query: str, *arguments: object) -> Iterator[tuple[Any, ...]]:
        if not self._queries_left:
            raise OverBudgetError
        self._queries_left -= 1
        return iter(self._reader.rows_for_display(query, arguments))

    def prefetch(self, query: str, arguments: Iterable[tuple[object, ...]]) -> list[tuple[Any, ...]]:
        wanted = list(arguments)
        if len(wanted) > self._queries_left:
            raise OverBudgetError
        # Journals are left to `journal`, which knows their lengths.
        return [] if query == "events_of_run" else self._reader.prefetch(query, wanted)

    def expect(self, query: str, *arguments: object) -> None:
        """Do nothing: a reader fetches a query when it is needed."""

    def lock(self, *names: str) -> None:
        """Do nothing: a snapshot does not change."""

    def _stage(self, decision: Decision, before: RunState | None, light: bool = False) -> None:
        """Drop the decision."""

    def _follow(self, decision: Decision) -> None:
        """Skip the follow-ups: they reject nothing, and a run may have thousands of children."""

    def _reject_write(self, *arguments: Any, **named: Any) -> NoReturn:
        raise AssertionError("a preview cannot write")

    change_many = try_each = savepoint = leave_tombstone = write = _reject_write
    next_run_key = next_request_key = next_message_key = _reject_write
