"""Loads the named SQL queries from the ``sql`` folders, and fills in their placeholders.

Most code runs a query by its name; list views build their own SQL from a `Dialect`. The queries in ``_store/sql`` work
on both databases, and each store's own ``queries.sql`` adds to them or overrides them. A *placeholder* such as
``{runs}`` stands for a shared condition, or for a column list that is derived from the fields of a state class, so that
the two cannot drift apart. Each store calls `load_queries` once.

`_postgres/queries.py` then translates the result for PostgreSQL, and must list every new table. It also expands the
hint ``/* indexed */ (predicate)``, so that the planner uses the partial index with that predicate. The predicate must
follow the comment, in parentheses with none nested. To SQLite, the hint is only a comment.
"""

import re
from collections.abc import Callable, Iterable, Sequence
from importlib.resources import files
from typing import Any, NamedTuple

from osprotocol._lifecycle.formats import NEWEST_FORMAT, STEP_LIMITS
from osprotocol._lifecycle.schedules import NEWER, Schedule
from osprotocol._lifecycle.state import DELETE_EVERY_US, MUTABLE_COLUMNS, REQUEST_COLUMNS, RUN_COLUMNS

ALL_ROWS = 2**63 - 1
"""The largest 64-bit integer, as a LIMIT or an upper bound that excludes nothing."""
_SHARED_FILES = (
    "queries.sql",
    "limits.sql",
    "people.sql",
    "outboxes.sql",
    "health.sql",
    "new_code.sql",
    "timeouts.sql",
    "outlines.sql",
    "parts.sql",
    "step_limits.sql",
    "step_health.sql",
    "checkpoints.sql",
)
"""The files in ``_store/sql``. A new file must be listed here."""
DEATHS = "deaths & 1023"
"""SQL for how many workers in a row have died while they executed a run: the low bits of the column ``deaths``.

On PostgreSQL, the other bits hide a run from workers that lack its format (version_8.sql). The text must begin with the
column, because `current_run_columns` puts a table's name before it.
"""
_LARGE_REQUEST_COLUMNS = ("payload", "schema", "answer")
"""The large columns of a request. The placeholder ``{questions}`` selects NULL in their place."""
_STEP_LIMIT_DUE_AT = "(SELECT due_at FROM step_limits WHERE due_at IS NOT NULL ORDER BY due_at LIMIT 1)"
"""SQL for the earliest timer of any step's limit."""
_LANE = "(workflow || coalesce(' ' || queue, ''))"
"""SQL for a run's *lane*: its workflow, and the queue that its start chose. Ready runs are indexed by lane, so that no
claim reads another queue's backlog."""
_MAY_EXPIRE = "/* indexed */ (expires_at IS NOT NULL) AND started_at IS NULL AND ended_at IS NULL"
"""Whether a run has an expiry and has not begun yet."""
_IS_KEPT = "/* indexed */ (keep_us IS NOT NULL) AND ended_at IS NOT NULL AND ended_at + keep_us > 0"
"""Whether a run has ended and has a retention period (``keep=``).

The last test is always true, but keep its spelling. While an upgrade builds its indexes, `_postgres/queries.py` finds
the text ``keep_us > 0`` and adds a condition that avoids reading all runs.
"""
_IS_READY = "{place} IS NOT NULL"
"""Whether a worker may claim a run. ``{place}``, its place in the queue, becomes `indexed_ready_at` in
`load_queries`."""
_IS_READY_CHILD = f"{_IS_READY} AND parent IS NOT NULL"
_READY_SINCE = "CASE WHEN ready_at = created_at - head_start - 1 THEN updated_at ELSE ready_at + head_start END"
"""SQL for when a run became ready. ``ready_at`` is only a sort key (`_lifecycle/transition.py`).

Normally it is that instant minus ``head_start``, a start option that queues a run as if it had waited that much longer.
An answered run is queued as if it were ready a microsecond before its creation, so its ``updated_at`` is used.
"""
IS_RETRYING = "r.retrying LIKE '[' || r.epoch || ',%' AND r.pause_at IS NULL"
"""Whether the unfinished run ``r`` is retrying after a failure, and is not paused.

The column ``retrying`` is a JSON list, which is valid only if it begins with the run's epoch (`_lifecycle/retries.py`).
"""
_STEP_WAITS_SINCE = f"""CASE WHEN r.format >= {STEP_LIMITS} AND r.ended_at IS NULL
THEN (SELECT min(since) FROM step_waits WHERE run = r.key AND reserved_until IS NULL) END"""  # noqa: S608 - a number
"""Since when steps of the run ``r`` have waited for a limit; NULL if none does. A try with a reserved slot does not
count."""
_STEP_LIMIT_STATE = """l.name, l.runs, l.starts, l.per_ms, l.paused_until, l.due_at,
(SELECT count(*) FROM step_slots WHERE line = l.line),
(SELECT count(*) FROM step_waits WHERE line = l.line AND reserved_until >= l.due_at)"""
"""The columns of the row ``l`` of ``step_limits``, in the order of the fields of `LimitState`.

``line`` is the name of the limit's queue. The two counts are the slots in use, and the slots that are reserved for
woken tries until the limit's next timer or longer.
"""
_OUTLINE = f"""id, workflow, labels, status, started_at, cancel <> 'none', pause_at IS NOT NULL, {IS_RETRYING},
attempt = 0 AND coalesce(wake_at, retry_at) IS NOT NULL, executing = 0 AND {_STEP_WAITS_SINCE} IS NOT NULL"""
"""The columns of the run ``r``, in the order of the fields of `Outline`, the summary that a parent shows of a child.

The labels supply its title. The last five are `is_cancelling`, `is_paused`, `is_retrying`, `is_scheduled` and
`waits_for_step_limit`.
"""
IN_PAST_CHAPTER = """EXISTS (
  SELECT 1 FROM runs p JOIN journal chapter ON chapter.run = p.key AND chapter.number = p.chapter
  JOIN journal started ON started.run = r.key AND started.number = 1
  WHERE p.key = r.parent AND p.chapter > 1 AND started.id < chapter.id
)"""
"""Whether the child run ``r`` was started before the current chapter of its parent."""
_IS_UNPAUSED_CHILD = """/* indexed */ (parent IS NOT NULL) AND ended_at IS NULL AND status <> 'awaiting'
AND NOT (status = 'pending' AND pause_at IS NOT NULL)
AND NOT (children_paused_at IS NOT NULL AND owner IS NULL AND ready_at IS NULL)"""
"""Whether a run is an unfinished child to which none of these applies, in the order of the SQL's lines:

- It is ``awaiting``.
- It was paused before it began.
- It only waits for paused children of its own.
"""
AUDIT_COLUMNS = "id, at, by, via, action, run, request, detail, hash, (SELECT text FROM audit_texts WHERE id = a.id)"
"""The columns of the audit record ``a``, and its separately stored text, as `entry_of_row` reads them."""


