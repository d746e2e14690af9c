"""The PostgreSQL store: commits a batch of operations, and decides it again after a conflict with another process."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable
from operator import attrgetter
from pathlib import Path
from typing import Any, Final, TypeVar

import psycopg
from psycopg import errors

from osprotocol._clock import Clock, monotonic_s
from osprotocol._lifecycle.commands import Start
from osprotocol._lifecycle.decide import decide
from osprotocol._lifecycle.policy import Quota
from osprotocol._lifecycle.state import Event, RunState
from osprotocol._postgres.address import Address
from osprotocol._postgres.arrays import numbers, texts
from osprotocol._postgres.caller_commits import CallerCommits
from osprotocol._postgres.caller_transaction import add_starters, find_joined, query_on, store_start
from osprotocol._postgres.change_queue import ChangeQueue
from osprotocol._postgres.connection import CANCELLED, Connection, failure_of, log_repeat
from osprotocol._postgres.failover import Failover
from osprotocol._postgres.heartbeat import Heartbeat
from osprotocol._postgres.keys import Keys
from osprotocol._postgres.listener import NotificationListener
from osprotocol._postgres.migrations import migrate
from osprotocol._postgres.notify_payload import NotifyPayload
from osprotocol._postgres.pipeline import Call, Result
from osprotocol._postgres.queries import DIALECT, Queries
from osprotocol._postgres.reader import PostgresReader, with_requests
from osprotocol._postgres.replication import Replication
from osprotocol._postgres.transaction import OutdatedError, PostgresTransaction, WrongAssumptionError
from osprotocol._postgres.watermark import Horizon, Watermark
from osprotocol._postgres.write_connections import WriteConnections
from osprotocol._store.fork_guard import ForkGuard
from osprotocol._store.interface import CommitBatch, Interest, merge_changes
from osprotocol._store.transaction import Change, Operation, Transaction, event_of_row
from osprotocol.errors import EngineClosedError, OSProtocolError, StoreError

_TRIES: Final = 100
"""Each conflict means that another process made progress, so this bound only guards against our own bugs."""
_MAX_REMEMBERED: Final = 100_000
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


class Store:
    """The database as one process has it open.

    Args:
        address: where it is.
        clock: for the instant of each commit.
        durability: ``off`` for tests. Anything else means ``full``, because a server may crash while its workers live.
        save: copies the whole schema into a file.

    Attributes:
        signal_by_run: for threads that wait for a run; set when it may have changed.
    """

    path = None
    dialect = DIALECT
    is_local = False

    def __init__(self, address: Address, clock: Clock, durability: str = "full", save: Save | None = None) -> None:
        self.address = address
        self.clock = clock
        self.lock = threading.Lock()
        self.owned: dict[int, RunState] = {}
        self.owner: int | None = None
        self.after: Callable[[Transaction], None] = lambda transaction: None
        self.interest = Interest()
        self.signal_by_run: dict[int, threading.Event] = {}
        self.has_external_commits = True
        self.ready = 0
        self.due_at: int | None = None
        self.external_commits = self.deletions = self.commits = self.failovers = self.losses = 0
        self._replication = Replication()
        self.heartbeat = Heartbeat(self._replication)
        self.watermark = Watermark()
        self.change_queue = ChangeQueue()
        self._is_synced = durability != "off"
        self._save = save
        self._process = ForkGuard()
        self._queries = Queries(address.schema)
        self._channel = f"osprotocol {address.schema}"
        self._closed = self._has_rested = False
        self._seen_event_by_run: dict[int, int] = {}
        self._newest_seen = 0, 0
        self._newest_written = 0, 0, 0
        self._scanned = self.watermark.horizon
        self._readings: list[PostgresReader] = []
        first = self._new_connection()
        try:
            migrate(first, address)
            self._keys = Keys(first.backend)
            self.heartbeat.beat(first, clock)  # so a joining worker can claim orphaned runs at once
            self._skip_journal(first)
            if address.listen not in ("", "off"):
                self._new_listener_connection().close()  # report a wrong URL now
        except BaseException:
            first.close()
            raise
        self._failover = Failover(self._new_connection, self._is_behind, self._on_new_server)
        self._writers = WriteConnections(self._failover.watched(first), self._failover.reconnect)
        self.here = self._new_reader(self._failover.connect)
        self._caller_commits = CallerCommits(self._failover.connect, self._channel)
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
            is_needed=lambda: self.interest.is_waiting(),
            own_backends=self._writers.backends,
        )

    def _new_connection(self) -> Connection:
        return Connection(self.address, self._queries)

    def _new_listener_connection(self) -> Connection:
        listener_url = self.address.listen
        url = None if listener_url in ("", "off") else listener_url
        return Connection(self.address, self._queries, url=url)

    def _is_behind(self, connection: Connection) -> bool:
        """Return whether a server lacks the last event that this process has seen, and so is no longer the primary."""
        run, event = self._newest_seen
        return event > 0 and dict(connection.rows("latest_events", ([run],))).get(run, 0) < event

    def _on_new_server(self, connection: Connection) -> None:
        """Forget the events that a failover has lost: their runs will use the same numbers again."""
        connection.rows("skip_event_ids", (self.watermark.horizon.last,))  # cursors that we gave out stay valid
        seen = self._seen_event_by_run.copy()
        lost = {run: last for run, last in connection.rows("latest_events", (numbers(list(seen)),)) if last < seen[run]}
        self._seen_event_by_run.update(lost)
        self._newest_seen = 0, 0
        self.owned.clear()
        self.has_external_commits = True
        run, number, at = self._newest_written  # another process may have used its number already
        self.losses += bool(lost or connection.rows("is_other_event", (run, number, at)))
        self.failovers += 1
        self.wake_readers()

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
        is_rejected = isinstance(cause, psycopg.Error) and not isinstance(cause, psycopg.OperationalError)
        if is_rejected and len(operations) > 1:
            middle = len(operations) // 2
            for part in (operations[:middle], operations[middle:]):
                group.add(self.commit(part))
        return group

    def commit_alone(self, operation: Operation) -> None:
        """Commit one operation on the calling thread, without `lock`. The event loop is not told of its changes."""
        failure = self._try(CommitBatch([operation]), is_alone=True)
        cause = None if failure is None else failure.__cause__
        if cause is not None and not isinstance(cause, psycopg.Error):
            operation.error = cause  # a signal handler of the caller has raised it

    def _try(self, group: CommitBatch, *, is_alone: bool = False) -> OSProtocolError | None:
        """Decide and write the whole batch, again after each conflict. Return the error that prevented the commit."""
        operations = group.operations
        doubtful: list[_Sent] = []
        transaction: PostgresTransaction | None = None
        connection: Connection | None = None
        was_cancelled, may_assume = False, True
        try:
            for _ in range(_TRIES):
                self.check_usable()
                if connection is None or connection.is_lost:
                    connection = self._writers.take()
                transaction = PostgresTransaction(
                    connection, self.address.schema, self._keys, self.owned, self.clock.now()
                )
                transaction.may_assume, is_sent = may_assume, False
                try:
                    connection.keep_plans()
                    if was_cancelled:
                        connection.begin(has_timeouts=False)
                    for operation in operations:
                        transaction.run(operation)
                    self.after(transaction)
                    committed = next((one for one in doubtful if one.transaction.is_in(connection)), None)
                    if committed is not None:
                        connection.end("ROLLBACK")
                        transaction = committed.restored()
                        gaps, unsent = self._read_gaps(connection, transaction), transaction.notify_payload(self.owner)
                    else:
                        self._check_proven(connection, transaction)
                        gaps = self._read_gaps(connection, transaction)
                        is_sent = True
                        unsent = self._send(connection, transaction)
                    if committed is not None or transaction.rests_on_reads(operations):
                        self._replication.confirm(connection)
                except WrongAssumptionError:
                    may_assume = False
                except (*_COLLISIONS, *CANCELLED) as error:
                    if isinstance(error, CANCELLED):
                        log_repeat(self.address.shown, "commit", error)
                        was_cancelled = True
                    with contextlib.suppress(psycopg.OperationalError):  # the next try notices a lost connection
                        connection.end("ROLLBACK")
                    self.owned.clear()
                except (errors.ReadOnlySqlTransaction, errors.FeatureNotSupported):
                    connection.close()  # the pooler points to a standby now, which may be about to take over
                    self.owned.clear()
                except psycopg.Error:  # the timeouts that end a session raise no OperationalError
                    if not connection.is_lost:
                        raise
                    if is_sent:  # it may be committed; its events show that, now or when the next try conflicts
                        doubtful.append(_Sent(transaction, operations))
                    self.owned.clear()
                else:
                    merge_changes(group.external_changes, gaps)  # after the changes that notifications announced
                    if not is_alone or all(run.is_new for run in transaction.altered):  # or a scan finds the change
                        self._succeed(group, transaction)
                    if unsent is not None:
                        self._listener.send(unsent)
                    return None
            raise StoreError(self.address.shown, f"{_TRIES} tries in a row conflicted with other processes")
        except Exception as error:  # noqa: BLE001 - any error fails this batch, never the writer's thread
            if connection is not None:
                with contextlib.suppress(psycopg.Error):
                    connection.end("ROLLBACK")
            return self._fail(group, transaction, error)
        finally:
            if connection is not None:
                self._writers.give_back(connection)

    def _send(self, connection: Connection, transaction: PostgresTransaction) -> NotifyPayload | None:
        """Commit, and notify other processes in the same round trip. Return the payload that is still unsent."""
        if transaction.has_rows():
            transaction.write()
        payload, last = transaction.notify_payload(self.owner), transaction.last_statement(is_synced=self._is_synced)
        # Behind a pooler, our own notifications could not be distinguished from those of others.
        if payload is None or not payload.is_urgent or (connection.is_pooled and not self.is_resting):
            written, is_notified = connection.commit(last)
        else:
            written, is_notified = self._commit_and_notify(connection, last, payload)
        if written is not None and not written.rows:
            raise WrongAssumptionError()
        return None if is_notified else payload

    def _commit_and_notify(
        self, connection: Connection, last: Call | None, payload: NotifyPayload
    ) -> tuple[Result | None, bool]:
        earlier, is_notified = self._listener.take_unsent(), False
        try:
            if earlier is not None:
                payload.add(earlier)
            written, is_notified = connection.commit(
                last, connection.call("ring", self._channel, texts([*payload.texts()]))
            )
        finally:
            if earlier is not None and not is_notified:
                self._listener.send(earlier)
        return written, is_notified

    def _check_proven(self, connection: Connection, transaction: PostgresTransaction) -> None:
        assumed = dict(transaction.unproven())
        if assumed and dict(connection.rows("latest_events", (list(assumed),))) != assumed:
            raise OutdatedError()

    def _fail(self, group: CommitBatch, transaction: PostgresTransaction | None, error: Exception) -> OSProtocolError:
        failure = failure_of(error, self.address.shown)
        failure.__cause__ = error if failure is not error else failure.__cause__
        self.owned.clear()
        # The claims may have been committed, so the claimer releases these runs.
        group.doubtful = [] if transaction is None else [state for state, _ in transaction.claimed]
        for operation in group.operations:
            operation.error = failure
        return failure

    def _succeed(self, group: CommitBatch, transaction: PostgresTransaction) -> None:
        self.commits += 1
        group.changes = transaction.committed()
        group.claimed = transaction.claimed_runs()
        for key, (state, events) in group.changes.items():
            if state.owner is not None and state.owner == self.owner:
                self.owned[key] = state
            else:
                self.owned.pop(key, None)
            if events:
                self._newest_written = key, events[-1].number, events[-1].at
            if events or key in group.external_changes:
                self._remember(state)
        if transaction.has_deleted:
            self._newest_seen = 0, 0

    def _remember(self, state: RunState) -> None:
        """Note that this process has seen a run up to its current event."""
        self._seen_event_by_run.pop(state.key, None)
        self._seen_event_by_run[state.key] = state.event
        self._newest_seen = state.key, state.event
        if len(self._seen_event_by_run) > _MAX_REMEMBERED:
            for key in list(self._seen_event_by_run)[: _MAX_REMEMBERED // 10]:
                self._seen_event_by_run.pop(key, None)

    def _read_gaps(self, connection: Connection, transaction: PostgresTransaction) -> dict[int, Change]:
        """Return the changes that other processes made to a transaction's runs before it, if they are unseen here."""
        # A change without events, such as a repeated vote, may also have seen newer ones.
        firsts = {run.state.key: run.state.event - len(run.events) + 1 for run in transaction.altered}
        gaps = {
            key: self._seen_event_by_run[key]
            for key, first in firsts.items()
            if self._seen_event_by_run.get(key, first) < first - 1
        }
        missed = self._watched_among(set(gaps), is_served=True) if gaps else set[int]()
        rows = connection.rows("events_beyond", (list(missed), [gaps[key] for key in missed])) if missed else []
        return {
            key: Change(before, [event for event in events if event.number < firsts[key]])
            for key, events in _by_run(rows).items()
            if (before := transaction.before(key)) is not None
        }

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

    def read_changes(self, connection: Connection, payload: NotifyPayload | None, is_polling: bool = False) -> None:
        """Read the changes of other processes. Called on the listener's thread.

        Args:
            connection: of that thread.
            payload: their notification; None to scan for changes that were not notified.
            is_polling: no notification reaches this process.
        """
        failovers = self.failovers
        scanned, touched = self._missed(connection) if payload is None else (self._scanned, payload.first_by_run)
        has_deleted = payload is not None and payload.has_deleted
        if has_deleted:
            self._newest_seen = 0, 0  # that run may be deleted
        for key in touched if self.signal_by_run else ():
            if (signal := self.signal_by_run.get(key)) is not None:
                signal.set()
        if not self.interest.is_interested():
            self._scanned = scanned
            self.deletions += has_deleted
            self.external_commits += 1
            return
        workflows = self.interest.workflows()
        is_served = payload is None or workflows is None or payload.concerns(workflows)
        wanted = self._watched_among(set(touched), is_served=is_served)
        states, events = self._read_since(
            connection, {key: self._seen_event_by_run.get(key, touched[key] - 1) for key in wanted}
        )
        ready, due = connection.rows("work_left")[0] if payload is None else (payload.ready * is_served, payload.due_at)
        if ready and payload is None and is_polling:
            ready = max(1, sum(first == 1 for first in touched.values()))  # no count was sent: count new runs
        if wanted and self.owner is None and self.interest.is_waiting():
            self.follow()
        with self.lock:
            if self.failovers != failovers:
                return  # the new server may lack these changes; the next scan finds those that it has
            for key, state in states.items():
                self._queue_change(state, events.get(key, []))
            self.ready += ready
            self.due_at = min((at for at in (self.due_at, due) if at is not None), default=None)
            self.deletions += has_deleted or len(states) < len(wanted)
            self.has_external_commits = self.has_external_commits or payload is None or payload.has_workers
        self._scanned = scanned
        self.wake_readers()

    def _watched_among(self, runs: set[int], *, is_served: bool) -> set[int]:
        return self.interest.watched_among(runs, is_served) | (runs & self.owned.keys())

    def _skip_journal(self, connection: Connection) -> None:
        """Let the next scan begin at the present end of the journal."""
        self.watermark.advance(connection)
        horizon = self.watermark.horizon
        self._scanned = horizon.above(horizon.last)

    def _read_since(
        self, connection: Connection, known: dict[int, int]
    ) -> tuple[dict[int, RunState], dict[int, list[Event]]]:
        """Return the current states of some runs, and their events after the `known` ones."""
        if not known:
            return {}, {}
        keys = numbers(list(known))
        runs, events = connection.execute_all(
            connection.call("states", keys), connection.call("events_beyond", keys, numbers(list(known.values())))
        )
        states = with_requests(connection, runs.rows)
        if events.rows:
            self._replication.confirm(connection)
        return states, _by_run(events.rows)

    def _missed(self, connection: Connection) -> tuple[Horizon, dict[int, int]]:
        """Scan the journal. Return how far, and the runs with unseen changes, each with its first new event."""
        if self._has_rested and self.owner is None:
            self._skip_journal(connection)
            for signal in self.signal_by_run.copy().values():
                signal.set()
        else:
            self.watermark.advance(connection)
        horizon = self.watermark.horizon.above(self._scanned.settled)
        rows = connection.rows("runs_changed_after", (self._scanned.unchanged_until(horizon),))
        new = self.interest.newly_watched.copy()  # their notifications may have come too early
        if watched := self._watched_among(new, is_served=False):
            latest = connection.rows("latest_events", (numbers(list(watched)),))
            rows = [(run, last, last) for run, last in latest] + rows
        self.interest.newly_watched -= new
        self._has_rested = False
        return horizon, {run: first for run, first, last in rows if self._seen_event_by_run.get(run, 0) < last}

    def _queue_change(self, state: RunState, events: list[Event]) -> None:
        """Queue another process's change of a run, unless it was seen already."""
        known = self._seen_event_by_run.get(state.key, 0)
        fresh = [event for event in events if known < event.number <= state.event]
        if not fresh:
            return
        self.change_queue.add(state.key, Change(state, fresh))
        self._remember(state)
        if state.key in self.owned:
            if state.owner != self.owner:
                del self.owned[state.key]
            else:
                self.owned[state.key] = state

    def wake_readers(self) -> None:
        """Signal that something new can be read."""
        self.external_commits += 1
        self.change_queue.notify()

    def beat(self, connection: Connection) -> None:
        """Send a heartbeat, read the other workers', and close idle connections. Called on the listener's thread."""
        revision = self.heartbeat.revision
        if not self.heartbeat.beat(connection, self.clock):
            self.has_external_commits = True
        if self.heartbeat.revision != revision and self.owner is not None:
            self.wake_readers()
        used = sorted((one for one in self._readings if one is not self.here), key=attrgetter("used_at"))
        for reader in used[:-1]:
            reader.release_if_idle()
        self._writers.close_spare()

    def _rest(self) -> None:
        """Keep only one connection, and the clock right. Called regularly on the listener's thread while it rests."""
        self._has_rested = True
        new = self.interest.newly_watched.copy()
        if not self.interest.is_waiting():
            self.interest.newly_watched -= new
        for reader in self._readings:
            reader.release_if_idle()
        self._writers.close_spare()
        if monotonic_s() - self.heartbeat.beaten_at > _RESTING_BEAT_S:
            self.on_idle_connection(self.beat)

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

    def last_event(self, key: int, connection: Connection) -> Event | None:
        """Return the newest event of a run, once it is durable."""
        rows = connection.rows("newest_of_run", (key,))
        self._replication.confirm(connection)
        return event_of_row(rows[0]) if rows else None

    @property
    def is_resting(self) -> bool:
        return self._listener.is_resting

    def follow(self) -> None:
        self._listener.stay_awake()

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


def _by_run(rows: list[tuple[Any, ...]]) -> dict[int, list[Event]]:
    events: dict[int, list[Event]] = {}
    for run, *columns in rows:
        events.setdefault(run, []).append(event_of_row(columns))
    return events


class _Sent:
    """A transaction whose commit was sent and never acknowledged, with the results of its operations."""

    def __init__(self, transaction: PostgresTransaction, operations: list[Operation]) -> None:
        self.transaction = transaction
        self._outcomes: list[tuple[Operation, Any, BaseException | None]] = [
            (operation, operation.result, operation.error) for operation in operations
        ]

    def restored(self) -> PostgresTransaction:
        """Restore the results of the operations, now that the transaction is known to be committed, and return it."""
        for operation, result, error in self._outcomes:
            operation.result, operation.error = result, error
        return self.transaction
