"""Reads pages of runs and of requests, for lists, searches and inboxes, and translates filters into SQL.

Few filters have an index, so filling one page may require a scan of every run that was ever stored. The scan therefore
proceeds in *slices*, which are ranges of row keys. Each slice is a separate read, so other queries can run in between
and the caller can cancel. The cursor of a page is the key of its last row.

The SQL is assembled from fixed text only, and every value from a caller is bound as a parameter. In the conditions,
``r`` is the table of runs and ``q`` the table of requests.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from datetime import datetime
from functools import cache
from itertools import islice
from operator import itemgetter
from typing import Any, NamedTuple

from osprotocol._engine.views.arguments import ArgumentSearch
from osprotocol._engine.views.inbox_index import Inbox, inboxes_for, is_indexed
from osprotocol._engine.views.snapshots import read_snapshot, wire_request
from osprotocol._foundation import limits
from osprotocol._foundation.clock import from_datetime
from osprotocol._lifecycle.snapshot import damaged_run, failure_reason_of
from osprotocol._lifecycle.state import REQUEST_COLUMNS, RUN_COLUMNS, RequestState, RunState
from osprotocol._store.directory import eligibility_of, eligibility_queries, may_answer
from osprotocol._store.interface import Reader
from osprotocol._store.queries import ALL_ROWS, IN_PAST_CHAPTER, IS_RETRYING, Dialect, scalar
from osprotocol._values.json import encode
from osprotocol._values.large import HAS_LARGE_VALUE_SQL
from osprotocol.engine import Filter, RequestFilter, page_size
from osprotocol.errors import CorruptDatabaseError, InvalidOptionError
from osprotocol.protocol.events import Page
from osprotocol.protocol.request import Request
from osprotocol.protocol.run import FINAL_STATUSES, RunStatus
from osprotocol.protocol.snapshot import RunSnapshot

ROWS_AT_ONCE = 10_000
"""How many rows a slice has. With the slowest filter, a slice takes a few hundredths of a second."""
_RUNS_BEFORE = "SELECT min(key), max(key) FROM (SELECT key FROM runs WHERE key < ? ORDER BY key DESC LIMIT ?) s"
"""Returns the lowest and highest key of the slice just below a key, for a scan from the newest run."""
INPUTS_AT_ONCE = 1_000
"""How many rows a slice has in a search of arguments, which reads the input of each run."""
_NEWEST_START = "SELECT max(created_at) FROM runs WHERE key BETWEEN ? AND ?"
_RUNS_BETWEEN = "SELECT min(key), max(key) FROM (SELECT key FROM runs WHERE key > ? AND key < ? ORDER BY key LIMIT ?) s"
"""Returns the lowest and highest key of the first slice between two keys, for a scan from the oldest run."""
_REQUESTS_AFTER = "SELECT max(key) FROM (SELECT key FROM requests WHERE key > ? ORDER BY key LIMIT ?) s"
_UNFINISHED = "r.ended_at IS NULL"
_UNSUCCESSFUL = "r.ended_at IS NOT NULL AND r.status <> 'completed'"
_OF_WORKFLOW = "r.workflow = ?"
_SELECTIVE_CONDITIONS = frozenset((_UNFINISHED, _UNSUCCESSFUL))
"""The conditions that few runs meet and that have their own partial index. A scan with one needs no slices."""
_MAX_CANDIDATE_KEYS = 20_000
"""The largest number of keys that a query selects through a subquery. Such a set takes a few milliseconds to build."""
_FAILURES_AT_ONCE = 1_000
"""How many rows are selected at a time when a filter names a failure reason, which is checked in Python."""
_KEY = RUN_COLUMNS.index("key")
_key_and_workflow = itemgetter(_KEY, RUN_COLUMNS.index("workflow"))
_REASON_COLUMNS = tuple(map(RUN_COLUMNS.index, ("id", "workflow", "error")))
"""The indexes of the columns that `failure_reason_of` takes."""
_REQUESTS = ", ".join(f"q.{column}" for column in REQUEST_COLUMNS)
_TIME_BOUNDS = (
    ("started_after", "created_at", ">="),
    ("started_before", "created_at", "<"),
    ("ended_after", "ended_at", ">="),
    ("ended_before", "ended_at", "<"),
)
"""For each time bound of `Filter`: its field, the column that it applies to, and the comparison."""


class _PageEntry(NamedTuple):
    """A run or a request on a page."""

    key: int  # of its row; the cursor of the next page is made from it
    item: RunSnapshot | Request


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
        after, _, before = cursor.partition("-") if self._oldest_first and cursor is not None else (None, "", cursor)
        self._after, self._before = _parse_cursor(after, 0), _parse_cursor(before, ALL_ROWS)
        is_narrow = filter.parent_id is not None or not _SELECTIVE_CONDITIONS.isdisjoint(self._where)
        self._needs_no_slices = is_narrow or self._where in ([], [_OF_WORKFLOW])
        self._keys_query = _candidate_keys_query(filter)
        self._may_all_be_old = bool(filter.labels) or filter.ended_before is not None
        self._entries: list[_PageEntry] = []
        self._arguments = ArgumentSearch(_normalize_search_text(filter.arguments or "", "arguments"))
        self._is_searching, self._created_since = bool(filter.arguments), 0
        if self._is_searching:
            self._needs_no_slices = filter.parent_id is not None
            # Preselect the runs whose input contains the fragment, or is a large value, which is stored elsewhere. The
            # subquery is scalar, so the planner cannot turn it into a join that reads all events.
            may_match = f"{HAS_LARGE_VALUE_SQL} OR {dialect.in_value}"
            self._where.append(f"(SELECT {may_match} FROM journal WHERE run = r.key AND number = 1)")  # noqa: S608
            self._values.append(dialect.pattern_of(self._arguments.fragment))
            if filter.started_after is not None and not self._oldest_first:
                self._created_since = from_datetime(filter.started_after)

    def _narrow(self, reader: Reader, keys_sql: str, values: list[Any]) -> None:
        """Narrow the scan with an indexed query for the keys of candidates.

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
            self._entries.append(_PageEntry(row[_KEY], run.model_copy(update={"excerpt": excerpt})))

    def _matches_failure(self, row: tuple[Any, ...]) -> bool:
        return failure_reason_of(*(row[column] for column in _REASON_COLUMNS)).id == self._failure

    def page(self) -> Page[RunSnapshot]:
        """Return the collected runs, with the cursor of the next page if there is one."""
        page = _page(self._entries, self._limit)
        if self._oldest_first and page.next_cursor is not None:
            return Page(items=page.items, next_cursor=f"{page.next_cursor}-{self._before}")
        return page


