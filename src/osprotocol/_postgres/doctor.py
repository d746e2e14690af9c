"""Examining a database on a server from outside: what stops a start, and what only harms."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

from osprotocol._postgres.address import Address, read_address
from osprotocol._postgres.connection import Connection, translated
from osprotocol._postgres.indexes import ADVICE, unfinished_indexes
from osprotocol._postgres.migrations import SCHEMA_VERSION, version_of
from osprotocol._postgres.queries import Queries
from osprotocol._store.doctor import Finding, examine_values
from osprotocol._store.queries import scalar
from osprotocol.errors import EngineError

_LONG_S = 60
"""A transaction that is open for longer is named."""
_MANY_TRANSACTIONS = 10_000
"""Where its age is hidden, it is named once so many others have begun."""
_FEW = 10


def examine(url: str) -> Iterator[Finding]:
    """Check server, schema, settings and what else happens on the server. Changes nothing."""
    address = read_address(url)
    try:
        connection = Connection(address, Queries(address.schema))
        with contextlib.closing(connection), translated(address.shown):
            yield Finding("server", "good", f"PostgreSQL {_setting(connection, 'server_version')}, {address.shown}")
            yield _schema(connection, address)
            if version_of(connection, address) and (names := ", ".join(unfinished_indexes(connection, address))):
                yield Finding("indexes", "bad", f"missing or unfinished, which slows queries: {names}; {ADVICE}")
            yield _durability(connection)
            yield _connections(connection)
            yield _transactions(connection)
            if version_of(connection, address) >= SCHEMA_VERSION:
                yield examine_values(lambda query, *arguments: connection.rows(query, arguments))
    except EngineError as error:
        yield Finding("server", "bad", str(error))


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
    process, user, seconds, behind = open_long[0]
    age = f"{behind} transactions" if seconds is None else f"{seconds} s"
    problem = f"process {process} of {user} has had a transaction open for {age}; its old snapshot slows every run"
    return Finding("transactions", "bad", f"{problem}; to end it: SELECT pg_terminate_backend({process})")
