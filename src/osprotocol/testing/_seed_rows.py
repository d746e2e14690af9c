"""Copies the rows of some runs and schedules from a real database into that of a test.

`_seeds.py` calls `read_rows` at the end of the set-up of a wider-scoped pytest fixture, and `write_rows` for each test
that uses the fixture. A *copy* is the result of one `read_rows`, and a test gets one copy for each such fixture. The
source is SQLite or PostgreSQL, and the destination is always SQLite.

A *family* is a run that a fixture created, with its children, the runs that it started, and their retries and forks. In
the tables, ``run`` is a run's key, and ``line`` is the name of a limit's queue.
"""

from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from typing import Any

lazy import apsw

from osprotocol._foundation.clock import US_PER_S
from osprotocol._lifecycle.schedules import tick_of
from osprotocol._sqlite.database import migrate, open_connection, open_reader, tables_of, translate_errors
from osprotocol._store.queries import DEATHS
from osprotocol._values.json import decode
lazy from osprotocol._postgres.queries import Queries

Row = dict[str, Any]
Rows = dict[str, list[Row]]
"""Rows by the name of their table."""
Select = Callable[[str, str], list[Row]]
"""A function that takes the name of a table and an SQL condition, and returns the matching rows."""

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
"""The tables that are copied, in the order of writing, each with the columns that identify a row.

Labels, inboxes and counts are not copied, because triggers fill them.
"""
_TABLES_OF_A_RUN = (
    "journal", "requests", "logs", "kept_parts", "checkpoints", "hooks", "joined_keys", "taken", "step_waits",
)  # fmt: skip
"""The tables whose rows belong to the run in their column ``run``."""
_CLOCK_SLACK_US = 60 * US_PER_S
"""How much earlier than expected a row may be dated, because a client corrects its clock by PostgreSQL's."""
_ADD_STOPPED_WORKER = """
INSERT INTO workers (id, name, status, started_at, seen_at, workflows)
VALUES ('set-up', 'set-up', 'stopped', 0, 0, '[]')
"""


@dataclass
class CreationTimes:
    """What this process has asked one database to create, each with the time of the first request.

    Attributes:
        at_by_run: the runs without an idempotency key, by id.
        at_by_keyed_run: the runs with an idempotency key, by id.
        at_by_schedule: the schedules, by name.
    """

    at_by_run: dict[str, int] = field(default_factory=dict)
    at_by_keyed_run: dict[str, int] = field(default_factory=dict)
    at_by_schedule: dict[str, int] = field(default_factory=dict)

    @property
    def first_at(self) -> int:
        """The time of the earliest request."""
        return min((*self.at_by_run.values(), *self.at_by_keyed_run.values(), *self.at_by_schedule.values()))

    def has_started(self, run: Row) -> bool:
        """Return whether this process started a run, directly or through one of its schedules.

        A run that is older than the request does not count: an idempotency key or a schedule's name may have existed
        before.
        """
        if run["id"] in self.at_by_run:
            return True
        # A tick is one firing of a schedule. None means that no schedule started the run.
        tick = tick_of(run["id"], run["labels"])
        asked_at = self.at_by_keyed_run.get(run["id"]) if tick is None else self.at_by_schedule.get(tick.schedule)
        return asked_at is not None and asked_at <= run["created_at"]