def last_prunable_key(reader: Reader, filter: Filter) -> int:
    """Return an upper bound on the keys of the runs that a filter may prune, for `prunable_keys`.

    The bound comes from indexes, and saves `prunable_keys` from scanning all newer runs. It covers the top-level runs
    that ended in the filter's period, and the ended children of runs that have several chapters.
    """
    roots_sql, values = _ended_keys_query(filter)
    # The sum keeps the planner from walking the primary key.
    last_root = reader.rows(f"SELECT coalesce(max(key + 0), 0) FROM ({roots_sql}) e", values)  # noqa: S608 - fixed
    # The last value is the end of the filter's period.
    return int(max(scalar(last_root, 0), scalar(reader.query("last_child_of_chapters", values[-1]))))


def prunable_keys(
    reader: Reader, filter: Filter, dialect: Dialect, after: int, last: int, limit: int, spares_kept: bool = False
) -> list[int]:
    """Return the next keys, in ascending order, of the runs that match a filter and can be pruned on their own.

    These are top-level runs, and child runs whose parent has since begun a later chapter.

    Args:
        reader: the snapshot to read.
        filter: selects the runs.
        dialect: the store's SQL dialect.
        after: the last key to skip.
        last: the highest key to consider; see `last_prunable_key`.
        limit: the maximum number of keys.
        spares_kept: leave out the runs that have their own retention time, the option ``keep``.
    """
    where, values = conditions(filter, dialect)
    where += ["r.keep_us IS NULL"] if spares_kept else []
    condition = " AND ".join(("r.key > ? AND r.key <= ?", *where, f"(r.parent IS NULL OR {IN_PAST_CHAPTER})"))
    sql = f"SELECT r.key FROM runs r WHERE {condition} ORDER BY r.key LIMIT {limit}"  # noqa: S608 - fixed
    return [key for (key,) in reader.rows(sql, (after, last, *values))]


