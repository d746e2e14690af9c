"""The schema defends itself, and every query finds its rows by an index."""

import json
import re
import subprocess
import sys
import threading
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import apsw
import pytest

from osprotocol._engine.views.lists import RunPage
from osprotocol._engine.views.request_lists import RequestPage
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.decide import decide
from osprotocol._lifecycle.state import REQUEST_COLUMNS, RUN_COLUMNS, row_of
from osprotocol._sqlite import database
from osprotocol._sqlite.queries import DIALECT, QUERIES
from osprotocol._store.transaction import Transaction
from osprotocol.engine import Filter, RequestFilter
from osprotocol.errors import EngineError, SchemaTooNewError, StoreError
from osprotocol.protocol.run import RunStatus
from tests.lifecycle.situations import SITUATIONS
from tests.sqlite.measures import in_memory, plan
from tests.store.stores import commit, insert_old, open_store, starting

# What may look at every row, and why that is fine.
ALLOWED_SCANS = {
    "unfinished_groups": "only the index of unfinished runs, as count_runs",
    "count_by_chosen_queue": "likewise",
    "waiting_in_queue": "likewise",
    "retrying_runs": "likewise",
    "slow_cleanups": "likewise",
    "limited_steps": "likewise",
    "count_runs_of_workflow": "likewise",
    "find_ids_by_ending": "only the index of ids, in a thread, when a person has typed a short id",
    "alike_requests": "only the index of open requests",
    "unsuccessful_workflows": "the counters of ended runs",
    "warn_of_restore": "only the index of open requests, once for a backup",
    "open_attention": "only the index of open attention requests",
    "ended_workflows": "a row for each workflow, status and bucket",
    "duration_buckets": "likewise",
    "attention_below": "only the index of open attention requests, which is short",
    "orphans": "only the index of what is owned, which is short",
    "living_workers": "a table of processes, cleaned at each join",
    "celery_of_workers": "likewise",
    "all_workers": "a table of processes, with a limit",
    "worker_details": "likewise",
    "all_unfinished_scheduled_runs": "only the index of the unfinished runs of schedules",
    "forget_workers": "a table of processes, at each join",
    "leftover_parts": "the index of recent parts, once a minute and when workers come or go",
    "newest_audit": "from the end, with a limit",
    "newest_events": "from the end, with a limit",
    "count_values": "for osp doctor",
    "newest_lengths": "from the end, with a limit",
    "newest_answers": "from the end of the index of closed requests to people, with a limit",
    "newest_decisions": "from the end of the index of closed requests to people, with a limit",
    "count_runs": "a row for each workflow and status, and the index of what has not ended",
    "count_requests": "only the index of the open ones",
    "count_requests_by_workflow": "likewise",
    "forget_messages": "from the beginning, with a limit",
    "retryable_roots": "only the indexes of what has not ended or did not complete, at most once an hour",
    "deployed_limits": "a row for each workflow that has or had a limit, when workers come or go",
    "limits_of_workers": "a table of processes, when a limit changes",
    "count_before": "only its own subquery, from an index and with a limit",
    "all_receivers": "people make them: there are few",
    "all_schedules": "a schedule is made by people: there are few",
    "all_webhooks": "people make them: there are few",
    "all_reach": "a row for each person who chose an address",
    "all_addresses": "likewise",
    "open_questions": "only the index of open requests: all of them are compared with whom they were told",
    "count_late": "likewise, when metrics are asked for",
    "all_notifications": "a row for each address that an open request has; all of them are compared",
    "stop_webhooks": "all of them, in a copy",
    "asking_rollbacks": "only the index of open attention, when a worker is gone",
    "stopped_runs": "only the index of open attention, when a worker joins",
    "whole_audit": "verifying all of it, in a thread",
    "whole_audit_texts": "likewise",
    "forget_orphaned_deliveries": "what webhooks have yet to get or have given up, once for each prune",
    "closed_between": "for an export, in a thread",
    "code_of_workers": "a table of processes, when workers come or go",
    "worker_history": "a table of processes, at each join and when a parent seems to time out",
    "schedules_set_by": "all schedules, when workers come or go",
    "all_users": "people of one server",
    "all_devices": "of the people of one server",
    "other_approvers": "people of one server",
    "some_members": "people of one server, as far as the first of a group",
    "any_user": "people of one server, as far as the first with the role",
    "open_for_people": "only the index of open requests, for doctor and when a user changes",
    "all_tokens": "tokens of one server",
    "close_sessions": "sessions that have not expired",
    "forget_sessions": "sessions that have not expired, at each sign-in",
    "close_links": "links that have not expired",
    "close_answer_links": "links that have not expired",
}
ASKING = c.OpenRequest(None, 1, "approval", None, "go?", None, "")
# Tables of a small size in a plan: constants, arguments and the recursive family or ancestors themselves.
SMALL = {"CONSTANT", "a", "above", "f", "family", "held", "json_each", "newest", "quoted"}
SMALL |= {"heads", "queues", "turns", "oldest", "chosen"}  # what a claim has found so far
SMALL |= {"awaited", "names"}  # the keys of one run; at most 100 names
SMALL |= {"scheduled", "known"}  # the workflows that have a schedule


