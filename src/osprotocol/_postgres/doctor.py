"""The checks that ``osp doctor`` runs on a PostgreSQL database.

They find problems that keep a client from starting, such as an unreachable server, and problems that only do harm
later, such as unsafe durability settings. They use a plain connection instead of a store, because opening a store would
migrate the schema. Nothing in the database is changed.

`examine` lists the checks. Each returns a `Finding`: the check's name, a level (``good``, ``note`` or ``bad``) and a
message.
"""

import contextlib
from collections.abc import Callable, Collection, Iterator

from osprotocol._foundation.clock import blocking_sleep
from osprotocol._postgres.connections.address import Address, parse_address
from osprotocol._postgres.connections.connection import CANCEL_ERRORS, Connection, translating_errors
from osprotocol._postgres.indexes import INDEX_ADVICE, unfinished_indexes
from osprotocol._postgres.migrations import SCHEMA_VERSION, read_schema_version
from osprotocol._postgres.queries import Queries
from osprotocol._store.doctor import Finding, check_large_values, not_checked
from osprotocol._store.queries import scalar
from osprotocol.errors import EngineError, SchemaTooNewError

_MAX_TRANSACTION_AGE_S = 60
"""A transaction that has been open for longer than this is reported."""
_MAX_XID_AGE = 10_000
"""If our role may not see when a transaction began, it is reported once this many others have begun since."""
_MIN_FREE_CONNECTIONS = 10
"""The check of connections warns if fewer than this many are free."""
_LOCK_TIMEOUT_S = 0.5
"""How long a check waits for a lock, and how long a lock must last to be reported."""
_SESSION = "SELECT application_name, usename::text, host(client_addr), client_port FROM pg_stat_activity WHERE pid = $1"
_EXCLUSIVE_LOCKS = """
SELECT relname::text, pid FROM pg_locks
LEFT JOIN pg_index ON indexrelid = relation JOIN pg_class ON pg_class.oid = coalesce(indrelid, relation)
WHERE mode = 'AccessExclusiveLock' AND relnamespace = to_regnamespace($1)
AND database = (SELECT oid FROM pg_database WHERE datname = current_database()) ORDER BY granted DESC, relname
"""
"""Lists the table and backend pid of each ``ACCESS EXCLUSIVE`` lock on the schema's tables or their indexes.

Only this lock mode blocks reads, and it already does so while the lock is being waited for.
"""


def examine(url: str) -> Iterator[Finding]:
    """Yield a finding for the server, and then one for each check that has something to report.

    A failure to connect is yielded as a finding too, and not raised.
    """
    address = parse_address(url)
    checks: dict[str, Callable[[Connection], Finding | None]] = {
        "schema": lambda connection: _check_schema(connection, address),
        "indexes": lambda connection: _check_indexes(connection, address),
        "durability": _check_durability,
        "connections": _check_connections,
        "transactions": _check_transactions,
        "values": lambda connection: _check_values(connection, address),
    }
    try:
        with _connected(address) as connection:
            yield Finding(
                "server", "good", f"PostgreSQL {_read_setting(connection, 'server_version')}, {address.display_url}"
            )
            for name, check in checks.items():
                if finding := _run_check(connection, address, name, check):
                    yield finding
    except EngineError as error:
        yield Finding("server", "bad", str(error))


def find_lasting_lock(url: str, tables: Collection[str] | None) -> str | None:
    """Describe a lock that blocks reads of one of `tables`, or of any table if `tables` is None.

    Returns None if there is no such lock, or none is left after `_LOCK_TIMEOUT_S`. ``osp doctor`` calls this before the
    checks that use a client, which would wait for the lock without a timeout.
    """
    address = parse_address(url)
    with _connected(address) as connection:
        if _find_lock(connection, address, tables) is None:
            return None
        blocking_sleep(_LOCK_TIMEOUT_S)
        return _find_lock(connection, address, tables)


@contextlib.contextmanager
def _connected(address: Address) -> Iterator[Connection]:
    """Open a connection for the block, and convert psycopg's errors in the block to osprotocol's."""
    with (
        contextlib.closing(Connection(address, Queries(address.schema))) as connection,
        translating_errors(address.display_url),
    ):
        yield connection


def _run_check(
    connection: Connection, address: Address, name: str, check: Callable[[Connection], Finding | None]
) -> Finding | None:
    """Run one check in a transaction with a short lock timeout, and turn its errors into a finding.

    Returns None if the check has nothing to report.
    """
    # Outside a transaction, the connection would repeat a cancelled statement without a timeout.
    connection.begin({"lock_timeout": f"{_LOCK_TIMEOUT_S}s", "statement_timeout": "0"})
    try:
        with translating_errors(address.display_url):
            return check(connection)
    except SchemaTooNewError as error:
        # Several checks read the schema version, so only one of them reports this error.
        return Finding("server", "bad", str(error)) if name == "schema" else None
    except EngineError as error:
        # The failed transaction must end before the locks can be queried.
        connection.end("ROLLBACK")
        # After a lock timeout, the holder of the lock is more useful to report than the error.
        lock = _find_lock(connection, address, None) if isinstance(error.__cause__, CANCEL_ERRORS) else None
        return not_checked(name, lock or error)
    finally:
        connection.end("ROLLBACK")


