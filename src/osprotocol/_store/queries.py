"""Loads the named queries, and fills in their column lists from the fields of the state classes."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Sequence
from importlib.resources import files
from typing import Any, NamedTuple

from osprotocol._lifecycle.formats import NEWEST_FORMAT, STEP_LIMITS
from osprotocol._lifecycle.schedules import NEWER, Schedule
from osprotocol._lifecycle.state import DELETE_EVERY_US, MUTABLE_COLUMNS, REQUEST_COLUMNS, RUN_COLUMNS

ALL_ROWS = 2**63 - 1
"""The LIMIT that means no limit."""
DEATHS = "deaths & 1023"
"""The count in the column ``deaths``. On PostgreSQL, its other bits hide a run from old workers: see version_8.sql."""
_LONG = ("payload", "schema", "answer")
"""The large columns of a request, which not every query needs."""
_STEP_LIMIT_DUE_AT = "(SELECT due_at FROM step_limits WHERE due_at IS NOT NULL ORDER BY due_at LIMIT 1)"
_LANE = "(workflow || coalesce(' ' || queue, ''))"
"""Ready runs are indexed by workflow and by the queue of their start, so no claim reads another queue's backlog."""
_MAY_EXPIRE = "/* indexed */ (expires_at IS NOT NULL) AND started_at IS NULL AND ended_at IS NULL"
_IS_KEPT = "/* indexed */ (keep_us IS NOT NULL) AND ended_at IS NOT NULL AND ended_at + keep_us > 0"
_IS_READY = "{place} IS NOT NULL"
_IS_READY_CHILD = f"{_IS_READY} AND parent IS NOT NULL"
_READY_SINCE = "CASE WHEN ready_at = created_at - head_start - 1 THEN updated_at ELSE ready_at + head_start END"
"""The ``ready_at`` of an answered run is only its place in the queue: see transition.py."""
IS_RETRYING = "r.retrying LIKE '[' || r.epoch || ',%' AND r.pause_at IS NULL"
"""Whether the unfinished run ``r`` is retrying: see _lifecycle/retries.py."""
_STEP_WAITS_SINCE = f"""CASE WHEN r.format >= {STEP_LIMITS} AND r.ended_at IS NULL
THEN (SELECT min(since) FROM step_waits WHERE run = r.key AND reserved_until IS NULL) END"""  # noqa: S608 - a number
"""Since when steps of the run ``r`` have waited for a limit; NULL if none does."""
_STEP_LIMIT_STATE = """l.name, l.runs, l.starts, l.per_ms, l.paused_until, l.due_at,
(SELECT count(*) FROM step_slots WHERE line = l.line),
(SELECT count(*) FROM step_waits WHERE line = l.line AND reserved_until >= l.due_at)"""
"""The row ``l`` of ``step_limits`` in the order of the fields of `LimitState`."""
_OUTLINE = f"""id, workflow, labels, status, started_at, cancel <> 'none', pause_at IS NOT NULL, {IS_RETRYING},
attempt = 0 AND coalesce(wake_at, retry_at) IS NOT NULL, executing = 0 AND {_STEP_WAITS_SINCE} IS NOT NULL"""
"""The run ``r`` in the order of the fields of `Outline`."""
IN_PAST_CHAPTER = """EXISTS (
  SELECT 1 FROM runs p JOIN journal chapter ON chapter.run = p.key AND chapter.number = p.chapter
  JOIN journal started ON started.run = r.key AND started.number = 1
  WHERE p.key = r.parent AND p.chapter > 1 AND started.id < chapter.id
)"""
"""Whether the child run ``r`` was started before the current chapter of its parent."""
_IS_UNPAUSED_CHILD = """/* indexed */ (parent IS NOT NULL) AND ended_at IS NULL AND status <> 'awaiting'
AND NOT (status = 'pending' AND pause_at IS NOT NULL)
AND NOT (children_paused_at IS NOT NULL AND owner IS NULL AND ready_at IS NULL)"""
"""Whether a child is moving, was not paused before it began, and does not only wait for paused children of its own."""
AUDIT_COLUMNS = "id, at, by, via, action, run, request, detail, hash, (SELECT text FROM audit_texts WHERE id = a.id)"
"""The record ``a`` of the audit log, with its text."""


