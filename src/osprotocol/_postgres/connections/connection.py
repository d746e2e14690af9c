"""One connection to the PostgreSQL server, and the translation of psycopg's errors into osprotocol's.

`Connection` wraps a psycopg connection, and sends statements through a `Pipeline` (`pipeline.py`) so that several share
a round trip. It behaves the same on a *direct* connection and behind a *pooler* such as PgBouncer, which may run each
transaction in a different server session.

In a typical transaction, `begin` and `defer` only queue their statements, which are then *deferred*. The next `rows` or
`execute` sends them ahead of its own, and `commit` or `end` finishes. All of these go through `_exchange`. `execute`
takes plain SQL, and `rows` a *named query* from the ``sql`` folders, which `Queries` translates for the schema.

The methods raise psycopg's errors, which callers convert with `translating_errors` or `translate_error`.
"""

import contextlib
import logging
import os
import re
import socket
from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from math import inf
from typing import Any

import psycopg
from psycopg import errors, sql
from psycopg.conninfo import conninfo_to_dict, make_conninfo
from psycopg.pq import TransactionStatus
from psycopg.types.numeric import Int8Dumper
from psycopg.types.string import StrDumper

from osprotocol._foundation.clock import monotonic_s
from osprotocol._foundation.version import __version__
from osprotocol._postgres.connections.address import ESCAPING_ADVICE, Address
from osprotocol._postgres.connections.arrays import (
    NUL_REPLACEMENT,
    BigintArray,
    BigintArrayDumper,
    TextArray,
    TextArrayDumper,
)
from osprotocol._postgres.connections.pipeline import DumpedStatement, Pipeline, SqlStatement, StatementResult
from osprotocol._postgres.connections.settings import (
    GENERIC_PLANS,
    NO_TIMEOUTS,
    REQUIRED_SETTINGS,
    TRANSACTION_DEFAULTS,
    no_session_timeouts,
    set_config,
)
from osprotocol._postgres.queries import Queries
from osprotocol.errors import EngineError, OSProtocolError, StorageFullError, StoreError

_MIN_SERVER_VERSION = 14
"""The oldest major version of PostgreSQL that is supported."""
_DEFAULT_PARAMETERS: dict[str, Any] = {
    "connect_timeout": 10,
    # A machine that vanishes does not close its connections. These settings detect that in about 15 s, not minutes.
    "keepalives_idle": 5,
    "keepalives_interval": 3,
    "keepalives_count": 3,
    "tcp_user_timeout": 15_000,
    "fallback_application_name": f"osprotocol {__version__}",
}
"""The defaults of libpq's connection parameters. The URL can override them."""
_GROWTH_CHECK_S = 0.1
"""The total time spent waiting for the server after which a connection checks if tables have outgrown its plans."""
_MAX_DEFERRED_BYTES = 8 << 20
"""Deferred statements are sent early beyond this size. libpq buffers a whole round trip, and never shrinks that
buffer."""
_BEGIN = SqlStatement("BEGIN")
_COMMIT = SqlStatement("COMMIT")
_SERVER_START_TIME = "extract(epoch FROM pg_catalog.pg_postmaster_start_time())::pg_catalog.text"
"""An SQL expression for the server's start time, which identifies the server."""
_SERVER_CHANGED_SETTING = "osprotocol.the_server_has_changed"
"""The name of a setting that does not exist. A transaction reads it on purpose, to fail if the server has changed."""
_IDENTIFY_SESSION = f"""
SELECT pg_backend_pid(), {_SERVER_START_TIME}, pg_is_in_recovery(),
       current_setting('default_transaction_read_only')::boolean
"""
"""Returns the backend pid, the server's identity, whether it is a standby, and whether sessions default to
read-only."""
CANCEL_ERRORS = (errors.QueryCanceled, errors.LockNotAvailable)
"""The errors from ``statement_timeout``, ``lock_timeout`` and ``pg_cancel_backend``. The transaction had no effect."""
_STANDBY_WAIT = "SyncRepWaitForLSN"
"""The function in PostgreSQL that warns when a commit's wait for the synchronous standby was cancelled.

The warning is recognized by this source, because it has no error code of its own and its text is localized.
"""
_READ_ONLY_MESSAGE = "the server is read-only; connect to the primary server"
_log = logging.getLogger("osprotocol")
_ADVICE = (
    ("read-only", "only standby servers answer; connect to the primary server, or wait until there is one"),
    ("password", "check the password in the URL, in PGPASSWORD or in ~/.pgpass"),
    ("authentication failed", "check the user and its credentials"),
    ("database .* does not exist", "create it ('createdb NAME'), or correct the URL"),
    ("role .* does not exist", "correct the user in the URL"),
    ("invalid", "correct the URL"),
    ("too many|connection slots are reserved", "raise max_connections, or use a connection pooler"),
)
"""Patterns for the reason of a failed connection, each with its advice. The most specific come first."""
_ADVICE_IF_HBA_REJECTS = "check the user and sslmode in the URL, or allow this machine in pg_hba.conf"
"""The advice if no entry of ``pg_hba.conf`` admits the connection."""
_ADVICE_IF_UNREACHABLE = "is PostgreSQL running there, and can this machine reach it?"
_LOST_IN_HANDSHAKE = re.compile("closed the connection unexpectedly|SSL SYSCALL error")
"""Matches the error of a connection that was lost during its handshake. libpq has no error codes for that phase."""


