"""Pages of runs and requests: the list, the search and the inbox. Every name in the SQL is fixed, every value is bound.

Few filters have an index, so a page may have to scan every run that ever existed. It scans in slices, between which
other queries run and the caller can cancel.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from datetime import datetime
from functools import cache
from itertools import islice
from operator import itemgetter
from typing import Any, NamedTuple

from osprotocol._engine.views.arguments import Arguments
from osprotocol._engine.views.inbox_index import Inbox, inboxes_for, is_indexed
from osprotocol._engine.views.snapshots import snapshot_in, wire_request
from osprotocol._foundation import limits
from osprotocol._foundation.clock import from_datetime
from osprotocol._lifecycle.snapshot import damaged_run, reason_in
from osprotocol._lifecycle.state import REQUEST_COLUMNS, RUN_COLUMNS, RequestState, RunState
from osprotocol._store.directory import eligibility_of, may_answer, needs_of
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
"""How many rows a slice scans: some hundredths of a second for the slowest filter."""
_RUNS_BEFORE = "SELECT min(key), max(key) FROM (SELECT key FROM runs WHERE key < ? ORDER BY key DESC LIMIT ?) s"
INPUTS_AT_ONCE = 1_000
"""The same for a search of arguments, which ends at the first slice that is older than its period."""
_NEWEST_START = "SELECT max(created_at) FROM runs WHERE key BETWEEN ? AND ?"
_RUNS_BETWEEN = "SELECT min(key), max(key) FROM (SELECT key FROM runs WHERE key > ? AND key < ? ORDER BY key LIMIT ?) s"
_REQUESTS_AFTER = "SELECT max(key) FROM (SELECT key FROM requests WHERE key > ? ORDER BY key LIMIT ?) s"
_UNFINISHED = "r.ended_at IS NULL"
_UNSUCCESSFUL = "r.ended_at IS NOT NULL AND r.status <> 'completed'"
_OF_WORKFLOW = "r.workflow = ?"
_NARROW = frozenset((_UNFINISHED, _UNSUCCESSFUL))
"""Conditions that few runs meet, and that have their own index."""
_FEW = 20_000
"""A set of so many keys takes some milliseconds to build."""
_FAILURES_AT_ONCE = 1_000
_KEY = RUN_COLUMNS.index("key")
_key_and_name = itemgetter(_KEY, RUN_COLUMNS.index("workflow"))
_READ_FOR_REASON = tuple(map(RUN_COLUMNS.index, ("id", "workflow", "error")))
_REQUESTS = ", ".join(f"q.{column}" for column in REQUEST_COLUMNS)
_BOUNDS = (
    ("started_after", "created_at", ">="),
    ("started_before", "created_at", "<"),
    ("ended_after", "ended_at", ">="),
    ("ended_before", "ended_at", "<"),
)


class _Listed(NamedTuple):
    """A run or a request on a page."""

    key: int  # of its row; the cursor of the next page is made from it
    shown: RunSnapshot | Request


class RunPage:
    """A page of runs, newest first unless the filter says otherwise. Call `read` until it returns True."""

    def __init__(self, filter: Filter, limit: int, cursor: str | None, dialect: Dialect) -> None:
        self._limit = page_size(limit)
        self._runs = dialect.runs
        self._where, self._values = conditions(filter, dialect)
        self._failure = filter.failure
        self._oldest_first = filter.oldest_first
        after, _, before = cursor.partition("-") if self._oldest_first and cursor is not None else (None, "", cursor)
        self._after, self._before = _read_cursor(after, 0), _read_cursor(before, ALL_ROWS)
        is_narrow = filter.parent_id is not None or not _NARROW.isdisjoint(self._where)
        self._needs_no_slices = is_narrow or self._where in ([], [_OF_WORKFLOW])
        self._keys = _keys(filter)
        self._is_past = bool(filter.labels) or filter.ended_before is not None
        self._found: list[_Listed] = []
        self._arguments = Arguments(_searched(filter.arguments or "", "arguments"))
        self._is_searching, self._since = bool(filter.arguments), 0
        if self._is_searching:
            self._needs_no_slices = filter.parent_id is not None
            # Large inputs are stored apart. A subquery of one value cannot become a join that reads all events.
            may_match = f"{HAS_LARGE_VALUE_SQL} OR {dialect.in_value}"
            self._where.append(f"(SELECT {may_match} FROM journal WHERE run = r.key AND number = 1)")  # noqa: S608
            self._values.append(dialect.pattern_of(self._arguments.fragment))
            if filter.started_after is not None and not self._oldest_first:
                self._since = from_datetime(filter.started_after)

    def _narrow(self, reader: Reader, keys: str, values: list[Any]) -> None:
        """If an index has few runs for the filter, scan only those. Otherwise, start at the newest of them."""
        some = f"SELECT count(*) FROM ({keys} LIMIT {_FEW + 1}) e"  # noqa: S608 - fixed
        count = scalar(reader.rows(some, values), 0)  # no row at all for a text that cannot be stored
        if count <= _FEW:
            self._where.append(f"r.key IN ({keys})")
            self._values += values
            self._needs_no_slices = True
        elif self._is_past:
            newest = scalar(reader.rows(f"SELECT max(key) FROM ({keys}) e", values))  # noqa: S608 - fixed
            self._before = min(self._before, newest + 1)

    def read(self, reader: Reader) -> bool:
        """Scan the next slice, and return whether the page is complete."""
        self._prepare(reader)
        bounds = self._next_slice(reader)
        if bounds is None:
            return True
        first, last = bounds
        missing = self._limit + 1 - len(self._found)  # one more shows whether another page follows
        most = self._rows_to_read(missing)
        rows = self._select(reader, first, last, most)
        self._add(reader, self._matching(reader, rows, missing))

        is_whole = len(rows) < most
        if self._oldest_first:
            self._after = last if is_whole else rows[-1][_KEY]
        else:
            self._before = first if is_whole else rows[-1][_KEY]
        return len(self._found) > self._limit or (is_whole and self._needs_no_slices)

    def _prepare(self, reader: Reader) -> None:
        """Bound the scan before its first slice."""
        if self._oldest_first and self._before == ALL_ROWS:
            # All pages end with the run that is the newest now, or a bulk retry would reach its own retries.
            [(_, newest)] = reader.rows(_RUNS_BEFORE, (ALL_ROWS, 1))
            self._before = (newest or 0) + 1
        if self._keys is not None:
            self._narrow(reader, *self._keys)
            self._keys = None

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
        is_before_period = self._since and scalar(reader.rows(_NEWEST_START, (first, last))) < self._since
        return None if is_before_period else (first, last)

    def _rows_to_read(self, missing: int) -> int:
        """Return how many rows to select: a whole batch if `_matching` will drop some."""
        if self._is_searching:
            return limits.PAGE_SIZE
        return missing if self._failure is None else _FAILURES_AT_ONCE

    def _select(self, reader: Reader, first: int, last: int, most: int) -> list[tuple[Any, ...]]:
        condition = " AND ".join(("r.key BETWEEN ? AND ?", *self._where))
        order = "ASC" if self._oldest_first else "DESC"
        # Only fixed text is joined here; the caller's values are bound.
        sql = f"SELECT {self._runs} FROM runs r WHERE {condition} ORDER BY r.key {order} LIMIT {most}"  # noqa: S608
        return reader.rows_for_display(sql, (first, last, *self._values))

    def _matching(self, reader: Reader, rows: list[tuple[Any, ...]], most: int) -> list[tuple[Any, ...]]:
        """Apply the filters that SQL cannot: the reason of a failure, and the search of arguments."""
        if self._failure is not None:
            rows = [row for row in rows if self._matches_failure(row)]
        if not self._is_searching:
            return rows[:most]
        reader.prefetch("input_of_run", ((row[_KEY],) for row in rows))
        matching = (row for row in rows if self._arguments.match(reader, *_key_and_name(row)))
        return list(islice(matching, most))

    def _add(self, reader: Reader, rows: list[tuple[Any, ...]]) -> None:
        runs = reader.map(lambda row: _shown_run(reader, row), rows)
        excerpts = self._arguments.excerpts(reader, [*map(_key_and_name, rows)])
        for row, run, excerpt in zip(rows, runs, excerpts, strict=True):
            self._found.append(_Listed(row[_KEY], run.model_copy(update={"excerpt": excerpt})))

    def _matches_failure(self, row: tuple[Any, ...]) -> bool:
        return reason_in(*(row[column] for column in _READ_FOR_REASON)).id == self._failure

    def page(self) -> Page[RunSnapshot]:
        """Return the page."""
        page = _page(self._found, self._limit)
        if self._oldest_first and page.next_cursor is not None:
            return Page(items=page.items, next_cursor=f"{page.next_cursor}-{self._before}")
        return page


def last_prunable_key(reader: Reader, filter: Filter) -> int:
    """Return a bound for `prunable_keys`, from indexes, so that it does not read all the newer runs."""
    roots, values = _ended(filter)
    last_root = reader.rows(f"SELECT coalesce(max(key + 0), 0) FROM ({roots}) e", values)  # noqa: S608 - fixed
    return int(max(scalar(last_root, 0), scalar(reader.query("last_child_of_chapters", values[-1]))))


def prunable_keys(
    reader: Reader, filter: Filter, dialect: Dialect, after: int, last: int, limit: int, spares_kept: bool = False
) -> list[int]:
    """Return the next keys of the runs that match a filter and may be pruned without a parent.

    A child run may be once its parent has begun a later chapter. `spares_kept` leaves out the runs with ``keep``.
    """
    where, values = conditions(filter, dialect)
    where += ["r.keep_us IS NULL"] if spares_kept else []
    condition = " AND ".join(("r.key > ? AND r.key <= ?", *where, f"(r.parent IS NULL OR {IN_PAST_CHAPTER})"))
    sql = f"SELECT r.key FROM runs r WHERE {condition} ORDER BY r.key LIMIT {limit}"  # noqa: S608 - fixed
    return [key for (key,) in reader.rows(sql, (after, last, *values))]


def count_and_ids(reader: Reader, filter: Filter, dialect: Dialect, also: str, most: int) -> tuple[int, list[str]]:
    """Return how many runs match a filter and a fixed condition, and the first of their ids."""
    where, values = conditions(filter, dialect)
    if keys := _keys(filter):
        where, values = [*where, f"r.key IN ({keys.sql})"], values + keys.values
    sql = f"SELECT count(*) OVER (), r.id FROM runs r WHERE {' AND '.join((also, *where))} ORDER BY r.key LIMIT {most}"  # noqa: S608
    rows = reader.rows_for_display(sql, values)
    return scalar(rows, 0), [run_id for _, run_id in rows]


def _shown_run(reader: Reader, row: tuple[Any, ...]) -> RunSnapshot:
    try:
        return snapshot_in(reader, reader.with_requests(row))
    except CorruptDatabaseError:
        return damaged_run(RunState(*row))


def _page(listed: Sequence[_Listed], limit: int) -> Page[Any]:
    next_cursor = str(listed[limit - 1].key) if len(listed) > limit else None
    return Page(items=tuple(entry.shown for entry in listed[:limit]), next_cursor=next_cursor)


def _read_cursor(cursor: str | None, first: int) -> int:
    """Return the row key in a cursor, or `first` without a cursor.

    Raises:
        InvalidOptionError: it is not the cursor of a page.
    """
    if cursor is None:
        return first
    if not cursor.isascii() or not cursor.isdigit() or len(cursor) > 18:
        raise InvalidOptionError("cursor", f"{cursor[:40]!r} is not valid; use the next_cursor of a page")
    return int(cursor)


def conditions(filter: Filter, dialect: Dialect) -> tuple[list[str], list[Any]]:
    """Return a filter's SQL conditions on the runs table `r`, and their values. The caller checks the others."""
    where: list[str] = []
    values: list[Any] = []
    status = _statuses(filter)
    if status:
        where.append(f"r.status IN ({_named(status)})")
        if not any(one.is_final for one in status):
            where.append(_UNFINISHED)
        elif {RunStatus.FAILED, RunStatus.CANCELLED}.issuperset(status):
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
        values += 3 * [dialect.pattern_of(_searched(filter.text))]
    for name, column, sign in _BOUNDS:
        bound = getattr(filter, name)
        if bound is not None:
            where.append(f"r.{column} {sign} ?")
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
    """Return the condition that a column has one of some values, with a placeholder for each."""
    return f"{column} IN ({', '.join('?' * len(values))})" if values else "1 = 0"