class Dialect(NamedTuple):
    """The SQL fragments that differ between stores. `r` is the table of runs.

    Attributes:
        runs: the columns of a run's current state.
        has_label: whether a run has a label with a name and a value.
        mentions: whether a pattern, given three times, matches one of the texts that people read, and not merely their
            stored encoding.
        in_value: whether a pattern matches the column ``value``.
        pattern_of: returns the pattern for texts that contain the given one, ignoring case.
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
    """Return the text of a file in the sql folder of a subpackage."""
    return files(f"osprotocol.{package}.sql").joinpath(name).read_text(encoding="utf-8")


def read_queries(package: str, name: str) -> dict[str, str]:
    """Return query text by name, from a file in which ``-- name: x`` begins each query."""
    found = re.findall(r"^-- name: (\w+)\n(.*?);$", read_sql(package, name), flags=re.MULTILINE | re.DOTALL)
    return {name: query.strip() for name, query in found}


def runs_now(table: str, greatest: str) -> str:
    """Return the columns of a run's current state. Step records do not update its row, so `event` is from the journal.

    `greatest` is the store's SQL function for the higher of two numbers.
    """
    newest = f"(SELECT coalesce(max(number), 0) FROM journal WHERE run = {table}.key)"  # noqa: S608 - fixed names
    computed = {"event": f"{greatest}({table}.event, {newest})", "deaths": f"{table}.{DEATHS}"}
    return ", ".join(computed.get(column, f"{table}.{column}") for column in RUN_COLUMNS)


def load_queries(package: str, greatest: str, place: str = "ready_at", instr: str = "instr") -> dict[str, str]:
    """Return query text by name: the queries that all stores share, and those of the store in `package`.

    `place` is ``ready_at`` as the index of the lanes has it.
    """
    filled = {
        "{runs}": ", ".join(RUN_COLUMNS),
        "{runs_now}": runs_now("runs", greatest),
        "{runs_values}": ", ".join("?" * len(RUN_COLUMNS)),
        "{runs_assign}": ", ".join(f"{column} = ?" for column in MUTABLE_COLUMNS),
        "{in_past_chapter}": IN_PAST_CHAPTER,
        "{ready_since}": _READY_SINCE,
        "{outline}": _OUTLINE,
        "{is_retrying}": IS_RETRYING,
        "{is_unpaused_child}": _IS_UNPAUSED_CHILD,
        "{deaths}": DEATHS,
        "{place}": place,
        "{instr}": instr,
        "{lane}": _LANE,
        "{step_limit_due_at}": _STEP_LIMIT_DUE_AT,
        "{step_waits_since}": _STEP_WAITS_SINCE,
        "{step_limit_state}": _STEP_LIMIT_STATE,
        "{may_expire}": _MAY_EXPIRE,
        "{is_kept}": _IS_KEPT,
        "{delete_at}": f"(ended_at + keep_us + {DELETE_EVERY_US - 1}) / {DELETE_EVERY_US} * {DELETE_EVERY_US}",
        "{newest_format}": str(NEWEST_FORMAT),
        "{audit}": AUDIT_COLUMNS,
        "{requests}": ", ".join(REQUEST_COLUMNS),
        "{requests_values}": ", ".join("?" * len(REQUEST_COLUMNS)),
        "{requests_taken}": ", ".join(f"{column} = excluded.{column}" for column in REQUEST_COLUMNS if column != "key"),
        "{questions}": ", ".join("NULL" if one in _LONG else f"q.{one}" for one in REQUEST_COLUMNS),
        "{schedules}": ", ".join(Schedule._fields),
        "{schedules_read}": ", ".join(Schedule._fields).replace("workflow", f"rtrim(workflow, '{NEWER}')"),
        "{schedules_values}": ", ".join("?" * len(Schedule._fields)),
        "{schedules_taken}": ", ".join(f"{column} = excluded.{column}" for column in Schedule._fields[1:]),
    }
    queries = read_queries("_store", "queries.sql") | read_queries("_store", "limits.sql")
    queries |= read_queries("_store", "people.sql") | read_queries("_store", "outboxes.sql")
    queries |= read_queries("_store", "health.sql") | read_queries("_store", "new_code.sql")
    queries |= read_queries("_store", "timeouts.sql") | read_queries("_store", "outlines.sql")
    queries |= read_queries("_store", "parts.sql") | read_queries("_store", "step_limits.sql")
    queries |= read_queries("_store", "step_health.sql") | read_queries("_store", "checkpoints.sql")
    queries |= read_queries(package, "queries.sql")
    lanes, selected = queries.pop("with_ready_lanes"), queries.pop("and_is_selected")
    ready = queries["ready_runs"].replace("{with_ready_lanes}", lanes)
    in_turn = queries["ready_in_turn"].replace("{with_ready_lanes}", lanes)
    queries["ready_in_turn"] = in_turn.replace("{is_ready}", _IS_READY)
    for name, is_ready, also in (("ready_runs", _IS_READY, ""), ("ready_children", _IS_READY_CHILD, selected)):
        queries[name] = ready.replace("{is_ready}", is_ready).replace("{and_is_selected}", also)
    for mark, columns in filled.items():
        queries = {name: query.replace(mark, columns) for name, query in queries.items()}
    return queries