class CutError(psycopg.OperationalError):
    """The cause of a `StoreError` if the server had responded, and the connection was then lost during its setup."""


class _BoolAsIntDumper(Int8Dumper):
    """Sends booleans as the integers 0 and 1, as our tables store them."""

    def dump(self, obj: Any) -> Any:
        return b"1" if obj else b"0"


class Connection:
    """A connection in autocommit mode: each call is a transaction of its own, unless `begin` was called.

    Every statement runs under the settings in `settings.py`. A direct connection applies them to its session once.
    Behind a pooler, each transaction applies them in the same round trip, because session settings would be lost, and
    would leak to other clients.

    A connection never changes its server: if a pooler leads it to another one, it counts as lost. A commit returns only
    when the synchronous standby has it, even if the server's own wait is cancelled.

    Args:
        address: the parsed URL of the database.
        queries: the SQL of the named queries.
        url: another URL of the same database, to connect to instead.

    Attributes:
        session: the underlying psycopg connection.
        display_url: the URL without the password, for messages.
        server: the server's start time, which distinguishes it from other servers, and from itself before a restart.
        backend_pid: the pid of the server process that handled the first statement.
        is_pooled: whether a pooler is in between, so that the next transaction may run in another session.
        replans: whether the connection discards its cached plans when a table has grown. This needs a migrated schema.
        waiting_since: when the statement that awaits its response was sent, on the monotonic clock; infinity if there
            is none.
    """

    def __init__(self, address: Address, queries: Queries, *, url: str | None = None) -> None:
        self.display_url = address.display_url
        self.waiting_since = inf
        self.is_pooled = True  # This is the safe assumption until the server has been queried.
        self._queries = queries
        # What follows BEGIN ISOLATION LEVEL in an ordinary transaction.
        self._mode = "READ COMMITTED"
        # The deferred statements, which may include BEGIN. They are sent ahead of the next statement.
        self._deferred: list[DumpedStatement] = []
        self._deferred_bytes = 0
        self._keeps_plans = False
        self._waits_for_standby = False  # True inside `wait_for_standby`, so that its own queries do not call it again
        self.replans = False
        self._waited_s = 0.0  # the time spent waiting for the server since the last check of the tables' growth
        self._table_sizes = ""  # what ``replan_if_grown`` returned at that check, and gets at the next
        self.session = _connect(address, url or address.url)
        # Behind a pooler, the SQL that makes a transaction fail if it has reached another server.
        self._server_check = ""
        # The server functions that have sent warnings, among which `_exchange` looks for `_STANDBY_WAIT`.
        warned_by = self._warning_sources = set[str | None]()
        self.session.add_notice_handler(lambda notice: warned_by.add(notice.source_function))
        adapters = self.session.adapters
        adapters.register_dumper(int, Int8Dumper)
        adapters.register_dumper(bool, _BoolAsIntDumper)
        adapters.register_dumper(str, StrDumper)
        adapters.register_dumper(BigintArray, BigintArrayDumper)
        adapters.register_dumper(TextArray, TextArrayDumper)
        self._pipeline = Pipeline(self.session)
        with self.setting_up():
            self._inspect_server()

    @contextlib.contextmanager
    def setting_up(self) -> Iterator[None]:
        """Translate the errors of a block that sets the connection up, and close the connection if the block fails.

        If the connection was lost, the `StoreError` gets a `CutError` as its cause, so that callers can try again.
        """
        try:
            with translating_errors(self.display_url):
                yield
        except BaseException as error:
            was_lost = self.is_lost
            self.close()
            if was_lost and isinstance(error, StoreError):
                raise error from CutError(error.detail)
            raise

    def _inspect_server(self) -> None:
        """Reject an unsuitable server, detect a pooler, and apply the settings if the connection is direct."""
        info = self.session.info
        if info.server_version < 10_000 * _MIN_SERVER_VERSION:
            version = info.parameter_status("server_version")
            raise EngineError(
                self.display_url, f"PostgreSQL {version} is too old; upgrade to {_MIN_SERVER_VERSION} or newer"
            )
        encoding = info.parameter_status("server_encoding")
        if encoding not in (None, "UTF8"):
            raise EngineError(
                self.display_url, f"the database has the encoding {encoding}; create it with ENCODING 'UTF8'"
            )
        [(backend, server, is_standby, is_read_only)] = self.execute(_IDENTIFY_SESSION).rows
        if is_standby:
            raise StoreError(self.display_url, _READ_ONLY_MESSAGE)
        self.backend_pid: int = backend
        self.server: str = server
        # A pooler reports a made-up pid in the handshake.
        self.is_pooled = self.backend_pid != info.backend_pid
        if not self.is_pooled:
            self.execute(set_config(REQUIRED_SETTINGS | TRANSACTION_DEFAULTS, is_local=False))
            self._pipeline.prepares = True
            return
        # On the same server the CASE yields NULL, which is harmless. On another, it names a setting that does not
        # exist.
        self._server_check = (
            f", pg_catalog.current_setting(CASE WHEN {_SERVER_START_TIME} <> '{server}' "
            f"THEN '{_SERVER_CHANGED_SETTING}' END)"
        )
        # READ WRITE is added only if needed: a standby rejects it, and a pooler may lead to one during a failover.
        if is_read_only:
            self._mode += " READ WRITE"

    def keep_plans(self) -> None:
        """Use cached generic plans from now on. This suits a connection whose statements find a few rows by index.

        Behind a pooler, this has no effect.
        """
        if not self.is_pooled and not self._keeps_plans:
            self.execute(set_config(GENERIC_PLANS, is_local=False))
            self._keeps_plans = self.replans = True

    def execute(self, sql: str, arguments: Sequence[object] = ()) -> StatementResult:
        """Execute one SQL statement as it is, without translating it through `Queries`."""
        return self.execute_all(SqlStatement(sql, arguments))[0]

    def execute_all(self, *statements: SqlStatement) -> list[StatementResult]:
        """Execute statements in one round trip, and return the result of each.

        Outside a transaction they form one of their own, which is repeated without timeouts if the server cancels it.
        """
        if self.in_transaction:
            return self._exchange(statements)
        try:
            return self._execute_in_own_transaction(statements, {}) if self.is_pooled else self._exchange(statements)
        except CANCEL_ERRORS as error:
            log_repeat(self.display_url, "statement", error)
            return self._execute_in_own_transaction(statements, NO_TIMEOUTS)

    def defer(self, *statements: SqlStatement) -> None:
        """Queue statements whose results are not needed, beginning a transaction if none is open.

        They are sent with the next statement, whose caller gets the error if one of them fails.
        """
        self.begin()
        # All are converted first, so that none is queued if an argument is rejected.
        for dumped in [*map(self._pipeline.dump, statements)]:
            self._deferred.append(dumped)
            _, values, _ = dumped
            self._deferred_bytes += sum(map(len, filter(None, values)))
            if self._deferred_bytes > _MAX_DEFERRED_BYTES:
                self._send_deferred()

    def _exchange(self, statements: Sequence[SqlStatement], optional: int = 0) -> list[StatementResult]:
        """Send the deferred statements and then `statements` in one round trip, and return the results of the latter.

        The last `optional` statements may fail without an error being raised. Their results are then missing.
        """
        dumped = [self._pipeline.dump(statement) for statement in statements]
        deferred, self._deferred = self._deferred, []
        self._deferred_bytes = 0
        # A plan that was cached for a small table may be slow on a large one, so now and then a check goes along.
        checks_growth = self.replans and self._waited_s >= _GROWTH_CHECK_S and not self.in_transaction
        if checks_growth:
            deferred.append(self._pipeline.dump(self.statement("replan_if_grown", self._table_sizes)))
        self.waiting_since = monotonic_s()
        try:
            results, error = self._pipeline.exchange(deferred + dumped)
        finally:
            self._waited_s += monotonic_s() - self.waiting_since
            self.waiting_since = inf
        if checks_growth and error is None:
            growth_check = results[len(deferred) - 1]
            self._waited_s = 0.0
            [(self._table_sizes,)] = growth_check.rows
        if isinstance(error, errors.UndefinedObject) and _SERVER_CHANGED_SETTING in str(error):
            self.close()
            raise psycopg.OperationalError("the pooler leads to another server now")
        # The commit is visible, but its wait for the standby was cancelled. Wait again before reporting success.
        if _STANDBY_WAIT in self._warning_sources and not self._waits_for_standby:
            self.wait_for_standby()
        # The results end before the statement that failed, so their number shows whether that one was optional.
        if error is not None and len(results) < len(deferred) + len(statements) - optional:
            raise error
        return results[len(deferred) :]

    def wait_for_standby(self) -> bool:
        """Wait until the synchronous standby has all visible commits. Return False if there is no such standby.

        Raises:
            psycopg.OperationalError: the connection is lost, so those commits are in doubt.
        """
        self._waits_for_standby = True
        try:
            while True:
                self._warning_sources.clear()
                with contextlib.suppress(*CANCEL_ERRORS):
                    # The query locks a row if there is a standby. That counts as a write, so its commit waits for the
                    # standby.
                    has_standby = bool(self.rows("wait_for_standby"))
                    if _STANDBY_WAIT not in self._warning_sources:
                        return has_standby
        # Any error is reported as a lost connection. Another kind would imply that the preceding commit had no effect.
        except psycopg.Error as error:
            self.close()
            raise psycopg.OperationalError(str(error)) from error
        finally:
            self._waits_for_standby = False

    def _execute_in_own_transaction(
        self, statements: Sequence[SqlStatement], settings: dict[str, str]
    ) -> list[StatementResult]:
        """Execute statements in a transaction of their own with additional settings, all in one round trip."""
        self._deferred = self._begin_statements(self._mode, settings)
        try:
            # The result of COMMIT is dropped.
            return self._exchange([*statements, _COMMIT])[:-1]
        except Exception:
            with contextlib.suppress(psycopg.OperationalError):  # the next statement notices a lost connection
                self.end("ROLLBACK")
            raise

    def commit(
        self, statement: SqlStatement | None, after_commit: SqlStatement | None = None
    ) -> tuple[StatementResult | None, bool]:
        """Execute the last statement of a transaction, commit, and execute `after_commit`, all in one round trip.

        Either statement may be None. Returns the result of `statement`, and whether `after_commit` succeeded. If that
        one fails, the commit stands and no error is raised.
        """
        # A lone statement is a transaction of its own, and needs no BEGIN and COMMIT.
        if statement is not None and after_commit is None and not self.in_transaction:
            return self.execute(*statement), False
        if statement is None and after_commit is None:
            self.end("COMMIT")
            return None, False
        self.begin()
        committing = [_COMMIT] if statement is None else [statement, _COMMIT]
        optional_statements = [] if after_commit is None else [after_commit]
        results = self._exchange([*committing, *optional_statements], optional=len(optional_statements))
        result = None if statement is None else results[0]
        has_after_commit_succeeded = len(results) > len(committing)
        return result, has_after_commit_succeeded

    def run_script(self, sql: str) -> None:
        """Execute SQL that may have several statements, and has no parameters."""
        self._send_deferred()
        self.session.execute(sql.encode())

    def _send_deferred(self) -> None:
        if self._deferred:
            self._exchange(())

    def _begin_statements(self, mode: str, settings: dict[str, str]) -> list[DumpedStatement]:
        """Return the statements that begin a transaction with an isolation mode and additional settings.

        Behind a pooler, they also apply the `REQUIRED_SETTINGS` and check that the server is still the same.
        """
        local_settings = REQUIRED_SETTINGS | settings if self.is_pooled else settings
        if mode == self._mode and not local_settings:
            return [self._pipeline.dump(_BEGIN)]  # A direct connection has that mode as its default.
        opening = [f"BEGIN ISOLATION LEVEL {mode}"]
        if local_settings:
            opening.append(set_config(local_settings, is_local=True) + self._server_check)
        return [self._pipeline.dump(SqlStatement(sql)) for sql in opening]

    def rows(self, query: str, arguments: Sequence[object] = ()) -> list[tuple[Any, ...]]:
        """Return the rows of a named query, or of untranslated SQL such as a list view builds."""
        return self.execute_all(SqlStatement(self._queries[query], arguments))[0].rows

    def rows_of_all(self, needs: Iterable[tuple[str, Sequence[object]]]) -> list[list[tuple[Any, ...]]]:
        """Return the rows of each of several queries, given with their arguments, in one round trip."""
        return [
            result.rows
            for result in self.execute_all(*(self.statement(query, *arguments) for query, arguments in needs))
        ]

    def statement(self, query: str, *arguments: object) -> SqlStatement:
        """Return the statement for a named query without executing it, for `execute_all` or `defer`."""
        return SqlStatement(self._queries[query], arguments)

    @contextlib.contextmanager
    def stream(self, query: str, batch_size: int) -> Iterator[Iterator[tuple[Any, ...]]]:
        """Provide an iterator over the rows of a named query. Its server-side cursor needs an open transaction."""
        self._send_deferred()
        with self.session.cursor("stream") as cursor:
            cursor.itersize = batch_size
            cursor.execute(self._queries[query])
            yield cursor

    def execute_write(self, query: str, arguments: Sequence[object]) -> int:
        """Execute a named query that writes, and return how many rows it changed."""
        return self.execute(self._queries[query], arguments).rowcount

    def copy_rows(self, schema: str, table: str, columns: Sequence[str], rows: Iterable[Sequence[Any]]) -> None:
        """Stream rows into a table with ``COPY``."""
        names = sql.SQL(", ").join(map(sql.Identifier, columns))
        copy_sql = sql.SQL("COPY {} ({}) FROM STDIN").format(sql.Identifier(schema, table), names)
        self._send_deferred()
        with self.session.cursor().copy(copy_sql) as copy:
            for row in rows:
                copy.write_row(
                    # PostgreSQL cannot store a NUL character in text.
                    [value.replace("\0", NUL_REPLACEMENT) if isinstance(value, str) else value for value in row]
                )

    @property
    def in_transaction(self) -> bool:
        """Whether a transaction is open, including one whose ``BEGIN`` is still deferred."""
        is_idle = self._pipeline.is_rolling_back or self.session.pgconn.transaction_status == TransactionStatus.IDLE
        return bool(self._deferred) or not is_idle

    def begin(self, settings: dict[str, str] | None = None) -> None:
        """Begin a transaction unless one is open. The ``BEGIN`` is deferred until the first statement.

        Args:
            settings: override the session's settings in this transaction. They are ignored if one is open already.
        """
        if not self.in_transaction:
            self._deferred = self._begin_statements(self._mode, settings or {})

    def begin_long(self, *, is_snapshot: bool = False) -> None:
        """Begin a transaction with all timeouts turned off, for work such as a migration or a backup.

        Unlike with `begin`, no transaction may be open: any deferred statements are replaced.

        Args:
            is_snapshot: whether the transaction is read-only, and sees one snapshot of the database throughout.
        """
        mode = "REPEATABLE READ READ ONLY" if is_snapshot else self._mode
        self._deferred = self._begin_statements(
            mode, NO_TIMEOUTS | no_session_timeouts(self.session.info.server_version)
        )

    def end(self, command: str) -> None:
        """End the open transaction, if there is one, with the `command` ``COMMIT`` or ``ROLLBACK``."""
        if command == "ROLLBACK":
            self._deferred = []
        if self.in_transaction:
            self.execute(command)

    def end_snapshot(self) -> None:
        """Roll back a transaction that has only read, without waiting for the server's response."""
        self._deferred = []
        if not self.is_lost and self.in_transaction:
            self._pipeline.roll_back()

    @contextlib.contextmanager
    def savepoint(self) -> Iterator[None]:
        """Run the block in a savepoint, so that its writes are rolled back if it raises."""
        self.begin()
        self.execute("SAVEPOINT inner_part")
        try:
            yield
            self.execute("RELEASE inner_part")
        except BaseException:
            self._deferred = []
            if not self.is_lost:
                self.execute_all(SqlStatement("ROLLBACK TO inner_part"), SqlStatement("RELEASE inner_part"))
            raise

    @contextlib.contextmanager
    def timeout(self, seconds: float) -> Iterator[None]:
        """Within the block, close the connection and raise an error if the server is silent for `seconds`."""
        self._pipeline.timeout_ms = 1_000 * seconds
        try:
            yield
        finally:
            self._pipeline.timeout_ms = None

    def notifications(self) -> Iterator[tuple[int, str]]:
        """Yield the sender's backend pid and the payload of each notification that has arrived, without blocking."""
        self.session.pgconn.consume_input()
        while notification := self.session.pgconn.notifies():
            yield notification.be_pid, notification.extra.decode()

    @property
    def is_lost(self) -> bool:
        """Whether the connection is closed, by either side."""
        return self.session.closed

    def abort(self) -> None:
        """Shut the socket down, so that a thread that waits for a response gets an error. Any thread may call this."""
        with (
            contextlib.suppress(psycopg.Error, OSError),
            socket.socket(fileno=os.dup(self.session.fileno())) as duplicate,
        ):
            duplicate.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        """Close the connection. The server rolls back an open transaction."""
        with contextlib.suppress(psycopg.Error):
            self.session.close()


