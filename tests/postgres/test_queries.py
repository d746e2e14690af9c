"""SQLite and PostgreSQL are asked the same: queries, parameters, columns and tables."""

import json
import re
from collections.abc import Iterator

import apsw
import apsw.ext
import pytest

from osprotocol import RunStatus
from osprotocol._lifecycle.state import REQUEST_COLUMNS, RUN_COLUMNS
from osprotocol._postgres.connections.address import parse_address
from osprotocol._postgres.migrations import MIGRATIONS
from osprotocol._postgres.queries import QUERIES, Queries
from osprotocol._postgres.store import PostgresStore
from osprotocol._sqlite import database
from osprotocol._sqlite.queries import QUERIES as SQLITE_QUERIES
from osprotocol._store.queries import read_queries
from tests.postgres.harness import new_schema
from tests.postgres.server import Server
from tests.postgres.stores import stores

pytestmark = pytest.mark.postgres

SHARED = sorted(QUERIES.keys() & SQLITE_QUERIES.keys())
# Reads all events in order, which needs a bound that one file does without.
BOUNDED = {"events_since", "newest_events", "heads_since"}


def in_sqlite() -> apsw.Connection:
    connection = apsw.Connection(":memory:")
    connection.execute(database.SCHEMA)
    return connection


@pytest.fixture(scope="module")
def store(server: Server) -> Iterator[PostgresStore]:
    """One store for all of this module."""
    with stores(f"{server.url}?schema={new_schema()}", 1) as [opened]:
        yield opened


@pytest.mark.parametrize("name", SHARED)
def test_a_query_has_the_same_parameters_and_columns_in_both(store: PostgresStore, name: str) -> None:
    """Whoever asks needs not know which store answers."""
    known = apsw.ext.query_info(in_sqlite(), SQLITE_QUERIES[name])
    session = store._new_connection()
    try:
        text = Queries(store.address.schema)[name].encode()
        assert session.session.pgconn.prepare(b"", text).error_message == b""
        told = session.session.pgconn.describe_prepared(b"")
        assert told.nparams - (name in BOUNDED) == known.bindings_count
        if known.is_readonly:
            assert told.nfields == len(known.description)
    finally:
        session.close()


def test_every_query_of_our_own_can_be_asked(store: PostgresStore) -> None:
    """Those of PostgreSQL alone are understood, too."""
    session = store._new_connection()
    queries = Queries(store.address.schema)
    refused = {}
    for name in read_queries("_postgres", "queries.sql").keys() & QUERIES.keys():
        told = session.session.pgconn.prepare(b"", queries[name].encode()).error_message
        if told:
            refused[name] = told
    session.close()
    assert refused == {}


def test_the_tables_have_the_same_columns(store: PostgresStore) -> None:
    """A file can be copied into a schema, table by table."""
    rows = store.loop_reader.rows(
        "SELECT table_name, column_name FROM information_schema.columns "
        "WHERE table_schema = ? AND table_name NOT LIKE '%_view'",
        (store.address.schema,),
    )
    known = in_sqlite()
    tables = [name for (name,) in known.execute("SELECT name FROM sqlite_schema WHERE type = 'table'")]
    expected = {(table, row[1]) for table in tables for row in known.execute(f"PRAGMA table_info({table})")}
    # What only several machines need.
    more = {
        ("workers", "beats"),
        ("ended_runs", "part"),
        *(("migrations", name) for name in ("version", "oldest", "at")),
    }
    assert set(rows) - more == expected
    assert {column for table, column in rows if table == "runs"} == set(RUN_COLUMNS)
    assert {column for table, column in rows if table == "requests"} == set(REQUEST_COLUMNS)


def test_the_schema_is_in_front_of_each_table() -> None:
    """Nothing depends on a search path, which poolers share among their clients."""
    text = Queries("mine")["forget_workers"]
    assert text.count('"mine".') == 4
    assert parse_address("postgresql://h/db?schema=mine&sslmode=require").url == "postgresql://h/db?sslmode=require"


def test_the_check_of_runs_accepts_the_same_rows_as_those_of_version_1(store: PostgresStore) -> None:
    table = MIGRATIONS[1].partition("CREATE TABLE {schema}.runs")[2].partition("\n);")[0] + ",\n"
    checks = re.findall(r"CHECK (\(.*?\)),\n", table, flags=re.DOTALL)
    valid: dict[str, object] = dict.fromkeys(RUN_COLUMNS, 0) | {"event": 1, "status": "pending", "cancel": "none"}
    nullable = ("owner", "ready_at", "due_at", "ended_at", "pause_at", "pause_settled_at")
    valid |= dict.fromkeys(nullable)
    changes: list[dict[str, object]] = [{"id": ""}, {"workflow": "x" * 129}, {"cancel": "asked"}]
    changes += [{column: value} for column in RUN_COLUMNS if column != "deaths" for value in (-1, 0, 1, 2)]
    others: list[dict[str, object]] = [{}, {"owner": 1}, {"pause_at": 1}]
    kinds: list[dict[str, object]] = [
        {"status": status.value, "ended_at": at} for status in RunStatus for at in (None, 1)
    ]
    rows = [valid | kind | change for kind in (*others, *kinds) for change in changes]
    schema = store.address.schema
    query = (
        f"SELECT DISTINCT {' AND '.join(checks)}, {schema}.is_valid_run(r) "
        f"FROM json_populate_recordset(NULL::{schema}.runs, ?::json) r"
    )
    assert sorted(store.loop_reader.rows(query, [json.dumps(rows)])) == [(False, False), (True, True)]