class Dialect(NamedTuple):
    """The SQL fragments that differ between stores, for the queries that list views build. ``r`` is the table of runs.

    Attributes:
        runs: the columns of a run's current state.
        has_label: whether a run has a label. Its parameters are the label's name and value.
        mentions: whether a search pattern matches a text that people see of a run, such as its id, a label or its
            error, and not merely the JSON around that text. The pattern is passed three times.
        in_value: whether a search pattern matches the column ``value``.
        pattern_of: returns the search pattern for texts that contain the given text, ignoring case.
    """

    runs: str
    has_label: str
    mentions: str
    in_value: str
    pattern_of: Callable[[str], str]


def scalar(rows: Iterable[Sequence[Any]], default: Any = None) -> Any:
    """Return the first column of the first row, or `default` if there is no row."""
    for value, *_ in rows:
        return value
    return default


def read_sql(package: str, name: str) -> str:
    """Return the text of a file in the ``sql`` folder of a subpackage, such as ``_sqlite``."""
    return files(f"osprotocol.{package}.sql").joinpath(name).read_text(encoding="utf-8")


def read_queries(package: str, name: str) -> dict[str, str]:
    """Return the queries in a file, by name.

    Each query follows a line ``-- name: x``, and ends at the first semicolon that ends a line.
    """
    named_queries = re.findall(r"^-- name: (\w+)\n(.*?);$", read_sql(package, name), flags=re.MULTILINE | re.DOTALL)
    return {name: query.strip() for name, query in named_queries}


def current_run_columns(table: str, greatest: str) -> str:
    """Return the SQL column list of a run's current state, in the order of the fields of `RunState`.

    A step's record does not update the run's row, so `event` is computed from the journal.

    Args:
        table: the name or alias of the table ``runs`` in the query.
        greatest: the store's SQL function for the higher of two numbers.
    """
    newest = f"(SELECT coalesce(max(number), 0) FROM journal WHERE run = {table}.key)"  # noqa: S608 - fixed names
    computed = {"event": f"{greatest}({table}.event, {newest})", "deaths": f"{table}.{DEATHS}"}
    return ", ".join(computed.get(column, f"{table}.{column}") for column in RUN_COLUMNS)


