"""The `Store` on a SQLite file: commits batches of operations, and follows the commits of other processes.

There is one write connection, one read connection for the event loop, and one for each concurrent read on a thread. A
commit takes three locks, in this order:

1. `lock`, which gives one thread the write connection. The `Writer` (`_store/writer.py`) takes it.
2. The *turn*, which excludes other stores and processes. It is the write lock of `FileLocks` (`locks.py`).
3. SQLite's own lock, with ``BEGIN IMMEDIATE``.

`_try_commit` is the main path. Each transaction first reads the *external* commits, those of other processes, so it
decides on exact state and never conflicts. ``PRAGMA data_version`` shows whether there are any, and the journal rows
above `ids.journal` show what they changed. A *journal id* numbers the events of all runs, in the order of their
commits. Between commits, the event loop calls `poll` for the same changes. `change_filter` says which runs matter to
this process: any run in a worker, and in a *client* (a process without a worker) mainly those that it watches.
"""

import contextlib
import logging
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Any, Protocol

import apsw

from osprotocol._foundation.clock import Clock
from osprotocol._foundation.platform import system
from osprotocol._lifecycle.commands import Start
from osprotocol._lifecycle.policy import Quota
from osprotocol._lifecycle.state import RunState
from osprotocol._sqlite.backup import backup
from osprotocol._sqlite.database import (
    BUSY_TIMEOUT_MS,
    LOOP_BUSY_TIMEOUT_MS,
    check_filesystem,
    check_platform,
    check_single_file,
    close_quietly,
    closed_on_error,
    commit_error,
    migrate,
    open_connection,
    open_reader,
    prepare_folder,
    retry_while_busy,
    set_busy_timeout,
    set_durability,
    translate_errors,
)
from osprotocol._sqlite.file_check import FileCheck
from osprotocol._sqlite.locks import FileLocks, hold_file
from osprotocol._sqlite.queries import DIALECT, QUERIES
from osprotocol._sqlite.reader import SqliteReader, load_run
from osprotocol._sqlite.space import release_free_pages
from osprotocol._sqlite.transaction import LastIds, SqliteTransaction
from osprotocol._sqlite.upgrade import upgrade, warn_of_restate_copy
from osprotocol._store.counters import StoreCounters
from osprotocol._store.fork_guard import ForkGuard
from osprotocol._store.interface import ChangeFilter, CommitBatch, merge_changes
from osprotocol._store.operations import Operation, run_grouped, run_operation
from osprotocol._store.owned_runs import OwnedRuns
from osprotocol._store.rows import event_of_row
from osprotocol._store.transaction import Change, Transaction
from osprotocol._store.work_hints import WorkHints
from osprotocol._store.worker_status import WorkerStatusCheck
from osprotocol._tracing.error_log import ErrorLog
from osprotocol._values.json import encode
from osprotocol.errors import (
    CorruptDatabaseError,
    EngineClosedError,
    InvalidOptionError,
    OSProtocolError,
    StoreError,
)

_PROGRESS_INTERVAL = 100_000
"""How many SQLite instructions, a few milliseconds' worth, a query runs between checks that it is still awaited."""
_CATCH_UP_AFTER_US = 50_000
"""If others' commits were last read longer ago than this, they are read before the turn is taken.

What others can commit in a shorter time is little enough to read during the turn.
"""
_MAX_CATCH_UP_ROUNDS = 3
"""The most reads before the turn is taken. Others keep committing meanwhile, and may be faster."""
_BEHIND_US, _FEW_EVENTS = 1_000_000, 100
"""A client is behind if it has left more than `_FEW_EVENTS` events unread for longer than `_BEHIND_US`."""
_UNKNOWN_VERSION = -1
"""A ``data_version`` that SQLite never reports, so that the next check reads the commits of other processes."""
_TOMBSTONE_KEY = 0
"""The run key of the journal event that records a deletion of runs. No real run has this key."""
_log = logging.getLogger("osprotocol")


class PendingStarts(Protocol):
    """Holds the starts that a test makes in a caller's transaction, until that transaction commits.

    SQLite cannot store a run in an application's transaction, so a test client emulates it. The `Store` protocol
    in `_store/interface.py` describes the methods.
    """

    async def join_within(self, connection: object, start: Start, quota: Quota) -> tuple[int, str] | None: ...

    async def add_starters_within(self, connection: object, key: int, names: tuple[str, ...]) -> None: ...

    async def start_within(self, connection: object, start: Start) -> tuple[RunState, bool]: ...


