"""The PostgreSQL store: one process's handle on the database, which commits batches and opens readers.

A *batch* is a list of *operations*, units of work that `_store/writer.py` has queued for one transaction. Commits use
optimistic concurrency. Every change of a run inserts the run's next event number, which is unique, so of two processes
that decide on the same state, the second fails. It then runs all operations again. Each such round is a *try*; neither
word refers to a workflow's steps here.

To follow a commit, read `commit`, `_commit_with_retries`, `_decide_and_write`, `_send_commit` and `_publish_commit`.
They use these terms:

- *in doubt*: the connection was lost after the commit was sent. Later tries check whether it was stored.
- *assumption*: a read that a try skips, and that a *guard* query in its commit verifies (`commits/transaction.py`). One
  is the *predicted* state of a new run, which a worker claims unread.
- *gap*: a change by another process that this process has not seen when it commits to the same run.

The base class `Follower` (`changes/follower.py`) reads what other processes have committed, on the thread of the
*listener* (`changes/listener.py`). While nothing in the process works or waits, the store *rests*: it stops listening
and keeps only one connection.
"""

import contextlib
import threading
from collections.abc import Callable
from dataclasses import dataclass, field
from operator import attrgetter
from pathlib import Path
from typing import Any, Final, NamedTuple

import psycopg
from psycopg import errors

from osprotocol._foundation.clock import Clock, monotonic_s
from osprotocol._lifecycle.commands import Start
from osprotocol._lifecycle.decide import decide
from osprotocol._lifecycle.policy import Quota
from osprotocol._lifecycle.state import RunState
from osprotocol._postgres.caller.commits import CallerCommitWatcher
from osprotocol._postgres.caller.transaction import add_starters, find_joined, query_on, store_start
from osprotocol._postgres.changes.follower import Follower
from osprotocol._postgres.changes.heartbeat import Heartbeat
from osprotocol._postgres.changes.listener import NotificationListener
from osprotocol._postgres.commits.transaction import PostgresTransaction, StaleStateError, WrongAssumptionError
from osprotocol._postgres.connections.address import Address
from osprotocol._postgres.connections.arrays import text_array
from osprotocol._postgres.connections.connection import CANCEL_ERRORS, Connection, log_repeat, translate_error
from osprotocol._postgres.connections.failover import Failover, open_first_connection
from osprotocol._postgres.connections.pipeline import BinaryArguments, SqlStatement, StatementResult
from osprotocol._postgres.connections.settings import NO_TIMEOUTS, idle_timeout_after
from osprotocol._postgres.connections.write_connections import WriteConnections
from osprotocol._postgres.indexes import IndexBuilder, unfinished_indexes
from osprotocol._postgres.keys import KeyGenerator
from osprotocol._postgres.migrations import migrate
from osprotocol._postgres.notify_payload import NotifyPayload
from osprotocol._postgres.queries import DIALECT, Queries
from osprotocol._postgres.reads.reader import PostgresReader
from osprotocol._store.fork_guard import ForkGuard
from osprotocol._store.interface import CommitBatch, merge_changes
from osprotocol._store.operations import Operation
from osprotocol._store.transaction import Change, Transaction
from osprotocol._tracing.error_log import is_from_signal_handler
from osprotocol.errors import EngineClosedError, OSProtocolError, StoreError

_TURN_LOCK_PERIOD_S: Final = 1.0
"""How long commits take the *turn lock* after a commit has timed out on an advisory lock.

The turn lock is taken before all others, so its holders cannot deadlock; see `PostgresTransaction.lock`.
"""
_MAX_TRIES: Final = 100
"""Each conflict means that another process made progress, so this bound only guards against our own bugs."""
_RESTING_HEARTBEAT_INTERVAL_S: Final = 15.0
"""How often a resting store still runs the heartbeat query, which keeps its clock in step with the server."""
BackupFunction = Callable[[Address, Path, int], None]
"""Copies the schema at an address into a new file. Its last argument is the current time."""
_CONFLICT_ERRORS = (
    StaleStateError,
    errors.UniqueViolation,
    errors.DivisionByZero,
    errors.DeadlockDetected,
    errors.SerializationFailure,
)
"""The errors that mean a conflict with another process, after which the batch is decided again.

A unique violation means that an event number or key was taken. The commit statement divides by zero on purpose if one
of its runs was deleted.
"""


