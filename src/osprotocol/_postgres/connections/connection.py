"""`Connection`: one to the server, and what is said when it cannot be had or refuses something."""

from __future__ import annotations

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
from osprotocol._postgres.connections.address import ESCAPES, Address
from osprotocol._postgres.connections.arrays import NO_NUL, Numbers, NumbersDumper, Texts, TextsDumper
from osprotocol._postgres.connections.pipeline import Dumped, Pipeline, Result, SqlStatement
from osprotocol._postgres.connections.settings import (
    KEPT_PLANS,
    NO_TIMEOUTS,
    REQUIRED,
    TRANSACTION_DEFAULTS,
    no_session_timeouts,
    set_config,
)
from osprotocol._postgres.queries import Queries
from osprotocol.errors import EngineError, OSProtocolError, StorageFullError, StoreError

_OLDEST_SERVER = 14
_SETTINGS: dict[str, Any] = {
    "connect_timeout": 10,
    # A machine that vanishes says nothing: it is noticed within some 15 s, not after minutes.
    "keepalives_idle": 5,
    "keepalives_interval": 3,
    "keepalives_count": 3,
    "tcp_user_timeout": 15_000,
    "fallback_application_name": "osprotocol",
}
"""Unless the URL says something else."""
_GROWTH_CHECK_S = 0.1
"""How long a connection waits for answers, in all, between two checks of whether the tables have outgrown its plans."""
_MOST_UNSENT_BYTES = 8 << 20
"""libpq copies what one round trip sends, and never shrinks that buffer."""
_BEGIN = SqlStatement("BEGIN")
_COMMIT = SqlStatement("COMMIT")
_SERVER = "extract(epoch FROM pg_catalog.pg_postmaster_start_time())::pg_catalog.text"
_OTHER_SERVER = "osprotocol.the_server_has_changed"
"""No such setting exists, so reading it fails the transaction."""
_WHO = f"""
SELECT pg_backend_pid(), {_SERVER}, pg_is_in_recovery(),
       current_setting('default_transaction_read_only')::boolean
"""
CANCELLED = (errors.QueryCanceled, errors.LockNotAvailable)
"""By ``statement_timeout``, ``lock_timeout`` or ``pg_cancel_backend``. The transaction has had no effect."""
_STANDBY_WAIT = "SyncRepWaitForLSN"
"""The server's function that warns of a cancelled wait. The warning has no code, and its text is translated."""
_ONLY_READS = "the server is read-only; connect to the primary server"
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
"""For the reasons of a refusal, the most telling first."""
_ADVICE_IF_UNLISTED = "check the user and sslmode in the URL, or allow this machine in pg_hba.conf"
_ADVICE_IF_UNREACHABLE = "is PostgreSQL running there, and can this machine reach it?"
_CUT_IN_HANDSHAKE = re.compile("closed the connection unexpectedly|SSL SYSCALL error")
"""libpq gives the errors of a handshake no code."""


class CutError(psycopg.OperationalError):
    """The cause of a `StoreError` if the server had answered, and the connection was lost while it was set up."""


class _TruthDumper(Int8Dumper):
    """Truth values are 0 and 1 in our tables."""

    def dump(self, obj: Any) -> Any:
        return b"1" if obj else b"0"