def schema_of(connection: apsw.Connection) -> list[Any]:
    rows = connection.execute("SELECT type, name, tbl_name, sql FROM sqlite_schema ORDER BY type, name").fetchall()
    return [(*row[:3], None if row[3] is None else in_plain_words(str(row[3]))) for row in rows]


def in_plain_words(sql: str) -> str:
    """Files keep the checks that they were made with: ``IN`` says the same as today's, and takes SQLite longer."""
    sql = sql.replace("IN (0, 1)", "BETWEEN 0 AND 1")
    sql = re.sub(
        r"(\w+) IN \(([^()]+)\)", lambda found: " OR ".join(f"{found[1]} = {x}" for x in found[2].split(", ")), sql
    )
    sql = re.sub(r" (?=[,)])", "", " ".join(sql.split()))
    return sql.replace('"requests"', "requests")  # it was renamed


def fresh(path: Path) -> apsw.Connection:
    database.prepare_folder(path)
    connection = database.open_connection(path, "off")
    database.migrate(connection, path)
    return connection


@pytest.mark.slow
@pytest.mark.parametrize("name", QUERIES)
def test_a_query_finds_its_rows_by_an_index(name: str) -> None:
    """No named query scans a table that grows, except those that are named with a reason."""
    scanned = [line.split()[1] for line in plan(QUERIES[name]) if line.startswith("SCAN")]
    if "row_number()" in QUERIES[name]:  # it scans the rows that other lines of the plan have found
        scanned = [source for source in scanned if not source.startswith("(subquery-")]
    assert bool(set(scanned) - SMALL) == (name in ALLOWED_SCANS), plan(QUERIES[name])


@pytest.mark.parametrize("name", ["due_runs", "events_since", "events_of_run", "open_requests", "newest_logs"])
def test_a_hot_query_sorts_nothing(name: str) -> None:
    """Its index has the order already."""
    assert not [line for line in plan(QUERIES[name]) if "TEMP B-TREE" in line]


@pytest.mark.parametrize(
    ("name", "further"),
    [("ready_runs", ()), ("ready_children", ('["flow1"]',)), ("ready_in_turn", ('["q"]', '{"flow0":"q","flow2":"q"}'))],
    ids=["ready_runs", "ready_children", "ready_in_turn"],
)
def test_a_claim_reads_as_much_of_a_long_backlog_as_of_a_short_one(name: str, further: tuple[str, ...]) -> None:
    def instructions(waiting: int) -> int:
        connection, counted = in_memory(), []
        for key in range(1, waiting + 1):
            start = c.Start(key, f"run{key}", f"flow{key % 3}", None, "{}", "", "{}", "{}")
            if key > 1:
                start = start._replace(parent=1, parent_id="run1", position=str(key), depth=1)
            connection.execute(QUERIES["insert_run"], row_of(decide(None, start, key).state))
            elsewhere = start._replace(key=1_000 + key, id=f"other{key}", queue="other")
            connection.execute(QUERIES["insert_run"], row_of(decide(None, elsewhere, 1).state))
        connection.set_progress_handler(lambda: bool(counted.append(1)), 1)
        names = '["flow0", "flow2"]'
        runs, has_more, _ = connection.execute(QUERIES[name], (names, 0, 0, "[3]", 3, "[]", names, *further)).get
        assert ([key for *_, key in json.loads(runs)], has_more) == ([2, 5, 6], 1)
        return len(counted)

    assert instructions(300) == instructions(30)


