"""The schema, and what brings an older one up to date."""

from __future__ import annotations

import contextlib
import logging
import re
from collections.abc import Sequence
from typing import NamedTuple

from psycopg import errors, sql

from osprotocol._foundation.clock import monotonic_s, stand_still
from osprotocol._postgres.connections.address import Address, read_address
from osprotocol._postgres.connections.connection import Connection, translated
from osprotocol._postgres.queries import Queries
from osprotocol._store.queries import read_sql
from osprotocol.errors import EngineError, SchemaTooNewError, StoreError

SCHEMA_VERSION = 24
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
    14: read_sql("_postgres", "version_14.sql"),
    15: read_sql("_postgres", "version_15.sql"),
    16: read_sql("_postgres", "version_16.sql"),
    17: read_sql("_postgres", "version_17.sql"),
    18: read_sql("_postgres", "version_18.sql"),
    19: read_sql("_postgres", "version_19.sql"),
    20: read_sql("_postgres", "version_20.sql"),
    21: read_sql("_postgres", "version_21.sql"),
    22: read_sql("_postgres", "version_22.sql"),
    23: read_sql("_postgres", "version_23.sql"),
    24: read_sql("_postgres", "version_24.sql"),
}
"""SQL that takes a schema from the version before to the version that is the key."""
OLDEST = {1: 1, **dict.fromkeys(range(2, 25), 2)}
"""The oldest version whose code can work with each: while machines are upgraded one by one, both kinds do.

Code of version 1 would replay all chapters of a run as one."""

_RIGHTS = (
    "GRANT USAGE ON SCHEMA {schema} TO {role}",
    "GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA {schema} TO {role}",
    "GRANT USAGE, SELECT, UPDATE ON ALL SEQUENCES IN SCHEMA {schema} TO {role}",
)
_CREATE_FUNCTION = re.compile(r"^CREATE (?:OR REPLACE )?FUNCTION \{schema\}\.(\w+)", re.MULTILINE)
_FUNCTIONS = """
SELECT format('%s.%I(%s)', pronamespace::regnamespace, proname, pg_get_function_identity_arguments(oid)) FROM pg_proc
WHERE pronamespace = to_regnamespace($1) AND proname::text = ANY(string_to_array($2, ' '))
"""
_WHO_WORKS = """
SELECT DISTINCT grantee::text FROM information_schema.role_table_grants
WHERE table_schema = $1 AND table_name = 'runs' AND privilege_type = 'INSERT'
AND grantee NOT IN ('PUBLIC', current_user)
"""
_TABLES = "SELECT relname::text FROM pg_class WHERE relnamespace = to_regnamespace($1) AND relkind::text ~ $2"
_HOLDERS = """
SELECT coalesce(pid::text, 'of a prepared transaction'), virtualtransaction FROM pg_locks
WHERE relation = to_regclass($1) AND granted AND mode <> 'SIReadLock' AND ($2 = 1 OR mode !~ '^(AccessShare|Row)')
AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
"""
CREATE_INDEX = re.compile(r"^CREATE INDEX (\w+) ([^;]+);", re.MULTILINE)
"""An upgrade leaves these to `indexes.py`. None is unique, so only speed depends on them."""
REPLACED = "_replaced_in_"
_DROP_INDEX = re.compile(r"^DROP INDEX ([^;]+);", re.MULTILINE)
_ALTERED = re.compile(r"(?:TABLE|VIEW|ON|REFERENCES) \{schema\}\.(\w+)")
_LOCKED_ALONE = ("workers", "messages", "parts", "schedules", "users")
"""Commits use these both before and after `runs`, so no order is safe: each gets its columns in its own transaction."""
_LOCK_TIMEOUT_S = 0.4
"""For all locks together: everyone queues behind them, and after a second PostgreSQL aborts someone for a deadlock."""
_VACUUM_TIMEOUT_S = 10.0
"""Autovacuum gives way only to a lock that has waited for `deadlock_timeout`, by default a second."""
_RETRY_DELAY_S, _RETRY_WINDOW_S = 0.5, 30.0

_log = logging.getLogger("osprotocol")


class _Transaction(NamedTuple):
    """One transaction of an upgrade: it locks tables, executes a script, and then renews the rights of roles."""

    locked_tables: list[str]
    script: str
    granted_roles: Sequence[str] = ()


