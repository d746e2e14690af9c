"""`CommitStatement`: all rows of a commit in one, so that a commit is one round trip and one sync."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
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
    reader_of,
)
from osprotocol._postgres.connections.arrays import cells, numbers, texts
from osprotocol._postgres.connections.pipeline import Binary, SqlStatement
from osprotocol._postgres.queries import QUERIES, with_schema
from osprotocol._store.dirty_run import DirtyRun
from osprotocol._store.queries import read_queries
from osprotocol._store.rows import LogRow

_SQL = read_queries("_postgres", "commit.sql")


class _Numbered(NamedTuple):
    """An event in its run."""

    run: int
    checksum: int


class _Reply(NamedTuple):
    """A row of ``replies`` as a change leaves it."""

    key: str
    digest: str
    run: str | None
    at: int


_RARE = (
    *("pause_at", "pause_settled_at", "pause_by", "pause_reason", "paused_us", "timed_out", "wake_at", "retry_at"),
    *("cancel", "cancel_at", "cancel_deadline", "cancel_by", "cancel_reason", "successor", "error", "policy"),
    *("progress_current", "progress_total", "progress_message", "line", "placed_at", "limit_source", "chapter"),
    *("children_moving", "children_waiting", "deaths", "trace_context", "format", "abandoned_step", "retrying"),
    *("children_paused_at", "active_periods", "saga"),
)
"""Columns of runs that most commits leave alone. Each column that is sent costs both sides about as much as a row."""
_OPTIONAL = (
    *(column for column in _RARE if getattr(RunState(), column) is None),
    *("parent", "parent_id", "position", "origin", "idempotency_key", "when_full", "queue", "expires_at", "keep_us"),
    *("started_in", "has_declared_timeout", "has_timed_ancestor", "start_functions", "has_own_cleanup_timeout"),
)
"""Columns that are null in most new runs."""
_ZERO = (
    *(column for column in _RARE if getattr(RunState(), column) == 0),
    *("depth", "head_start", "judged", "wake", "active_us", "open_requests"),
)
"""Columns that are 0 in most new runs."""
_rare_of, _unsent_of = reader_of(_RARE), reader_of(_OPTIONAL + _ZERO)
_USUAL = _unsent_of(RunState())


class _Part:
    """Rows for one of the queries in ``commit.sql``, and which of their columns hold numbers; the others hold texts.

    Attributes:
        zeros: further columns, which are 0 in all rows and so are part of the SQL.
    """

    def __init__(self, name: str, columns: Sequence[str], *rows: type, zeros: Sequence[str] = ()) -> None:
        hints = {name: hint for row in rows for name, hint in get_type_hints(row).items()}
        self.name, self.columns = name, tuple(columns)
        self.are_numbers = [bool({int, bool} & {hints[column], *get_args(hints[column])}) for column in columns]
        self.zeros = zeros
        self.row_of = reader_of(self.columns)


_CHANGED = _Part("changed", (*MUTABLE_COLUMNS, "key"), RunState)
_CHANGED_AS_USUAL = _Part("changed", [column for column in _CHANGED.columns if column not in _RARE], RunState)
_MADE = _Part("made", RUN_COLUMNS, RunState)
_MADE_AS_USUAL = _Part(
    "made", [column for column in RUN_COLUMNS if column not in _OPTIONAL + _ZERO], RunState, zeros=_ZERO
)
_OTHERS = {
    "events": _Part("events", ("run", *Event._fields, "checksum"), Event, _Numbered),
    "requests": _Part("requests", REQUEST_COLUMNS, RequestState),
    "logs": _Part("logs", LogRow._fields, LogRow),
    "replies": _Part("replies", _Reply._fields, _Reply),
}


class CommitStatement:
    """Collects rows and gives SQL and arguments for all of them.

    Args:
        runs: all that the commit has altered.
    """

    def __init__(self, runs: Iterable[DirtyRun]) -> None:
        self._parts: list[tuple[_Part, bool]] = []  # each with whether it has only one row
        self._arguments: list[Any] = []
        made: list[RunState] = []
        changed: list[RunState] = []
        self._still: list[int] = []  # they get events, although their rows stay as they are
        are_usual = True
        for run in runs:
            if run.is_new:
                made.append(run.state)
            elif not run.events and run.before == run.state.but(updated_at=run.before and run.before.updated_at):
                continue  # without an event to collide, it would undo what another process commits meanwhile
            elif not run.is_rewritten:
                self._still.append(run.state.key)
            elif run.before is None or _rare_of(run.state) != _rare_of(run.before):
                changed.append(run.state)
                are_usual = False
            else:
                changed.append(run.state)
        self._known = len(changed) + len(self._still)
        if changed:
            changed.sort(key=attrgetter("key"))
            self._add_runs(_CHANGED_AS_USUAL if are_usual else _CHANGED, changed)
        if made:
            self._add_runs(_MADE_AS_USUAL if set(map(_unsent_of, made)) <= {_USUAL} else _MADE, made)

    def _add_runs(self, part: _Part, runs: list[RunState]) -> None:
        self._add(part, list(map(part.row_of, runs)))

    def add(self, name: str, rows: Sequence[Sequence[Any]]) -> None:
        """Rows of ``events``, ``requests``, ``logs`` or ``replies``."""
        self._add(_OTHERS[name], rows)

    def _add(self, part: _Part, rows: Sequence[Sequence[Any]]) -> None:
        if len(rows) == 1:
            self._parts.append((part, True))
            self._arguments += cells(rows[0], part.are_numbers)
        elif rows:
            self._parts.append((part, False))
            kinds = zip(zip(*rows, strict=True), part.are_numbers, strict=True)
            self._arguments += [numbers(column) if is_number else texts(column) for column, is_number in kinds]

    @property
    def is_empty(self) -> bool:
        """Nothing was added."""
        return not self._parts

    def finished(self, schema: str, unless: tuple[str, ...] | None, *, is_synced: bool) -> SqlStatement:
        """The statement, which returns no row if it has written nothing.

        Args:
            schema: where the tables are.
            unless: a query and its arguments. If that finds a row, nothing is written.
            is_synced: whether the commit waits until it is on the disk.
        """
        query: str | None = None
        first: list[bytes] = []
        if unless:
            query, *arguments = unless
            first = [argument.encode() for argument in arguments]
        sql = _sql_of(tuple(self._parts), schema, query, is_synced, bool(self._still))
        still = [numbers(self._still)] if self._still else []
        return SqlStatement(sql, Binary([*first, *self._arguments, *cells([self._known], [True]), *still]))


@cache
def _sql_of(
    chosen: tuple[tuple[_Part, bool], ...], schema: str, unless: str | None, is_synced: bool, has_still: bool
) -> str:
    parts, used, condition = [], 0, ""
    if unless is not None:
        query = QUERIES[unless]
        used = query.count("?")
        for number in range(1, used + 1):
            query = query.replace("?", f"${number}::text", 1)
        parts.append(f"obstacles AS MATERIALIZED ({query})")
        condition = " WHERE NOT EXISTS (SELECT FROM obstacles)"
    for part, is_single in chosen:
        name, columns, kinds = part.name, (*part.columns, *part.zeros), enumerate(part.are_numbers, used + 1)
        # `unnest` is not in FROM, where the server would first copy each array into a table.
        form = "${}::{}" if is_single else "unnest(${}::{}[])"
        values = [form.format(number, "bigint" if is_number else "text") for number, is_number in kinds]
        values += ["0::bigint"] * len(part.zeros)
        marks = {
            "{rows}": f"(SELECT {', '.join(values)}{condition}) AS d ({', '.join(columns)})",
            "{columns}": ", ".join(columns),
            "{schema}": f'"{schema}"',
            "{runs_taken}": ", ".join(f"{column} = d.{column}" for column in columns if column != "key"),
            "{requests_taken}": ", ".join(f"{column} = excluded.{column}" for column in REQUEST_COLUMNS[1:]),
        }
        parts.append(f"{name} AS ({_filled(name, marks)})")
        used += len(part.columns)
    first_part, _ = chosen[0]
    changed = "(SELECT count(*) FROM changed)" if first_part.name == "changed" else "0"
    still = _filled("count_still", {"{keys}": f"${used + 2}"}) if has_still else "0"
    only_if = {"{changed}": changed, "{still}": still, "{meant}": f"${used + 1}"}
    durable = "" if is_synced else ", set_config('synchronous_commit', 'off', true)"
    sql = f"WITH {', '.join(parts)} {_filled('only_if_all_are_there', only_if)}{durable}{condition}"
    return with_schema(sql, schema)


def _filled(name: str, marks: dict[str, str]) -> str:
    text = _SQL[name]
    for mark, words in marks.items():
        text = text.replace(mark, words)
    return text