class Connection:
    """A connection on which each statement is a transaction of its own, unless `begin` is called before.

    Every statement runs under the settings of `settings.py`. A session of our own gets them once. Behind a pooler each
    transaction gets them, in the same round trip: there a session's settings would be lost, and reach other clients.

    It never changes its server: if a pooler leads it to another one, it is lost. A commit on it returns only when the
    synchronous standby has it, even if the server's own wait is cancelled.

    Args:
        address: of the database.
        queries: what may be asked by name.
        url: another one of the same database.

    Attributes:
        server: tells one server from another, and from itself before it was started again.
        backend: the server's process for it.
        is_pooled: a pooler is in between: the next statement may be another session's.
        replans: it drops its plans when a table has grown. This needs a migrated schema.
        asked_at: when the statement was sent that has no answer yet, in seconds of `monotonic_s`; else infinity.
    """

    def __init__(self, address: Address, queries: Queries, *, url: str | None = None) -> None:
        self.shown = address.shown
        self.asked_at = inf
        self.is_pooled = True  # until the server says otherwise
        self._queries = queries
        self._mode = "READ COMMITTED"
        self._unsent: list[Dumped] = []
        self._unsent_bytes = 0
        self._keeps_plans = self._waits_for_standby = False
        self.replans, self._waited_s, self._table_sizes = False, 0.0, ""
        self.session = _connect(address, url or address.url)
        self._server_check = ""
        warned_by = self._warned_by = set[str | None]()
        self.session.add_notice_handler(lambda notice: warned_by.add(notice.source_function))
        adapters = self.session.adapters
        adapters.register_dumper(int, Int8Dumper)
        adapters.register_dumper(bool, _TruthDumper)
        adapters.register_dumper(str, StrDumper)
        adapters.register_dumper(Numbers, NumbersDumper)
        adapters.register_dumper(Texts, TextsDumper)
        self._pipeline = Pipeline(self.session)
        with self.setting_up():
            self._look_at_server()

    @contextlib.contextmanager
    def setting_up(self) -> Iterator[None]:
        """Translate the errors of a block that first uses the connection, and close the connection if there is one."""
        try:
            with translated(self.shown):
                yield
        except BaseException as error:
            was_cut = self.is_lost
            self.close()
            if was_cut and isinstance(error, StoreError):
                raise error from CutError(error.detail)
            raise

    def _look_at_server(self) -> None:
        info = self.session.info
        if info.server_version < 10_000 * _OLDEST_SERVER:
            version = info.parameter_status("server_version")
            raise EngineError(self.shown, f"PostgreSQL {version} is too old; upgrade to {_OLDEST_SERVER} or newer")
        encoding = info.parameter_status("server_encoding")
        if encoding not in (None, "UTF8"):
            raise EngineError(self.shown, f"the database has the encoding {encoding}; create it with ENCODING 'UTF8'")
        [(backend, server, is_standby, is_read_only)] = self.execute(_WHO).rows
        if is_standby:
            raise StoreError(self.shown, _ONLY_READS)
        self.backend: int = backend
        self.server: str = server
        self.is_pooled = self.backend != info.backend_pid
        if not self.is_pooled:
            self.execute(set_config(REQUIRED | TRANSACTION_DEFAULTS, is_local=False))
            self._pipeline.prepares = True
            return
        self._server_check = (
            f", pg_catalog.current_setting(CASE WHEN {_SERVER} <> '{server}' THEN '{_OTHER_SERVER}' END)"
        )
        if is_read_only:  # only then: a standby rejects it, and a pooler may lead to one during a failover
            self._mode += " READ WRITE"

    def keep_plans(self) -> None:
        """Plan each statement once, for a connection on which all of them find a few rows by an index."""
        if not self.is_pooled and not self._keeps_plans:
            self.execute(set_config(KEPT_PLANS, is_local=False))
            self._keeps_plans = self.replans = True

    def execute(self, sql: str, arguments: Sequence[object] = ()) -> Result:
        """Execute one statement of translated SQL."""
        return self.execute_all(SqlStatement(sql, arguments))[0]

    def execute_all(self, *calls: SqlStatement) -> list[Result]:
        """Execute statements in one round trip.

        Outside a transaction they are one of their own, which is repeated without timeouts if it is cancelled.
        """
        if self.in_transaction:
            return self._exchange(calls)
        try:
            return self._alone(calls, {}) if self.is_pooled else self._exchange(calls)
        except CANCELLED as error:
            log_repeat(self.shown, "statement", error)
            return self._alone(calls, NO_TIMEOUTS)

    def defer(self, *calls: SqlStatement) -> None:
        """Add statements whose answers nobody needs to a transaction. They go with its next one, and may fail that."""
        self.begin()
        for dumped in [*map(self._pipeline.dump, calls)]:  # all or none, if an argument is rejected
            self._unsent.append(dumped)
            _, values, _ = dumped
            self._unsent_bytes += sum(map(len, filter(None, values)))
            if self._unsent_bytes > _MOST_UNSENT_BYTES:
                self._send_deferred()

    def _exchange(self, calls: Sequence[SqlStatement], optional: int = 0) -> list[Result]:
        """Send statements after those that were deferred. The last few may be `optional`, and fail."""
        dumped = [self._pipeline.dump(call) for call in calls]
        deferred, self._unsent, self._unsent_bytes = self._unsent, [], 0
        is_due = self.replans and self._waited_s >= _GROWTH_CHECK_S and not self.in_transaction
        if is_due:
            deferred.append(self._pipeline.dump(self.call("replan_if_grown", self._table_sizes)))
        self.asked_at = monotonic_s()
        try:
            results, error = self._pipeline.exchange(deferred + dumped)
        finally:
            self._waited_s += monotonic_s() - self.asked_at
            self.asked_at = inf
        if is_due and error is None:
            self._waited_s, [(self._table_sizes,)] = 0.0, results[len(deferred) - 1].rows
        if isinstance(error, errors.UndefinedObject) and _OTHER_SERVER in str(error):
            self.close()
            raise psycopg.OperationalError("the pooler leads to another server now")
        if _STANDBY_WAIT in self._warned_by and not self._waits_for_standby:
            self.wait_for_standby()
        if error is not None and len(results) < len(deferred) + len(calls) - optional:
            raise error
        return results[len(deferred) :]

    def wait_for_standby(self) -> bool:
        """Wait until the synchronous standby has all visible commits. Return False if there is none.

        Raises:
            psycopg.OperationalError: the connection is lost, so those commits are in doubt.
        """
        self._waits_for_standby = True
        try:
            while True:
                self._warned_by.clear()
                with contextlib.suppress(*CANCELLED):
                    has_standby = bool(self.rows("wait_for_standby"))
                    if _STANDBY_WAIT not in self._warned_by:
                        return has_standby
        except psycopg.Error as error:  # any other error would say that the commit before has had no effect
            self.close()
            raise psycopg.OperationalError(str(error)) from error
        finally:
            self._waits_for_standby = False

    def _alone(self, calls: Sequence[SqlStatement], settings: dict[str, str]) -> list[Result]:
        """Execute statements in a transaction with these settings, in one round trip."""
        self._unsent = self._opening(self._mode, settings)
        try:
            return self._exchange([*calls, _COMMIT])[:-1]
        except Exception:
            with contextlib.suppress(psycopg.OperationalError):  # the next statement notices a lost connection
                self.end("ROLLBACK")
            raise

    def commit(self, last: SqlStatement | None, then: SqlStatement | None = None) -> tuple[Result | None, bool]:
        """Execute the last statement of a transaction, commit, and execute another one, all in one round trip.

        Returns the result of the first, and whether the other was executed: if that fails, the commit stands.
        """
        if last is not None and then is None and not self.in_transaction:
            return self.execute(*last), False
        if last is None and then is None:
            self.end("COMMIT")
            return None, False
        self.begin()
        committing, after = [_COMMIT] if last is None else [last, _COMMIT], [] if then is None else [then]
        results = self._exchange([*committing, *after], optional=len(after))
        return None if last is None else results[0], len(results) > len(committing)

    def run_script(self, sql: str) -> None:
        """Execute any number of statements without arguments."""
        self._send_deferred()
        self.session.execute(sql.encode())

    def _send_deferred(self) -> None:
        if self._unsent:
            self._exchange(())

    def _opening(self, mode: str, settings: dict[str, str]) -> list[Dumped]:
        """The statements that begin a transaction with these settings, besides the required ones."""
        local = REQUIRED | settings if self.is_pooled else settings
        if mode == self._mode and not local:
            return [self._pipeline.dump(_BEGIN)]  # a session of our own has that mode as its default
        opening = [f"BEGIN ISOLATION LEVEL {mode}"]
        if local:
            opening.append(set_config(local, is_local=True) + self._server_check)
        return [self._pipeline.dump(SqlStatement(sql)) for sql in opening]

    def rows(self, query: str, arguments: Sequence[object] = ()) -> list[tuple[Any, ...]]:
        """The rows of a named query, or of SQL made by `pages`."""
        return self.execute_all(SqlStatement(self._queries[query], arguments))[0].rows

    def rows_of_all(self, needs: Iterable[tuple[str, Sequence[object]]]) -> list[list[tuple[Any, ...]]]:
        """The `rows` of several queries, in one round trip."""
        return [one.rows for one in self.execute_all(*(self.call(query, *arguments) for query, arguments in needs))]

    def call(self, query: str, *arguments: object) -> SqlStatement:
        """A named query, for `execute_all`."""
        return SqlStatement(self._queries[query], arguments)

    @contextlib.contextmanager
    def stream(self, query: str, at_once: int) -> Iterator[Iterator[tuple[Any, ...]]]:
        """The rows of a named query, so many at a time; only between `begin` and `end`."""
        self._send_deferred()
        with self.session.cursor("stream") as cursor:
            cursor.itersize = at_once
            cursor.execute(self._queries[query])
            yield cursor

    def change(self, query: str, arguments: Sequence[object]) -> int:
        """Do what a named query says; gives how many rows it changed."""
        return self.execute(self._queries[query], arguments).changed

    def fill(self, schema: str, table: str, columns: Sequence[str], rows: Iterable[Sequence[Any]]) -> None:
        """Put many rows into a table, as they come."""
        names = sql.SQL(", ").join(map(sql.Identifier, columns))
        into = sql.SQL("COPY {} ({}) FROM STDIN").format(sql.Identifier(schema, table), names)
        self._send_deferred()
        with self.session.cursor().copy(into) as copying:
            for row in rows:
                copying.write_row([one.replace("\0", NO_NUL) if isinstance(one, str) else one for one in row])

    @property
    def in_transaction(self) -> bool:
        """Whether a transaction was begun and has not ended."""
        is_idle = self._pipeline.is_rolling_back or self.session.pgconn.transaction_status == TransactionStatus.IDLE
        return bool(self._unsent) or not is_idle

    def begin(self, settings: dict[str, str] | None = None) -> None:
        """Let what follows be one transaction, if it is not yet. The server is told with its first statement.

        Args:
            settings: replace the session's own in this transaction.
        """
        if not self.in_transaction:
            self._unsent = self._opening(self._mode, settings or {})

    def begin_long(self, *, is_snapshot: bool = False) -> None:
        """Begin a transaction that no inherited timeout ends, such as a migration or a copy of everything.

        Args:
            is_snapshot: it only reads, and sees the database as of one commit.
        """
        mode = "REPEATABLE READ READ ONLY" if is_snapshot else self._mode
        self._unsent = self._opening(mode, NO_TIMEOUTS | no_session_timeouts(self.session.info.server_version))

    def end(self, how: str) -> None:
        """``COMMIT`` or ``ROLLBACK`` what was begun."""
        if how == "ROLLBACK":
            self._unsent = []
        if self.in_transaction:
            self.execute(how)

    def end_snapshot(self) -> None:
        """End a transaction that has only read, without waiting for the server."""
        self._unsent = []
        if not self.is_lost and self.in_transaction:
            self._pipeline.roll_back()

    @contextlib.contextmanager
    def savepoint(self) -> Iterator[None]:
        """What is written inside is taken back if it raises."""
        self.begin()
        self.execute("SAVEPOINT inner_part")
        try:
            yield
            self.execute("RELEASE inner_part")
        except BaseException:
            self._unsent = []
            if not self.is_lost:
                self.execute_all(SqlStatement("ROLLBACK TO inner_part"), SqlStatement("RELEASE inner_part"))
            raise

    @contextlib.contextmanager
    def timeout(self, seconds: float) -> Iterator[None]:
        """Give the connection up if the server is silent for this long inside."""
        self._pipeline.timeout_ms = 1_000 * seconds
        try:
            yield
        finally:
            self._pipeline.timeout_ms = None

    def notifications(self) -> Iterator[tuple[int, str]]:
        """Those that have come since the last time, each with the backend that sent it."""
        self.session.pgconn.consume_input()
        while notified := self.session.pgconn.notifies():
            yield notified.be_pid, notified.extra.decode()

    @property
    def is_lost(self) -> bool:
        """Whether it was cut."""
        return self.session.closed

    def cut(self) -> None:
        """Let whoever waits for an answer know that none will come. From any thread."""
        with contextlib.suppress(psycopg.Error, OSError), socket.socket(fileno=os.dup(self.session.fileno())) as way:
            way.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        """Let go of it; what was begun is taken back."""
        with contextlib.suppress(psycopg.Error):
            self.session.close()


