"""Builds the single SQL statement that writes the rows of a commit, so that a commit takes one round trip.

`PostgresTransaction.last_statement` creates a `CommitStatement` from the changed runs, calls `add` for the other rows,
and then `build`. The result is a ``WITH`` query with one common table expression (CTE) for each kind of row, from the
templates in ``sql/commit.sql``. In outline::

    WITH obstacles AS (the guard, if any), changed AS (UPDATE runs ...), events AS (INSERT INTO journal ...)
    SELECT 1 / (runs found = runs expected)::int

A *guard* is a query that must find no rows, or else nothing is written. The division fails if a run was deleted. Values
are sent in binary form, as one array for each column, or as plain values if a CTE has only one row.

A new column of runs needs no change here: it is always sent unless it is added to one of the lists of rarely used
columns below. Those only affect speed, because the values are compared before a column is left out.
"""

import itertools
from collections.abc import Iterable, Iterator, Sequence
from functools import cache
from operator import attrgetter
from typing import Any, NamedTuple, get_args, get_type_hints

from osprotocol._lifecycle.state import (
    MUTABLE_COLUMNS,
    REQUEST_COLUMNS,
    RUN_COLUMNS,
    Event,
    RequestState,
    RunState,
    column_getter,
)
from osprotocol._postgres.connections.arrays import bigint_array, encode_row, text_array
from osprotocol._postgres.connections.pipeline import BinaryArguments, SqlStatement
from osprotocol._postgres.queries import QUERIES, with_schema
from osprotocol._store.dirty_run import DirtyRun
from osprotocol._store.queries import read_queries
from osprotocol._store.rows import LogRow

_SQL = read_queries("_postgres", "commit.sql")


class _JournalColumns(NamedTuple):
    """The columns of ``journal`` that `Event` lacks. Only the type annotations are used."""

    run: int
    checksum: int


class _ReplyColumns(NamedTuple):
    """The columns of ``replies``, which remembers the requests with an ``Idempotency-Key``."""

    key: str
    digest: str
    run: str | None
    at: int


_RARELY_CHANGED = (
    *("pause_at", "pause_settled_at", "pause_by", "pause_reason", "paused_us", "timed_out", "wake_at", "retry_at"),
    *("cancel", "cancel_at", "cancel_deadline", "cancel_by", "cancel_reason", "successor", "error", "policy"),
    *("progress_current", "progress_total", "progress_message", "line", "placed_at", "limit_source", "chapter"),
    *("children_moving", "children_waiting", "deaths", "trace_context", "format", "abandoned_step", "retrying"),
    *("children_paused_at", "active_periods", "saga"),
)
"""Columns of runs that most commits do not change. Sending a column costs both sides about as much as sending a row."""
_USUALLY_NULL = (
    *(column for column in _RARELY_CHANGED if getattr(RunState(), column) is None),
    *("parent", "parent_id", "position", "origin", "idempotency_key", "when_full", "queue", "expires_at", "keep_us"),
    *("started_in", "has_declared_timeout", "has_timed_ancestor", "start_functions", "has_own_cleanup_timeout"),
    "is_cleanup",
)
"""Columns that are null in most new runs."""
_USUALLY_ZERO = (
    *(column for column in _RARELY_CHANGED if getattr(RunState(), column) == 0),
    *("depth", "head_start", "judged", "wake", "active_us", "open_requests"),
)
"""Columns that are 0 in most new runs."""
_rare_of = column_getter(_RARELY_CHANGED)
_unsent_of = column_getter(_USUALLY_NULL + _USUALLY_ZERO)
_DEFAULT_VALUES = _unsent_of(RunState())
"""The values of the `_USUALLY_NULL` and `_USUALLY_ZERO` columns in a new run that needs none of them sent."""


class _Cte:
    """The description of one CTE: its template and its columns.

    Args:
        name: the name of the template in ``commit.sql``, and of the CTE.
        columns: the columns whose values are sent.
        *row_types: classes whose annotations give the types of the columns.
        zeros: further columns, which are 0 in all rows and are therefore written into the SQL instead of being sent.

    Attributes:
        are_numbers: for each column, whether it is sent as ``bigint``. The others are sent as ``text``.
        row_of: returns the values of the columns from a `RunState`.
    """

    def __init__(self, name: str, columns: Sequence[str], *row_types: type, zeros: Sequence[str] = ()) -> None:
        hints = {field: hint for row_type in row_types for field, hint in get_type_hints(row_type).items()}
        self.name, self.columns = name, tuple(columns)
        # A column is a number if its type is `int` or `bool`, alone or in a union such as ``int | None``.
        self.are_numbers = [bool({int, bool} & {hints[column], *get_args(hints[column])}) for column in columns]
        self.zeros = zeros
        self.row_of = column_getter(self.columns)


