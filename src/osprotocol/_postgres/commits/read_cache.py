"""The answers that a transaction has read ahead, and which of them its own writes have made stale."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from functools import cache
from typing import Any, Final, NamedTuple

from osprotocol._postgres.connections.connection import Connection
from osprotocol._postgres.queries import QUERIES
from osprotocol._postgres.reads.batches import rows_by_need
from osprotocol._store.reader import Need

LOAD: Final = "load_run"
"""Event numbers reveal a conflict only if all that was read about a run is as new as its state. So a load makes the
earlier answers about its run stale, as a write does."""
_ALL, _NONE = -1, -2
_OF_A_TOPIC = ("sent_message", "next_message", "count_unread", "oldest_message", "runs_of_key", "taken_at")
_NARROWED: Final[dict[str, dict[str, int]]] = {
    # The last two are hints, for which the answer from before this transaction's messages is as good.
    "add_message": {
        "sent_message": 2,
        "sent_call": 2,
        "next_message": 3,
        "taken_at": _NONE,
        "oldest_message": _NONE,
        "runs_of_key": _NONE,
    },
    "answer_message": {"sent_call": 1, **dict.fromkeys(_OF_A_TOPIC, _NONE)},
    **dict.fromkeys(
        ("take_message", "return_messages", "settle_messages"),
        dict.fromkeys(("next_message", "count_unread", "taken_by", "taken_at", "find_taken"), 0),
    ),
    "leave_requests": {"open_requests": 0, "request_at": 0, "vetoes_of_run": 0, "requests_of_run": 0},
    # A later segment has a higher number than any that this transaction stores before it.
    **{
        name: {"kept_sizes": 0, "kept_parts_after": 0, "has_kept_parts": _NONE}
        for name in ("keep_parts", "drop_kept_parts")
    },
    **{
        name: {"deleted_ticks_between": 0, "deleted_ticks_before": 0}
        for name in ("add_deleted_tick", "extend_deleted_ticks")
    },
    "add_value": {"find_value": 0},
    "delete_use": {"uses_of": 0},
    "put_joined_key": {"load_run_by_key": 1, "find_joined_key": 1},
    **{name: {"find_schedule": 0} for name in ("put_schedule", "delete_schedule")},
}
"""A write makes every read of its table stale, except as listed here: not at all, or only if the write's argument at
this position is among the read's arguments."""
TRIGGERED: Final = {"runs": {"ended_runs", "labels", "kept_parts", "logs"}, "requests": {"inboxes"}}
"""The tables that triggers and foreign keys change with another."""
_READS = re.compile(r"\b(?:FROM|JOIN) (\w+)")
_WRITES = re.compile(r"\b(?:INSERT INTO|DELETE FROM|UPDATE) ([a-z_]+)")
_EFFECTS = re.compile(r"\b(?:INSERT|UPDATE|DELETE|SHARE|nextval|set_config)\b")


@cache
def only_reads(query: str) -> bool:
    """Return whether a query is named, and neither writes nor locks."""
    return query in QUERIES and not _EFFECTS.search(QUERIES[query])


@cache
def _overlap(write: str, read: str) -> int:
    if write == LOAD:
        return 0
    tables = {one for table in _WRITES.findall(QUERIES.get(write, write)) for one in (table, *TRIGGERED.get(table, ()))}
    return _NONE if tables.isdisjoint(_READS.findall(QUERIES[read])) else _NARROWED.get(write, {}).get(read, _ALL)


class WriteLog:
    """Numbers the writes of a transaction, and knows the reads that each one affects."""

    def __init__(self) -> None:
        self.count = 0
        self._last_by_query: dict[str, int] = {}
        self._last_by_argument: dict[tuple[str, int, object], int] = {}  # by query, position and value

    def add(self, query: str, rows: Sequence[Sequence[object]]) -> None:
        """Note a write for each row of arguments."""
        self.count = self._last_by_query[query] = self.count + 1
        for position in {0} if query == LOAD else {*_NARROWED.get(query, {}).values()} - {_NONE}:
            self._last_by_argument |= {(query, position, row[position]): self.count for row in rows}

    def affects(self, need: Need, since: int = 0) -> bool:
        """Return whether a write after the first `since` may have changed an answer."""
        read, arguments = need
        for write, last in self._last_by_query.items():
            if last <= since or (position := _overlap(write, read)) == _NONE:
                continue
            if position == _ALL or any(
                self._last_by_argument.get((write, position, one), 0) > since for one in arguments
            ):
                return True
        return False


class _Answer(NamedTuple):
    """The cached rows of a read."""

    writes_before: int  # the `WriteLog.count` at the read; only later writes can make the rows stale
    rows: list[tuple[Any, ...]]


class ReadCache:
    """Holds the answers of the reads that were named. Any other read goes to the server each time.

    Attributes:
        expected: the reads that join the next round trip.
        misses: how often `rows` had to wait for the server.
        has_writes: the transaction has executed a query that may write.
    """

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self._answers: dict[Need, _Answer] = {}
        self._writes = WriteLog()
        self.expected: list[Need] = []
        self.misses = 0
        self.has_writes = False

    def get(self, need: Need) -> list[tuple[Any, ...]] | None:
        """Return a cached answer, unless it is stale."""
        answer = self._answers.get(need)
        return None if answer is None or self._writes.affects(need, answer.writes_before) else list(answer.rows)

    def rows(self, need: Need) -> list[tuple[Any, ...]]:
        """Return the rows of any query."""
        if (known := self.get(need)) is not None:
            return known
        self.misses += 1
        query, arguments = need
        is_named = query == LOAD or need in self._answers or need in self.expected
        if is_named or self.expected:
            rows = list(self.fetch([need])[need])
            if not is_named:
                self._answers.pop(need, None)
        else:
            rows = self._connection.rows(query, arguments)
        if not only_reads(query):
            self.note_write(query, [arguments])
        return rows

    def fetch(self, needs: Iterable[Need]) -> dict[Need, list[tuple[Any, ...]]]:
        """Read the answers that are not cached in one round trip, and return them. A run comes with its requests."""
        named, self.expected = dict.fromkeys([*self.expected, *needs]), []
        runs = [arguments for query, arguments in named if query == LOAD and self.get((query, arguments)) is None]
        self.note_write(LOAD, runs)
        missing = [*((LOAD, run) for run in runs), *(("open_requests", (*run, None)) for run in runs)]
        missing += [need for need in named if self.get(need) is None]
        found = rows_by_need(self._connection.rows_of_all, missing) if missing else {}
        for need, rows in found.items():
            query, _ = need
            if only_reads(query):
                self._answers[need] = _Answer(self._writes.count, rows)
        return found

    def note_write(self, query: str, rows: Sequence[Sequence[object]]) -> None:
        """Distrust the answers that a write affects."""
        self.has_writes |= query != LOAD
        if self._answers and rows:
            self._writes.add(query, rows)

    def clear(self) -> None:
        """Forget all answers: they were read without a lock that is now held, or after writes that are undone."""
        self._answers.clear()
