"""Reads pages of runs, for lists and searches.

A filter that few runs match could make one query scan the whole table. So a page is filled from one *slice* at a time,
a range of run keys, each in a read of its own (see `paging.py`). If an index serves the filter, the whole remaining
range is one slice.

Most of a filter becomes SQL conditions on the run ``r`` (`filters.py`). The failure reason and the search of arguments
(`arguments.py`) are checked in Python, on the selected rows. Every value from a caller is bound as a parameter.
`ALL_ROWS` is larger than any key, and so stands for no upper bound.
"""

from itertools import islice
from operator import itemgetter
from typing import Any

from osprotocol._engine.views.arguments import ArgumentSearch
from osprotocol._engine.views.filters import candidate_keys_query, conditions, is_served_by_index, normalize_search_text
from osprotocol._engine.views.paging import ROWS_AT_ONCE, PageEntry, key_in_cursor, page_of
from osprotocol._engine.views.snapshots import read_snapshot
from osprotocol._foundation import limits
from osprotocol._foundation.clock import from_datetime
from osprotocol._lifecycle.snapshot import damaged_run, failure_reason_of
from osprotocol._lifecycle.state import RUN_COLUMNS, RunState
from osprotocol._store.interface import Reader
from osprotocol._store.queries import ALL_ROWS, Dialect, scalar
from osprotocol._values.large import HAS_LARGE_VALUE_SQL
from osprotocol.engine import Filter, page_size
from osprotocol.errors import CorruptDatabaseError
from osprotocol.protocol.events import Page
from osprotocol.protocol.snapshot import RunSnapshot

_RUNS_BEFORE = "SELECT min(key), max(key) FROM (SELECT key FROM runs WHERE key < ? ORDER BY key DESC LIMIT ?) s"
"""Returns the lowest and highest key of the slice just below a key, for a scan from the newest run."""
INPUTS_AT_ONCE = 1_000
"""How many rows a slice has in a search of arguments, which reads the input of each run."""
_NEWEST_START = "SELECT max(created_at) FROM runs WHERE key BETWEEN ? AND ?"
_RUNS_BETWEEN = "SELECT min(key), max(key) FROM (SELECT key FROM runs WHERE key > ? AND key < ? ORDER BY key LIMIT ?) s"
"""Returns the lowest and highest key of the first slice between two keys, for a scan from the oldest run."""
_MAX_CANDIDATE_KEYS = 20_000
"""The largest number of keys that a query selects through a subquery. Such a set takes a few milliseconds to build."""
_FAILURES_AT_ONCE = 1_000
"""How many rows are selected at a time when a filter names a failure reason, which is checked in Python."""
_KEY = RUN_COLUMNS.index("key")
_key_and_workflow = itemgetter(_KEY, RUN_COLUMNS.index("workflow"))
_REASON_COLUMNS = tuple(map(RUN_COLUMNS.index, ("id", "workflow", "error")))
"""The indexes of the columns that `failure_reason_of` takes."""