# Updated runs and new ("made") runs each have a full CTE, and a shorter one without the rarely used columns.
_UPDATE_RUNS = _Cte("changed", (*MUTABLE_COLUMNS, "key"), RunState)
_UPDATE_RUNS_SHORT = _Cte(
    "changed", [column for column in _UPDATE_RUNS.columns if column not in _RARELY_CHANGED], RunState
)
_INSERT_RUNS = _Cte("made", RUN_COLUMNS, RunState)
_INSERT_RUNS_SHORT = _Cte(
    "made",
    [column for column in RUN_COLUMNS if column not in _USUALLY_NULL + _USUALLY_ZERO],
    RunState,
    zeros=_USUALLY_ZERO,
)
_CTE_BY_NAME = {
    "events": _Cte("events", ("run", *Event._fields, "checksum"), Event, _JournalColumns),
    "requests": _Cte("requests", REQUEST_COLUMNS, RequestState),
    "logs": _Cte("logs", LogRow._fields, LogRow),
    "replies": _Cte("replies", _ReplyColumns._fields, _ReplyColumns),
}


class CommitStatement:
    """Collects the rows of a commit, and builds the SQL and the arguments that write them all.

    Args:
        runs: the runs that the transaction has changed or created.
    """

    def __init__(self, runs: Iterable[DirtyRun]) -> None:
        self._ctes: list[tuple[_Cte, bool]] = []  # each with whether it has only one row
        self._arguments: list[Any] = []
        new_states: list[RunState] = []
        changed_states: list[RunState] = []
        self._journal_only_keys: list[int] = []  # keys of runs that get events while their rows stay unchanged
        can_omit_rare = True
        for run in runs:
            if run.is_new:
                new_states.append(run.state)
            # The comparison ignores `updated_at`.
            elif not run.events and run.before == run.state.replace(updated_at=run.before and run.before.updated_at):
                # Nothing has changed. Without an event to conflict on, writing the row could undo what another process
                # commits in the meantime. (`run.before` is the state before the transaction, or None.)
                continue
            elif not run.has_changed_row:
                self._journal_only_keys.append(run.state.key)
            elif run.before is None or _rare_of(run.state) != _rare_of(run.before):
                changed_states.append(run.state)
                can_omit_rare = False
            else:
                changed_states.append(run.state)
        # The statement fails if it finds fewer existing runs than this, because one of them was deleted.
        self._existing_run_count = len(changed_states) + len(self._journal_only_keys)
        if changed_states:
            # All processes lock rows in the order of their keys, which prevents deadlocks.
            changed_states.sort(key=attrgetter("key"))
            self._add_runs(_UPDATE_RUNS_SHORT if can_omit_rare else _UPDATE_RUNS, changed_states)
        if new_states:
            has_only_defaults = set(map(_unsent_of, new_states)) <= {_DEFAULT_VALUES}
            self._add_runs(_INSERT_RUNS_SHORT if has_only_defaults else _INSERT_RUNS, new_states)

    def _add_runs(self, cte: _Cte, runs: list[RunState]) -> None:
        self._add(cte, list(map(cte.row_of, runs)))

    def add(self, name: str, rows: Sequence[Sequence[Any]]) -> None:
        """Add the rows of ``events``, ``requests``, ``logs`` or ``replies``. Call this at most once for each name."""
        self._add(_CTE_BY_NAME[name], rows)

    def _add(self, cte: _Cte, rows: Sequence[Sequence[Any]]) -> None:
        """Add a CTE unless it has no rows, and one argument for each of its columns, as `_cte_sql` expects."""
        if len(rows) == 1:
            self._ctes.append((cte, True))
            self._arguments += encode_row(rows[0], cte.are_numbers)
        elif rows:
            self._ctes.append((cte, False))
            typed_columns = zip(zip(*rows, strict=True), cte.are_numbers, strict=True)
            self._arguments += [
                bigint_array(column) if is_number else text_array(column) for column, is_number in typed_columns
            ]

    @property
    def is_empty(self) -> bool:
        """Whether the statement has no rows to write."""
        return not self._ctes

    def build(self, schema: str, guard: tuple[str, ...] | None, *, is_synced: bool) -> SqlStatement:
        """Return the complete statement. It returns one row if it has written, and none if its guard prevented that.

        Args:
            schema: the schema of the tables.
            guard: the name of a query followed by its arguments. If that query finds a row, nothing is written.
            is_synced: whether the commit waits until it is on disk.
        """
        guard_query: str | None = None
        guard_arguments: list[bytes] = []
        if guard:
            guard_query, *arguments = guard
            guard_arguments = [argument.encode() for argument in arguments]
        sql = _build_sql(tuple(self._ctes), schema, guard_query, is_synced, bool(self._journal_only_keys))
        journal_only_keys = [bigint_array(self._journal_only_keys)] if self._journal_only_keys else []
        run_count = encode_row([self._existing_run_count], [True])  # one value, which is a number
        # `_build_sql` numbers its placeholders in this order. Change both together.
        return SqlStatement(sql, BinaryArguments([*guard_arguments, *self._arguments, *run_count, *journal_only_keys]))