def read_rows(database: Any, created: CreationTimes, changed_since: int) -> Rows:
    """Return the rows of the created runs and schedules, and of everything that belongs to them.

    Args:
        database: the path of a SQLite file, or the `Address` of a PostgreSQL schema.
        created: the runs and schedules to copy.
        changed_since: only families that have changed since this instant are read. An earlier copy has the others.
    """
    snapshot = _snapshot_of_file(database) if isinstance(database, Path) else _snapshot_of_schema(database)
    with snapshot as select:
        # This is the second half of an SQL condition, which follows the name of a column.
        is_recent = f">= {created.first_at - _CLOCK_SLACK_US}"
        runs = _changed_families(select("runs", f"created_at {is_recent}"), created, changed_since)
        run_keys = [run["key"] for run in runs]
        rows = {"runs": runs} | {table: select(table, _sql_in("run", run_keys)) for table in _TABLES_OF_A_RUN}
        run_ids = {run["id"] for run in runs}
        # The table "taken" records which run has received which message.
        taken_message_keys = {row["message"] for row in rows["taken"]}
        messages = select("messages", f"at {is_recent} OR {_sql_in('key', taken_message_keys)}")
        # Keep the messages that these runs have taken or that are addressed to them. A topic is the JSON of [name,
        # key].
        rows["messages"] = [
            row for row in messages if row["key"] in taken_message_keys or decode(row["topic"])[1] in run_ids
        ]
        # The holder of a large value is the key of a run, or the negated key of a message.
        holders = [*run_keys, *(-row["key"] for row in rows["messages"])]
        # "large_uses" says who holds which large value, and "large_values" has the content, by digest.
        rows["large_uses"] = select("large_uses", _sql_in("holder", holders))
        rows["large_values"] = select("large_values", _sql_in("digest", {row["digest"] for row in rows["large_uses"]}))
        rows["schedules"] = select("schedules", _sql_in("name", created.at_by_schedule))
        # Copy only the limits that these runs wait for. Others may have been paused or used up by runs that are not
        # copied.
        limit_queues = {wait["line"] for wait in rows["step_waits"]}
        rows |= {table: select(table, _sql_in("line", limit_queues)) for table in ("step_limits", "deleted_starts")}
    for schedule in rows["schedules"]:
        _forget_older_history(schedule, created.at_by_schedule[schedule["name"]], run_ids)
    return rows


def _changed_families(runs: list[Row], created: CreationTimes, since: int) -> list[Row]:
    """Return the runs of each family in which at least one run has changed since the instant `since`."""
    # A family is identified by its root, the id of the run that the fixture created.
    root_by_id = {run["id"]: run["id"] for run in runs if created.has_started(run)}
    # Each iteration adds the runs that come from a run that is already in a family.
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
    """Return the ids of a run's parent, of the run that started it, and of the run that it retries or forks.

    Each is None if there is no such run.
    """
    return run["parent_id"], run["started_in"], run["origin"] and decode(run["origin"])["runId"]


def _forget_older_history(schedule: Row, set_at: int, run_ids: set[str]) -> None:
    """Clear the counters, last run and pause that a schedule's row may have kept from an older one with its name.

    Args:
        schedule: the row, which is changed in place.
        set_at: when the fixture set the schedule.
        run_ids: the ids of the runs that are copied.
    """
    schedule.update(skipped=0, skipped_for=None, skipped_in_a_row=0, missed=0, error=None)
    # In a schedule's row, "run" is the id of its last run, not a key.
    if schedule["run"] not in run_ids:
        schedule["run"] = None
    if schedule["paused_at"] is not None and schedule["paused_at"] < set_at:
        schedule.update(paused_at=None, paused_by=None)


def _sql_in(column: str, values: Iterable[int | str]) -> str:
    """Return the SQL condition ``column IN (...)``, which both databases accept and which is false without values.

    `repr` is safe as quoting here, because the strings hold only digits and validated names, and so no apostrophes.
    """
    return f"{column} IN ({', '.join(map(repr, values)) or 'NULL'})"


@cache
def _columns_by_table() -> dict[str, list[str]]:
    """Return the column names of each table in the current SQLite schema."""
    with closing(apsw.Connection(":memory:")) as empty:
        migrate(empty, Path())
        return dict(tables_of(empty))


def _make_select(execute: Callable[[str], Iterable[Any]], prefix: str) -> Select:
    """Return a `Select` that runs its queries with `execute`, and puts `prefix` before the names of tables."""

    def select(table: str, condition: str) -> list[Row]:
        columns = _columns_by_table()[table]
        # On PostgreSQL, the column `deaths` has extra bits, which the expression `DEATHS` masks.
        selected = ", ".join(DEATHS if column == "deaths" else column for column in columns)
        rows = execute(f"SELECT {selected} FROM {prefix}{table} WHERE {condition}")  # noqa: S608 - see `_sql_in`
        return [dict(zip(columns, row, strict=True)) for row in rows]

    return select


@contextmanager
def _snapshot_of_file(path: Path) -> Iterator[Select]:
    """Yield a `Select` that reads a SQLite file in one transaction."""
    with translate_errors(path), closing(open_reader(path)) as connection, connection:
        yield _make_select(connection.execute, "")