def _connect(address: Address, url: str) -> psycopg.Connection[Any]:
    """Open a psycopg connection to `url`, or raise a `StoreError` that has advice and never reveals the password."""
    try:
        parameters: dict[str, Any] = conninfo_to_dict(url)
    except psycopg.Error as error:  # libpq's message quotes what it could not parse, which may be the password.
        quotes_only_a_name = str(error).startswith("invalid URI query parameter") and not address.is_ambiguous
        problem = (
            _describe_connect_error(error) if quotes_only_a_name else f"libpq cannot read the URL; {ESCAPING_ADVICE}"
        )
        raise StoreError(address.display_url, problem) from None
    try:
        conninfo = make_conninfo(**(_DEFAULT_PARAMETERS | parameters | {"client_encoding": "utf8"}))
        return _open_session(conninfo)
    except psycopg.Error as error:
        # What was parsed as host and database may be part of the password, so libpq's message must not be shown.
        if address.is_ambiguous:
            raise StoreError(
                address.display_url, f"cannot connect, and the URL has an '@' after a '/'; {ESCAPING_ADVICE}"
            ) from None
        problem = _describe_connect_error(error)
        if parameters.get("password") == "***":
            problem += " (str() of an SQLAlchemy URL has no password; pass the URL itself)"
        raise StoreError(address.display_url, problem) from error


