"""Caches the rows that a transaction has read ahead, and tracks which of them its own writes have made stale.

`PostgresTransaction` (`transaction.py`) has one `ReadCache`. It fetches many reads in one round trip with `fetch`,
serves its operations with `rows`, and reports each write to `record_write`. A read is a `Need`: the name of a query in
`QUERIES`, with its arguments.

An operation must still see what earlier operations wrote. So by default a write makes all cached reads of its tables
stale, which are found by regular expressions on the SQL; `_INVALIDATION_RULES` has the exceptions. Nothing is removed
at the write: the `WriteLog` notes it, and `ReadCache.get` checks that log. Invalidating too much only costs a round
trip, but invalidating too little gives an operation stale rows.
"""

import re
from collections.abc import Iterable, Sequence
from enum import Enum, auto
from functools import cache
from typing import Any, Final, NamedTuple

from osprotocol._postgres.connections.connection import Connection
from osprotocol._postgres.queries import QUERIES
from osprotocol._postgres.reads.batches import rows_by_need
from osprotocol._store.reader import Need

LOAD_RUN: Final = "load_run"
"""The query that loads the state of a run. Like a write, it makes earlier reads with the run's key stale.

Event numbers reveal a conflict only if everything that was read about a run is at least as new as its state.
"""


class _Stale(Enum):
    """Which of the cached reads of a query a write makes stale, if that does not depend on their arguments."""

    ALL = auto()
    NONE = auto()


class _SameArgument(NamedTuple):
    """The rule that a write makes a read stale only if its argument at `position` is among the read's arguments."""

    position: int  # among the arguments of the write, from 0


_Rule = _Stale | _SameArgument
# These are module constants, because looking up a member of an enum is slow.
_ALL, _NONE = _Stale.ALL, _Stale.NONE
_TOPIC_QUERIES = ("sent_message", "next_message", "count_unread", "oldest_message", "runs_of_key", "taken_at")
"""Queries that read messages, and whose results do not change when a message gets its answer."""
_INVALIDATION_RULES: Final[dict[str, dict[str, _Rule]]] = {
    # Argument 2 of the write is derived from the message's id, and argument 3 is its topic. The last two reads are only
    # hints, for which a result from before this transaction's messages is good enough.
    "add_message": {
        "sent_message": _SameArgument(2),
        "sent_call": _SameArgument(2),
        "next_message": _SameArgument(3),
        "taken_at": _NONE,
        "oldest_message": _NONE,
        "runs_of_key": _NONE,
    },
    # Argument 1 is the topic.
    "answer_message": {"sent_call": _SameArgument(1), **dict.fromkeys(_TOPIC_QUERIES, _NONE)},
    **dict.fromkeys(
        ("take_message", "return_messages", "settle_messages"),
        dict.fromkeys(("next_message", "count_unread", "taken_by", "taken_at", "find_taken"), _SameArgument(0)),
    ),
    "leave_requests": {
        "open_requests": _SameArgument(0),
        "request_at": _SameArgument(0),
        "vetoes_of_run": _SameArgument(0),
        "requests_of_run": _SameArgument(0),
    },
    # A later segment has a higher number than any that this transaction stores before it.
    **{
        name: {"kept_sizes": _SameArgument(0), "kept_parts_after": _SameArgument(0), "has_kept_parts": _NONE}
        for name in ("keep_parts", "drop_kept_parts")
    },
    **{
        name: {"deleted_ticks_between": _SameArgument(0), "deleted_ticks_before": _SameArgument(0)}
        for name in ("add_deleted_tick", "extend_deleted_ticks")
    },
    "add_value": {"find_value": _SameArgument(0)},
    "delete_use": {"uses_of": _SameArgument(0)},
    # Argument 1 is the idempotency key.
    "put_joined_key": {"load_run_by_key": _SameArgument(1), "find_joined_key": _SameArgument(1)},
    **{name: {"find_schedule": _SameArgument(0)} for name in ("put_schedule", "delete_schedule")},
}
"""Exceptions to the rule that a write makes every read of its tables stale, by write query and then by read query.

`_NONE` means that the write never affects the read. ``"add_value": {"find_value": _SameArgument(0)}`` says that storing
a value invalidates only the lookup of the same digest, which is the write's first argument. A new query is safe without
an entry. When the arguments of a write query change, its positions here must change too.
"""
DEPENDENT_TABLES: Final = {"runs": {"ended_runs", "labels", "kept_parts", "logs"}, "requests": {"inboxes"}}
"""For each table, the other tables that triggers and foreign keys change along with it."""
_READ_TABLE = re.compile(r"\b(?:FROM|JOIN) (\w+)")
_WRITTEN_TABLE = re.compile(r"\b(?:INSERT INTO|DELETE FROM|UPDATE) ([a-z_]+)")
_EFFECTS = re.compile(r"\b(?:INSERT|UPDATE|DELETE|SHARE|nextval|set_config)\b")


@cache
def only_reads(query: str) -> bool:
    """Return whether `query` is the name of a query that neither writes nor locks, so that its rows may be cached."""
    return query in QUERIES and not _EFFECTS.search(QUERIES[query])