class PostgresStore(Follower):
    """One process's handle on a PostgreSQL database. It implements the protocol in `_store/interface.py`.

    Creating it connects to the server, migrates the schema and starts the background threads.

    The writer calls `commit` under `lock`. Blocking callers call `commit_alone` without it, so several commits can be
    in progress at once. Each has its own connection and `_RetryState`. They share `_use_turn_lock_until_s` and
    `_had_rare_keys`, which are hints: a lost update only costs time. `Follower` lists which threads use its state; this
    class changes that state only through the methods of `Follower`.

    Args:
        address: the parsed URL of the database.
        clock: provides the instant of each commit.
        durability: ``off`` for tests. Anything else means ``full``, because a server may crash while its workers live.
        save: copies the whole schema into a file, for `backup`.
    """

    # For the `Store` protocol: there is no file, queries take a round trip, and processes commit at the same time.
    path = None
    dialect = DIALECT
    is_local = False
    is_contended = False

    def __init__(
        self, address: Address, clock: Clock, durability: str = "full", save: BackupFunction | None = None
    ) -> None:
        super().__init__()
        self.address = address
        self.clock = clock
        self.before_commit: Callable[[Transaction], None] = lambda transaction: None
        self.heartbeat = Heartbeat(self._replication)
        self._is_synced = durability != "off"
        self._save = save
        self._fork_guard = ForkGuard()
        self._queries = Queries(address.schema)
        self._channel = f"osprotocol {address.schema}"
        self._closed = False
        # This is None unless the event loop is blocked in `wait_until_sending`.
        self._sending: threading.Event | None = None
        # Until this time on the monotonic clock, commits take the turn lock; see `PostgresTransaction.lock`.
        self._use_turn_lock_until_s = 0.0
        # Whether the query that commits assume to be empty found rows last time; see `PostgresTransaction.rare_keys`.
        self._had_rare_keys = False
        self._readers: list[PostgresReader] = []
        first_connection = open_first_connection(self._new_connection, self._set_up)
        self._failover = Failover(self._new_connection, self._server_is_behind, self._on_new_server)
        self._write_connections = WriteConnections(self._failover.register(first_connection), self._failover.reconnect)
        # The event loop uses this reader, so it connects without the retries of `reconnect`.
        self.loop_reader = self._new_reader(self._failover.connect)
        # Notifies the workers of runs that were started in the application's own transaction, once that has committed.
        self._caller_commits = CallerCommitWatcher(
            self._failover.connect,
            # The listener ignores notifications from this process's write connections, but must receive these. So a
            # write connection is borrowed only while the listener rests.
            lambda check: self.is_resting and self.with_idle_connection(check),
            self._channel,
        )
        self._listener = NotificationListener(
            address,
            self.watermark,
            self.heartbeat,
            lambda: self._failover.register(self._new_listener_connection()),
            self._channel,
            may_listen=address.listen != "off",
            on_changes=self.read_changes,
            on_beat=self.send_heartbeat,
            on_readable=self.wake_readers,
            on_rest=self._maintain_while_resting,
            # These are lambdas, because the engine replaces `change_filter` after the store is created.
            is_needed=lambda: self.change_filter.is_waiting(),
            may_lag=lambda: self.change_filter.may_lag() and not self.signal_by_run,
            own_backends=self._write_connections.backend_pids,
        )
        self._index_builder = IndexBuilder(address, self._queries)

    def _set_up(self, connection: Connection) -> None:
        """Migrate the schema, and read the store's initial state. This is repeated if the connection is lost."""
        migrate(connection, self.address)
        self._queries.lacks_indexes = bool(unfinished_indexes(connection, self.address))
        self._keys = KeyGenerator(connection.backend_pid)
        # Read the heartbeats at once, so that a joining worker can claim orphaned runs without delay.
        self.heartbeat.beat(connection, self.clock)
        self._skip_journal(connection)
        if self.address.listen not in ("", "off"):
            # Connect once, so that a wrong ``listen`` URL is reported here and not on the listener's thread.
            self._new_listener_connection().close()

    def _new_connection(self) -> Connection:
        return Connection(self.address, self._queries)

    def _new_listener_connection(self) -> Connection:
        """Open a connection to the URL of the ``listen`` parameter, or to the main URL if there is none."""
        listener_url = self.address.listen
        url = None if listener_url in ("", "off") else listener_url
        return Connection(self.address, self._queries, url=url)

    def set_close_timeout(self, seconds: float) -> None:
        """Stop waiting for an unresponsive server `seconds` from now."""
        self._failover.set_close_timeout(seconds)

    @property
    def lag_s(self) -> float:
        return self._listener.lag_s

    @property
    def liveness(self) -> Heartbeat:
        return self.heartbeat

    def check_usable(self) -> None:
        """Raise an error if the store cannot be used in this process.

        Raises:
            EngineClosedError: the store is closed.
            ForkedProcessError: the store was inherited through a fork.
        """
        self._fork_guard.check()
        if self._closed:
            raise EngineClosedError()

    def check_file(self, *, closely: bool = True) -> None:
        """Do nothing: the server reports it when its database is gone."""

    def close(self) -> None:
        """Stop the background threads and close all connections. Committed data stays."""
        # A forked child shares the sockets with its parent, which still needs them.
        if not self._fork_guard.is_same_process:
            return
        with self.lock:
            if self._closed:
                return
            self._closed = True
        self._index_builder.close()
        self._caller_commits.close()
        self._listener.close()
        for reader in self._readers:
            reader.release()
        self._write_connections.close()
        self._failover.close()

    # ------------------------------------------------------------------ writing

    def begin_at_once(self, operations: list[Operation]) -> bool:
        """Return False, because a commit always waits for the server and so must not run on the event loop."""
        return False

    def commit(self, operations: list[Operation]) -> CommitBatch:
        """Run every operation in one transaction and commit; the caller holds `lock`.

        A rejected operation gets its `error`, and the others are committed. If the server rejects the writes of a
        batch, `CommitBatch.split` calls this method again for each half, so that one bad operation does not block the
        others.
        """
        batch = CommitBatch(operations)
        batch.external_changes = self.change_queue.take()
        failure = self._commit_with_retries(batch)
        cause = None if failure is None else failure.__cause__
        # An operational error, such as a full disk, is not the fault of one operation, so splitting would not help.
        if isinstance(cause, psycopg.Error) and not isinstance(cause, psycopg.OperationalError):
            batch.split(self)
        return batch

    def commit_alone(self, operation: Operation) -> None:
        """Commit one operation on the calling thread, without `lock`, and set its `result` or `error`.

        The blocking client starts runs this way. The changes are not reported to the event loop.
        """
        failure = self._commit_with_retries(CommitBatch([operation]), is_alone=True)
        cause = None if failure is None else failure.__cause__
        if cause is not None and not isinstance(cause, psycopg.Error):
            # The caller's signal handler has raised this, and the caller must get it unwrapped.
            operation.error = cause

    def wait_until_sending(self, start_commit: Callable[[], None], timeout_s: float) -> None:
        """Call `start_commit`, and block until a commit is about to be sent, or for `timeout_s` at most.

        The writer calls this on the event loop. `_send_commit` ends the wait from the committing thread.
        """
        sending = self._sending = threading.Event()
        start_commit()
        sending.wait(timeout_s)
        self._sending = None

    def _commit_with_retries(self, batch: CommitBatch, *, is_alone: bool = False) -> OSProtocolError | None:
        """Decide and write the whole batch, trying again after each conflict, timeout or lost connection.

        `is_alone` is True for `commit_alone`. Returns None after a commit. Otherwise returns the error that prevented
        the commit, which every operation of the batch also gets.
        """
        retry_state = _RetryState()
        current_try: _CommitTry | None = None
        connection: Connection | None = None
        try:
            for _ in range(_MAX_TRIES):
                self.check_usable()
                if connection is None or connection.is_lost:
                    connection = self._write_connections.take()
                current_try = self._begin_try(connection, batch.operations, retry_state)
                try:
                    committed = self._decide_and_write(connection, current_try, retry_state, is_alone=is_alone)
                except WrongAssumptionError:
                    retry_state.may_assume = False
                except (StaleStateError, psycopg.Error) as error:
                    if not self._recover(connection, error, current_try, retry_state):
                        raise
                    # The cached states may be stale, so the next try reads its runs from the database.
                    self.owned.clear()
                else:
                    self._publish_commit(batch, committed, is_alone=is_alone)
                    return None
            raise StoreError(self.address.display_url, f"{_MAX_TRIES} tries in a row conflicted with other processes")
        except Exception as error:  # noqa: BLE001 - any error fails this batch, never the writer's thread
            if connection is not None:
                with contextlib.suppress(psycopg.Error):
                    connection.end("ROLLBACK")
            # After a failure, the cached states of the worker's runs cannot be trusted either.
            self.owned.clear()
            transaction = None if current_try is None else current_try.transaction
            return batch.fail(transaction, translate_error(error, self.address.display_url), error)
        finally:
            if connection is not None:
                self._write_connections.release(connection)

    def _begin_try(self, connection: Connection, operations: list[Operation], retry_state: _RetryState) -> _CommitTry:
        """Create the transaction for one try. Nothing is sent to the server yet."""
        now = self.clock.now()
        begun_at_s = monotonic_s()
        transaction = PostgresTransaction(
            connection,
            self.address.schema,
            self._keys,
            self.owned,
            now,
            # The query that verifies an assumption needs the indexes.
            may_assume=retry_state.may_assume and not self._queries.lacks_indexes,
            uses_turn_lock=begun_at_s < self._use_turn_lock_until_s,
            had_rare_keys=self._had_rare_keys,
        )
        return _CommitTry(transaction, operations, begun_at_s)

    def _decide_and_write(
        self, connection: Connection, current_try: _CommitTry, retry_state: _RetryState, *, is_alone: bool
    ) -> _CommitResult:
        """Run the operations and commit them, unless an earlier try that was in doubt turns out to be committed.

        In that case this try is rolled back, and the earlier one is returned in its place.
        """
        transaction = current_try.transaction
        connection.keep_plans()
        if retry_state.timeouts:
            connection.begin(retry_state.timeouts)
        transaction.run_all(current_try.operations)
        error = current_try.operations[0].error if is_alone else None
        if error is not None and is_from_signal_handler(error):
            # The exception came from the caller's signal handler. It may have closed the connection, and the next try
            # would then overwrite the error.
            raise error
        self.before_commit(transaction)
        # This check follows the operations. If they have seen an earlier try's commit, the check sees it too.
        earlier_commit = next(
            (commit for commit in retry_state.commits_in_doubt if commit.transaction.was_committed(connection)), None
        )
        if earlier_commit is not None:
            connection.end("ROLLBACK")
            transaction = current_try.transaction = earlier_commit.restore_results()
            if transaction.predicted_key is not None:
                transaction.complete_predicted(connection.rows("identity_of_run", (transaction.predicted_key,)))
            gaps = self._read_gaps(connection, transaction)
            # The notification may have been lost with the connection, so the listener sends it.
            unsent_payload = transaction.notify_payload(self.owned.worker_key)
        else:
            # Raises `StaleStateError` if a run that was only read has changed since.
            transaction.check_unchanged()
            gaps = self._read_gaps(connection, transaction)
            current_try.is_sent = True
            unsent_payload = self._send_commit(connection, transaction)
        # In both cases the outcome depends on rows that are visible, but that no commit of this try has replicated.
        if earlier_commit is not None or transaction.depends_on_reads(current_try.operations):
            self._replication.wait_until_durable(connection)
        return _CommitResult(transaction, gaps, unsent_payload)

    def _recover(
        self, connection: Connection, error: Exception, failed_try: _CommitTry, retry_state: _RetryState
    ) -> bool:
        """Prepare for another try after a conflict, a timeout or a lost server. Return False for any other error."""
        if isinstance(error, (*_CONFLICT_ERRORS, *CANCEL_ERRORS)):
            # Such a timeout is the short one with which `PostgresTransaction.lock` avoids deadlocks.
            if isinstance(error, errors.LockNotAvailable) and failed_try.transaction.uses_short_lock_timeout:
                self._use_turn_lock_until_s = monotonic_s() + _TURN_LOCK_PERIOD_S
            elif isinstance(error, CANCEL_ERRORS):
                log_repeat(self.address.display_url, "commit", error)
                retry_state.timeouts |= NO_TIMEOUTS
            with contextlib.suppress(psycopg.OperationalError):  # the next try notices a lost connection
                connection.end("ROLLBACK")
            return True
        if isinstance(error, errors.ReadOnlySqlTransaction | errors.FeatureNotSupported):
            # The pooler has led to a standby, which may be about to take over. The next try reconnects.
            connection.close()
            return True
        # The error's class is not checked, because the timeouts that end a session raise no OperationalError.
        if connection.is_lost:
            # The commit is in doubt. If it was stored, its events reveal that, either in the next try or after that try
            # has conflicted with them.
            if failed_try.is_sent:
                retry_state.commits_in_doubt.append(_CommitInDoubt(failed_try.transaction, failed_try.operations))
            # The server's idle timeout may have ended the session of a slow try, so the next try gets more time.
            retry_state.timeouts |= idle_timeout_after(monotonic_s() - failed_try.begun_at_s)
            return True
        return False

    def _publish_commit(self, batch: CommitBatch, committed: _CommitResult, *, is_alone: bool) -> None:
        """Record a commit's changes in `batch` and in this store, and queue its notification if that is unsent."""
        transaction, gaps, unsent_payload = committed
        # The gaps come after the changes that notifications have already announced.
        merge_changes(batch.external_changes, gaps)
        # Nobody reports the changes of `commit_alone` to the event loop. If it changed existing runs, they are not
        # marked as seen, so that the next scan of the journal delivers the changes.
        is_left_to_scan = is_alone and not all(run.is_new for run in transaction.dirty_runs)
        if not is_left_to_scan:
            batch.complete(transaction, self)
            self._had_rare_keys = transaction.had_rare_keys
            self._note_own_commit(batch, transaction)
        if unsent_payload is not None:
            self._listener.send(unsent_payload)

    def _send_commit(self, connection: Connection, transaction: PostgresTransaction) -> NotifyPayload | None:
        """Commit, and notify other processes in the same round trip if that is urgent and possible.

        Returns the *payload*, the content of the notification, if the listener must still send it; otherwise None. A
        payload is urgent unless it only reports the progress of this worker's runs.

        Raises:
            WrongAssumptionError: an assumption that saved a read was wrong, so nothing was written.
        """
        if transaction.has_rows():
            # Writes only the large values and audit records. All other rows are in `last_statement`.
            transaction.write()
        payload = transaction.notify_payload(self.owned.worker_key)
        statement = transaction.last_statement(is_synced=self._is_synced)
        if (sending := self._sending) is not None:
            sending.set()
        result: StatementResult | None
        if transaction.predicted_key is not None and statement is not None:
            result, is_notified = transaction.commit_predicted(statement), False
        # Behind a pooler, the listener could not recognize a notification from this connection as our own, so it sends
        # the notification itself unless it is resting.
        elif payload is None or not payload.is_urgent or (connection.is_pooled and not self.is_resting):
            result, is_notified = connection.commit(statement)
        else:
            result, is_notified = self._commit_and_notify(connection, statement, payload)
        # The statement returns no row if its guard has kept it from writing.
        if result is not None and not result.rows:
            raise WrongAssumptionError()
        return None if is_notified else payload

    def _commit_and_notify(
        self, connection: Connection, statement: SqlStatement | None, payload: NotifyPayload
    ) -> tuple[StatementResult | None, bool]:
        """Commit, and send `payload` together with the listener's queued payload in the same round trip.

        Returns the result of `statement`, and whether the notification was sent.
        """
        queued_payload = self._listener.take_unsent()
        is_notified = False
        try:
            if queued_payload is not None:
                payload.merge(queued_payload)
            # These are for the query "ring", which sends one NOTIFY for each text.
            arguments = BinaryArguments([self._channel.encode(), text_array([*payload.texts()])])
            result, is_notified = connection.commit(statement, SqlStatement(self._queries["ring"], arguments))
        finally:
            if queued_payload is not None and not is_notified:
                self._listener.send(queued_payload)
        return result, is_notified

    async def join_within(self, connection: Any, start: Start, quota: Quota) -> tuple[int, str] | None:
        """Return the key and id of the run that a start joins, as the caller's connection sees the queue.

        Returns None if the limit is not reached or there is no run to join, so that a new run must be started.
        """
        return await find_joined(query_on(connection, self.address.schema), start, quota, self.clock.now())

    async def start_within(self, connection: Any, start: Start) -> tuple[RunState, bool]:
        """Store a run in the caller's transaction. Return its state, and False if a run with its id already existed."""
        query = query_on(connection, self.address.schema)
        # The loop repeats only if another process has generated the same key.
        while True:
            now = self.clock.now()
            # With `after_key=0`, the key need not be higher than that of any other run.
            decision = decide(None, start._replace(key=self._keys.next(now, after_key=0)), now)
            state = await store_start(query, decision, self._caller_commits)
            if state is not None:
                return state, state.key == decision.state.key

    async def add_starters_within(self, connection: Any, key: int, names: tuple[str, ...]) -> None:
        """Add starters to a run that exists only in the caller's transaction so far."""
        await add_starters(query_on(connection, self.address.schema), key, names)

    # --------------------------------------------------------- other processes

    def send_heartbeat(self, connection: Connection) -> None:
        """Send a heartbeat, read those of other workers, and close idle connections. Runs on the listener's thread."""
        revision = self.heartbeat.revision
        # False means that another process has declared this process's worker dead.
        if not self.heartbeat.beat(connection, self.clock):
            self.worker_status_check.request()
        # The set of workers, or their state, has changed. `wake_readers` wakes the event loop, not a `PostgresReader`.
        if self.heartbeat.revision != revision and self.owned.worker_key is not None:
            self.wake_readers()
        readers_by_last_use = sorted(
            (reader for reader in self._readers if reader is not self.loop_reader), key=attrgetter("used_at")
        )
        # The most recently used reader keeps its connection.
        for reader in readers_by_last_use[:-1]:
            reader.release_if_idle()
        self._write_connections.close_spare()

    def _maintain_while_resting(self) -> None:
        """Close spare connections and keep the clock correct. The listener calls this regularly while it rests."""
        self._note_resting()
        for reader in self._readers:
            reader.release_if_idle()
        self._write_connections.close_spare()
        if monotonic_s() - self.heartbeat.last_sent_at > _RESTING_HEARTBEAT_INTERVAL_S:
            self.with_idle_connection(self.send_heartbeat)
            if self.with_idle_connection(self._server_is_behind):
                self._forget_newest_seen()  # The server is the same, so the run was deleted and not lost in a failover.

    def with_idle_connection[T](self, function: Callable[[Connection], T]) -> T | None:
        """Call `function` with an idle write connection, and return its result.

        Returns None if all write connections are in use or lost, or if the function raises an error of psycopg.
        """
        connection = self._write_connections.take_idle()
        if connection is not None:
            try:
                with contextlib.suppress(psycopg.Error):  # the next commit or read reports it
                    return function(connection)
            finally:
                self._write_connections.release(connection)
        return None

    @property
    def is_resting(self) -> bool:
        return self._listener.is_resting

    def follow(self, at_least_s: float = 0.0) -> None:
        """Keep the listener from resting for a while, and for `at_least_s` at least."""
        self._listener.stay_awake(at_least_s)

    def watch(self, key: int) -> None:
        """Deliver the changes to a run whose notifications were ignored because the run was not watched yet."""
        self._note_watched(key)
        if (missed := self.missed_notification(key)) is not None:
            self._listener.deliver_locally(missed)

    def poll(self) -> dict[int, Change] | None:
        """Remove and return the queued changes of other processes, by run key; None while a commit is in progress."""
        self.check_usable()
        if not self.lock.acquire(blocking=False):
            return None
        try:
            return self.change_queue.take()
        finally:
            self.lock.release()

    def is_behind(self) -> bool:
        """Return whether a notification has arrived since the last poll."""
        return self.change_queue.is_notified

    # ------------------------------------------------------------------ reading

    def open_reader(self, is_abandoned: Callable[[], bool]) -> PostgresReader:
        """Open another reader, which any thread may use. It is closed with the store. `is_abandoned` is ignored."""
        self.check_usable()
        return self._new_reader(self._failover.reconnect)

    def _new_reader(self, connect: Callable[[], Connection]) -> PostgresReader:
        reader = PostgresReader(self.address.display_url, connect, self.watermark, self._replication, self.check_usable)
        reader.clock = self.clock
        self._readers.append(reader)
        return reader

    def shrink(self) -> bool:
        """Do nothing: autovacuum makes the space of deleted rows reusable."""
        return False

    def backup(self, target: Path, now: int) -> None:
        """Copy the whole schema into a new file, from one consistent snapshot."""
        assert self._save is not None, "whoever makes a client of it gives it"
        self._save(self.address, target, now)