def _connect(address: Address, url: str) -> psycopg.Connection[Any]:
    try:
        settings = conninfo_to_dict(url)
    except psycopg.Error as error:  # its text quotes what it could not read
        only_names = str(error).startswith("invalid URI query parameter") and not address.is_ambiguous
        problem = _why_not(error) if only_names else f"libpq cannot read the URL; {ESCAPES}"
        raise StoreError(address.shown, problem) from None
    try:
        where = make_conninfo(**(_SETTINGS | settings | {"client_encoding": "utf8"}))
        return _open_session(where)
    except psycopg.Error as error:
        if address.is_ambiguous:
            raise StoreError(address.shown, f"cannot connect, and the URL has an '@' after a '/'; {ESCAPES}") from None
        problem = _why_not(error)
        if settings.get("password") == "***":
            problem += " (str() of an SQLAlchemy URL has no password; pass the URL itself)"
        raise StoreError(address.shown, problem) from error


def _open_session(conninfo: str) -> psycopg.Connection[Any]:
    """Connect, and repeat a handshake that was cut. Only once: a proxy without a server behind it cuts them all."""
    connect = partial(psycopg.connect, autocommit=True, prepare_threshold=None, cursor_factory=psycopg.RawCursor)
    try:
        return connect(conninfo)
    except psycopg.OperationalError as error:
        if not _CUT_IN_HANDSHAKE.search(str(error)):
            raise
    return connect(conninfo)


