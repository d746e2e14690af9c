"""The PostgreSQL store: commits a batch of operations, and decides it again after a conflict with another process."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable
from dataclasses import dataclass, field
from operator import attrgetter
from pathlib import Path
from typing import Any, Final, NamedTuple, TypeVar

import psycopg
from psycopg import errors

from osprotocol._foundation.clock import Clock, monotonic_s
from osprotocol._lifecycle.commands import Start
from osprotocol._lifecycle.decide import decide
from osprotocol._lifecycle.policy import Quota
from osprotocol._lifecycle.state import RunState
from osprotocol._postgres.caller.commits import CallerCommits
from osprotocol._postgres.caller.transaction import add_starters, find_joined, query_on, store_start
from osprotocol._postgres.changes.follower import Follower
from osprotocol._postgres.changes.heartbeat import Heartbeat
from osprotocol._postgres.changes.listener import NotificationListener
from osprotocol._postgres.commits.transaction import OutdatedError, PostgresTransaction, WrongAssumptionError
from osprotocol._postgres.connections.address import Address
from osprotocol._postgres.connections.arrays import texts
from osprotocol._postgres.connections.connection import CANCELLED, Connection, failure_of, log_repeat
from osprotocol._postgres.connections.failover import Failover, open_first_connection
from osprotocol._postgres.connections.pipeline import Binary, Result, SqlStatement
from osprotocol._postgres.connections.settings import NO_TIMEOUTS, idle_timeout_after
from osprotocol._postgres.connections.write_connections import WriteConnections
from osprotocol._postgres.indexes import IndexBuilder, unfinished_indexes
from osprotocol._postgres.keys import Keys
from osprotocol._postgres.migrations import migrate
from osprotocol._postgres.notify_payload import NotifyPayload
from osprotocol._postgres.queries import DIALECT, Queries
from osprotocol._postgres.reads.reader import PostgresReader
from osprotocol._store.fork_guard import ForkGuard
from osprotocol._store.interface import CommitBatch, merge_changes
from osprotocol._store.transaction import Change, Operation, Transaction
from osprotocol._tracing.error_log import is_interrupt
from osprotocol.errors import EngineClosedError, OSProtocolError, StoreError

_TURNS_S: Final = 1.0
"""How long commits take turns with other processes after one of them had to give way."""
_TRIES: Final = 100
"""Each conflict means that another process made progress, so this bound only guards against our own bugs."""
_RESTING_BEAT_S: Final = 15.0
T = TypeVar("T")
Save = Callable[[Address, Path, int], None]
_COLLISIONS = (
    OutdatedError,
    errors.UniqueViolation,
    errors.DivisionByZero,
    errors.DeadlockDetected,
    errors.SerializationFailure,
)


class Store(Follower):
    """The database as one process has it open.

    Args:
        address: where it is.
        clock: for the instant of each commit.
        durability: ``off`` for tests. Anything else means ``full``, because a server may crash while its workers live.
        save: copies the whole schema into a file.
    """

    path = None
    dialect = DIALECT
    is_local = False
    is_contended = False

    def __init__(self, address: Address, clock: Clock, durability: str = "full", save: Save | None = None) -> None:
        super().__init__()
        self.address = address
        self.clock = clock
        self.before_commit: Callable[[Transaction], None] = lambda transaction: None
        self.heartbeat = Heartbeat(self._replication)
        self._is_synced = durability != "off"
        self._save = save
        self._process = ForkGuard()
        self._queries = Queries(address.schema)
        self._channel = f"osprotocol {address.schema}"
        self._closed = False
        self._sending: threading.Event | None = None  # only while the event loop is in `wait_until_sending`
        self._takes_turns_until_s = 0.0
        self._had_rare_keys = False
        self._readings: list[PostgresReader] = []
        first = open_first_connection(self._new_connection, self._set_up)
        self._failover = Failover(self._new_connection, self._is_behind, self._on_new_server)
        self._writers = WriteConnections(self._failover.watched(first), self._failover.reconnect)
        self.loop_reader = self._new_reader(self._failover.connect)
        self._caller_commits = CallerCommits(
            self._failover.connect,
            # A process that listens must hear them too, and it ignores what its write connections send.
            lambda check: self.is_resting and self.on_idle_connection(check),
            self._channel,
        )
        self._listener = NotificationListener(
            address,
            self.watermark,
            self.heartbeat,
            lambda: self._failover.watched(self._new_listener_connection()),
            self._channel,
            may_listen=address.listen != "off",
            on_changes=self.read_changes,
            on_beat=self.beat,
            on_readable=self.wake_readers,
            on_rest=self._rest,
            is_needed=lambda: self.change_filter.is_waiting(),
            may_lag=lambda: self.change_filter.may_lag() and not self.signal_by_run,
            own_backends=self._writers.backends,
        )
        self._indexes = IndexBuilder(address, self._queries)

    def _set_up(self, first: Connection) -> None:
        """Migrate the schema, and read what the store starts from. This is repeated if the connection is cut."""
        migrate(first, self.address)
        self._queries.lacks_indexes = bool(unfinished_indexes(first, self.address))
        self._keys = Keys(first.backend)
        self.heartbeat.beat(first, self.clock)  # so a joining worker can claim orphaned runs at once
        self._skip_journal(first)
        if self.address.listen not in ("", "off"):
            self._new_listener_connection().close()  # report a wrong URL now

    def _new_connection(self) -> Connection:
        return Connection(self.address, self._queries)

    def _new_listener_connection(self) -> Connection:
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
        """Reject a closed store, and one that a fork inherited.

        Raises:
            EngineClosedError, ForkedProcessError: it is one of those.
        """
        self._process.check()
        if self._closed:
            raise EngineClosedError()

    def check_file(self, *, closely: bool = True) -> None:
        """Do nothing: the server reports it when its database is gone."""

    def close(self) -> None:
        """Close all connections; what was committed stays."""
        if not self._process.is_here:
            return
        with self.lock:
            if self._closed:
                return
            self._closed = True
        self._indexes.close()
        self._caller_commits.close()
        self._listener.close()
        for reader in self._readings:
            reader.release()
        self._writers.close()
        self._failover.end()

    # ------------------------------------------------------------------ writing

    def begin_at_once(self, operations: list[Operation]) -> bool:
        """Return False: a commit always waits for another machine."""
        return False

    def commit(self, operations: list[Operation]) -> CommitBatch:
        """Run every operation in one transaction and commit; the caller holds `lock`.

        A rejected operation gets its `error`, and the others are committed. If the server rejects the writes of a
        batch, the batch is split into several commits, so that one bad operation does not block the others.
        """
        group = CommitBatch(operations)
        group.external_changes = self.change_queue.take()
        failure = self._try(group)
        cause = None if failure is None else failure.__cause__
        if isinstance(cause, psycopg.Error) and not isinstance(cause, psycopg.OperationalError):
            group.split(self)
        return group

    def commit_alone(self, operation: Operation) -> None:
        """Commit one operation on the calling thread, without `lock`. The event loop is not told of its changes."""
        failure = self._try(CommitBatch([operation]), is_alone=True)
        cause = None if failure is None else failure.__cause__
        if cause is not None and not isinstance(cause, psycopg.Error):
            operation.error = cause  # a signal handler of the caller has raised it

    def wait_until_sending(self, start_commit: Callable[[], None], timeout_s: float) -> None:
        """Call `start_commit`, and block until a commit is about to be sent, or for `timeout_s` at most."""
        sending = self._sending = threading.Event()
        start_commit()
        sending.wait(timeout_s)
        self._sending = None

    def _try(self, group: CommitBatch, *, is_alone: bool = False) -> OSProtocolError | None:
        """Decide and write the whole batch, again after each conflict. Return the error that prevented the commit."""
        precautions = _Precautions()
        current: _Try | None = None
        connection: Connection | None = None
        try:
            for _ in range(_TRIES):
                self.check_usable()
                if connection is None or connection.is_lost:
                    connection = self._writers.take()
                current = self._begin_try(connection, group.operations, precautions)
                try:
                    committed = self._decide_and_write(connection, current, precautions, is_alone=is_alone)
                except WrongAssumptionError:
                    precautions.may_assume = False
                except (OutdatedError, psycopg.Error) as error:
                    if not self._recover(connection, error, current, precautions):
                        raise
                    self.owned.clear()
                else:
                    self._announce(group, committed, is_alone=is_alone)
                    return None
            raise StoreError(self.address.shown, f"{_TRIES} tries in a row conflicted with other processes")
        except Exception as error:  # noqa: BLE001 - any error fails this batch, never the writer's thread
            if connection is not None:
                with contextlib.suppress(psycopg.Error):
                    connection.end("ROLLBACK")
            self.owned.clear()
            transaction = None if current is None else current.transaction
            return group.fail(transaction, failure_of(error, self.address.shown), error)
        finally:
            if connection is not None:
                self._writers.give_back(connection)

    def _begin_try(self, connection: Connection, operations: list[Operation], precautions: _Precautions) -> _Try:
        transaction = PostgresTransaction(connection, self.address.schema, self._keys, self.owned, self.clock.now())
        begun_at_s = monotonic_s()
        transaction.may_assume = precautions.may_assume and not self._queries.lacks_indexes  # its check needs them
        transaction.takes_turn = begun_at_s < self._takes_turns_until_s
        transaction.had_rare_keys = self._had_rare_keys
        return _Try(transaction, operations, begun_at_s)

    def _decide_and_write(
        self, connection: Connection, current: _Try, precautions: _Precautions, *, is_alone: bool
    ) -> _Committed:
        """Run the operations and commit them, unless an earlier try turns out to be committed."""
        transaction = current.transaction
        connection.keep_plans()
        if precautions.timeouts:
            connection.begin(precautions.timeouts)
        transaction.run_all(current.operations)
        error = current.operations[0].error if is_alone else None
        if error is not None and is_interrupt(error):
            raise error  # it may have cost the connection, and another try would forget it
        self.before_commit(transaction)
        committed = next((sent for sent in precautions.doubtful if sent.transaction.is_in(connection)), None)
        if committed is not None:
            connection.end("ROLLBACK")
            transaction = current.transaction = committed.restored()
            if transaction.predicted is not None:
                transaction.identify_predicted(connection.rows("identity_of_run", (transaction.predicted,)))
            gaps = self._read_gaps(connection, transaction)
            unsent = transaction.notify_payload(self.owned.worker_key)
        else:
            transaction.check_unchanged()
            gaps = self._read_gaps(connection, transaction)
            current.is_sent = True
            unsent = self._send(connection, transaction)
        if committed is not None or transaction.rests_on_reads(current.operations):
            self._replication.confirm(connection)
        return _Committed(transaction, gaps, unsent)

    def _recover(self, connection: Connection, error: Exception, failed: _Try, precautions: _Precautions) -> bool:
        """Prepare for another try after a conflict, a timeout or a lost server. Return False for any other error."""
        if isinstance(error, (*_COLLISIONS, *CANCELLED)):
            if isinstance(error, errors.LockNotAvailable) and failed.transaction.may_give_way:
                self._takes_turns_until_s = monotonic_s() + _TURNS_S
            elif isinstance(error, CANCELLED):
                log_repeat(self.address.shown, "commit", error)
                precautions.timeouts |= NO_TIMEOUTS
            with contextlib.suppress(psycopg.OperationalError):  # the next try notices a lost connection
                connection.end("ROLLBACK")
            return True
        if isinstance(error, errors.ReadOnlySqlTransaction | errors.FeatureNotSupported):
            connection.close()  # the pooler points to a standby now, which may be about to take over
            return True
        if connection.is_lost:  # the timeouts that end a session raise no OperationalError
            if failed.is_sent:  # it may be committed; its events show that, now or when the next try conflicts
                precautions.doubtful.append(_Sent(failed.transaction, failed.operations))
            precautions.timeouts |= idle_timeout_after(monotonic_s() - failed.begun_at_s)
            return True
        return False

    def _announce(self, group: CommitBatch, committed: _Committed, *, is_alone: bool) -> None:
        """Pass the changes of a commit on, to this process and to the others."""
        transaction, gaps, unsent = committed
        merge_changes(group.external_changes, gaps)  # after the changes that notifications announced
        is_left_to_scan = is_alone and not all(run.is_new for run in transaction.altered)
        if not is_left_to_scan:
            self._succeed(group, transaction)
        if unsent is not None:
            self._listener.send(unsent)

    def _send(self, connection: Connection, transaction: PostgresTransaction) -> NotifyPayload | None:
        """Commit, and notify other processes in the same round trip. Return the payload that is still unsent."""
        if transaction.has_rows():
            transaction.write()
        payload, last = (
            transaction.notify_payload(self.owned.worker_key),
            transaction.last_statement(is_synced=self._is_synced),
        )
        if (sending := self._sending) is not None:
            sending.set()
        written: Result | None
        if transaction.predicted is not None and last is not None:
            written, is_notified = transaction.commit_predicted(last), False
        # Behind a pooler, our own notifications could not be distinguished from those of others.
        elif payload is None or not payload.is_urgent or (connection.is_pooled and not self.is_resting):
            written, is_notified = connection.commit(last)
        else:
            written, is_notified = self._commit_and_notify(connection, last, payload)
        if written is not None and not written.rows:
            raise WrongAssumptionError()
        return None if is_notified else payload

    def _commit_and_notify(
        self, connection: Connection, last: SqlStatement | None, payload: NotifyPayload
    ) -> tuple[Result | None, bool]:
        earlier, is_notified = self._listener.take_unsent(), False
        try:
            if earlier is not None:
                payload.add(earlier)
            arguments = Binary([self._channel.encode(), texts([*payload.texts()])])
            written, is_notified = connection.commit(last, SqlStatement(self._queries["ring"], arguments))
        finally:
            if earlier is not None and not is_notified:
                self._listener.send(earlier)
        return written, is_notified

    def _succeed(self, group: CommitBatch, transaction: PostgresTransaction) -> None:
        group.complete(transaction, self)
        self._had_rare_keys = transaction.had_rare_keys
        for key, (state, events) in group.changes.items():
            if events:
                self._newest_written = key, events[-1].number, events[-1].at
            if events or key in group.external_changes:
                self._remember(state)
        if transaction.claimed and (found := transaction.last_found) is not None:
            self._new_runs.learn(found)
        if transaction.has_deleted:
            self._newest_seen = 0, 0

    async def join_within(self, connection: Any, start: Start, quota: Quota) -> tuple[int, str] | None:
        """Return key and id of the run that a start joins, as the caller's connection sees the queue."""
        return await find_joined(query_on(connection, self.address.schema), start, quota, self.clock.now())

    async def start_within(self, connection: Any, start: Start) -> tuple[RunState, bool]:
        """Store a run in the caller's transaction. Return its state, with False if its id already existed."""
        query = query_on(connection, self.address.schema)
        while True:
            now = self.clock.now()
            decision = decide(None, start._replace(key=self._keys.next(now, 0)), now)
            state = await store_start(query, decision, self._caller_commits)
            if state is not None:
                return state, state.key == decision.state.key

    async def add_starters_within(self, connection: Any, key: int, names: tuple[str, ...]) -> None:
        """Add starters to a run that exists only in the caller's transaction so far."""
        await add_starters(query_on(connection, self.address.schema), key, names)

    # --------------------------------------------------------- other processes

    def beat(self, connection: Connection) -> None:
        """Send a heartbeat, read the other workers', and close idle connections. Called on the listener's thread."""
        revision = self.heartbeat.revision
        if not self.heartbeat.beat(connection, self.clock):
            self.worker_status_check.request()
        if self.heartbeat.revision != revision and self.owned.worker_key is not None:
            self.wake_readers()
        used = sorted((one for one in self._readings if one is not self.loop_reader), key=attrgetter("used_at"))
        for reader in used[:-1]:
            reader.release_if_idle()
        self._writers.close_spare()

    def _rest(self) -> None:
        """Keep only one connection, and the clock right. Called regularly on the listener's thread while it rests."""
        self._has_rested = True
        new = self._newly_watched.copy()
        if not self.change_filter.is_waiting():
            self._newly_watched -= new
        for reader in self._readings:
            reader.release_if_idle()
        self._writers.close_spare()
        if monotonic_s() - self.heartbeat.beaten_at > _RESTING_BEAT_S:
            self.on_idle_connection(self.beat)
            if self.on_idle_connection(self._is_behind):
                self._newest_seen = 0, 0  # that run was deleted

    def on_idle_connection(self, use: Callable[[Connection], T]) -> T | None:
        """Call a function with the writer's connection. Return None if that is in use or lost."""
        connection = self._writers.take_idle()
        if connection is not None:
            try:
                with contextlib.suppress(psycopg.Error):  # the next commit or read reports it
                    return use(connection)
            finally:
                self._writers.give_back(connection)
        return None

    @property
    def is_resting(self) -> bool:
        return self._listener.is_resting

    def follow(self, at_least_s: float = 0.0) -> None:
        self._listener.stay_awake(at_least_s)

    def watch(self, key: int) -> None:
        self._newly_watched.add(key)
        if (missed := self.missed_notification(key)) is not None:
            self._listener.repeat(missed)

    def poll(self) -> dict[int, Change] | None:
        """Return the changes of other processes; None while a commit is in progress."""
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
        """Open another read connection, for any thread. It is closed with the store."""
        self.check_usable()
        return self._new_reader(self._failover.reconnect)

    def _new_reader(self, connect: Callable[[], Connection]) -> PostgresReader:
        reader = PostgresReader(self.address.shown, connect, self.watermark, self._replication, self.check_usable)
        self._readings.append(reader)
        return reader

    def shrink(self) -> bool:
        """Do nothing: autovacuum makes the space of deleted rows reusable."""
        return False

    def backup(self, target: Path, now: int) -> None:
        """Copy everything into a new file, as of one commit."""
        assert self._save is not None, "whoever makes a client of it gives it"
        self._save(self.address, target, now)