def _open_session(conninfo: str) -> psycopg.Connection[Any]:
    """Connect, and try once more if the connection is lost during the handshake.

    There is only one more try, because a proxy without a server behind it drops every handshake.
    """
    connect = partial(psycopg.connect, autocommit=True, prepare_threshold=None, cursor_factory=psycopg.RawCursor)
    try:
        return connect(conninfo)
    except psycopg.OperationalError as error:
        if not _LOST_IN_HANDSHAKE.search(str(error)):
            raise
    return connect(conninfo)


def log_repeat(display_url: str, kind: str, error: Exception) -> None:
    """Warn that the server cancelled something that will be repeated. `kind` is "statement" or "commit"."""
    reason = str(error).partition("\n")[0]
    _log.warning("%s: a %s was cancelled (%s); repeating it without timeouts", display_url, kind, reason)


def _describe_connect_error(error: psycopg.Error) -> str:
    """Condense libpq's error about a failed connection into one line with the reason and advice."""
    lines = [line.strip(" -\t") for line in str(error).splitlines() if line.strip()]
    # libpq reports each of its tries: one for every address of the host, and for each with and without TLS.
    failures = [line for line in lines if "failed: " in line or "FATAL" in line] or lines[-1:]
    reasons = [re.split(r"failed: (?:FATAL: +)?", line)[-1] for line in failures]
    # Rejections by pg_hba.conf only say which tries the server does not accept. They also quote names, which the
    # patterns must not match.
    hba_rejections = [reason for reason in reasons if "pg_hba.conf" in reason]
    for pattern, advice in _ADVICE:
        for reason in reasons:
            if reason not in hba_rejections and re.search(pattern, reason):
                return f"cannot connect ({reason}); {advice}"
    advice = _ADVICE_IF_HBA_REJECTS if hba_rejections else _ADVICE_IF_UNREACHABLE
    return f"cannot connect ({'; '.join(dict.fromkeys(reasons))}); {advice}"


@contextlib.contextmanager
def translating_errors(display_url: str) -> Iterator[None]:
    """Convert psycopg's errors in the block to osprotocol's, whose messages name the database by `display_url`."""
    try:
        yield
    except psycopg.Error as error:
        raise translate_error(error, display_url) from error


def translate_error(error: Exception, display_url: str) -> OSProtocolError:
    """Return the osprotocol error that corresponds to any exception, with advice where there is some."""
    message = str(error).splitlines()[0] if str(error) else type(error).__name__
    match error:
        case OSProtocolError():
            return error
        case errors.InsufficientPrivilege():
            advice = "ask the owner of the schema to run 'osp migrate --grant ROLE' on this URL"
            return EngineError(display_url, f"{message}; {advice}")
        case errors.UndefinedTable() | errors.InvalidSchemaName():
            return EngineError(display_url, f"{message}; tables of osprotocol are missing, restore a backup")
        case errors.DiskFull():
            return StorageFullError(display_url, message)
        case errors.ReadOnlySqlTransaction():
            return StoreError(display_url, _READ_ONLY_MESSAGE)
        case psycopg.Error():
            return StoreError(display_url, message)
        case _:
            return StoreError(display_url, f"{type(error).__name__}: {error}")
