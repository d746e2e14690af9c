"""Discovers the reads and locks of a batch's operations in advance, so that they can share round trips.

An *operation* here is a function that takes a `Transaction`, and a *batch* is the operations of one commit. They read
as they go, so a batch of a hundred could take hundreds of round trips. `PostgresTransaction._read_ahead`
(`transaction.py`) therefore first passes each to `DryRun.outcome_of`, where it stops at the first read that is not
cached. It then takes the `locks`, fetches all `needs` together, and repeats with a new `DryRun`. A `Need` describes a
read: the name of a query with its arguments.

Nothing that a dry run does is stored, so if it takes another path than the real execution, that only costs time.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from typing import Any, Final, Literal, NoReturn

from osprotocol._lifecycle.state import Event
from osprotocol._postgres.commits.read_cache import WriteLog, only_reads
from osprotocol._store.dirty_run import DirtyRun
from osprotocol._store.reader import Need, Unfetched
from osprotocol._store.transaction import RunStateCache, Transaction

DryRunOutcome = Literal["ended", "unfetched", "blocked"]
"""How far a dry run of a function got.

``ended``: it returned or raised. ``unfetched``: it will get further once its reads are fetched. ``blocked``: it needs
something that a dry run cannot do, such as reading the effect of a write.
"""
_PLACEHOLDER_KEY_BASE: Final = 2**63 - 2**32
"""New rows in a dry run get keys above this, which no stored row has."""
_MAX_JOURNAL_EVENTS: Final = 1_000
"""Journals with more events are not read ahead. The real transaction reads them one at a time, which bounds memory."""


class DryRun(Transaction):
    """A transaction that records reads and locks, and sends nothing to the server.

    It stops an operation by raising `Unfetched`: with the missing reads as arguments, or without any if the operation
    is blocked. The methods without a docstring override those of `Transaction`, which describes them.

    Args:
        states: the states of the runs that the real transaction has in memory.
        cached_rows: returns the rows of a read, or None if that would take a round trip.
        now: the instant of the commit.
        unwritten: the runs that the real transaction has changed, by key. The server lacks their new events.

    Attributes:
        needs: the reads that the operations have made or announced.
        locks: the names of the advisory locks that they have asked for.
    """

    is_dry_run = True

    def __init__(
        self,
        states: RunStateCache,
        cached_rows: Callable[[Need], list[tuple[Any, ...]] | None],
        now: int,
        unwritten: Mapping[int, DirtyRun],
    ) -> None:
        super().__init__(states, now)
        self._cached_rows = cached_rows
        self._unwritten = unwritten
        self._writes = WriteLog()
        self._last_key = _PLACEHOLDER_KEY_BASE
        self.needs: list[Need] = []
        self.locks: set[str] = set()

    def outcome_of(self, work: Callable[[Transaction], object]) -> DryRunOutcome:
        """Call `work` with this transaction, and return how far it got. Later calls see its changes if it returned."""
        try:
            # An operation's changes are *staged* in memory. `drop_staged` undoes them, and `keep_staged` keeps the
            # rest.
            work(self)
        except Unfetched as unfetched:
            self.drop_staged()
            return "unfetched" if unfetched.args else "blocked"
        except Exception:  # noqa: BLE001 - the real execution meets the same error, and reports it
            self.drop_staged()
        self.keep_staged()
        return "ended"

    def for_each[T, R](self, function: Callable[[Transaction, T], R], items: Sequence[T]) -> list[R]:
        """Call `function` for every item, even after one has stopped, so that the reads of all items are collected."""
        results, unfetched = list[R](), list[Need]()
        for item in items:
            try:
                results.append(function(self, item))
            except Unfetched as error:
                unfetched += error.args
        if len(results) < len(items):
            raise Unfetched(*unfetched)
        return results

    def iter_rows(self, query: str, *arguments: object) -> Iterator[tuple[Any, ...]]:
        """Record a read and return its cached rows. Stop the operation if they are missing or would be stale."""
        need = query, arguments
        # Blocked: the query writes or locks, or an earlier write of this dry run would change its rows.
        if not only_reads(query) or self._writes.affects(need):
            raise Unfetched()
        self.needs.append(need)
        if (rows := self._cached_rows(need)) is None:
            raise Unfetched(need)
        return iter(rows)

    def expect_read(self, query: str, *arguments: object) -> None:
        self.needs.append((query, arguments))

    def prefetch(self, query: str, arguments: Iterable[tuple[object, ...]]) -> list[tuple[Any, ...]]:
        """Record the query for each set of arguments, and return the rows if all are cached. Otherwise, stop."""
        return [
            row
            for rows in self.for_each(lambda _, query_arguments: self.rows(query, *query_arguments), list(arguments))
            for row in rows
        ]

    def _stored_journal(self, key: int, first: int) -> list[Event]:
        """Return the events that precede those of this dry run: the stored ones, then the real transaction's."""
        if self.state(key).chapter_length > _MAX_JOURNAL_EVENTS:
            raise Unfetched()
        unwritten_events = self._unwritten[key].events if key in self._unwritten else []
        return super()._stored_journal(key, first) + [event for event in unwritten_events if event.number >= first]

    def execute_many(self, query: str, rows: Iterable[Sequence[object]]) -> None:
        """Record a write, so that a later read that it affects counts as blocked."""
        self._writes.add(query, list(rows))

    def lock(self, *names: str) -> None:
        self.locks.update(names)

    def savepoint(self) -> AbstractContextManager[object]:
        return nullcontext()

    def next_run_key(self) -> int:
        self._last_key += 1
        return self._last_key

    def _stop(self, *_: Any, **__: Any) -> NoReturn:
        """Stop the operation as blocked. This stands in for every method that needs the server."""
        raise Unfetched()

    # The placeholder keys of all tables come from one counter.
    next_request_key = next_message_key = next_run_key
    try_execute_many = leave_tombstone = write = _stop