def migrate(connection: Connection, address: Address) -> None:
    """Bring the schema to `SCHEMA_VERSION`, except for the indexes that `indexes.py` builds.

    Raises:
        SchemaTooNewError: this code cannot work with what a newer osprotocol made of it.
        EngineError: the role may not do it, or the schema is some other program's.
        StoreError: another transaction keeps its tables locked.
    """
    deadline = monotonic_s() + _RETRY_WINDOW_S
    with translated(address.shown):
        version = version_of(connection, address)
        try:
            while version < SCHEMA_VERSION:
                for transaction in _transactions(connection, address, version):
                    connection.begin_long()
                    connection.execute("SELECT pg_advisory_xact_lock(hashtext($1))", (f"osprotocol {address.schema}",))
                    if version_of(connection, address) == version:
                        if version == 0:
                            _make_schema(connection, address)
                        _lock(connection, address, transaction.locked_tables, deadline)
                        connection.run_script(transaction.script.replace("{schema}", f'"{address.schema}"'))
                        _grant(connection, address, transaction.granted_roles)
                    connection.end("COMMIT")
                version = version_of(connection, address)
        except errors.InsufficientPrivilege as error:
            role = connection.session.info.user
            advice = f"ask the owner of the database to run 'osp migrate --grant {role}' on this URL"
            problem = f"{role} is not allowed to create or change the schema {address.schema}; {advice}"
            raise EngineError(address.shown, problem) from error
        finally:
            if not connection.is_lost:
                connection.end("ROLLBACK")


def _transactions(connection: Connection, address: Address, version: int) -> list[_Transaction]:
    """Return the transactions of an upgrade. Only the last changes the version."""
    script = ""
    for number in range(version + 1, SCHEMA_VERSION + 1):
        script += _without_history(connection, number) if version else MIGRATIONS[number]
        script += f"INSERT INTO {{schema}}.migrations (version, oldest) VALUES ({number}, {OLDEST[number]});"  # noqa: S608
    if version == 0:
        return [_Transaction([], script)]
    existing, early = [name for (name,) in connection.execute(_TABLES, (f'"{address.schema}"', "r|v")).rows], []
    for table in (one for one in _LOCKED_ALONE if one in existing):
        additions = re.compile(rf"^ALTER TABLE \{{schema\}}\.{table} ADD COLUMN [^;]+;", re.MULTILINE)
        if found := "".join(additions.findall(script)):
            early.append(_Transaction([table], found.replace("ADD COLUMN", "ADD COLUMN IF NOT EXISTS")))
            script = additions.sub("", script)
    altered = [name for name in dict.fromkeys(_ALTERED.findall(script)) if name in existing]
    # Even older code needs the new tables and functions, through its triggers.
    roles = [role for (role,) in connection.execute(_WHO_WORKS, (address.schema,)).rows]
    probe = _Transaction(altered, "")  # meets a long transaction before anything has changed
    return [probe, *early, _Transaction(altered, script, roles)]


def _lock(connection: Connection, address: Address, order: list[str], deadline: float) -> None:
    """Lock tables and views. Between tries only the advisory lock is held, so running processes continue."""
    has_warned = False
    connection.execute("SAVEPOINT unlocked")
    while busy := _first_busy(connection, address, order):
        name, is_exclusive = busy
        order.insert(0, order.pop(order.index(name)))  # others may lock it before the rest
        connection.execute("ROLLBACK TO unlocked")
        arguments = f'"{address.schema}".{name}', is_exclusive
        holders = set(connection.execute(_HOLDERS, arguments).rows)
        stand_still(_RETRY_DELAY_S)  # whoever only queued behind us is done after this
        pids = ", ".join(sorted(pid for pid, _ in holders & set(connection.execute(_HOLDERS, arguments).rows)))
        cause = f"open transactions on {name} (backend pid {pids})" if pids else f"constant traffic on {name}"
        if monotonic_s() >= deadline:
            advice = "end them or wait for them" if pids else "stop some workers"
            raise StoreError(address.shown, f"not upgraded, because of {cause}; {advice}, and try again")
        if pids and not has_warned:
            _log.warning("%s: the upgrade waits up to %g s for %s", address.shown, _RETRY_WINDOW_S, cause)
            has_warned = True