def _find_lock(connection: Connection, address: Address, tables: Collection[str] | None) -> str | None:
    """Describe a current lock that blocks reads of one of `tables` (None means any); None if there is none."""
    for table, pid in connection.execute(_EXCLUSIVE_LOCKS, (f'"{address.schema}"',)).rows:
        if tables is None or table in tables:
            holder = "a prepared transaction" if pid is None else _describe_session(connection, pid)
            return f"{holder} holds or awaits a lock on table {table}"
    return None


def _describe_session(connection: Connection, pid: int) -> str:
    """Describe the user, application and client of a backend, so that nobody terminates a backup by mistake."""
    sessions = connection.execute(_SESSION, (pid,)).rows
    if not sessions:
        return f"process {pid}"
    [(application, user, host, port)] = sessions
    program = f"application {application!r}" if application else "no application_name"
    if port is None:
        client = "client hidden from roles without pg_read_all_stats"
    else:
        client = "on a local socket" if host is None else f"client {host} port {port}"
    return f"process {pid} of {user or 'PostgreSQL'} ({program}, {client})"


def _check_indexes(connection: Connection, address: Address) -> Finding | None:
    """Report indexes that are missing or unfinished; None if there are none, or the schema does not exist."""
    if read_schema_version(connection, address) and (names := ", ".join(unfinished_indexes(connection, address))):
        return Finding("indexes", "bad", f"missing or unfinished, which slows queries: {names}; {INDEX_ADVICE}")
    return None


def _check_values(connection: Connection, address: Address) -> Finding | None:
    """Verify the digests of all large values; None if the schema has yet to be created or upgraded."""
    if read_schema_version(connection, address) < SCHEMA_VERSION:
        return None
    return check_large_values(lambda query, *arguments: connection.rows(query, arguments))


def _read_setting(connection: Connection, name: str) -> str:
    return str(scalar(connection.rows("setting", (name,))))


def _check_schema(connection: Connection, address: Address) -> Finding:
    """Report whether the schema is missing, outdated or current."""
    version = read_schema_version(connection, address)
    if version == 0:
        return Finding("schema", "note", f"schema {address.schema} does not exist yet; the next start creates it")
    if version < SCHEMA_VERSION:
        return Finding("schema", "note", f"schema version {version}; the next start upgrades it to {SCHEMA_VERSION}")
    return Finding("schema", "good", f"{address.schema}, schema version {version}")


def _check_durability(connection: Connection) -> Finding:
    """Report server settings under which a power cut or a failover could lose commits."""
    disabled = [
        name for name in ("synchronous_commit", "fsync", "full_page_writes") if _read_setting(connection, name) == "off"
    ]
    # This is bad only if a synchronous standby is configured.
    if not disabled and _read_setting(connection, "synchronous_commit") == "local":
        problem = "synchronous_commit is local, so commits wait for no standby and a failover loses the last results"
        text = f"{problem}; set it to on for the server, this database and this role"
        return Finding("durability", "bad" if _read_setting(connection, "synchronous_standby_names") else "note", text)
    if not disabled:
        return Finding("durability", "good", "committed results survive a power cut")
    advice = f"run ALTER SYSTEM SET {disabled[0]} = on, and remove the setting from this database and role"
    return Finding("durability", "bad", f"{disabled[0]} is off, so a power cut loses the last results; {advice}")


def _check_connections(connection: Connection) -> Finding:
    """Report how close the server is to ``max_connections``."""
    max_connections = int(_read_setting(connection, "max_connections"))
    used = scalar(connection.rows("count_connections"))
    if max_connections - used < _MIN_FREE_CONNECTIONS:
        advice = "raise max_connections, or use a connection pooler"
        return Finding("connections", "note", f"{used} of {max_connections} are in use; {advice}")
    return Finding("connections", "good", f"{used} of {max_connections} are in use")


def _check_transactions(connection: Connection) -> Finding:
    """Report the oldest transaction or snapshot that keeps vacuum from removing dead rows."""
    old_transactions = connection.rows("old_transactions", (_MAX_TRANSACTION_AGE_S, _MAX_XID_AGE))
    if not old_transactions:
        return Finding("transactions", "good", f"no transaction has been open for more than {_MAX_TRANSACTION_AGE_S} s")
    pid, _, seconds, xid_age = old_transactions[0]
    # `seconds` is None if our role may not see when the transaction began.
    age = f"{xid_age} transactions" if seconds is None else f"{seconds} s"
    problem = f"{_describe_session(connection, pid)} has had a transaction open for {age}"
    advice = f"unless you need it, as for a backup, end it: SELECT pg_terminate_backend({pid})"
    return Finding("transactions", "bad", f"{problem}; its old snapshot slows every run; {advice}")
