"""The schema, and what brings an older one up to date."""

from __future__ import annotations

import contextlib
import logging
from collections.abc import Sequence

from psycopg import errors, sql

from osprotocol._foundation.clock import monotonic_s, stand_still
from osprotocol._postgres.address import Address, read_address
from osprotocol._postgres.connection import Connection, translated
from osprotocol._postgres.queries import Queries
from osprotocol._store.queries import read_sql
from osprotocol.errors import EngineError, SchemaTooNewError, StoreError

SCHEMA_VERSION = 13
MIGRATIONS = {
    1: read_sql("_postgres", "version_1.sql") + read_sql("_postgres", "views.sql"),
    2: read_sql("_postgres", "version_2.sql"),
    3: read_sql("_postgres", "version_3.sql"),
    4: read_sql("_postgres", "version_4.sql"),
    5: read_sql("_postgres", "version_5.sql"),
    6: read_sql("_postgres", "version_6.sql"),
    7: read_sql("_postgres", "version_7.sql"),
    8: read_sql("_postgres", "version_8.sql"),
    9: read_sql("_postgres", "version_9.sql"),
    10: read_sql("_postgres", "version_10.sql"),
    11: read_sql("_postgres", "version_11.sql"),
    12: read_sql("_postgres", "version_12.sql"),
    13: read_sql("_postgres", "version_13.sql"),
}
"""SQL that takes a schema from the version before to the version that is the key."""
OLDEST = {1: 1, 2: 2, 3: 2, 4: 2, 5: 2, 6: 2, 7: 2, 8: 2, 9: 2, 10: 2, 11: 2, 12: 2, 13: 2}
"""The oldest version whose code can work with each: while machines are upgraded one by one, both kinds do.

Code of version 1 would replay all chapters of a run as one."""

_RIGHTS = (
    "GRANT USAGE ON SCHEMA {schema} TO {role}",
    "GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA {schema} TO {role}",
    "GRANT USAGE, SELECT, UPDATE ON ALL SEQUENCES IN SCHEMA {schema} TO {role}",
)
_WHO_WORKS = """
SELECT DISTINCT grantee::text FROM information_schema.role_table_grants
WHERE table_schema = $1 AND table_name = 'runs' AND privilege_type = 'INSERT'
AND grantee NOT IN ('PUBLIC', current_user)
"""
_TABLES = "SELECT oid::regclass::text FROM pg_class WHERE relnamespace = to_regnamespace($1) AND relkind = 'r'"
_BLOCKERS = """
SELECT DISTINCT pid FROM pg_locks JOIN pg_class c ON c.oid = relation
WHERE relnamespace = to_regnamespace($1) AND granted AND pid <> pg_backend_pid()
AND database = (SELECT oid FROM pg_database WHERE datname = current_database()) ORDER BY pid
"""
_LOCK_TIMEOUT = "250ms"
"""Everyone queues behind a waiting lock. This also ends the wait before PostgreSQL aborts someone for a deadlock."""
_VACUUM_TIMEOUT = "5s"
"""Autovacuum gives way only to a lock that has waited for `deadlock_timeout`, by default a second."""
_RETRY_DELAY_S = 1.0
_RETRY_WINDOW_S = 30.0

_log = logging.getLogger("osprotocol")


def migrate(connection: Connection, address: Address) -> None:
    """Bring the schema to `SCHEMA_VERSION`, in one transaction that one process wins.

    Raises:
        SchemaTooNewError: this code cannot work with what a newer osprotocol made of it.
        EngineError: the role may not do it, or the schema is some other program's.
        StoreError: another transaction keeps its tables locked.
    """
    deadline = monotonic_s() + _RETRY_WINDOW_S
    with translated(address.shown):
        if version_of(connection, address) >= SCHEMA_VERSION:
            return
        connection.begin_long()
        try:
            connection.execute("SET LOCAL enable_seqscan = on")
            connection.execute("SELECT pg_advisory_xact_lock(hashtext($1))", (f"osprotocol {address.schema}",))
            _migrate_when_unlocked(connection, address, deadline)
            connection.end("COMMIT")
        except errors.InsufficientPrivilege as error:
            role = connection.session.info.user
            advice = f"ask the owner of the database to run 'osp migrate --grant {role}' on this URL"
            problem = f"{role} is not allowed to create or change the schema {address.schema}; {advice}"
            raise EngineError(address.shown, problem) from error
        finally:
            if not connection.is_lost:
                connection.end("ROLLBACK")