def _first_busy(connection: Connection, address: Address, names: list[str]) -> tuple[str, bool] | None:
    """Lock out autovacuum, and then everyone. Return the table that timed out, and whether in the second pass."""
    for mode, timeout_s in (("SHARE UPDATE", _VACUUM_TIMEOUT_S), ("ACCESS", _LOCK_TIMEOUT_S)):
        end = monotonic_s() + timeout_s
        for name in (one for one in names if mode == "ACCESS" or not one.endswith("_view")):
            lock = f'LOCK "{address.schema}".{name} IN {mode} EXCLUSIVE MODE'
            if name.endswith("_view"):  # LOCK would include the tables under it; this changes nothing
                lock = f'ALTER VIEW "{address.schema}".{name} SET SCHEMA "{address.schema}"'
            try:
                connection.run_script(f"SET LOCAL lock_timeout = {max(1, int(1_000 * (end - monotonic_s())))}; {lock}")
            except (errors.LockNotAvailable, errors.DeadlockDetected):
                return name, mode == "ACCESS"
    return None


def _without_history(connection: Connection, number: int) -> str:
    """A migration that builds no index, and reads by index. An index that it replaces stays, under another name."""
    rename = "ALTER INDEX IF EXISTS {{schema}}.{0} RENAME TO {0}" + f"{REPLACED}{number};"
    script = CREATE_INDEX.sub("", MIGRATIONS[number])
    script = _DROP_INDEX.sub(lambda drop: "".join(map(rename.format, re.findall(r"\.(\w+)", drop[1]))), script)
    if number == 4 and not connection.rows("find_setting", ("moved-from",)):
        script = re.sub(r"(?m)^(WITH|UPDATE) [^;]+;", "", script)  # these repair only rows that came from a file
    return "".join(f"SET LOCAL enable_{one} = {number <= 4};" for one in ("seqscan", "hashjoin", "mergejoin")) + script


def prepare(url: str, roles: Sequence[str]) -> int:
    """Make the schema or bring it up to date, and let roles work with it that may not change it; gives its version.

    Raises:
        EngineError: there is no such role, or whoever connects may not do it.
    """
    address = read_address(url)
    connection = Connection(address, Queries(address.schema))
    with contextlib.closing(connection), translated(address.shown):
        migrate(connection, address)
        connection.begin_long()
        _grant(connection, address, roles)
        connection.end("COMMIT")
        return version_of(connection, address)


def _grant(connection: Connection, address: Address, roles: Sequence[str]) -> None:
    """Let roles use the tables, sequences and functions that the schema has now."""
    if not roles:
        return
    schema = sql.Identifier(address.schema)
    grantees = sql.SQL(", ").join(map(sql.Identifier, roles))
    statements = [sql.SQL(right).format(schema=schema, role=grantees) for right in _RIGHTS]
    # Not ALL FUNCTIONS: an extension may keep its own in this schema, and restrict them.
    names = " ".join(_CREATE_FUNCTION.findall("\n".join(MIGRATIONS.values())))
    for (function,) in connection.execute(_FUNCTIONS, (f'"{address.schema}"', names)).rows:
        statements.append(sql.SQL("GRANT EXECUTE ON FUNCTION {} TO {}").format(sql.SQL(function), grantees))
    connection.run_script(sql.SQL("; ").join(statements).as_string(connection.session))


def version_of(connection: Connection, address: Address) -> int:
    """The version of the schema; 0 where there is none."""
    table = f'"{address.schema}".migrations'
    # Reading pg_class refreshes the session's cache of names, which a wait for an advisory lock does not.
    if not connection.execute("SELECT 1 FROM pg_class WHERE oid = to_regclass($1)", (table,)).rows:
        return 0
    newest = connection.execute(f"SELECT version, oldest FROM {table} ORDER BY version DESC LIMIT 1")  # noqa: S608
    version, oldest = newest.rows[0]
    if oldest > SCHEMA_VERSION:
        raise SchemaTooNewError(address.shown, version, SCHEMA_VERSION)
    return int(version)


def _make_schema(connection: Connection, address: Address) -> None:
    if connection.execute(_TABLES, (f'"{address.schema}"', "r")).rows:
        problem = f"schema {address.schema} has tables of another program; use another schema with ?schema=NAME"
        raise EngineError(address.shown, problem)
    # IF NOT EXISTS needs the right to create schemas even where the schema exists.
    if connection.execute("SELECT to_regnamespace($1)", (f'"{address.schema}"',)).rows == [(None,)]:
        connection.execute(f'CREATE SCHEMA "{address.schema}"')