def count_and_ids(reader: Reader, filter: Filter, dialect: Dialect, also: str, limit: int) -> tuple[int, list[str]]:
    """Return how many runs match a filter and the SQL condition `also`, and the oldest `limit` of their ids.

    `also` is inserted into the query as text, so it must never contain user input.
    """
    where, values = conditions(filter, dialect)
    if keys_query := _candidate_keys_query(filter):
        where, values = [*where, f"r.key IN ({keys_query.sql})"], values + keys_query.values
    sql = f"SELECT count(*) OVER (), r.id FROM runs r WHERE {' AND '.join((also, *where))} ORDER BY r.key LIMIT {limit}"  # noqa: S608
    rows = reader.rows_for_display(sql, values)
    return scalar(rows, 0), [run_id for _, run_id in rows]


def _snapshot_of_row(reader: Reader, row: tuple[Any, ...]) -> RunSnapshot:
    """Return the snapshot for a row of ``runs``; for a damaged run, a snapshot of what is readable."""
    try:
        return read_snapshot(reader, reader.state_of_row(row))
    except CorruptDatabaseError:
        return damaged_run(RunState(*row))


def _page(listed: Sequence[_PageEntry], limit: int) -> Page[Any]:
    """Return the first `limit` entries as a page, with a cursor if there are more entries."""
    next_cursor = str(listed[limit - 1].key) if len(listed) > limit else None
    return Page(items=tuple(entry.item for entry in listed[:limit]), next_cursor=next_cursor)


def _parse_cursor(cursor: str | None, default: int) -> int:
    """Return the row key in a cursor, or `default` if there is no cursor.

    Raises:
        InvalidOptionError: the cursor is malformed.
    """
    if cursor is None:
        return default
    # Any number of up to 18 digits fits into the database's 64-bit integers.
    if not cursor.isascii() or not cursor.isdigit() or len(cursor) > 18:
        raise InvalidOptionError("cursor", f"{cursor[:40]!r} is not valid; use the next_cursor of a page")
    return int(cursor)


def conditions(filter: Filter, dialect: Dialect) -> tuple[list[str], list[Any]]:
    """Return a filter's SQL conditions on the runs table ``r``, and the values for their placeholders.

    The failure reason and the search of arguments cannot be expressed in SQL, so the caller must check those.

    Raises:
        InvalidOptionError: the filter has too many labels, too long a text, or a time without a time zone.
    """
    where: list[str] = []
    values: list[Any] = []
    statuses = _statuses(filter)
    if statuses:
        where.append(f"r.status IN ({_status_literals(statuses)})")
        # These conditions follow from the statuses. They are added so that the database uses a partial index.
        if not any(status.is_final for status in statuses):
            where.append(_UNFINISHED)
        elif {RunStatus.FAILED, RunStatus.CANCELLED}.issuperset(statuses):
            where.append(_UNSUCCESSFUL)
    if filter.workflow is not None:
        where.append(_OF_WORKFLOW)
        values.append(filter.workflow)
    if filter.workflows is not None:
        where.append(one_of("r.workflow", filter.workflows))
        values += filter.workflows
    if len(filter.labels) > limits.LABELS_PER_RUN:
        raise InvalidOptionError(
            "labels", f"{len(filter.labels)} labels are over the limit LABELS_PER_RUN = {limits.LABELS_PER_RUN}"
        )
    for name, value in filter.labels.items():
        where.append(dialect.has_label)
        values += [name, value]
    if filter.text:
        where.append(dialect.mentions)
        values += 3 * [dialect.pattern_of(_normalize_search_text(filter.text))]
    for name, column, operator in _TIME_BOUNDS:
        bound = getattr(filter, name)
        if bound is not None:
            where.append(f"r.{column} {operator} ?")
            values.append(instant_of(name, bound))
    if filter.parent_id is not None:
        where.append("r.parent = (SELECT key FROM runs WHERE id = ?)")
        values.append(filter.parent_id)
    if filter.continued is not None:
        where.append("r.successor <> ''" if filter.continued else "coalesce(r.successor, '') = ''")
    if filter.retrying:
        where += [_UNFINISHED, IS_RETRYING]
    if filter.children is not None:
        where.append("r.parent IS NOT NULL" if filter.children else "r.parent IS NULL")
    return where, values