@contextmanager
def _snapshot_of_schema(address: Any) -> Iterator[Select]:
    """Yield a `Select` that reads one snapshot of a PostgreSQL schema."""
    from osprotocol._postgres.connections import connection

    with (
        connection.translating_errors(address.display_url),
        closing(connection.Connection(address, Queries(address.schema))) as server,
    ):
        server.begin_long(is_snapshot=True)
        yield _make_select(lambda sql: server.execute(sql).rows, f'"{address.schema}".')


def _merge_step_queues(copies: list[Rows], limits: list[Row]) -> Rows:
    """Return the rows of the step limits and of their queues, merged from all copies.

    No slot is taken in the result, because the steps that held slots are not running in the test.
    """
    waits = _rows_from_newest_copy(copies, "step_waits", "run", owned_by=("runs", "key"))
    # "deleted_starts" holds past starts that still count against a rate limit.
    starts = _rows_from_newest_copy(copies, "deleted_starts", "line", owned_by=("step_limits", "line"))
    due_limits = []
    for limit in limits:
        # A limit's row stores the front of its queue. Each copy was shifted in time separately, so another step may be
        # first, and the front is computed again.
        # Each row of "step_waits" is a step in a limit's queue, which is ordered by these two columns.
        queue_positions = ((wait["turn"], wait["queued_at"]) for wait in waits if wait["line"] == limit["line"])
        turn, queued_at = min(queue_positions, default=(limit["turn"], limit["queued_at"]))
        # A `due_at` in the past makes the first timer admit the waiting steps.
        due_limits.append(limit | {"turn": turn, "queued_at": queued_at, "due_at": 1})
    return {"step_limits": due_limits, "step_waits": waits, "deleted_starts": starts}


def _rows_from_newest_copy(copies: list[Rows], table: str, column: str, owned_by: tuple[str, str]) -> list[Row]:
    """Return a table's rows, taking all rows of each owner from the last copy that contains that owner.

    So a row that was deleted before a later copy does not come back from an earlier copy.

    Args:
        copies: the copies, oldest first.
        table: the table whose rows are returned.
        column: the column of `table` that names the owner of a row.
        owned_by: the owners' table and its identifying column, such as ``("runs", "key")``.
    """
    owner_table, owner_column = owned_by
    newest_copy_by_owner = {owner[owner_column]: copy for copy in copies for owner in copy[owner_table]}
    return [row for copy in copies for row in copy[table] if newest_copy_by_owner.get(row[column]) is copy]


def _distinct_rows(copies: list[Rows], table: str) -> list[Row]:
    """Return a table's rows from all copies. Of the rows with the same key, that of the last copy is kept."""
    row_by_key = {}
    for copy in copies:
        for row in copy[table]:
            key = tuple(row[column] for column in _KEY_BY_TABLE[table])
            row_by_key[key] = row
    return list(row_by_key.values())


def write_rows(path: Path, copies: list[Rows]) -> None:
    """Write copies of one database into a SQLite file that has no runs. Where copies overlap, the later one wins."""
    rows = {table: _distinct_rows(copies, table) for table in _KEY_BY_TABLE}
    rows |= _merge_step_queues(copies, rows["step_limits"])
    # A checkpoint that a later copy lacks was deleted, and must not come back.
    rows["checkpoints"] = _rows_from_newest_copy(copies, "checkpoints", "run", owned_by=("runs", "key"))
    # A message names the newest event before it, which may belong to a run that is not copied.
    last_event = max((event["id"] for event in rows["journal"]), default=0)
    rows["messages"] = [row | {"event": min(row["event"], last_event)} for row in rows["messages"]]
    # "off" is the durability. Entering the connection itself makes the block one transaction.
    with translate_errors(path), closing(open_connection(path, "off")) as connection, connection:
        # Assign the claimed runs to a stopped worker, so that the test's worker recovers them as after a crash.
        if any(run["owner"] is not None for run in rows["runs"]):
            connection.execute(_ADD_STOPPED_WORKER)
            worker_key = connection.last_insert_rowid()
            rows["runs"] = [run if run["owner"] is None else run | {"owner": worker_key} for run in rows["runs"]]
        for table, table_rows in rows.items():
            columns = _columns_by_table()[table]
            insert = f"INSERT INTO {table} ({', '.join(columns)}) VALUES (:{', :'.join(columns)})"  # noqa: S608
            for row in table_rows:
                connection.execute(insert, row)
