"""Copies the rows of some runs and schedules from a real database into that of a test."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from typing import Any

from osprotocol._foundation.clock import US_PER_S
from osprotocol._lifecycle.schedules import tick_of
from osprotocol._sqlite.database import migrate, open_connection, open_reader, tables_of, translate_errors
from osprotocol._store.queries import DEATHS
from osprotocol._values.json import decode

Row = dict[str, Any]
Rows = dict[str, list[Row]]
"""By table."""
Select = Callable[[str, str], list[Row]]
"""Returns the rows of a table that meet a condition."""

_KEY_BY_TABLE = {
    "runs": ("key",),
    "journal": ("id",),
    "requests": ("key",),
    "logs": ("id",),
    "kept_parts": ("run", "number"),
    "checkpoints": ("step_key", "call_key"),
    "hooks": ("run",),
    "joined_keys": ("workflow", "idempotency_key"),
    "taken": ("run", "message"),
    "messages": ("key",),
    "large_uses": ("holder", "digest"),
    "large_values": ("digest", "part"),
    "schedules": ("name",),
    "step_limits": ("line",),
    "step_waits": ("run", "position"),
    "deleted_starts": ("line", "at"),
}
"""The tables that are copied, in the order of writing. Triggers fill the labels, the inboxes and the counts."""
_TABLES_OF_A_RUN = (
    "journal", "requests", "logs", "kept_parts", "checkpoints", "hooks", "joined_keys", "taken", "step_waits",
)  # fmt: skip
_CLOCK_SLACK_US = 60 * US_PER_S
"""A client corrects its clock by that of PostgreSQL, also backward."""
_ADD_STOPPED_WORKER = """
INSERT INTO workers (id, name, status, started_at, seen_at, workflows)
VALUES ('set-up', 'set-up', 'stopped', 0, 0, '[]')
"""


@dataclass
class Created:
    """What this process has asked one database to create, and when it first asked."""

    at_by_run: dict[str, int] = field(default_factory=dict)
    at_by_keyed_run: dict[str, int] = field(default_factory=dict)
    at_by_schedule: dict[str, int] = field(default_factory=dict)

    @property
    def first_at(self) -> int:
        """When the first of them was asked for."""
        return min((*self.at_by_run.values(), *self.at_by_keyed_run.values(), *self.at_by_schedule.values()))

    def has_started(self, run: Row) -> bool:
        """Return whether a run is one of them, or a run of one of the schedules. A key may have found an older run."""
        tick = tick_of(run["id"], run["labels"])
        asked_at = self.at_by_keyed_run.get(run["id"]) if tick is None else self.at_by_schedule.get(tick.schedule)
        return run["id"] in self.at_by_run or (asked_at is not None and asked_at <= run["created_at"])


def read_rows(database: Any, created: Created, changed_since: int) -> Rows:
    """Return what was created in a file, or in PostgreSQL at an `Address`, with all that belongs to it.

    Of the runs, it has only the families that have changed since that instant. An earlier copy has the others.
    """
    with _snapshot_of_file(database) if isinstance(database, Path) else _snapshot_of_schema(database) as select:
        is_recent = f">= {created.first_at - _CLOCK_SLACK_US}"
        runs = _changed_families(select("runs", f"created_at {is_recent}"), created, changed_since)
        keys = [run["key"] for run in runs]
        rows = {"runs": runs} | {table: select(table, _among("run", keys)) for table in _TABLES_OF_A_RUN}
        ids, taken = {run["id"] for run in runs}, {row["message"] for row in rows["taken"]}
        messages = select("messages", f"at {is_recent} OR {_among('key', taken)}")
        rows["messages"] = [row for row in messages if row["key"] in taken or decode(row["topic"])[1] in ids]
        holders = [*keys, *(-row["key"] for row in rows["messages"])]
        rows["large_uses"] = select("large_uses", _among("holder", holders))
        rows["large_values"] = select("large_values", _among("digest", {row["digest"] for row in rows["large_uses"]}))
        rows["schedules"] = select("schedules", _among("name", created.at_by_schedule))
        # Only the limits that these runs wait for. Others may have been paused or used up by runs that are left behind.
        lines = {wait["line"] for wait in rows["step_waits"]}
        rows |= {table: select(table, _among("line", lines)) for table in ("step_limits", "deleted_starts")}
    for schedule in rows["schedules"]:
        _forget_older_history(schedule, created.at_by_schedule[schedule["name"]], ids)
    return rows


def _changed_families(runs: list[Row], created: Created, since: int) -> list[Row]:
    """Return some created runs with their children, the runs that they started, and their retries and forks."""
    root_by_id = {run["id"]: run["id"] for run in runs if created.has_started(run)}
    while relatives := {
        run["id"]: root_by_id[source]
        for run in runs
        for source in _sources_of(run)
        if run["id"] not in root_by_id and source in root_by_id
    }:
        root_by_id |= relatives
    family_runs = [run for run in runs if run["id"] in root_by_id]
    changed_roots = {root_by_id[run["id"]] for run in family_runs if run["updated_at"] >= since}
    return [run for run in family_runs if root_by_id[run["id"]] in changed_roots]


def _sources_of(run: Row) -> tuple[str | None, ...]:
    return run["parent_id"], run["started_in"], run["origin"] and decode(run["origin"])["runId"]


def _forget_older_history(schedule: Row, set_at: int, run_ids: set[str]) -> None:
    """Remove what a schedule has kept of an older one with its name."""
    schedule.update(skipped=0, skipped_for=None, skipped_in_a_row=0, missed=0, error=None)
    if schedule["run"] not in run_ids:
        schedule["run"] = None
    if schedule["paused_at"] is not None and schedule["paused_at"] < set_at:
        schedule.update(paused_at=None, paused_by=None)


def _among(column: str, values: Iterable[int | str]) -> str:
    """Return a condition for both databases. The texts have only digests and checked names, so no apostrophes."""
    return f"{column} IN ({', '.join(map(repr, values)) or 'NULL'})"


@cache
def _columns_by_table() -> dict[str, list[str]]:
    import apsw

    with closing(apsw.Connection(":memory:")) as empty:
        migrate(empty, Path())
        return dict(tables_of(empty))


def _selecting(execute: Callable[[str], Iterable[Any]], prefix: str) -> Select:
    def select(table: str, condition: str) -> list[Row]:
        columns = _columns_by_table()[table]
        selected = ", ".join(DEATHS if column == "deaths" else column for column in columns)
        found = execute(f"SELECT {selected} FROM {prefix}{table} WHERE {condition}")  # noqa: S608 - see `_among`
        return [dict(zip(columns, row, strict=True)) for row in found]

    return select


@contextmanager
def _snapshot_of_file(path: Path) -> Iterator[Select]:
    with translate_errors(path), closing(open_reader(path)) as file, file:
        yield _selecting(file.execute, "")


@contextmanager
def _snapshot_of_schema(address: Any) -> Iterator[Select]:
    from osprotocol._postgres.connections import connection
    from osprotocol._postgres.queries import Queries

    with (
        connection.translating_errors(address.display_url),
        closing(connection.Connection(address, Queries(address.schema))) as server,
    ):
        server.begin_long(is_snapshot=True)
        yield _selecting(lambda sql: server.execute(sql).rows, f'"{address.schema}".')


def _queues_of_steps(copies: list[Rows], limits: list[Row]) -> Rows:
    """Return the queues under the limits of steps. They have no slots, since the steps that held those are gone."""
    waits = _newest(copies, "step_waits", "run", among=("runs", "key"))
    starts = _newest(copies, "deleted_starts", "line", among=("step_limits", "line"))
    due_limits = []
    for limit in limits:
        # Each copy was moved in time by itself, so the stored front of a queue may be behind one of its steps.
        places = ((wait["turn"], wait["queued_at"]) for wait in waits if wait["line"] == limit["line"])
        turn, queued_at = min(places, default=(limit["turn"], limit["queued_at"]))
        due_limits.append(limit | {"turn": turn, "queued_at": queued_at, "due_at": 1})  # the first timer fills it
    return {"step_limits": due_limits, "step_waits": waits, "deleted_starts": starts}


def _newest(copies: list[Rows], table: str, column: str, among: tuple[str, str]) -> list[Row]:
    """Return the rows of each owner from the last copy that has that owner `among` the rows of a table and column."""
    owners, key = among
    last_by_owner = {owner[key]: copy for copy in copies for owner in copy[owners]}
    return [row for copy in copies for row in copy[table] if last_by_owner.get(row[column]) is copy]


def write_rows(path: Path, copies: list[Rows]) -> None:
    """Write copies of one database into a file without runs. Where they overlap, the later copy counts."""
    rows = {
        table: list({tuple(row[name] for name in key): row for copy in copies for row in copy[table]}.values())
        for table, key in _KEY_BY_TABLE.items()
    }
    rows |= _queues_of_steps(copies, rows["step_limits"])
    rows["checkpoints"] = _newest(copies, "checkpoints", "run", among=("runs", "key"))  # a later copy may lack one
    # A message names the newest event before it, which may be one of a run that is left behind.
    last_event = max((event["id"] for event in rows["journal"]), default=0)
    rows["messages"] = [row | {"event": min(row["event"], last_event)} for row in rows["messages"]]
    with translate_errors(path), closing(open_connection(path, "off")) as file, file:
        if any(run["owner"] is not None for run in rows["runs"]):  # they are taken over, as after a crash
            file.execute(_ADD_STOPPED_WORKER)
            worker = file.last_insert_rowid()
            rows["runs"] = [run if run["owner"] is None else run | {"owner": worker} for run in rows["runs"]]
        for table, table_rows in rows.items():
            columns = _columns_by_table()[table]
            insert = f"INSERT INTO {table} ({', '.join(columns)}) VALUES (:{', :'.join(columns)})"  # noqa: S608
            for row in table_rows:
                file.execute(insert, row)