class RunPage:
    """Collects one page of runs, slice by slice, newest first unless the filter has `oldest_first`.

    Call `read` until it returns True, and then `page`. With `oldest_first`, a cursor has the form ``after-before``, so
    that all pages share the upper bound of the first.

    Attributes:
        _columns_sql: the SQL for the columns of a run.
        _where, _values: the SQL conditions and their parameters.
        _failure: the id of the failure reason that the runs must have, if any.
        _after, _before: the keys between which the scan has yet to read, both exclusive.
        _needs_no_slices: whether an index makes it cheap to query the whole remaining range at once.
        _keys_query: an indexed query for the keys of candidates; None if there is none, or once `_narrow` has used it.
        _may_all_be_old: whether all matches may be old, so that it pays to skip ahead to the newest candidate.
        _is_searching: whether the filter searches the arguments of runs, which takes a read for each run.
        _entries: the matches so far. One more than the limit shows that another page follows.
        _created_since: a search of arguments ends at the first slice whose runs were all created before this instant; 0
            for no such bound.
    """

    def __init__(self, filter: Filter, limit: int, cursor: str | None, dialect: Dialect) -> None:
        self._limit = page_size(limit)
        self._columns_sql = dialect.runs
        self._where, self._values = conditions(filter, dialect)
        self._failure = filter.failure
        self._oldest_first = filter.oldest_first
        self._after, self._before = _bounds_in_cursor(cursor, oldest_first=filter.oldest_first)
        self._needs_no_slices = filter.parent_id is not None or is_served_by_index(self._where)
        self._keys_query = candidate_keys_query(filter)
        self._may_all_be_old = bool(filter.labels) or filter.ended_before is not None
        self._entries: list[PageEntry] = []
        self._arguments = ArgumentSearch(normalize_search_text(filter.arguments or "", "arguments"))
        self._is_searching = bool(filter.arguments)
        self._created_since = 0
        if self._is_searching:
            self._needs_no_slices = filter.parent_id is not None
            # Preselect the runs whose input (event 1) contains the fragment, which is the most distinctive search word,
            # or is a large value, which is stored elsewhere. The subquery is scalar, so the planner cannot turn it into
            # a join that reads all events.
            may_match = f"{HAS_LARGE_VALUE_SQL} OR {dialect.in_value}"
            self._where.append(f"(SELECT {may_match} FROM journal WHERE run = r.key AND number = 1)")  # noqa: S608
            self._values.append(dialect.pattern_of(self._arguments.fragment))
            if filter.started_after is not None and not self._oldest_first:
                self._created_since = from_datetime(filter.started_after)

    def _narrow(self, reader: Reader, keys_sql: str, values: list[Any]) -> None:
        """Narrow the scan with an indexed query for the keys of *candidates*, the runs that may match.

        If there are few candidates, only those are scanned. Otherwise the scan may at least begin at the newest
        candidate.
        """
        count_sql = f"SELECT count(*) FROM ({keys_sql} LIMIT {_MAX_CANDIDATE_KEYS + 1}) e"  # noqa: S608 - fixed
        count = scalar(reader.rows(count_sql, values), 0)  # there is no row if a value is text that cannot be stored
        if count <= _MAX_CANDIDATE_KEYS:
            self._where.append(f"r.key IN ({keys_sql})")
            self._values += values
            self._needs_no_slices = True
        elif self._may_all_be_old:
            newest_key = scalar(reader.rows(f"SELECT max(key) FROM ({keys_sql}) e", values))  # noqa: S608 - fixed
            self._before = min(self._before, newest_key + 1)

    def read(self, reader: Reader) -> bool:
        """Scan the next slice, and return whether the page is complete."""
        self._prepare(reader)
        bounds = self._next_slice(reader)
        if bounds is None:
            return True
        first_key, last_key = bounds
        missing_count = self._limit + 1 - len(self._entries)  # one more shows whether another page follows
        row_limit = self._rows_to_read(missing_count)
        rows = self._select(reader, first_key, last_key, row_limit)
        self._add(reader, self._matching(reader, rows, missing_count))

        # If the query reached its limit, the next call continues within this slice.
        is_slice_done = len(rows) < row_limit
        if self._oldest_first:
            self._after = last_key if is_slice_done else rows[-1][_KEY]
        else:
            self._before = first_key if is_slice_done else rows[-1][_KEY]
        # The page is complete if it is full, or if the finished slice was the whole remaining range.
        return len(self._entries) > self._limit or (is_slice_done and self._needs_no_slices)

    def _prepare(self, reader: Reader) -> None:
        """Set the bounds of the scan before its first slice. Later calls do nothing."""
        if self._oldest_first and self._before == ALL_ROWS:
            # Runs that start from now on appear on no page. Otherwise a bulk retry would reach its own retries.
            [(_, newest_key)] = reader.rows(_RUNS_BEFORE, (ALL_ROWS, 1))
            self._before = (newest_key or 0) + 1
        if self._keys_query is not None:
            self._narrow(reader, *self._keys_query)
            self._keys_query = None

    def _next_slice(self, reader: Reader) -> tuple[int, int] | None:
        """Return the first and last key of the next slice; None if no run is left that could match."""
        if self._needs_no_slices:
            return self._after + 1, self._before - 1
        size = INPUTS_AT_ONCE if self._is_searching else ROWS_AT_ONCE
        if self._oldest_first:
            [(first, last)] = reader.rows(_RUNS_BETWEEN, (self._after, self._before, size))
        else:
            [(first, last)] = reader.rows(_RUNS_BEFORE, (self._before, size))
        if first is None:
            return None
        is_before_period = (
            self._created_since and scalar(reader.rows(_NEWEST_START, (first, last))) < self._created_since
        )
        return None if is_before_period else (first, last)

    def _rows_to_read(self, missing_count: int) -> int:
        """Return how many rows to select: the missing number, or a whole batch if `_matching` will drop some."""
        if self._is_searching:
            return limits.PAGE_SIZE
        return missing_count if self._failure is None else _FAILURES_AT_ONCE

    def _select(self, reader: Reader, first_key: int, last_key: int, limit: int) -> list[tuple[Any, ...]]:
        """Return the rows between two keys, inclusive, that meet the SQL conditions, in the order of the page."""
        condition = " AND ".join(("r.key BETWEEN ? AND ?", *self._where))
        order = "ASC" if self._oldest_first else "DESC"
        # Only fixed text is joined here; the caller's values are bound.
        sql = f"SELECT {self._columns_sql} FROM runs r WHERE {condition} ORDER BY r.key {order} LIMIT {limit}"  # noqa: S608
        return reader.rows_for_display(sql, (first_key, last_key, *self._values))

    def _matching(self, reader: Reader, rows: list[tuple[Any, ...]], limit: int) -> list[tuple[Any, ...]]:
        """Return up to `limit` rows that pass the filters that SQL cannot apply: failure reason and arguments."""
        if self._failure is not None:
            rows = [row for row in rows if self._matches_failure(row)]
        if not self._is_searching:
            return rows[:limit]
        reader.prefetch("input_of_run", ((row[_KEY],) for row in rows))
        matching = (row for row in rows if self._arguments.matches(reader, *_key_and_workflow(row)))
        return list(islice(matching, limit))

    def _add(self, reader: Reader, rows: list[tuple[Any, ...]]) -> None:
        """Add the snapshots of these rows to the page, each with the excerpt of its arguments."""
        runs = reader.read_all(lambda row: _snapshot_of_row(reader, row), rows)
        excerpts = self._arguments.excerpts(reader, [*map(_key_and_workflow, rows)])
        for row, run, excerpt in zip(rows, runs, excerpts, strict=True):
            self._entries.append(PageEntry(row[_KEY], run.model_copy(update={"excerpt": excerpt})))

    def _matches_failure(self, row: tuple[Any, ...]) -> bool:
        return failure_reason_of(*(row[column] for column in _REASON_COLUMNS)).id == self._failure

    def page(self) -> Page[RunSnapshot]:
        """Return the collected runs, with the cursor of the next page if there is one."""
        page = page_of(self._entries, self._limit)
        if self._oldest_first and page.next_cursor is not None:
            return Page(items=page.items, next_cursor=f"{page.next_cursor}-{self._before}")
        return page


def _bounds_in_cursor(cursor: str | None, *, oldest_first: bool) -> tuple[int, int]:
    """Return the keys between which a scan continues after a cursor, both exclusive."""
    if oldest_first and cursor is not None:
        after, _, before = cursor.partition("-")
        return key_in_cursor(after, 0), key_in_cursor(before, ALL_ROWS)
    return 0, key_in_cursor(cursor, ALL_ROWS)


def _snapshot_of_row(reader: Reader, row: tuple[Any, ...]) -> RunSnapshot:
    """Return the snapshot for a row of ``runs``; for a damaged run, a snapshot of what is readable."""
    try:
        return read_snapshot(reader, reader.state_of_row(row))
    except CorruptDatabaseError:
        return damaged_run(RunState(*row))