@cache
def _rule_for(write_query: str, read_query: str) -> _Rule:
    """Return which reads of a query a write makes stale. `write_query` is the name of a query, or SQL."""
    if write_query == LOAD_RUN:
        return _SameArgument(0)
    tables = {
        affected_table
        for table in _WRITTEN_TABLE.findall(QUERIES.get(write_query, write_query))
        for affected_table in (table, *DEPENDENT_TABLES.get(table, ()))
    }
    if tables.isdisjoint(_READ_TABLE.findall(QUERIES[read_query])):
        return _NONE
    return _INVALIDATION_RULES.get(write_query, {}).get(read_query, _ALL)


@cache
def _compared_positions(write_query: str) -> set[int]:
    """Return the positions of those arguments of a write that any of its rules compares."""
    if write_query == LOAD_RUN:
        return {0}
    rules = _INVALIDATION_RULES.get(write_query, {}).values()
    return {rule.position for rule in rules if isinstance(rule, _SameArgument)}


class WriteLog:
    """Numbers the writes of a transaction, so that it can tell whether a read was affected after a given point.

    Attributes:
        count: how many writes were recorded, which is also the number of the last.
    """

    def __init__(self) -> None:
        self.count = 0
        # These hold the number of the last write, by query, and by query, position and value of an argument.
        self._last_by_query: dict[str, int] = {}
        self._last_by_argument: dict[tuple[str, int, object], int] = {}

    def add(self, query: str, rows: Sequence[Sequence[object]]) -> None:
        """Record that a write query was executed once for each row of arguments."""
        self.count += 1
        self._last_by_query[query] = self.count
        for position in _compared_positions(query):
            self._last_by_argument |= {(query, position, row[position]): self.count for row in rows}

    def affects(self, need: Need, since: int = 0) -> bool:
        """Return whether a write with a number above `since` may have changed the result of a read."""
        read_query, arguments = need
        for write_query, last_write in self._last_by_query.items():
            if last_write <= since:
                continue
            rule = _rule_for(write_query, read_query)
            if rule is _ALL:
                return True
            if isinstance(rule, _SameArgument):
                for argument in arguments:
                    if self._last_by_argument.get((write_query, rule.position, argument), 0) > since:
                        return True
        return False


class _CachedRows(NamedTuple):
    """The cached rows of a read."""

    writes_before: int  # the `WriteLog.count` at the read; only later writes can make the rows stale
    rows: list[tuple[Any, ...]]


class ReadCache:
    """Runs the reads of one transaction, and caches those that were announced through `expected` or `fetch`.

    Loads of runs are cached too. Any other read goes to the server each time.

    Attributes:
        expected: reads that an operation will probably make. They are fetched with the next round trip.
        misses: how often `rows` had to wait for the server.
        has_writes: whether the transaction has executed a query that may write.
    """

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self._cached_by_need: dict[Need, _CachedRows] = {}
        self._writes = WriteLog()
        self.expected: list[Need] = []
        self.misses = 0
        self.has_writes = False

    def get(self, need: Need) -> list[tuple[Any, ...]] | None:
        """Return the cached rows of a read; None if they are not cached or are stale."""
        cached = self._cached_by_need.get(need)
        if cached is None or self._writes.affects(need, since=cached.writes_before):
            return None
        return list(cached.rows)

    def rows(self, need: Need) -> list[tuple[Any, ...]]:
        """Return the rows of any query, from the cache or else from the server, along with the `expected` reads."""
        if (cached := self.get(need)) is not None:
            return cached
        self.misses += 1
        query, arguments = need
        # A read that is in the cache at this point is stale, and is refreshed.
        should_cache = query == LOAD_RUN or need in self._cached_by_need or need in self.expected
        if should_cache or self.expected:
            rows = list(self.fetch([need])[need])
            if not should_cache:  # The read went through `fetch` only to take the expected ones along.
                self._cached_by_need.pop(need, None)
        else:
            rows = self._connection.rows(query, arguments)
        if not only_reads(query):
            self.record_write(query, [arguments])
        return rows

    def fetch(self, needs: Iterable[Need]) -> dict[Need, list[tuple[Any, ...]]]:
        """Fetch those of `needs` and `expected` that are not cached, in one round trip, and return their rows.

        Reads that were cached already are not in the result. Loading a run also fetches its open requests.
        """
        wanted = dict.fromkeys([*self.expected, *needs])  # an ordered set
        self.expected = []
        loads = [arguments for query, arguments in wanted if query == LOAD_RUN and self.get((query, arguments)) is None]
        # This comes first, so that the reads which the loads make stale are fetched again in the same round trip.
        self.record_write(LOAD_RUN, loads)
        missing = [
            *((LOAD_RUN, load_arguments) for load_arguments in loads),
            # The query can also return one closed request by its id. None asks for no such request.
            *(("open_requests", (*load_arguments, None)) for load_arguments in loads),
        ]
        missing += [need for need in wanted if self.get(need) is None]
        fetched = rows_by_need(self._connection.rows_of_all, missing) if missing else {}
        for need, rows in fetched.items():
            query, _ = need
            if only_reads(query):
                self._cached_by_need[need] = _CachedRows(self._writes.count, rows)
        return fetched

    def record_write(self, query: str, rows: Sequence[Sequence[object]]) -> None:
        """Record a write with its rows of arguments, which invalidates the cached reads that it affects."""
        self.has_writes |= query != LOAD_RUN
        # A write can only make earlier reads stale, so it need not be logged while nothing is cached.
        if self._cached_by_need and rows:
            self._writes.add(query, rows)

    def clear(self) -> None:
        """Forget all cached rows, because they were read before a lock was taken or after writes that were undone."""
        self._cached_by_need.clear()
