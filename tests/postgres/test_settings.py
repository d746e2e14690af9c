"""The settings that a session inherits from its role change nothing, directly or behind a pooler."""

import asyncio
import contextlib
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import psycopg
import pytest

from osprotocol import Context, _transfer, connect, workflow
from osprotocol._postgres.connections.address import parse_address
from osprotocol._postgres.connections.connection import Connection
from osprotocol._postgres.connections.settings import IDLE_TIMEOUT, REQUIRED_SETTINGS
from osprotocol._postgres.migrations import SCHEMA_VERSION, migrate_and_grant
from osprotocol._postgres.queries import Queries
from osprotocol._store.transaction import Transaction
from tests.postgres.harness import new_schema
from tests.postgres.pooler import PGBOUNCER, Pooler
from tests.postgres.server import Server
from tests.postgres.stores import commit, noting, start, stores
from tests.processes.waiting import until

pytestmark = pytest.mark.postgres

UNUSUAL = {
    "default_transaction_isolation": "serializable",
    "default_transaction_read_only": "on",
    "search_path": "decoy, pg_catalog",
    "TimeZone": "Asia/Kolkata",
    "DateStyle": "German, DMY",
    "client_encoding": "LATIN1",
    "bytea_output": "escape",
    "standard_conforming_strings": "off",
    "array_nulls": "off",
}
_DECOYS = """
CREATE SCHEMA IF NOT EXISTS decoy; GRANT USAGE ON SCHEMA decoy TO PUBLIC;
CREATE OR REPLACE FUNCTION decoy.nextval(regclass) RETURNS bigint LANGUAGE sql RETURN 1 / floor(random())::int;
CREATE OR REPLACE FUNCTION decoy.hashtext(text) RETURNS int LANGUAGE sql RETURN 1 / floor(random())::int;
CREATE OR REPLACE FUNCTION decoy.json_each_text(json) RETURNS int LANGUAGE sql RETURN 0;
"""


class Role:
    """A role that owns an empty schema and may not create another."""

    def __init__(self, server: Server, is_pooled: bool, stack: contextlib.ExitStack) -> None:
        self.name = new_schema()
        self.admin = stack.enter_context(psycopg.connect(server.url, autocommit=True))
        self.admin.execute(f"CREATE ROLE {self.name} LOGIN; CREATE SCHEMA AUTHORIZATION {self.name}; {_DECOYS}")
        port = stack.enter_context(Pooler(server.port, self.name)).port if is_pooled else server.port
        self.database = f"postgresql://{self.name}@127.0.0.1:{port}/postgres"
        self.url = f"{self.database}?schema={self.name}"

    def set(self, settings: dict[str, str]) -> None:
        for name, value in settings.items():
            self.admin.execute(f"ALTER ROLE {self.name} SET {name} = {value if ',' in value else repr(value)}")

    def connection(self) -> contextlib.closing[Connection]:
        return contextlib.closing(Connection(parse_address(self.url), Queries(self.name)))


@pytest.fixture(params=["direct", "pooled"])
def role(server: Server, request: pytest.FixtureRequest) -> Iterator[Role]:
    if request.param == "pooled" and PGBOUNCER is None:
        pytest.skip("PgBouncer is not installed")
    with contextlib.ExitStack() as stack:
        yield Role(server, request.param == "pooled", stack)


async def repeated(text: str) -> str:
    return text * 30_000


@workflow(name="inheriting")
async def inheriting(ctx: Context, text: str) -> str:
    return await ctx.step(repeated, text)


def test_a_role_that_owns_an_empty_schema_can_use_it(role: Role) -> None:
    assert migrate_and_grant(role.url, []) == SCHEMA_VERSION


@pytest.mark.parametrize("in_transaction", [False, True])
def test_every_statement_has_the_required_settings(role: Role, in_transaction: bool) -> None:
    role.set(UNUSUAL)
    wanted = REQUIRED_SETTINGS | {"transaction_isolation": "read committed", "transaction_read_only": "off"}
    with role.connection() as connection:
        if in_transaction:
            connection.begin()
        assert {name: connection.rows("setting", (name,))[0][0] for name in wanted} == wanted


def test_other_clients_keep_the_settings_of_the_role(role: Role) -> None:
    role.set(UNUSUAL)
    names = ["search_path", "default_transaction_isolation", "default_transaction_read_only", "array_nulls"]
    with role.connection() as connection, psycopg.connect(role.database) as other:
        connection.rows("count_connections")
        found = [other.execute(f"SHOW {name}").fetchall()[0][0] for name in names]
    assert found == [UNUSUAL[name] for name in names]


async def test_runs_are_moved_executed_and_saved_under_unusual_settings(role: Role, tmp_path: Path) -> None:
    role.set(UNUSUAL)
    async with connect(tmp_path / "runs.db", worker=False) as client:
        run_id = (await client.start(inheriting, "東京\\")).id
    _transfer.move(tmp_path / "runs.db", parse_address(role.url))
    async with connect(role.url) as client:
        assert await (await client.get(run_id)).result == "東京\\" * 30_000
    _transfer.save(parse_address(role.url), tmp_path / "copy.db", 0)
    async with connect(tmp_path / "copy.db", worker=False) as client:
        assert await (await client.get(run_id)).result == "東京\\" * 30_000