def log_repeat(shown: str, what: str, error: Exception) -> None:
    """Tell the operator that the server cancelled a statement or a commit, and that it is repeated."""
    reason = str(error).partition("\n")[0]
    _log.warning("%s: a %s was cancelled (%s); repeating it without timeouts", shown, what, reason)


def _why_not(error: psycopg.Error) -> str:
    """Why there is no connection, in one line that says what to do."""
    lines = [line.strip(" -\t") for line in str(error).splitlines() if line.strip()]
    # libpq reports each of its tries: one for every address, and there with and without TLS.
    failures = [line for line in lines if "failed: " in line or "FATAL" in line] or lines[-1:]
    reasons = [re.split(r"failed: (?:FATAL: +)?", line)[-1] for line in failures]
    # These only say which tries the server does not accept, and quote names that the patterns must not match.
    unlisted = [reason for reason in reasons if "pg_hba.conf" in reason]
    for pattern, advice in _ADVICE:
        for reason in reasons:
            if reason not in unlisted and re.search(pattern, reason):
                return f"cannot connect ({reason}); {advice}"
    advice = _ADVICE_IF_UNLISTED if unlisted else _ADVICE_IF_UNREACHABLE
    return f"cannot connect ({'; '.join(dict.fromkeys(reasons))}); {advice}"


@contextlib.contextmanager
def translated(shown: str) -> Iterator[None]:
    """PostgreSQL's errors inside as errors of ours."""
    try:
        yield
    except psycopg.Error as error:
        raise failure_of(error, shown) from error


def failure_of(error: Exception, shown: str) -> OSProtocolError:
    """The error of ours that an error is."""
    told = str(error).splitlines()[0] if str(error) else type(error).__name__
    match error:
        case OSProtocolError():
            return error
        case errors.InsufficientPrivilege():
            advice = "ask the owner of the schema to run 'osp migrate --grant ROLE' on this URL"
            return EngineError(shown, f"{told}; {advice}")
        case errors.UndefinedTable() | errors.InvalidSchemaName():
            return EngineError(shown, f"{told}; tables of osprotocol are missing, restore a backup")
        case errors.DiskFull():
            return StorageFullError(shown, told)
        case errors.ReadOnlySqlTransaction():
            return StoreError(shown, _ONLY_READS)
        case psycopg.Error():
            return StoreError(shown, told)
        case _:
            return StoreError(shown, f"{type(error).__name__}: {error}")
