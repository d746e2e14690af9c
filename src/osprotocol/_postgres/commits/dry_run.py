"""`DryRun`: finds the reads and locks of a batch's operations, so that all of them share their round trips.

Each operation runs until it needs an answer that is not cached. Those answers are fetched together, and it runs again.
Nothing that it does is kept, so a dry run that goes another way than the real one only costs time.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, nullcontext
from typing import Any, Final, Literal, NoReturn, TypeVar

from osprotocol._lifecycle.state import Event
from osprotocol._postgres.commits.read_cache import WriteLog, only_reads
from osprotocol._store.reader import Need, Unfetched
from osprotocol._store.transaction import Cache, Transaction

T = TypeVar("T")
R = TypeVar("R")
Outcome = Literal["ended", "unfetched", "blocked"]
"""Unfetched work gets further once the `needs` are fetched. Blocked work needs a real write."""
_UNUSED_KEYS: Final = 2**63 - 2**32
_LONGEST_JOURNAL: Final = 1_000
"""Longer journals are read one at a time, which bounds the memory."""


class DryRun(Transaction):
    """A transaction that only notes what it is asked.

    Args:
        states: of the runs that the real transaction has in memory.
        cached: returns an answer, or None if it would take a round trip.
    """

    is_dry = True

    def __init__(self, states: Cache, cached: Callable[[Need], list[tuple[Any, ...]] | None], now: int) -> None:
        super().__init__(states, now)
        self._cached = cached
        self._writes = WriteLog()
        self._last_key = _UNUSED_KEYS
        self.needs: list[Need] = []
        self.locks: set[str] = set()

    def outcome_of(self, work: Callable[[Transaction], object]) -> Outcome:
        """Do some work as far as that is possible."""
        try:
            work(self)
        except Unfetched as unfetched:
            self.drop()
            return "unfetched" if unfetched.args else "blocked"
        except Exception:  # noqa: BLE001 - the real run meets the same error, and reports it
            self.drop()
        self.keep()
        return "ended"

    def for_each(self, function: Callable[[Transaction, T], R], items: Sequence[T]) -> list[R]:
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
        need = query, arguments
        if not only_reads(query) or self._writes.affects(need):
            raise Unfetched()
        self.needs.append(need)
        if (rows := self._cached(need)) is None:
            raise Unfetched(need)
        return iter(rows)

    def expect(self, query: str, *arguments: object) -> None:
        self.needs.append((query, arguments))

    def prefetch(self, query: str, arguments: Iterable[tuple[object, ...]]) -> list[tuple[Any, ...]]:
        return [row for rows in self.for_each(lambda _, one: self.rows(query, *one), list(arguments)) for row in rows]

    def _stored_journal(self, key: int, first: int) -> list[Event]:
        if self.state(key).length > _LONGEST_JOURNAL:
            raise Unfetched()
        return super()._stored_journal(key, first)

    def change_many(self, query: str, rows: Iterable[Sequence[object]]) -> None:
        self._writes.add(query, list(rows))

    def lock(self, *names: str) -> None:
        self.locks.update(names)

    def savepoint(self) -> AbstractContextManager[object]:
        return nullcontext()

    def next_run_key(self) -> int:
        self._last_key += 1
        return self._last_key

    def _stop(self, *_: Any, **__: Any) -> NoReturn:
        raise Unfetched()

    next_request_key = next_message_key = next_run_key
    try_each = leave_tombstone = write = _stop