def _migrate_when_unlocked(connection: Connection, address: Address, deadline: float) -> None:
    """Retry while tables are locked. In between, only the advisory lock is held, so running processes continue."""
    has_warned = False
    connection.execute("SAVEPOINT unlocked")
    while True:
        try:
            _migrate(connection, address)
            return
        except (errors.LockNotAvailable, errors.DeadlockDetected) as error:
            connection.execute("ROLLBACK TO unlocked")
            pids = [str(pid) for (pid,) in connection.execute(_BLOCKERS, (f'"{address.schema}"',)).rows]
            blockers = f"open transactions on its tables (backend pid {', '.join(pids) or 'unknown'})"
            if monotonic_s() >= deadline:
                advice = "end them, or wait for a running pg_dump, and try again"
                raise StoreError(address.shown, f"not upgraded, because of {blockers}; {advice}") from error
        if not has_warned:
            _log.warning("%s: the upgrade waits up to %g s for %s", address.shown, _RETRY_WINDOW_S, blockers)
            has_warned = True
        stand_still(_RETRY_DELAY_S)


def _migrate(connection: Connection, address: Address) -> None:
    version = version_of(connection, address)
    if version == 0:
        _make_schema(connection, address)
    elif version < SCHEMA_VERSION:
        # This lock stops autovacuum, and neither readers nor writers.
        connection.execute(f"SET LOCAL lock_timeout = '{_VACUUM_TIMEOUT}'")
        connection.execute(f"LOCK TABLE {', '.join(_tables(connection, address))} IN SHARE UPDATE EXCLUSIVE MODE")
        connection.execute(f"SET LOCAL lock_timeout = '{_LOCK_TIMEOUT}'")
        # Now, not between the migrations: a worker that has read it and waits to write would then block us every time.
        connection.execute(f'LOCK TABLE "{address.schema}".runs IN ACCESS EXCLUSIVE MODE')
    for number in range(version + 1, SCHEMA_VERSION + 1):
        connection.run_script(MIGRATIONS[number].replace("{schema}", f'"{address.schema}"'))
        connection.execute(
            f'INSERT INTO "{address.schema}".migrations (version, oldest) VALUES ($1, $2)',  # noqa: S608 - a plain name
            (number, OLDEST[number]),
        )
    for (role,) in connection.execute(_WHO_WORKS, (address.schema,)).rows if version else ():
        _grant(connection, address, role)  # the triggers of older code write into new tables as well


def prepare(url: str, roles: Sequence[str]) -> int:
    """Make the schema or bring it up to date, and let roles work with it that may not change it; gives its version.

    Raises:
        EngineError: there is no such role, or whoever connects may not do it.
    """
    address = read_address(url)
    connection = Connection(address, Queries(address.schema))
    with contextlib.closing(connection), translated(address.shown):
        migrate(connection, address)
        for role in roles:
            _grant(connection, address, role)
        return version_of(connection, address)


def _grant(connection: Connection, address: Address, role: str) -> None:
    for rights in _RIGHTS:
        names = {"schema": sql.Identifier(address.schema), "role": sql.Identifier(role)}
        connection.execute(sql.SQL(rights).format(**names).as_string(connection.session))


def version_of(connection: Connection, address: Address) -> int:
    """The version of the schema; 0 where there is none."""
    table = f'"{address.schema}".migrations'
    if connection.execute("SELECT to_regclass($1)", (table,)).rows == [(None,)]:
        return 0
    newest = connection.execute(f"SELECT version, oldest FROM {table} ORDER BY version DESC LIMIT 1")  # noqa: S608
    version, oldest = newest.rows[0]
    if oldest > SCHEMA_VERSION:
        raise SchemaTooNewError(address.shown, version, SCHEMA_VERSION)
    return int(version)


def _tables(connection: Connection, address: Address) -> list[str]:
    """The names of a schema's tables, quoted for SQL."""
    return [name for (name,) in connection.execute(_TABLES, (f'"{address.schema}"',)).rows]


def _make_schema(connection: Connection, address: Address) -> None:
    if _tables(connection, address):
        problem = f"schema {address.schema} has tables of another program; use another schema with ?schema=NAME"
        raise EngineError(address.shown, problem)
    # IF NOT EXISTS needs the right to create schemas even where the schema exists.
    if connection.execute("SELECT to_regnamespace($1)", (f'"{address.schema}"',)).rows == [(None,)]:
        connection.execute(f'CREATE SCHEMA "{address.schema}"')