class SqliteStore:
    """One process's handle on a SQLite database. The protocol in `_store/interface.py` describes the public members.

    Args:
        path: the database file, which is created or upgraded if necessary.
        clock: the source of each transaction's time.
        durability: ``full`` (default), ``normal`` or, for tests, ``off``.
        vfs: the name of an apsw virtual file system, for tests.
        hold: returns this process's locks on the file; a simulation supplies its own.

    Attributes:
        pending_starts: set by a test client; None otherwise.
        ids: the highest row ids that this store has seen.
        owned: the cached states of the runs that this process's worker owns.
        work_hints: the ready runs and timers that external commits have shown, for the worker to take.
        readers: the readers from `open_reader`, which are closed with the store.
    """

    dialect = DIALECT
    is_local = True
    is_resting = False
    lag_s = 0.0
    pending_starts: PendingStarts | None = None

    def __init__(
        self,
        path: Path,
        clock: Clock,
        durability: str = "full",
        vfs: str | None = None,
        hold: Callable[[Path], FileLocks] = hold_file,
    ) -> None:
        check_platform()
        prepare_folder(path)
        if warning := check_filesystem(path):
            _log.warning("%s", warning)
        check_single_file(path)
        self.path = path
        self.clock = clock
        self.lock = threading.Lock()
        self.ids = LastIds()
        self.owned = OwnedRuns()
        self.work_hints = WorkHints()
        self.worker_status_check = WorkerStatusCheck()
        self.counters = StoreCounters()
        self.change_filter = ChangeFilter()
        self.before_commit: Callable[[Transaction], None] = lambda transaction: None
        self._durability = durability
        self._vfs = vfs
        self._fork_guard = ForkGuard()
        self._closed = False
        self._errors = ErrorLog()
        self.readers: list[SqliteReader] = []

        # The state of writing, which `lock` protects.
        self._write_connection: apsw.Connection | None = None  # None after a failure, until it is reopened
        self._synchronous = durability  # the durability that the write connection is currently set to
        self._has_turn = False

        # The state of following other processes, which `lock` protects too.
        self._data_version = _UNKNOWN_VERSION  # SQLite's ``data_version`` at the last read of their commits
        self._has_read_ids = False  # The commits before the first read of `ids` are not reported as changes.
        self._last_polled_at = 0  # when their commits were last checked for
        self._was_interested = False  # whether anything in this process depended on changes at that time
        self._undelivered: dict[int, Change] = {}  # read or committed, but not yet handed to the event loop

        connection = self._connect()
        with translate_errors(path), closed_on_error(connection):
            self.locks = hold(path)
            try:
                companions = [Path(f"{self.locks.path}-{kind}") for kind in ("wal", "shm")]
                # Protect SQLite's log and shared-memory file like the database itself.
                retry_while_busy(lambda: system.protect_like(path, companions))
                upgrade(connection, path, self.locks)
                warn_of_restate_copy(connection, path)
                self._files = FileCheck(path, self.locks.path)
                self.loop_reader = SqliteReader(path, open_reader(path, vfs=vfs), self.locks, self.check_usable)
                self.loop_reader.clock = clock
                with closed_on_error(self.loop_reader.connection):
                    self._write_connection = connection
                    self._collect_changes(connection)
            except BaseException:
                with self.locks.released():
                    close_quietly(connection)
                raise

    # ------------------------------------------------------------------ opening

    def _connect(self) -> apsw.Connection:
        """Open a write connection. All of them come from here, so that tests can change their settings."""
        return open_connection(self.path, self._durability, vfs=self._vfs)

    def _reconnect(self) -> apsw.Connection:
        """Open a new write connection after a failure, and reset what was cached about the old one."""
        connection = self._connect()
        with translate_errors(self.path), closed_on_error(connection):
            migrate(connection, self.path)
        self._synchronous = self._durability
        self._data_version = _UNKNOWN_VERSION
        return connection

    @property
    def liveness(self) -> FileLocks:
        return self.locks

    def check_usable(self) -> None:
        """Check that the store can be used in this process.

        Raises:
            EngineClosedError: the store is closed.
            ForkedProcessError: the store was inherited through a fork.
        """
        self._fork_guard.check()
        if self._closed:
            raise EngineClosedError()

    def check_file(self, *, closely: bool = True) -> None:
        """Check that the database's files were not deleted or replaced. See `FileCheck.check`."""
        self._files.check(closely=closely)

    def set_close_timeout(self, seconds: float) -> None:
        """Do nothing, because every wait for the file is already short."""

    def close(self) -> None:
        """Close all connections. Do nothing in a forked child, where they belong to the parent."""
        with self.lock:
            if self._closed or not self._fork_guard.is_same_process:
                return
            self._closed = True
            self._end_turn()
            # SQLite checkpoints and deletes the log when the last connection closes, which our locks would prevent.
            last = self._write_connection or self.loop_reader.connection
            for connection in (self.loop_reader.connection, *(reader.connection for reader in self.readers)):
                if connection is not last:
                    close_quietly(connection)
            with self.locks.released():
                close_quietly(last)  # if the checkpoint fails, the log stays and the next open recovers it
            self._write_connection = None

    # ------------------------------------------------------------------ writing

    def commit(self, operations: list[Operation]) -> CommitBatch:
        """Run all operations in one transaction, and commit it. The caller holds `lock`.

        A rejected operation gets its `error`, and the others are committed. If the database fails, every operation gets
        the error, unless the commit turns out to have succeeded. A batch that meets damage in the file is split into
        several commits, so that the damage fails only the operations that touch it.
        """
        batch = CommitBatch(operations)
        if isinstance(self._try_commit(batch), CorruptDatabaseError):
            batch.split(self)
        return batch

    @property
    def is_contended(self) -> bool:
        """Whether the last commit had to wait for that of another process."""
        return self.locks.is_contended

    def commit_alone(self, operation: Operation) -> None:
        """Commit one operation on the calling thread, bypassing the event loop.

        The loop receives the changes, in order, with its next poll or commit.
        """
        with self.lock:
            batch = self.commit([operation])
            if self.change_filter.is_interested():
                merge_changes(self._undelivered, batch.external_changes)
                merge_changes(self._undelivered, batch.changes)

    def wait_until_sending(self, start_commit: Callable[[], None], timeout_s: float) -> None:
        """Start the commit without waiting: there is no server to send it to."""
        start_commit()

    def _try_commit(self, batch: CommitBatch) -> OSProtocolError | None:
        """Run the batch in one transaction, and record the outcome in `batch`. Return the error, or None on success."""
        operations = batch.operations
        transaction: SqliteTransaction | None = None
        # The journal id up to which changes have been collected. `_catch_up` and `_collect_changes` both advance
        # `ids.journal`, so it is noted again after each, for the handler below.
        last_delivered_id = self.ids.journal
        try:
            connection = self._checked_connection()
            self._catch_up(connection)
            last_delivered_id = self.ids.journal
            self._begin(connection, operations)
            batch.external_changes = self._collect_changes(connection)
            last_delivered_id = self.ids.journal
            transaction = SqliteTransaction(connection, self.ids, self.owned, self.clock.now())
            for operation in operations:
                run_operation(transaction, operation)
            # Do the work that operations have deferred, to share it with others of the batch.
            run_grouped(transaction, operations)
            self.before_commit(transaction)
            if transaction.has_rows():
                transaction.write()
            connection.execute("COMMIT")
        except Exception as error:  # noqa: BLE001 - any error must fail only this batch, not the committing thread
            # A commit that raises may still have reached the disk. If reading it back shows that, continue as after a
            # success.
            failure = commit_error(error, self.path)
            if not self._read_back(transaction):
                # The stored states are uncertain, so drop the cached ones. Also move the journal id back, so that
                # whatever did reach the file is read as another process's commit.
                self.owned.clear()
                self.ids.journal = min(self.ids.journal, last_delivered_id)
                return batch.fail(transaction, failure, error)
        finally:
            self._end_turn()
        assert transaction is not None
        self.locks.signal_commit()
        batch.complete(transaction, self)
        return None

    def begin_at_once(self, operations: list[Operation]) -> bool:
        """Begin the transaction of the next `commit`, waiting only briefly. The caller holds `lock`.

        False means that another process is writing, so that the caller should commit on a thread instead of blocking
        the event loop. After True, the caller must call `commit`, which ends the turn and the transaction that this
        leaves open.
        """
        try:
            connection = self._checked_connection()
            self._catch_up(connection)
            self._take_turn(LOOP_BUSY_TIMEOUT_MS)
            set_busy_timeout(connection, LOOP_BUSY_TIMEOUT_MS)
            try:
                self._begin(connection, operations)
            finally:
                set_busy_timeout(connection, BUSY_TIMEOUT_MS)
        except apsw.BusyError:
            self._end_turn()
            return False
        except apsw.Error, OSProtocolError:
            pass  # `commit` will meet the same error, and report it
        return True

    def _begin(self, connection: apsw.Connection, operations: list[Operation]) -> None:
        """Take the turn and begin a transaction, unless `begin_at_once` has already done so."""
        if not connection.in_transaction:
            self._take_turn(BUSY_TIMEOUT_MS)
            self._set_synchronous(connection, force_sync=any(operation.force_sync for operation in operations))
            connection.execute("BEGIN IMMEDIATE")

    def _take_turn(self, timeout_ms: int) -> None:
        """Take the turn unless this store already has it. Raise `apsw.BusyError` after the timeout."""
        if not self._has_turn:
            self._has_turn = self.locks.begin_writing(timeout_ms / 1_000)
            if not self._has_turn:
                raise apsw.BusyError(f"another process has locked it for {timeout_ms} ms")

    def _end_turn(self) -> None:
        if self._has_turn:
            self._has_turn = False
            self.locks.end_writing()

    def _checked_connection(self) -> apsw.Connection:
        """Return the write connection, after checking the store and its files. Reopen it if a failure has closed it."""
        if self._write_connection is not None and self._write_connection.in_transaction:
            return self._write_connection  # the checks were made when the transaction began
        self.check_usable()
        self._files.check(closely=False)
        if self._write_connection is None:
            self._write_connection = self._reconnect()
        return self._write_connection

    def _set_synchronous(self, connection: apsw.Connection, *, force_sync: bool) -> None:
        """Set the durability of the next transaction. `force_sync` turns ``normal`` into ``full``."""
        wanted = "full" if force_sync and self._durability == "normal" else self._durability
        if wanted != self._synchronous:
            set_durability(connection, wanted)
            self._synchronous = wanted

    def _read_back(self, transaction: SqliteTransaction | None) -> bool:
        """Discard the write connection after an error, and return whether the transaction was committed all the same.

        The check uses a new connection. If it cannot be made, or `transaction` is None because the error came earlier,
        the result is False.
        """
        # Keep the connection if a file was deleted or replaced. It may be the last one that has the log open, and it
        # copies the log into the database when it is closed.
        connection = self._write_connection
        if connection is not None:
            if self._files.has_lost_file and not connection.in_transaction:
                return False
            with contextlib.suppress(apsw.Error):  # the connection is closed in any case
                if connection.in_transaction:
                    connection.execute("ROLLBACK")
            close_quietly(connection)
            self._write_connection = None
        if transaction is None:
            return False
        try:
            self._write_connection = self._reconnect()
            return transaction.is_stored_in(self._write_connection)
        except apsw.Error, OSProtocolError:
            return False

    # ------------------------------------------------ following other processes

    def _collect_changes(self, connection: apsw.Connection) -> dict[int, Change]:
        """Read new external commits, and take all changes that the event loop has not yet received, by run key.

        This empties `_undelivered`, so the caller must deliver the result.
        """
        changes = self._read_external(connection)
        if self._undelivered:
            merge_changes(self._undelivered, changes)
            changes, self._undelivered = self._undelivered, {}
        return changes

    def _catch_up(self, connection: apsw.Connection) -> None:
        """After an idle period, read external commits before taking the turn, so that no writer waits for that."""
        for _ in range(_MAX_CATCH_UP_ROUNDS):
            if self._has_turn or abs(self.clock.now() - self._last_polled_at) <= _CATCH_UP_AFTER_US:
                return
            with self.locks.reading():
                merge_changes(self._undelivered, self._read_external(connection))

    def _read_external(self, connection: apsw.Connection) -> dict[int, Change]:
        """Return the relevant changes that other processes have committed since the last call, by run key.

        This also advances `ids`, and refreshes the cached states of the runs that this worker owns.
        """
        now, is_interested = self.clock.now(), self.change_filter.is_interested()
        version = connection.execute("PRAGMA data_version").get
        changes: dict[int, Change] = {}
        if version != self._data_version:
            # Read in one snapshot: a commit between two of the reads would be delivered in part, or twice.
            # An apsw connection, used as a context manager, opens a transaction.
            with contextlib.nullcontext() if connection.in_transaction else connection:
                last_event, last_run, last_request, last_log = connection.execute(QUERIES["last_ids"]).get
                changes = self._changed_since(connection, self.ids.journal, last_event) if self._has_read_ids else {}
            # Advance only after the reads have succeeded, so that the next call repeats a failed one.
            self.ids.journal, self.ids.run = last_event, last_run
            self.ids.request, self.ids.log = last_request, last_log
            self._data_version = version
            self._has_read_ids = True
            self.worker_status_check.request()
        self._last_polled_at, self._was_interested = now, is_interested
        return changes

    def _is_keeping_up(self, connection: apsw.Connection, since: int, backlog: int) -> bool:
        """Return whether this client follows all commits: something here depends on them, and it is not behind.

        `since` is the last journal id that was read, and `backlog` the number of events after it.
        """
        if not self.change_filter.is_interested():
            return False
        if backlog <= _FEW_EVENTS:
            return True
        oldest_unread_at: int = connection.execute(QUERIES["first_instant_since"], (since,)).get
        # The backlog counts as unread since its oldest event or since the last poll, whichever is later.
        unread_us = self.clock.now() - max(oldest_unread_at, self._last_polled_at)
        return self._was_interested and unread_us <= _BEHIND_US

    def _changed_keys_since(self, connection: apsw.Connection, since: int, backlog: int) -> tuple[set[int], set[int]]:
        """Return two sets of run keys: those found changed after journal id `since`, and the subset that matters here.

        The first set includes `_TOMBSTONE_KEY` if runs were deleted. `backlog` is the number of new events. If that
        exceeds the number of runs that a client watches, the client queries only those runs, so the cost does not grow
        with the time that it was idle.
        """

        def keys(query: str, *arguments: str) -> set[Any]:
            return {key for (key,) in connection.execute(QUERIES[query], (since, *arguments))}

        # This is None in a worker, to which any run may matter.
        watched = self.change_filter.watched_runs()
        if watched is None or backlog <= len(watched.keys) + len(watched.ids):
            changed = keys("runs_since")
            # `is_served=False` leaves out the runs that matter only for their workflow's callbacks, which are added
            # below.
            relevant = self.change_filter.filter_watched(changed, is_served=False)
        else:
            changed = keys("watched_runs_since", encode([_TOMBSTONE_KEY, *watched.keys]), encode(watched.ids))
            relevant = changed - {_TOMBSTONE_KEY}
        # Add the runs that have reached a status for which a workflow declares a callback. A client that is behind
        # leaves those to the workers, and to the clients that are keeping up.
        statuses = self.change_filter.statuses_with_callbacks()
        if statuses and (watched is None or self._is_keeping_up(connection, since, backlog)):
            relevant = relevant | keys("runs_with_status_since", encode([status.value for status in statuses]))
        return changed | relevant, relevant

    def _changed_since(self, connection: apsw.Connection, since: int, newest: int) -> dict[int, Change]:
        """Return the new state and events of each relevant run that has changed after journal id `since`.

        `newest` is the highest journal id. This also updates `counters`, `work_hints` and `owned`.
        """
        changed, relevant = self._changed_keys_since(connection, since, backlog=newest - since)
        self.counters.count_external_commit()
        if _TOMBSTONE_KEY in changed:
            self.counters.count_deletion()
            # The events that would show the end of a deleted run are gone too, so check that each owned run exists.
            changed |= {key for key in self.owned if not connection.execute(QUERIES["load_run"], (key,)).fetchall()}
        keys_to_load = relevant | self.owned.filter_cached(changed)
        if self.owned.worker_key is not None:  # until it joins, a worker needs no hints: it searches then
            ready_count, run_due_at, limit_due_at = connection.execute(
                QUERIES["left_to_do"], (encode(list(changed)),)
            ).get
            self.work_hints.add_ready(ready_count)  # no predicted state: a search is cheap here
            self.work_hints.add_timer(run_due_at)
            self.work_hints.add_timer(limit_due_at)
        changes = {}
        for key in sorted(keys_to_load):
            try:
                rows = connection.execute(QUERIES["events_of_run_since"], (key, since))
                events = [event_of_row(tuple(columns)) for columns in rows]
                state = load_run(connection, key)
            except (CorruptDatabaseError, UnicodeDecodeError) as error:  # raising would fail every commit
                self._errors.report(f"cannot read the run in row {key}", error)
                events, state = [], None
            if state is not None:
                changes[key] = Change(state, events)
            self.owned.refresh(key, state)
        return changes

    def follow(self, at_least_s: float = 0.0) -> None:
        """Do nothing: `poll` reads the file."""

    def watch(self, key: int) -> None:
        """Do nothing: changes reach the event loop in the order of their commits."""

    def poll(self) -> dict[int, Change] | None:
        """Return the changes that the event loop has not yet received; None if the write connection is in use."""
        if not self.lock.acquire(blocking=False):
            return None
        try:
            with translate_errors(self.path), self.locks.reading():
                return self._collect_changes(self._checked_connection())
        finally:
            self.lock.release()

    def is_behind(self) -> bool:
        """Return whether there may be commits that `poll` has not returned. If that cannot be checked, return True."""
        # Check for writers before reading the version: once a writer has released its lock, its commit is visible.
        if self.locks.is_anyone_writing() or not self.lock.acquire(blocking=False):
            return True
        try:
            version = self._checked_connection().execute("PRAGMA data_version").get
            return bool(version != self._data_version or self._undelivered)
        except apsw.Error, StoreError:
            return True
        finally:
            self.lock.release()

    # -------------------------------------------------- readers and maintenance

    def open_reader(self, is_abandoned: Callable[[], bool]) -> SqliteReader:
        """Open another reader, for any thread. It is closed with the store.

        A running query is aborted once `is_abandoned` returns True.
        """
        self.check_usable()
        reader = SqliteReader(self.path, open_reader(self.path, vfs=self._vfs), self.locks)
        reader.clock = self.clock
        reader.connection.set_progress_handler(is_abandoned, _PROGRESS_INTERVAL)
        self.readers.append(reader)
        return reader

    def backup(self, target: Path, now: int) -> None:
        """Copy the database into a new file, as of one commit, while other processes continue to use it."""
        backup(self.path, target, now, self.locks.reading)

    def shrink(self) -> bool:
        """Release some free pages to the file system. Return whether more are left."""
        with self.lock, translate_errors(self.path):
            connection = self._checked_connection()
            try:
                self._take_turn(BUSY_TIMEOUT_MS)
                return release_free_pages(connection, self.path, self._has_workers)
            finally:
                self._end_turn()

    def _has_workers(self) -> bool:
        """Return whether any worker of this database is alive, in this process or another."""
        workers: list[Any] = self._checked_connection().execute(QUERIES["living_workers"]).fetchall()
        return any(self.locks.is_alive(key) for key, *_ in workers)

    # ------------------------------------------ starts in a caller's transaction

    async def join_within(self, connection: object, start: Start, quota: Quota) -> tuple[int, str] | None:
        """Return the key and id of the run that a start joins; None if it joins none. Only a test client has these."""
        return await self._require_pending_starts().join_within(connection, start, quota)

    async def add_starters_within(self, connection: object, key: int, names: tuple[str, ...]) -> None:
        """Add starters to a run that waits for a caller's commit."""
        await self._require_pending_starts().add_starters_within(connection, key, names)

    async def start_within(self, connection: object, start: Start) -> tuple[RunState, bool]:
        """Hold a start until the caller commits, because the caller's transaction cannot write to this file.

        Raises:
            InvalidOptionError: this is not the store of a test client.
        """
        return await self._require_pending_starts().start_within(connection, start)

    def _require_pending_starts(self) -> PendingStarts:
        if self.pending_starts is None:
            advice = "only works with runs in PostgreSQL, not in an SQLite file"
            raise InvalidOptionError("RunOptions.connection", advice)
        return self.pending_starts
