"""`Preview`: a transaction on a reader's snapshot, which decides commands and stores nothing."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple, NoReturn

from osprotocol._lifecycle.state import Decision, Event, RunState
from osprotocol._store.reader import Reader
from osprotocol._store.transaction import Transaction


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