def _statuses(filter: Filter) -> tuple[RunStatus, ...]:
    return filter.status or (() if filter.failure is None else (RunStatus.FAILED,))


def _named(statuses: Iterable[RunStatus]) -> str:
    """Return statuses as SQL literals, so that the query matches the conditions of partial indexes."""
    return ", ".join(f"'{one.value}'" for one in statuses)


class _Subquery(NamedTuple):
    sql: str
    values: list[Any]  # for its placeholders


def _keys(filter: Filter) -> _Subquery | None:
    """Return a query, and its values, for the keys of the runs that may match a filter; None if no index has them."""
    if filter.labels:
        name, value = next(iter(filter.labels.items()))
        return _Subquery("SELECT run AS key FROM labels WHERE name = ? AND value = ?", [name, value])
    return _ended(filter) if filter.ended_after is not None and filter.children is False else None


def _ended(filter: Filter) -> _Subquery:
    """Return an indexed query, and its values, for the keys of the runs that ended in the period of a filter."""
    of_workflow, name = "IN (SELECT workflow FROM ended_runs)", list[Any]()
    if filter.workflow is not None:
        of_workflow, name = "= ?", [filter.workflow]
    sql = (
        f"SELECT key FROM runs WHERE workflow {of_workflow} "  # noqa: S608 - fixed
        f"AND status IN ({_named(_statuses(filter) or sorted(FINAL_STATUSES))}) "
        "AND parent IS NULL AND ended_at >= ? AND ended_at < ?"
    )
    return _Subquery(sql, [*name, *ended_bounds(filter)])