def load_queries(
    package: str, greatest: str, indexed_ready_at: str = "ready_at", instr: str = "instr"
) -> dict[str, str]:
    """Return the text of all queries by name: the shared ones, and those of one store.

    Args:
        package: the store's package, whose ``queries.sql`` takes precedence.
        greatest: the store's SQL function for the higher of two numbers.
        indexed_ready_at: ``ready_at`` as the store's index of lanes spells it, for the placeholder ``{place}``.
        instr: the store's SQL function for the position of a substring.
    """
    sql_by_placeholder = {
        "{runs}": ", ".join(RUN_COLUMNS),
        "{runs_now}": current_run_columns("runs", greatest),
        "{runs_values}": ", ".join("?" * len(RUN_COLUMNS)),
        "{runs_assign}": ", ".join(f"{column} = ?" for column in MUTABLE_COLUMNS),
        "{in_past_chapter}": IN_PAST_CHAPTER,
        "{ready_since}": _READY_SINCE,
        "{outline}": _OUTLINE,
        "{is_retrying}": IS_RETRYING,
        "{is_unpaused_child}": _IS_UNPAUSED_CHILD,
        "{deaths}": DEATHS,
        "{place}": indexed_ready_at,
        "{instr}": instr,
        "{lane}": _LANE,
        "{step_limit_due_at}": _STEP_LIMIT_DUE_AT,
        "{step_waits_since}": _STEP_WAITS_SINCE,
        "{step_limit_state}": _STEP_LIMIT_STATE,
        "{may_expire}": _MAY_EXPIRE,
        "{is_kept}": _IS_KEPT,
        # The end of the retention period, rounded up so that runs are deleted in batches.
        "{delete_at}": f"(ended_at + keep_us + {DELETE_EVERY_US - 1}) / {DELETE_EVERY_US} * {DELETE_EVERY_US}",
        "{newest_format}": str(NEWEST_FORMAT),
        "{audit}": AUDIT_COLUMNS,
        "{requests}": ", ".join(REQUEST_COLUMNS),
        "{requests_values}": ", ".join("?" * len(REQUEST_COLUMNS)),
        # The placeholders that end in "_taken" are the SET clauses of upserts.
        "{requests_taken}": ", ".join(f"{column} = excluded.{column}" for column in REQUEST_COLUMNS if column != "key"),
        # The columns of the request ``q``, with NULL for the large ones.
        "{questions}": ", ".join(
            "NULL" if column in _LARGE_REQUEST_COLUMNS else f"q.{column}" for column in REQUEST_COLUMNS
        ),
        "{schedules}": ", ".join(Schedule._fields),
        # A stored workflow name may end in spaces (`NEWER`).
        "{schedules_read}": ", ".join(Schedule._fields).replace("workflow", f"rtrim(workflow, '{NEWER}')"),
        "{schedules_values}": ", ".join("?" * len(Schedule._fields)),
        "{schedules_taken}": ", ".join(f"{column} = excluded.{column}" for column in Schedule._fields[1:]),
    }
    queries: dict[str, str] = {}
    for file_name in _SHARED_FILES:
        queries |= read_queries("_store", file_name)
    queries |= read_queries(package, "queries.sql")
    _assemble_ready_searches(queries)
    # This comes last, because the searches contain placeholders too. It is one pass in the order of the table, so list
    # an entry whose SQL contains a placeholder before that placeholder's own entry.
    for placeholder, sql in sql_by_placeholder.items():
        queries = {name: query.replace(placeholder, sql) for name, query in queries.items()}
    return queries


def _assemble_ready_searches(queries: dict[str, str]) -> None:
    """Complete the three searches for ready runs, in place, and remove the two entries that are only fragments of them.

    Their three placeholders are not in the table of `load_queries`: two stand for fragments from the ``sql`` files, and
    ``{is_ready}`` differs between the searches. The text of ``ready_runs`` is also the template of ``ready_children``.
    """
    lanes_sql = queries.pop("with_ready_lanes")
    selected_sql = queries.pop("and_is_selected")
    template = queries["ready_runs"].replace("{with_ready_lanes}", lanes_sql)
    in_turn = queries["ready_in_turn"].replace("{with_ready_lanes}", lanes_sql)
    queries["ready_in_turn"] = in_turn.replace("{is_ready}", _IS_READY)
    queries["ready_runs"] = template.replace("{is_ready}", _IS_READY).replace("{and_is_selected}", "")
    children = template.replace("{is_ready}", _IS_READY_CHILD)
    queries["ready_children"] = children.replace("{and_is_selected}", selected_sql)