def one_of(column: str, values: Collection[str]) -> str:
    """Return the SQL condition that a column equals one of `values`, with a placeholder for each.

    The caller binds the values. Without any values, the condition is false.
    """
    return f"{column} IN ({', '.join('?' * len(values))})" if values else "1 = 0"


def _statuses(filter: Filter) -> tuple[RunStatus, ...]:
    """Return the statuses that a filter selects; empty for all. A failure reason alone implies ``failed``."""
    return filter.status or (() if filter.failure is None else (RunStatus.FAILED,))


def _status_literals(statuses: Iterable[RunStatus]) -> str:
    """Return statuses as SQL literals, so that the query matches the conditions of partial indexes."""
    return ", ".join(f"'{status.value}'" for status in statuses)


class _Subquery(NamedTuple):
    sql: str
    values: list[Any]  # for its placeholders


def _candidate_keys_query(filter: Filter) -> _Subquery | None:
    """Return an indexed query for the keys of all runs that may match a filter; None if no index applies.

    The query may return further runs: of several labels, it uses only the first.
    """
    if filter.labels:
        name, value = next(iter(filter.labels.items()))
        return _Subquery("SELECT run AS key FROM labels WHERE name = ? AND value = ?", [name, value])
    return _ended_keys_query(filter) if filter.ended_after is not None and filter.children is False else None


def _ended_keys_query(filter: Filter) -> _Subquery:
    """Return an indexed query for the keys of the top-level runs that ended in a filter's period."""
    # The index begins with the workflow and the status, so the query lists both even if the filter does not.
    workflow_sql, workflow_values = "IN (SELECT workflow FROM ended_runs)", list[Any]()
    if filter.workflow is not None:
        workflow_sql, workflow_values = "= ?", [filter.workflow]
    sql = (
        f"SELECT key FROM runs WHERE workflow {workflow_sql} "  # noqa: S608 - fixed
        f"AND status IN ({_status_literals(_statuses(filter) or sorted(FINAL_STATUSES))}) "
        "AND parent IS NULL AND ended_at >= ? AND ended_at < ?"
    )
    return _Subquery(sql, [*workflow_values, *ended_bounds(filter)])


def ended_bounds(filter: Filter) -> tuple[int, int]:
    """Return a filter's `ended_after` and `ended_before` as instants, with the extreme values for missing bounds."""
    after, before = filter.ended_after, filter.ended_before
    return (
        0 if after is None else instant_of("ended_after", after),
        ALL_ROWS if before is None else instant_of("ended_before", before),
    )


def _normalize_search_text(text: str, option: str = "text") -> str:
    """Return a search text in the form in which texts are stored, where a symbol replaces NUL characters.

    Raises:
        InvalidOptionError: the text is too long. The error names `option`.
    """
    if len(text) > limits.SEARCH_CHARACTERS:
        raise InvalidOptionError(option, f"is over the limit SEARCH_CHARACTERS = {limits.SEARCH_CHARACTERS}")
    return text.replace("\x00", "␀")


def instant_of(name: str, moment: datetime) -> int:
    """Convert the value of the filter option `name` to microseconds since 1970.

    Raises:
        InvalidOptionError: the value has no time zone.
    """
    try:
        return from_datetime(moment)
    except ValueError as error:
        raise InvalidOptionError(name, str(error)) from None


class _RequestRow(NamedTuple):
    state: RequestState
    run_id: str
    workflow: str


