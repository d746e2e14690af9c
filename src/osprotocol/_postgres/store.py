"""The store: groups of operations become one commit, decided again when somebody else was quicker."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable
from operator import attrgetter
from pathlib import Path
from typing import Any, Final

import psycopg
from psycopg import errors

from osprotocol._clock import Clock
from osprotocol._lifecycle.commands import Start
from osprotocol._lifecycle.decide import decide
from osprotocol._lifecycle.policy import Quota
from osprotocol._lifecycle.state import Event, RunState
from osprotocol._postgres.address import Address
from osprotocol._postgres.arrays import numbers, texts
from osprotocol._postgres.caller_transaction import add_starters, asking, find_joined, store_start
from osprotocol._postgres.change_queue import ChangeQueue
from osprotocol._postgres.connection import CANCELLED, Connection, failure_of, log_repeat
from osprotocol._postgres.failover import Failover
from osprotocol._postgres.heartbeat import Heartbeat
from osprotocol._postgres.keys import Keys
from osprotocol._postgres.listener import NotificationListener
from osprotocol._postgres.migrations import migrate
from osprotocol._postgres.notify_payload import NotifyPayload
from osprotocol._postgres.pipeline import Call, Result
from osprotocol._postgres.queries import WORDS, Queries
from osprotocol._postgres.reader import PostgresReading, with_requests
from osprotocol._postgres.transaction import OutdatedError, PostgresTransaction, WrongAssumptionError
from osprotocol._postgres.watermark import Watermark, newest_event
from osprotocol._store.fork_guard import ForkGuard
from osprotocol._store.interface import Group, merge_changes
from osprotocol._store.transaction import Change, Operation, Transaction, event_of_row
from osprotocol.errors import EngineClosedError, OSProtocolError, StoreError

_TRIES: Final = 100
"""Each time somebody else gets on, so that this is for mistakes of ours only."""
_REMEMBERED: Final = 100_000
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
        durability: ``off`` for tests. A server may crash while its workers live, so that anything else is ``full``.
        save: copies the whole schema into a file.
    """

    path = None
    words = WORDS
    is_local = False

    def __init__(self, address: Address, clock: Clock, durability: str = "full", save: Save | None = None) -> None:
        self.address = address
        self.clock = clock
        self.lock = threading.Lock()
        self.owned: dict[int, RunState] = {}
        self.owner: int | None = None
        self.after: Callable[[Transaction], None] = lambda transaction: None
        self.watched_among: Callable[[set[int]], set[int]] = lambda runs: runs
        self.has_external_commits = True
        self.ready = 0
        self.due_at: int | None = None
        self.news = self.deletions = self.commits = 0
        self.heartbeat = Heartbeat()
        self.watermark = Watermark()
        self.change_queue = ChangeQueue()
        self._is_synced = durability != "off"
        self._save = save
        self._process = ForkGuard()
        self._queries = Queries(address.schema)
        self._channel = f"osprotocol {address.schema}"
        self._closed = False
        self._seen_event_by_run: dict[int, int] = {}
        self._newest_seen = 0, 0
        self._readings: list[PostgresReading] = []
        self._writer: Connection | None = self._new_connection()
        try:
            migrate(self._writer, address)
            self._keys = Keys(self._writer.backend)
            self.heartbeat.beat(self._writer, clock)  # whoever joins takes over at once what nobody holds any more
            self._scanned_to = newest_event(self._writer)  # what happens before we listen is looked for from here
            if address.bell not in ("", "off"):
                self._new_listener_connection().close()  # a wrong URL is told now
        except BaseException:
            self._writer.close()
            raise
        self._failover = Failover(self._new_connection, self._is_behind)
        self._failover.watched(self._writer)
        self.here = self._new_reading(self._failover.connect)
        self._listener = NotificationListener(
            address,
            self.watermark,
            self.heartbeat,
            lambda: self._failover.watched(self._new_listener_connection()),
            self._channel,
            may_listen=address.bell != "off",
            on_changes=self.look,
            on_beat=self.beat,
            on_readable=self.wake_readers,
        )

    def _new_connection(self) -> Connection:
        return Connection(self.address, self._queries)

    def _new_listener_connection(self) -> Connection:
        bell = self.address.bell
        url = None if bell in ("", "off") else bell
        return Connection(self.address, self._queries, url=url)

    def _is_behind(self, connection: Connection) -> bool:
        """Whether a server does not know what this process was told last: it is not the primary any more."""
        run, event = self._newest_seen
        return event > 0 and dict(connection.rows("latest_events", ([run],))).get(run, 0) < event

    def set_close_timeout(self, seconds: float) -> None:
        """Wait for a server that does not answer no longer than that from now on."""
        self._failover.set_close_timeout(seconds)

    @property
    def lag_s(self) -> float:
        return self._listener.lag_s

    @property
    def living(self) -> Heartbeat:
        return self.heartbeat

    def check_usable(self) -> None:
        """Refuse a closed store, and one that a fork inherited.

        Raises:
            EngineClosedError, ForkedProcessError: it is one of those.
        """
        self._process.check()
        if self._closed:
            raise EngineClosedError()

    def check_file(self, *, closely: bool = True) -> None:
        """Nothing to look at: the server says it when its database is gone."""

    def close(self) -> None:
        """Let go of all connections; what was committed stays."""
        if not self._process.is_here:
            return
        with self.lock:
            if self._closed:
                return
            self._closed = True
        self._listener.close()
        for reading in self._readings:
            reading.release()
        if self._writer is not None:
            self._writer.close()
        self._failover.end()

    # ------------------------------------------------------------------ writing

    def begin_at_once(self, operations: list[Operation]) -> bool:
        """False: a commit always waits for another machine."""
        return False

    def commit(self, operations: list[Operation]) -> Group:
        """Run every operation in one transaction and commit; the caller holds `lock`.

        An operation that is refused has its `error`, the others go through. When the server refuses what a group
        writes, it becomes several commits, so that one mistake keeps nobody else from going on.
        """
        group = Group(operations)
        group.external_changes = self.change_queue.take()
        failure = self._try(group)
        cause = None if failure is None else failure.__cause__
        is_refused = isinstance(cause, psycopg.Error) and not isinstance(cause, psycopg.OperationalError)
        if is_refused and len(operations) > 1:
            middle = len(operations) // 2
            for part in (operations[:middle], operations[middle:]):
                group.add(self.commit(part))
        return group

    def _try(self, group: Group) -> OSProtocolError | None:
        """Decide and write the whole group until nobody else was quicker; gives what kept it from being committed."""
        operations = group.operations
        doubtful: list[_Sent] = []
        transaction: PostgresTransaction | None = None
        was_cancelled, may_assume = False, True
        try:
            for _ in range(_TRIES):
                connection = self._connected()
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
                        gaps, unsent = self._read_gaps(connection, transaction), transaction.news(self.owner)
                    else:
                        self._check_proven(connection, transaction)
                        gaps = self._read_gaps(connection, transaction)
                        is_sent = True
                        unsent = self._send(connection, transaction)
                except WrongAssumptionError:
                    may_assume = False
                except (*_COLLISIONS, *CANCELLED) as error:
                    if isinstance(error, CANCELLED):
                        log_repeat(self.address.shown, "commit", error)
                        was_cancelled = True
                    with contextlib.suppress(psycopg.OperationalError):  # a lost one is noticed by the next try
                        connection.end("ROLLBACK")
                    self.owned.clear()
                except (errors.ReadOnlySqlTransaction, errors.FeatureNotSupported):
                    connection.close()  # a pooler leads to a standby now, which may be about to take over
                    self.owned.clear()
                except psycopg.Error:  # the timeouts that end a session raise no OperationalError
                    if not connection.is_lost:
                        raise
                    if is_sent:  # it may have been committed; its events tell, now or when the next try meets them
                        doubtful.append(_Sent(transaction, operations))
                    self.owned.clear()
                else:
                    merge_changes(group.external_changes, gaps)  # behind those that were heard of
                    self._succeed(group, transaction, unsent)
                    return None
            raise StoreError(self.address.shown, f"{_TRIES} tries in a row conflicted with other processes")
        except Exception as error:  # noqa: BLE001 - whatever fails fails this group, never the thread that commits
            return self._fail(group, transaction, error)

    def _send(self, connection: Connection, transaction: PostgresTransaction) -> NotifyPayload | None:
        """Commit, and tell the others in the same round trip. Returns what remains to be told."""
        if transaction.has_rows():
            transaction.write()
        news, last = transaction.news(self.owner), transaction.last_statement(is_synced=self._is_synced)
        # Behind a pooler we could not tell our own notifications from those of others.
        if news is None or not news.is_urgent or connection.is_pooled:
            written, is_notified = connection.commit(last)
        else:
            written, is_notified = self._commit_and_notify(connection, last, news)
        if written is not None and not written.rows:
            raise WrongAssumptionError()
        return None if is_notified else news

    def _commit_and_notify(
        self, connection: Connection, last: Call | None, news: NotifyPayload
    ) -> tuple[Result | None, bool]:
        self._listener.writer_backend = connection.backend
        earlier, is_notified = self._listener.take_unsent(), False
        try:
            if earlier is not None:
                news.add(earlier)
            written, is_notified = connection.commit(
                last, connection.call("ring", self._channel, texts([*news.texts()]))
            )
        finally:
            if earlier is not None and not is_notified:
                self._listener.send(earlier)
        return written, is_notified

    def _connected(self) -> Connection:
        self.check_usable()
        if self._writer is None or self._writer.is_lost:
            self._writer = self._failover.reconnect()
        return self._writer

    def _check_proven(self, connection: Connection, transaction: PostgresTransaction) -> None:
        believed = dict(transaction.unproven())
        if believed and dict(connection.rows("latest_events", (list(believed),))) != believed:
            raise OutdatedError()

    def _fail(self, group: Group, transaction: PostgresTransaction | None, error: Exception) -> OSProtocolError:
        failure = failure_of(error, self.address.shown)
        failure.__cause__ = error if failure is not error else failure.__cause__
        self.owned.clear()
        if self._writer is not None:
            with contextlib.suppress(psycopg.Error):
                self._writer.end("ROLLBACK")
        # The claims may stand: whoever claimed gives the runs back.
        group.doubtful = [] if transaction is None else [state for state, _ in transaction.claimed]
        for operation in group.operations:
            operation.error = failure
        return failure

    def _succeed(self, group: Group, transaction: PostgresTransaction, unsent: NotifyPayload | None) -> None:
        self.commits += 1
        group.changes = transaction.committed()
        group.claimed = transaction.claimed_runs()
        for key, (state, events) in group.changes.items():
            if state.owner is not None and state.owner == self.owner:
                self.owned[key] = state
            else:
                self.owned.pop(key, None)
            if events or key in group.external_changes:
                self._remember(state)
        if transaction.has_deleted:
            self._newest_seen = 0, 0
        if unsent is not None:
            self._listener.send(unsent)

    def _remember(self, state: RunState) -> None:
        """Everything up to this event of the run is told here."""
        self._seen_event_by_run.pop(state.key, None)
        self._seen_event_by_run[state.key] = state.event
        self._newest_seen = state.key, state.event
        if len(self._seen_event_by_run) > _REMEMBERED:
            del self._seen_event_by_run[next(iter(self._seen_event_by_run))]

    def _read_gaps(self, connection: Connection, transaction: PostgresTransaction) -> dict[int, Change]:
        """What others did to the runs of a transaction right before it, if nobody here has heard of that yet."""
        # A change without events, such as a repeated vote, may also have seen newer ones.
        firsts = {run.state.key: run.state.event - len(run.events) + 1 for run in transaction.altered}
        gaps = {
            key: self._seen_event_by_run[key]
            for key, first in firsts.items()
            if self._seen_event_by_run.get(key, first) < first - 1
        }
        missed = self.watched_among(set(gaps)) | (gaps.keys() & self.owned.keys()) if gaps else set[int]()
        rows = connection.rows("events_beyond", (list(missed), [gaps[key] for key in missed])) if missed else []
        return {
            key: Change(before, [event for event in events if event.number < firsts[key]])
            for key, events in _by_run(rows).items()
            if (before := transaction.before(key)) is not None
        }

    async def join_within(self, connection: Any, start: Start, quota: Quota) -> tuple[int, str] | None:
        """Row and id of the run that a start joins, as a connection of the caller sees the line."""
        return await find_joined(asking(connection, self.address.schema), start, quota, self.clock.now())

    async def start_within(self, connection: Any, start: Start) -> tuple[RunState, bool]:
        """Store a run in the transaction that a connection of the caller is in; False if its id was there."""
        ask = asking(connection, self.address.schema)
        while True:
            now = self.clock.now()
            decision = decide(None, start._replace(key=self._keys.next(now, 0)), now)
            key = await store_start(ask, decision, self._channel)
            if key is not None:
                return decision.state.but(key=key), key == decision.state.key

    async def add_starters_within(self, connection: Any, key: int, names: tuple[str, ...]) -> None:
        """Add starters to a run that only the transaction of that connection has so far."""
        await add_starters(asking(connection, self.address.schema), key, names)

    # ------------------------------------------------------------------ others

    def look(self, connection: Connection, news: NotifyPayload | None, is_polling: bool = False) -> None:
        """Find out what others did. Called by the neighbours' thread.

        Args:
            connection: of that thread.
            news: what they told; None to look for what nobody told.
            is_polling: no notification reaches this process.
        """
        settled = self._scanned_to if news is not None else self.watermark.look(connection)
        touched = self._missed(connection) if news is None else news.first_by_run
        if news is not None and news.has_deleted:
            self._newest_seen = 0, 0  # it may be gone
        wanted = self.watched_among(set(touched)) | (touched.keys() & self.owned.keys())
        states, events = self._read_on(
            connection, {key: self._seen_event_by_run.get(key, touched[key] - 1) for key in wanted}
        )
        ready, due = connection.rows("work_left")[0] if news is None else (news.ready, news.due_at)
        if ready and news is None and is_polling:
            ready = max(1, sum(first == 1 for first in touched.values()))  # nobody tells how many: count the new
        with self.lock:
            for key, state in states.items():
                self._take(state, events.get(key, []))
            self.ready += ready
            self.due_at = min((at for at in (self.due_at, due) if at is not None), default=None)
            self.deletions += (news is not None and news.has_deleted) or len(states) < len(wanted)
            self.has_external_commits = self.has_external_commits or news is None or news.has_workers
        self._scanned_to = max(settled, self._scanned_to)
        self.wake_readers()

    def _read_on(
        self, connection: Connection, known: dict[int, int]
    ) -> tuple[dict[int, RunState], dict[int, list[Event]]]:
        """Some runs as they are now, and their events after those that are known."""
        if not known:
            return {}, {}
        keys = numbers(list(known))
        runs, events = connection.execute_all(
            connection.call("states", keys), connection.call("events_beyond", keys, numbers(list(known.values())))
        )
        return with_requests(connection, runs.rows), _by_run(events.rows)

    def _missed(self, connection: Connection) -> dict[int, int]:
        """The runs that changed since the last look and were not told here, each with its first new event."""
        rows = connection.rows("runs_changed_after", (self._scanned_to,))
        return {run: first for run, first, last in rows if self._seen_event_by_run.get(run, 0) < last}

    def _take(self, state: RunState, events: list[Event]) -> None:
        """Somebody else changed a run, unless it is known already."""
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
        """Something can be read that could not be before."""
        self.news += 1
        self.change_queue.notify()

    def beat(self, connection: Connection) -> None:
        """Give a sign of life, see who else lives, and close idle connections. Called by the neighbours' thread."""
        revision = self.heartbeat.revision
        if not self.heartbeat.beat(connection, self.clock):
            self.has_external_commits = True
        if self.heartbeat.revision != revision and self.owner is not None:
            self.wake_readers()
        used = sorted((one for one in self._readings if one is not self.here), key=attrgetter("used_at"))
        for reading in used[:-1]:
            reading.release_if_idle()

    def poll(self) -> dict[int, Change] | None:
        """What other processes did; None while a commit is under way."""
        self.check_usable()
        if not self.lock.acquire(blocking=False):
            return None
        try:
            return self.change_queue.take()
        finally:
            self.lock.release()

    def is_behind(self) -> bool:
        """Whether something was told since we looked last."""
        return self.change_queue.has_news

    # ------------------------------------------------------------------ reading

    def open_reading(self, is_abandoned: Callable[[], bool]) -> PostgresReading:
        """One more connection for questions, for any thread; it is closed with the store."""
        self.check_usable()
        return self._new_reading(self._failover.reconnect)

    def _new_reading(self, connect: Callable[[], Connection]) -> PostgresReading:
        reading = PostgresReading(self.address.shown, connect, self.watermark, self.check_usable)
        self._readings.append(reading)
        return reading

    def shrink(self) -> bool:
        """Nothing to do: autovacuum makes the space of deleted rows reusable."""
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
    """A transaction that was sent and never answered, with what its operations had come to."""

    def __init__(self, transaction: PostgresTransaction, operations: list[Operation]) -> None:
        self.transaction = transaction
        self._outcomes: list[tuple[Operation, Any, BaseException | None]] = [
            (operation, operation.result, operation.error) for operation in operations
        ]

    def restored(self) -> PostgresTransaction:
        """It was committed: that is what came of the operations."""
        for operation, result, error in self._outcomes:
            operation.result, operation.error = result, error
        return self.transaction