@cache
def _build_sql(
    ctes: tuple[tuple[_Cte, bool], ...],
    schema: str,
    guard_query: str | None,
    is_synced: bool,
    has_journal_only_runs: bool,
) -> str:
    """Return the SQL for a combination of CTEs, each given with whether it has only one row.

    The placeholders must match the arguments that `CommitStatement.build` lists. They are, in order:

    1. the guard's arguments, if there is a guard;
    2. for each CTE, one for each of its `columns`;
    3. the number of existing runs that the statement must find;
    4. the keys of the runs that only get events, if there are any.
    """
    placeholder_numbers = itertools.count(1)
    definitions: list[str] = []
    condition = ""
    if guard_query is not None:
        query = QUERIES[guard_query]
        while "?" in query:
            query = query.replace("?", f"${next(placeholder_numbers)}::text", 1)
        definitions.append(f"obstacles AS MATERIALIZED ({query})")
        condition = " WHERE NOT EXISTS (SELECT FROM obstacles)"
    for cte, is_single in ctes:
        definitions.append(_cte_sql(cte, placeholder_numbers, schema, condition, is_single=is_single))

    # The final SELECT counts the runs that still exist, and divides by zero if any is missing.
    # The template tests that updated runs ("changed") plus runs that only get events ("still") equal "meant".
    count_check = {"{changed}": "0", "{still}": "0", "{meant}": f"${next(placeholder_numbers)}"}
    if any(cte.name == "changed" for cte, _ in ctes):
        count_check["{changed}"] = "(SELECT count(*) FROM changed)"
    if has_journal_only_runs:
        count_check["{still}"] = _fill_template("count_still", {"{keys}": f"${next(placeholder_numbers)}"})
    final_select = _fill_template("only_if_all_are_there", count_check)
    sync_setting = "" if is_synced else ", set_config('synchronous_commit', 'off', true)"
    return with_schema(f"WITH {', '.join(definitions)} {final_select}{sync_setting}{condition}", schema)


def _cte_sql(cte: _Cte, placeholder_numbers: Iterator[int], schema: str, condition: str, *, is_single: bool) -> str:
    """Return the definition of a CTE, which takes the next placeholder number for each column that is sent.

    `condition` is the guard's ``WHERE`` clause, or empty. `is_single` says that the values are plain, and not arrays.
    """
    columns = (*cte.columns, *cte.zeros)
    # `unnest` is in the select list, because in FROM the server would first copy each array into a table.
    template = "${}::{}" if is_single else "unnest(${}::{}[])"
    sql_types = ["bigint" if is_number else "text" for is_number in cte.are_numbers]
    values = [template.format(next(placeholder_numbers), sql_type) for sql_type in sql_types]
    values += ["0::bigint"] * len(cte.zeros)
    replacements = {
        "{rows}": f"(SELECT {', '.join(values)}{condition}) AS d ({', '.join(columns)})",
        "{columns}": ", ".join(columns),
        "{schema}": f'"{schema}"',
        # The two "taken" entries are the SET lists of the UPDATE of runs and of the upsert of requests.
        "{runs_taken}": ", ".join(f"{column} = d.{column}" for column in columns if column != "key"),
        # The first column of a request is its key.
        "{requests_taken}": ", ".join(f"{column} = excluded.{column}" for column in REQUEST_COLUMNS[1:]),
    }
    return f"{cte.name} AS ({_fill_template(cte.name, replacements)})"


def _fill_template(name: str, replacements: dict[str, str]) -> str:
    """Return a template of ``commit.sql`` with its placeholders, such as ``{rows}``, replaced."""
    text = _SQL[name]
    for placeholder, replacement in replacements.items():
        text = text.replace(placeholder, replacement)
    return text