def test_the_url_cannot_change_the_encoding(server: Server) -> None:
    address = parse_address(f"{server.url}?client_encoding=latin1&options=-c%20client_encoding%3Dlatin1")
    with contextlib.closing(Connection(address, Queries("osp"))) as connection:
        assert connection.rows("SELECT ?::text", ("東京",)) == [("東京",)]


async def test_a_start_works_with_the_settings_of_the_caller_and_keeps_them(role: Role) -> None:
    role.set(UNUSUAL | {"default_transaction_read_only": "off"})
    async with connect(role.url):
        with psycopg.connect(role.database) as own:
            before = set(own.execute("SHOW ALL"))
            run = await inheriting.with_options(connection=own, labels={"city": "東京"}).start("東京")
            assert set(own.execute("SHOW ALL")) >= before  # a trigger loads PL/pgSQL, which adds its own
        assert await run.result == "東京" * 30_000


@pytest.mark.parametrize("timeout", ["statement_timeout", "lock_timeout"])
@pytest.mark.parametrize("work", ["one statement", "transaction", "read"])
async def test_what_a_timeout_cancels_is_repeated(
    role: Role, timeout: str, work: str, caplog: pytest.LogCaptureFixture
) -> None:
    role.set({timeout: "200ms"})

    def locking(transaction: Transaction) -> Any:
        transaction.lock("anything")
        return noting(key)(transaction)

    def do() -> object:
        if work == "read":
            return store.loop_reader.rows("SELECT count(*) FROM logs")
        operation = locking if work == "transaction" else noting(key)
        return commit(store, operation).operations[0].error

    table = f"{role.name}.{'logs' if work == 'read' else 'journal'}"
    with stores(role.url, 1) as [store], ThreadPoolExecutor(1) as thread:
        key = start(store, "run")
        caplog.clear()
        with role.admin.transaction():
            role.admin.execute(f"LOCK {table} IN {'ACCESS EXCLUSIVE' if work == 'read' else 'SHARE'} MODE")
            outcome = asyncio.wrap_future(thread.submit(do))
            await until(lambda: outcome.done() or "repeating it without timeouts" in caplog.text)
        assert await outcome == ([(0,)] if work == "read" else None)
        assert store.loop_reader.rows("SELECT count(*) FROM journal") == [(1 if work == "read" else 2,)]


def test_a_commit_whose_session_a_timeout_ends_is_repeated(role: Role) -> None:
    migrate_and_grant(role.url, [])
    tries: list[int] = []

    def idling(transaction: Any) -> Any:
        transaction.lock("anything")
        tries.append(transaction.connection.rows("SELECT pg_backend_pid()")[0][0])
        if len(tries) == 1:
            transaction.connection.execute("SET LOCAL idle_in_transaction_session_timeout = 1")
            while role.admin.execute("SELECT FROM pg_stat_activity WHERE pid = %s", tries).rowcount:
                pass
        return noting(key)(transaction)

    with stores(role.url, 1) as [store]:
        key = start(store, "run")
        assert (commit(store, idling).operations[0].error, len(tries)) == (None, 2)


def test_a_stalled_commit_loses_its_locks_and_is_repeated_with_more_time(role):
    migrate_and_grant(role.url, [])
    timeouts_ms = []

    def locking(transaction):
        transaction.lock("anything")
        return noting(key)(transaction)

    def stalling(transaction):
        transaction.lock("anything")
        [(timeout_ms,)] = transaction.connection.rows(f"SELECT setting FROM pg_settings WHERE name = '{IDLE_TIMEOUT}'")
        timeouts_ms.append(int(timeout_ms))
        if len(timeouts_ms) == 1:
            assert commit(other, locking).operations[0].error is None
        return noting(key)(transaction)

    with stores(role.url, 2) as [stalled, other]:
        key = start(stalled, "run")
        assert commit(stalled, stalling).operations[0].error is None
        assert stalled.loop_reader.rows("SELECT count(*) FROM journal") == [(3,)]
    assert timeouts_ms[1] >= 2 * timeouts_ms[0]


def test_a_collision_is_decided_again(role: Role, caplog: pytest.LogCaptureFixture) -> None:
    role.set(UNUSUAL)
    with stores(role.url, 2) as [first, second]:
        key, tries = start(first, "run"), list[object]()

        def overtaken(transaction: Transaction) -> None:
            tries.append(noting(key)(transaction))
            if len(tries) == 1:
                commit(second, noting(key))

        assert (commit(first, overtaken).operations[0].error, len(tries)) == (None, 2)
    assert caplog.messages == []


def test_no_timeout_applies_to_a_migration_or_a_copy(role: Role) -> None:
    timeouts = ["statement_timeout", "lock_timeout", "idle_in_transaction_session_timeout"]
    role.set(dict.fromkeys(timeouts, "1min"))
    with role.connection() as connection:
        connection.begin_long()
        assert [connection.rows("setting", (name,)) for name in timeouts] == [[("0",)]] * 3