def test_every_query_is_used() -> None:
    """A query that nothing names is dead."""
    source = Path(database.__file__).parents[1]
    packages = ("_store", "_engine", "_legacy", "_runtime", "_services", "_sqlite")
    code = "".join(path.read_text(encoding="utf-8") for one in packages for path in source.glob(f"{one}/**/*.py"))
    assert [name for name in QUERIES if f'"{name}"' not in code] == []


def test_the_columns_are_the_fields_of_the_state() -> None:
    """Rows and state are the same by name and order."""
    connection = in_memory()
    for table, columns in (("runs", RUN_COLUMNS), ("requests", REQUEST_COLUMNS)):
        stored = {row[1] for row in connection.execute(f"PRAGMA table_info({table})")}
        assert stored == set(columns)


def test_every_table_is_strict() -> None:
    """A text in a column of numbers is refused."""
    tables = [
        row
        for row in in_memory().execute("PRAGMA table_list")
        if row[2] == "table" and not row[1].startswith("sqlite_")
    ]
    runs = ("runs", "journal", "requests", "logs", "hooks", "workers", "ended_runs", "labels", "inboxes")
    outside = ("messages", "taken", "schedules", "deleted_ticks", "receivers", "parts", "large_values", "large_uses")
    told = ("webhooks", "deliveries", "devices", "reach", "addresses", "notifications")
    limits = ("deleted_starts", "joined_keys", "step_limits", "step_waits", "step_slots", "checkpoints")
    books = ("users", "tokens", "sessions", "links", "replies", "audit", "audit_texts", "settings")
    assert {row[1]: row[5] for row in tables} == dict.fromkeys(
        (*runs, "kept_parts", *outside, *told, *limits, *books), 1
    )


@pytest.mark.slow
def test_a_migrated_schema_is_the_fresh_schema(tmp_path: Path) -> None:
    """From every older version, whose schema is kept beside this test."""
    expected = schema_of(fresh(tmp_path / "fresh.db"))
    assert set(database.MIGRATIONS) == set(range(2, database.SCHEMA_VERSION + 1))
    for version in range(1, database.SCHEMA_VERSION):
        path = tmp_path / f"{version}.db"
        connection = apsw.Connection(str(path))
        kept = Path(__file__).with_name(f"schema-{version}.sql")
        connection.execute(kept.read_text(encoding="utf-8"))
        connection.execute(f"PRAGMA application_id = {0x4F535052}; PRAGMA user_version = {version}")
        database.migrate(connection, path)
        assert schema_of(connection) == expected


def version_1(path: Path) -> apsw.Connection:
    """A database as version 1 made it."""
    connection = apsw.Connection(str(path))
    connection.execute(Path(__file__).with_name("schema-1.sql").read_text(encoding="utf-8"))
    connection.execute(f"PRAGMA application_id = {0x4F535052}; PRAGMA user_version = 1")
    return connection