@dataclass(slots=True)
class _Try:
    """One try at committing a batch. Once it `is_sent`, a lost connection leaves its outcome in doubt."""

    transaction: PostgresTransaction
    operations: list[Operation]
    begun_at_s: float
    is_sent: bool = False


@dataclass(slots=True)
class _Precautions:
    """What the next try of a batch does differently, because of how earlier ones failed.

    Attributes:
        may_assume: False once an assumption that saves a read has been wrong.
        timeouts: the server's settings to override, because they may have ended a try.
        doubtful: the tries that may be committed, and must then not be repeated.
    """

    may_assume: bool = True
    timeouts: dict[str, str] = field(default_factory=dict)
    doubtful: list[_Sent] = field(default_factory=list)


class _Committed(NamedTuple):
    """A committed transaction, the unseen changes that others made to its runs before it, and what to notify."""

    transaction: PostgresTransaction
    gaps: dict[int, Change]
    unsent: NotifyPayload | None


class _Outcome(NamedTuple):
    """What an operation returned or raised in one try. The next try overwrites both in the operation."""

    operation: Operation
    result: Any
    error: BaseException | None


class _Sent:
    """A transaction whose commit was sent and never acknowledged, with the results of its operations."""

    def __init__(self, transaction: PostgresTransaction, operations: list[Operation]) -> None:
        self.transaction = transaction
        self._outcomes = [_Outcome(operation, operation.result, operation.error) for operation in operations]

    def restored(self) -> PostgresTransaction:
        """Restore the results of the operations, now that the transaction is known to be committed, and return it."""
        for operation, result, error in self._outcomes:
            operation.result, operation.error = result, error
        return self.transaction
