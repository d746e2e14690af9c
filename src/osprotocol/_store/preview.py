"""`PreviewTransaction`: a read-only transaction that shows whether an action would be accepted.

The console offers a button, such as Retry, only if the action would succeed. The rules of actions are written against a
`Transaction`, so a preview runs the same rules on a reader's snapshot and stores nothing. A budget bounds the reads,
which keeps a page fast for a run with a long journal or many children. `_engine/runs/previews.py` runs the rules.
"""

from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple, NoReturn

from osprotocol._lifecycle.state import Decision, Event, RunState
from osprotocol._store.queries import ALL_ROWS
from osprotocol._store.reader import Reader
from osprotocol._store.rows import RUN_KEY, run_of_row
from osprotocol._store.transaction import SHORT_JOURNAL_EVENTS, Transaction


class ReadBudget(NamedTuple):
    """How much one preview may read.

    Attributes:
        queries: the maximum number of queries.
        events: the maximum number of events, in all journals together.
    """

    queries: int
    events: int


class OverBudgetError(Exception):
    """The preview would have to read more than its `ReadBudget` allows, so the answer is unknown."""


class PreviewTransaction(Transaction):
    """A transaction that reads from a snapshot, without waiting for the writer, and discards every decision.

    Each command is therefore decided on the stored state, and does not see earlier commands. Any read may raise
    `OverBudgetError`, and any SQL write raises `AssertionError`.

    Only `runs_read`, `use_state` and `prefetch_for_retry` are new; the other methods override those of `Transaction`.
    """

    is_dry_run = True

    def __init__(self, reader: Reader, now: int, budget: ReadBudget) -> None:
        # The empty dict is the cache of states, so every run is read from the snapshot.
        super().__init__({}, now)
        self._reader = reader
        self._queries_left = budget.queries
        self._events_left = budget.events
        self._journal_by_key: dict[int, list[Event]] = {}

    @property
    def runs_read(self) -> Iterable[RunState]:
        """The states of the runs that the preview has loaded so far."""
        return self._loaded_by_key.values()

    def use_state(self, state: RunState) -> RunState:
        """Use a state that the caller has already read, instead of loading it again, and return that state.

        `journal` must not be called for that run afterward. The state may be older than the snapshot, and a journal
        that does not end at `state.event` counts as damaged.
        """
        self._loaded_by_key[state.key] = state
        return state

    def _find(self, query: str, *arguments: str) -> RunState | None:
        """Return the first run that a query finds. Nothing can have changed its row, so it is not loaded again."""
        rows = self.rows(query, *arguments)
        if not rows:
            return None
        if (key := rows[0][RUN_KEY]) not in self._loaded_by_key:
            state = run_of_row(rows[0])
            # Add the open requests. None means that no closed request is wanted in addition.
            self._loaded_by_key[key] = self._with_requests(state, None) if state.open_requests else state
        return self._loaded_by_key[key]

    def prefetch_for_retry(self, state: RunState) -> None:
        """Fetch the first reads of a retry's check in one round trip, if the run's journal is short."""
        if state.chapter_length <= min(SHORT_JOURNAL_EVENTS, self._events_left):
            # ``family`` is the run with its descendants. The second query has the arguments with which
            # `Transaction.journal` reads the current chapter; others would miss the reader's cache. The budget is
            # charged when the rows are used.
            self._reader.fetch([("family", (state.key,)), ("events_of_run", (state.key, state.chapter - 1, ALL_ROWS))])

    def journal(self, key: int) -> list[Event]:
        """Return the events of a run's current chapter. They are read, and count toward the budget, only once."""
        if key not in self._journal_by_key:
            length = self.state(key).chapter_length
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
        argument_sets = list(arguments)
        # Give up early. The budget is charged only when `iter_rows` reads each result.
        if len(argument_sets) > self._queries_left:
            raise OverBudgetError
        # Journals are not prefetched, because only `journal` knows their lengths and can check the budget.
        return [] if query == "events_of_run" else self._reader.prefetch(query, argument_sets)

    def expect_read(self, query: str, *arguments: object) -> None:
        """Do nothing: a reader fetches a query when it is needed."""

    def lock(self, *names: str) -> None:
        """Do nothing: a snapshot does not change."""

    def _stage(self, decision: Decision, before: RunState | None, may_skip_row: bool = False) -> None:
        """Discard the decision."""

    def _apply_followups(self, decision: Decision) -> None:
        """Skip the follow-up commands: they reject nothing, and a run may have thousands of children."""

    def _reject_write(self, *arguments: Any, **named: Any) -> NoReturn:
        raise AssertionError("a preview cannot write")

    # `execute` and `try_execute` go through these. A new method of `Transaction` that writes belongs here too.
    execute_many = try_execute_many = savepoint = leave_tombstone = write = _reject_write
    next_run_key = next_request_key = next_message_key = _reject_write