def test_a_file_that_an_older_version_works_on_is_left_to_it(tmp_path: Path) -> None:
    """Its workers and ours could not see each other, and would both execute the same runs."""
    path, folder = tmp_path / "runs.db", tmp_path / "runs.db-workers"
    version_1(path).close()
    folder.mkdir()
    code = "import fcntl, sys; file = open(sys.argv[1], 'w'); fcntl.lockf(file, fcntl.LOCK_EX); print(); input()"
    worker = [sys.executable, "-c", code, str(folder / "a.lock")]
    with subprocess.Popen(worker, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as older:
        assert older.stdout is not None
        older.stdout.readline()
        with pytest.raises(EngineError, match="a process with an older osprotocol is using it; stop that process"):
            open_store(path)
        older.kill()
    open_store(path).close()
    assert not folder.exists()


def test_a_file_of_version_1_goes_on_with_its_runs(tmp_path: Path) -> None:
    """They are there as they were, can be changed, and what people do is written down from now on."""
    path = tmp_path / "runs.db"
    old = version_1(path)
    story = SITUATIONS["waiting for an approval"]()
    insert_old(old, story)
    old.close()
    for _ in range(2):
        store = open_store(path)
        before = store.loop_reader.load(1)
        assert before is not None
        assert before.requests == tuple(request._replace(is_from_interrupt=None) for request in story.state.requests)
        store.close()
    store = open_store(path)
    group = commit(store, lambda transaction: transaction.apply(1, c.Vote("ann", True)))
    assert group.operations[0].error is None
    after = store.loop_reader.load(1)
    assert after is not None
    assert after.open_requests == 0
    assert [row[2] for row in store.loop_reader.rows("whole_audit")] == ["ann"]
    assert store.loop_reader.rows("PRAGMA user_version") == [(database.SCHEMA_VERSION,)]
    store.close()


def test_two_that_open_a_file_of_version_1_at_once_both_succeed(tmp_path: Path) -> None:
    """One migrates, the other waits for it and finds it done."""
    path = tmp_path / "runs.db"
    version_1(path).close()
    outcomes: list[object] = []

    def migrate() -> None:
        try:
            open_store(path).close()
            outcomes.append("open")
        except Exception as error:  # noqa: BLE001 - whatever it is, it is the outcome
            outcomes.append(error)

    threads = [threading.Thread(target=migrate) for _ in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert outcomes == ["open"] * 4


def test_a_migration_runs_once_and_keeps_the_rows(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The next version's SQL is applied on the next opening."""
    path, following = tmp_path / "runs.db", database.SCHEMA_VERSION + 1
    store = open_store(path)
    commit(store, starting("run1"))
    store.close()
    monkeypatch.setattr(database, "SCHEMA_VERSION", following)
    monkeypatch.setitem(database.MIGRATIONS, following, "ALTER TABLE workers ADD COLUMN note TEXT")
    for _ in range(2):
        connection = database.open_connection(path, "off")
        database.migrate(connection, path)
        assert connection.execute("PRAGMA user_version").get == following
        assert connection.execute("SELECT count(*) FROM runs").get == 1
        connection.close()


def test_a_migration_that_fails_changes_nothing(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """It is one transaction."""
    path, now = tmp_path / "runs.db", database.SCHEMA_VERSION
    connection = fresh(path)
    before = schema_of(connection)
    monkeypatch.setattr(database, "SCHEMA_VERSION", now + 1)
    broken = "ALTER TABLE workers ADD COLUMN note TEXT; SELECT nothing FROM nowhere"
    monkeypatch.setitem(database.MIGRATIONS, now + 1, broken)
    with pytest.raises(StoreError):
        database.migrate(connection, path)
    assert schema_of(connection) == before
    assert connection.execute("PRAGMA user_version").get == now


def test_a_newer_schema_is_refused(tmp_path: Path) -> None:
    """With both versions and what to do; the file is not touched."""
    path = tmp_path / "runs.db"
    connection = fresh(path)
    connection.execute("PRAGMA user_version = 99")
    connection.close()
    with pytest.raises(SchemaTooNewError, match=rf"version 99.*up to {database.SCHEMA_VERSION}; upgrade") as caught:
        open_store(path)
    assert (caught.value.found, caught.value.known) == (99, database.SCHEMA_VERSION)


@pytest.mark.parametrize(
    "change",
    [
        "status = 'done'",
        "status = 'completed'",
        "ended_at = 1",
        "executing = 1",
        "executing = 2",
        "event = 0",
        "attempt = -1",
        "cancel = 'maybe'",
        "pause_settled_at = 1",
        "ready_at = 1, owner = 1",
        "open_requests = -1",
        "children_moving = -1",
        "deaths = -1",
        "paused_us = -1",
        "id = ''",
        "workflow = ''",
        "attempt = 'two'",
        "status = NULL",
        "status = 'failed', ended_at = 1, ready_at = NULL, open_requests = 1",
    ],
)
def test_an_impossible_run_is_refused(tmp_path: Path, change: str) -> None:
    """Whatever writes the row."""
    store = open_store(tmp_path / "runs.db")
    commit(store, starting("run1"))
    store.close()
    connection = apsw.Connection(str(tmp_path / "runs.db"))
    with pytest.raises(apsw.ConstraintError):
        connection.execute(f"UPDATE runs SET {change}")
    connection.close()


@pytest.mark.parametrize(
    "change",
    ["kind = 'poll'", "status = 'approved'", "closed_at = 1", "revision = 0", "required = 0", "on_reject = 'x'"],
)
def test_an_impossible_request_is_refused(tmp_path: Path, change: str) -> None:
    """An open request is not closed, a closed one is."""
    connection = fresh(tmp_path / "runs.db")
    request = SITUATIONS["waiting for an approval"]().request
    connection.execute(QUERIES["put_request"], tuple(request))
    with pytest.raises(apsw.ConstraintError):
        connection.execute(f"UPDATE requests SET {change}")
    connection.close()


def test_an_event_number_is_given_once(tmp_path: Path) -> None:
    """Two writers cannot both have the next number of a run."""
    store = open_store(tmp_path / "runs.db")
    commit(store, starting("run1"))
    store.close()
    connection = apsw.Connection(str(tmp_path / "runs.db"))
    with pytest.raises(apsw.ConstraintError):
        connection.execute(QUERIES["append"], (9, 1, 1, 0, "run.started", *[None] * 7, 0))
    connection.close()


@pytest.mark.slow
@pytest.mark.parametrize("situation", SITUATIONS)
def test_every_situation_can_be_stored_and_read_back(tmp_path: Path, situation: str) -> None:
    """What the pure core makes passes every check of the schema."""
    connection = fresh(tmp_path / "runs.db")
    story = SITUATIONS[situation]()
    if story.state.owner is not None:
        connection.execute(QUERIES["add_worker"], ("w", "w", 0, 0, "[]"))
    connection.execute("PRAGMA foreign_keys = 0")
    connection.execute(QUERIES["insert_run"], row_of(story.state))
    for request in story.requests.values():
        connection.execute(QUERIES["put_request"], tuple(request))
    store = open_store(tmp_path / "runs.db")
    assert store.loop_reader.load(1) == story.state
    store.close()
    connection.close()


def test_an_operation_that_is_refused_leaves_nothing(tmp_path: Path) -> None:
    """The others of its group are committed."""

    def refused(transaction: Transaction) -> None:
        starting("run2")(transaction)
        raise ValueError("no")

    store = open_store(tmp_path / "runs.db")
    group = commit(store, starting("run1"), refused, starting("run3"))
    assert [type(operation.error) for operation in group.operations] == [type(None), ValueError, type(None)]
    assert [row[0] for row in store.loop_reader.rows("SELECT id FROM runs ORDER BY key")] == ["run1", "run3"]
    store.close()


@pytest.mark.parametrize(
    ("chosen", "index"),
    [
        (Filter(), "INTEGER PRIMARY KEY"),
        (Filter(status=(RunStatus.PENDING, RunStatus.AWAITING)), "runs_unfinished"),
        (Filter(parent_id="2h8k1r"), "runs_parent"),
        (Filter(status=(RunStatus.FAILED, RunStatus.CANCELLED), continued=False), "runs_unsuccessful"),
        (Filter(failure="4a0931474bb1"), "runs_unsuccessful"),
        (Filter(ended_after=datetime(2026, 1, 1, tzinfo=UTC), children=False), "runs_ended"),
        (Filter(labels={"customer": "Ann"}), "labels"),
        (RequestFilter(), "inboxes"),
        (RequestFilter(open=None, run_id="2h8k1r"), "requests_run"),
    ],
    ids=[
        "runs",
        "unfinished",
        "children",
        "unsuccessful",
        "failed alike",
        "ended",
        "with a label",
        "inbox",
        "requests of a run",
    ],
)
def test_a_common_page_finds_its_rows_by_an_index(chosen: Filter | RequestFilter, index: str, tmp_path: Path) -> None:
    """However many runs there were."""
    store, asked = open_store(tmp_path / "runs.db"), list[str]()
    commit(store, starting("2h8k1r"))
    commit(store, lambda transaction: transaction.apply(1, ASKING._replace(key=transaction.next_request_key())))

    def trace(cursor: apsw.Cursor, sql: str, bindings: object) -> bool:
        asked.append(sql)
        return True

    store.loop_reader.connection.set_exec_trace(trace)
    page = RunPage(chosen, 10, None, DIALECT) if isinstance(chosen, Filter) else RequestPage(chosen, 10, None, 0)
    page.read(store.loop_reader)
    store.close()
    page_sql = next(sql for sql in asked if "ORDER BY" in sql)
    assert any(line.startswith("SEARCH") and index in line for line in plan(page_sql)), plan(page_sql)