class RequestPage:
    """Collects one page of requests, slice by slice, oldest first.

    Call `read` until it returns True, and then `page`. Open requests are usually found through `inbox_index.py`.

    Attributes:
        needs: the queries that `ReaderPool.read` can fetch in advance; None if a read may be too large to share a
            snapshot with other reads.
        _inboxes: the ranges of the inbox index to read; None until the first read that uses the index.
        _after: the key after which the scan continues.
        _needs_no_slices: whether an index makes it cheap to query the whole remaining range at once.
        _entries: the matches so far. One more than the limit shows that another page follows.
    """

    def __init__(self, filter: RequestFilter, limit: int, cursor: str | None, now: int) -> None:
        self._limit = page_size(limit)
        self._filter, self._now = filter, now
        self._inboxes: list[Inbox] | None = None
        self._after = _parse_cursor(cursor, 0)
        self._where: list[str] = []
        self._values: list[Any] = []
        if filter.open is not None:
            self._where.append("q.status = 'open'" if filter.open else "q.status <> 'open'")
        if filter.kind is not None:
            self._where.append("q.kind = ?")
            self._values.append(filter.kind)
        else:
            self._where.append("q.kind <> 'message'")  # these wait for a program, not a person
        if filter.run_id is not None:
            self._where.append("q.run = (SELECT key FROM runs WHERE id = ?)")
            self._values.append(filter.run_id)
        if filter.workflows is not None:
            # The concatenation hides the column from the planner, which would otherwise begin by reading all runs of
            # these workflows.
            self._where.append(one_of("r.workflow || ''", filter.workflows))
            self._values += filter.workflows
        self._needs_no_slices = filter.open or filter.run_id is not None or not self._where
        self._entries: list[_PageEntry] = []
        needs = [] if filter.person is None else [*eligibility_queries(filter.person, now), ("quoted_inbox_names", ())]
        self.needs = needs if is_indexed(filter) or filter.run_id is not None else None

    def _candidates(self, reader: Reader, last_key: int) -> list[tuple[Any, ...]]:
        """Return the next rows that match the filter, without checking who may answer.

        Each row has the columns of a request, and then the id and workflow of its run.
        """
        if is_indexed(self._filter):
            if self._inboxes is None:
                self._inboxes = inboxes_for(reader.query, self._filter, self._now)
            return reader.rows_for_display("requests_in_inboxes", (encode(self._inboxes), self._after, self._limit + 1))
        condition = " AND ".join(("q.key BETWEEN ? AND ?", *self._where))
        sql = (
            f"SELECT {_REQUESTS}, r.id, r.workflow FROM requests q JOIN runs r ON r.key = q.run "  # noqa: S608 - fixed
            f"WHERE {condition} ORDER BY q.key LIMIT {self._limit + 1}"
        )
        return reader.rows_for_display(sql, (self._after + 1, last_key, *self._values))

    def read(self, reader: Reader) -> bool:
        """Scan the next slice, and return whether the page is complete."""
        last_key = (
            ALL_ROWS if self._needs_no_slices else scalar(reader.rows(_REQUESTS_AFTER, (self._after, ROWS_AT_ONCE)))
        )
        if last_key is None:
            return True
        rows = [
            _RequestRow(RequestState._make(columns), run_id, workflow)
            for *columns, run_id, workflow in self._candidates(reader, last_key)
        ]
        # A request whose run no longer exists has no run id.
        matches = [row for row in rows if row.run_id]
        if self._filter.person is not None:
            person, eligibility_by_workflow = self._filter.person, {}
            query = cache(reader.query)  # the users are the same for each workflow
            for workflow in {row.workflow for row in matches}:
                states = [row.state for row in matches if row.workflow == workflow]
                eligibility_by_workflow[workflow] = eligibility_of(
                    query, person, states, self._now, strict=self._filter.strict, workflow=workflow
                )
            matches = [row for row in matches if may_answer(row.state, person, eligibility_by_workflow[row.workflow])]
        self._entries += [_PageEntry(row.state.key, wire_request(*row)) for row in matches]
        # If the query reached its limit, the next call continues within this slice.
        is_slice_done = len(rows) <= self._limit
        self._after = last_key if is_slice_done else rows[-1].state.key
        return len(self._entries) > self._limit or (is_slice_done and last_key == ALL_ROWS)

    def page(self) -> Page[Request]:
        """Return the collected requests, with the cursor of the next page if there is one."""
        return _page(self._entries, self._limit)