def ended_bounds(filter: Filter) -> tuple[int, int]:
    """Return the instants between which the runs of a filter ended."""
    after, before = filter.ended_after, filter.ended_before
    return (
        0 if after is None else instant_of("ended_after", after),
        ALL_ROWS if before is None else instant_of("ended_before", before),
    )


def _searched(text: str, option: str = "text") -> str:
    """Return a search text as it would be stored.

    Raises:
        InvalidOptionError: it is too long.
    """
    if len(text) > limits.SEARCH_CHARACTERS:
        raise InvalidOptionError(option, f"is over the limit SEARCH_CHARACTERS = {limits.SEARCH_CHARACTERS}")
    return text.replace("\x00", "␀")


def instant_of(name: str, moment: datetime) -> int:
    """Return the instant of a filter's option.

    Raises:
        InvalidOptionError: it has no time zone.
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
    """A page of requests, oldest first. Call `read` until it returns True."""

    def __init__(self, filter: RequestFilter, limit: int, cursor: str | None, now: int) -> None:
        self._limit = page_size(limit)
        self._filter, self._now = filter, now
        self._inboxes: list[Inbox] | None = None
        self._after = _read_cursor(cursor, 0)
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
            # As an expression, or the database would begin with all runs of these workflows.
            self._where.append(one_of("r.workflow || ''", filter.workflows))
            self._values += filter.workflows
        self._needs_no_slices = filter.open or filter.run_id is not None or not self._where
        self._found: list[_Listed] = []
        needs = [] if filter.person is None else [*needs_of(filter.person, now), ("quoted_inbox_names", ())]
        self.needs = needs if is_indexed(filter) or filter.run_id is not None else None

    def _candidates(self, reader: Reader, last: int) -> list[tuple[Any, ...]]:
        """Return the next requests that match the filter, except for its person, with run id and workflow."""
        if is_indexed(self._filter):
            if self._inboxes is None:
                self._inboxes = inboxes_for(reader.query, self._filter, self._now)
            return reader.rows_for_display("requests_in_inboxes", (encode(self._inboxes), self._after, self._limit + 1))
        condition = " AND ".join(("q.key BETWEEN ? AND ?", *self._where))
        sql = (
            f"SELECT {_REQUESTS}, r.id, r.workflow FROM requests q JOIN runs r ON r.key = q.run "  # noqa: S608 - fixed
            f"WHERE {condition} ORDER BY q.key LIMIT {self._limit + 1}"
        )
        return reader.rows_for_display(sql, (self._after + 1, last, *self._values))

    def read(self, reader: Reader) -> bool:
        """Scan the next slice, and return whether the page is complete."""
        last = ALL_ROWS if self._needs_no_slices else scalar(reader.rows(_REQUESTS_AFTER, (self._after, ROWS_AT_ONCE)))
        if last is None:
            return True
        rows = [
            _RequestRow(RequestState._make(columns), run_id, workflow)
            for *columns, run_id, workflow in self._candidates(reader, last)
        ]
        found = [row for row in rows if row.run_id]
        if self._filter.person is not None:
            person, eligibility_by_workflow = self._filter.person, {}
            query = cache(reader.query)  # the users are the same for each workflow
            for workflow in {row.workflow for row in found}:
                states = [row.state for row in found if row.workflow == workflow]
                eligibility_by_workflow[workflow] = eligibility_of(
                    query, person, states, self._now, strict=self._filter.strict, workflow=workflow
                )
            found = [row for row in found if may_answer(row.state, person, eligibility_by_workflow[row.workflow])]
        self._found += [_Listed(row.state.key, wire_request(*row)) for row in found]
        is_whole = len(rows) <= self._limit
        self._after = last if is_whole else rows[-1].state.key
        return len(self._found) > self._limit or (is_whole and last == ALL_ROWS)

    def page(self) -> Page[Request]:
        """Return the page."""
        return _page(self._found, self._limit)
