"""Examining a database on a server from outside: what stops a start, and what only harms."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Collection, Iterator

from osprotocol._foundation.clock import stand_still
from osprotocol._postgres.connections.address import Address, read_address
from osprotocol._postgres.connections.connection import CANCELLED, Connection, translated
from osprotocol._postgres.indexes import ADVICE, unfinished_indexes
from osprotocol._postgres.migrations import SCHEMA_VERSION, version_of
from osprotocol._postgres.queries import Queries
from osprotocol._store.doctor import Finding, examine_values, not_checked
from osprotocol._store.queries import scalar
from osprotocol.errors import EngineError, SchemaTooNewError

_LONG_S = 60
"""A transaction that is open for longer is named."""
_MANY_TRANSACTIONS = 10_000
"""Where its age is hidden, it is named once so many others have begun."""
_FEW = 10
_LOCK_TIMEOUT_S = 0.5
_SESSION = "SELECT application_name, usename::text, host(client_addr), client_port FROM pg_stat_activity WHERE pid = $1"
_EXCLUSIVE_LOCKS = """
SELECT relname::text, pid FROM pg_locks
LEFT JOIN pg_index ON indexrelid = relation JOIN pg_class ON pg_class.oid = coalesce(indrelid, relation)
WHERE mode = 'AccessExclusiveLock' AND relnamespace = to_regnamespace($1)
AND database = (SELECT oid FROM pg_database WHERE datname = current_database()) ORDER BY granted DESC, relname
"""
"""Only these block reads, and already while they are awaited."""


def examine(url: str) -> Iterator[Finding]:
    """Check server, schema, settings and what else happens on the server. Changes nothing."""
    address = read_address(url)
    checks: dict[str, Callable[[Connection], Finding | None]] = {
        "schema": lambda connection: _schema(connection, address),
        "indexes": lambda connection: _indexes(connection, address),
        "durability": _durability,
        "connections": _connections,
        "transactions": _transactions,
        "values": lambda connection: _values(connection, address),
    }
    try:
        with _connected(address) as connection:
            yield Finding("server", "good", f"PostgreSQL {_setting(connection, 'server_version')}, {address.shown}")
            for name, check in checks.items():
                if finding := _attempt(connection, address, name, check):
                    yield finding
    except EngineError as error:
        yield Finding("server", "bad", str(error))


def lasting_lock(url: str, tables: Collection[str] | None) -> str | None:
    """Describe a lock that blocks the reads of one of these tables, or with None of any, unless it ends soon."""
    address = read_address(url)
    with _connected(address) as connection:
        if _find_lock(connection, address, tables) is None:
            return None
        stand_still(_LOCK_TIMEOUT_S)
        return _find_lock(connection, address, tables)


@contextlib.contextmanager
def _connected(address: Address) -> Iterator[Connection]:
    with contextlib.closing(Connection(address, Queries(address.schema))) as connection, translated(address.shown):
        yield connection


def _attempt(
    connection: Connection, address: Address, name: str, check: Callable[[Connection], Finding | None]
) -> Finding | None:
    # Outside a transaction, the connection would repeat a cancelled statement without a timeout.
    connection.begin({"lock_timeout": f"{_LOCK_TIMEOUT_S}s", "statement_timeout": "0"})
    try:
        with translated(address.shown):
            return check(connection)
    except SchemaTooNewError as error:
        return Finding("server", "bad", str(error)) if name == "schema" else None
    except EngineError as error:
        connection.end("ROLLBACK")
        lock = _find_lock(connection, address, None) if isinstance(error.__cause__, CANCELLED) else None
        return not_checked(name, lock or error)
    finally:
        connection.end("ROLLBACK")


def _find_lock(connection: Connection, address: Address, tables: Collection[str] | None) -> str | None:
    for table, process in connection.execute(_EXCLUSIVE_LOCKS, (f'"{address.schema}"',)).rows:
        if tables is None or table in tables:
            holder = "a prepared transaction" if process is None else _describe_session(connection, process)
            return f"{holder} holds or awaits a lock on table {table}"
    return None


def _describe_session(connection: Connection, process: int) -> str:
    """Say whose a server process is, so that nobody ends a backup by mistake."""
    found = connection.execute(_SESSION, (process,)).rows
    if not found:
        return f"process {process}"
    [(application, user, host, port)] = found
    program = f"application {application!r}" if application else "no application_name"
    if port is None:
        client = "client hidden from roles without pg_read_all_stats"
    else:
        client = "on a local socket" if host is None else f"client {host} port {port}"
    return f"process {process} of {user or 'PostgreSQL'} ({program}, {client})"


def _indexes(connection: Connection, address: Address) -> Finding | None:
    if version_of(connection, address) and (names := ", ".join(unfinished_indexes(connection, address))):
        return Finding("indexes", "bad", f"missing or unfinished, which slows queries: {names}; {ADVICE}")
    return None


def _values(connection: Connection, address: Address) -> Finding | None:
    if version_of(connection, address) < SCHEMA_VERSION:
        return None
    return examine_values(lambda query, *arguments: connection.rows(query, arguments))


def _setting(connection: Connection, name: str) -> str:
    return str(scalar(connection.rows("setting", (name,))))


def _schema(connection: Connection, address: Address) -> Finding:
    version = version_of(connection, address)
    if version == 0:
        return Finding("schema", "note", f"schema {address.schema} does not exist yet; the next start creates it")
    if version < SCHEMA_VERSION:
        return Finding("schema", "note", f"schema version {version}; the next start upgrades it to {SCHEMA_VERSION}")
    return Finding("schema", "good", f"{address.schema}, schema version {version}")


def _durability(connection: Connection) -> Finding:
    off = [name for name in ("synchronous_commit", "fsync", "full_page_writes") if _setting(connection, name) == "off"]
    if not off and _setting(connection, "synchronous_commit") == "local":
        problem = "synchronous_commit is local, so commits wait for no standby and a failover loses the last results"
        text = f"{problem}; set it to on for the server, this database and this role"
        return Finding("durability", "bad" if _setting(connection, "synchronous_standby_names") else "note", text)
    if not off:
        return Finding("durability", "good", "committed results survive a power cut")
    advice = f"run ALTER SYSTEM SET {off[0]} = on, and remove the setting from this database and role"
    return Finding("durability", "bad", f"{off[0]} is off, so a power cut loses the last results; {advice}")


def _connections(connection: Connection) -> Finding:
    most, used = int(_setting(connection, "max_connections")), scalar(connection.rows("count_connections"))
    if most - used < _FEW:
        advice = "raise max_connections, or use a connection pooler"
        return Finding("connections", "note", f"{used} of {most} are in use; {advice}")
    return Finding("connections", "good", f"{used} of {most} are in use")


def _transactions(connection: Connection) -> Finding:
    """Name the oldest transaction or snapshot that keeps vacuum from removing dead rows."""
    open_long = connection.rows("old_transactions", (_LONG_S, _MANY_TRANSACTIONS))
    if not open_long:
        return Finding("transactions", "good", f"no transaction has been open for more than {_LONG_S} s")
    process, _, seconds, behind = open_long[0]
    age = f"{behind} transactions" if seconds is None else f"{seconds} s"
    problem = f"{_describe_session(connection, process)} has had a transaction open for {age}"
    advice = f"unless you need it, as for a backup, end it: SELECT pg_terminate_backend({process})"
    return Finding("transactions", "bad", f"{problem}; its old snapshot slows every run; {advice}")