@dataclass(slots=True)
class _CommitTry:
    """One try at committing a batch.

    Attributes:
        transaction: the transaction in which the operations run.
        operations: the operations of the batch.
        begun_at_s: when the try began, on the monotonic clock.
        is_sent: whether the commit may have reached the server. From then on, a lost connection leaves it in doubt.
    """

    transaction: PostgresTransaction
    operations: list[Operation]
    begun_at_s: float
    is_sent: bool = False


@dataclass(slots=True)
class _RetryState:
    """What the next try of a batch does differently, because of how earlier tries failed.

    Attributes:
        may_assume: False once an assumption that saves a read has been wrong.
        timeouts: the server's timeout settings to override, because they may have ended a try.
        commits_in_doubt: the tries that are in doubt. If one of them was committed, the batch must not be written
            again.
    """

    may_assume: bool = True
    timeouts: dict[str, str] = field(default_factory=dict)
    commits_in_doubt: list[_CommitInDoubt] = field(default_factory=list)


class _CommitResult(NamedTuple):
    """The result of a successful try.

    Attributes:
        transaction: the committed transaction.
        gaps: by run key, the changes that other processes made before this commit and that this process had not seen.
        unsent_payload: the notification that has yet to be sent, if any.
    """

    transaction: PostgresTransaction
    gaps: dict[int, Change]
    unsent_payload: NotifyPayload | None


class _OperationOutcome(NamedTuple):
    """What an operation returned or raised in one try. It is saved here, because the next try overwrites both."""

    operation: Operation
    result: Any
    error: BaseException | None


class _CommitInDoubt:
    """A transaction whose commit was sent but never acknowledged, with the results of its operations."""

    def __init__(self, transaction: PostgresTransaction, operations: list[Operation]) -> None:
        self.transaction = transaction
        self._outcomes = [_OperationOutcome(operation, operation.result, operation.error) for operation in operations]

    def restore_results(self) -> PostgresTransaction:
        """Put the saved results back into the operations, and return the transaction, which proved to be committed."""
        for operation, result, error in self._outcomes:
            operation.result, operation.error = result, error
        return self.transaction
