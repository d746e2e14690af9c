"""The store: groups of operations become one commit, and what a failed commit did is read back.

One writing connection, used by one thread at a time; one reading connection for questions from outside.
"""

from __future__ import annotations

import contextlib
import logging
import os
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
    BUSY_MS,
    IMPATIENT_MS,
    check_filesystem,
    check_one_file,
    check_platform,
    closed_on_error,
    failure_of,
    give_up,
    identity_of,
    migrate,
    open_connection,
    open_reader,
    prepare_folder,
    retry_while_busy,
    set_busy_timeout,
    set_durability,
    translated,
)
from osprotocol._sqlite.locks import FileLocks, hold_file
from osprotocol._sqlite.queries import DIALECT, QUERIES
from osprotocol._sqlite.reader import SqliteReader, load_run
from osprotocol._sqlite.space import free_some
from osprotocol._sqlite.transaction import Ids, SqliteTransaction
from osprotocol._sqlite.upgrade import upgrade, warn_of_restate_copy
from osprotocol._store.counters import StoreCounters
from osprotocol._store.fork_guard import ForkGuard
from osprotocol._store.interface import ChangeFilter, CommitBatch, merge_changes
from osprotocol._store.owned_runs import OwnedRuns
from osprotocol._store.pending_work import PendingWork
from osprotocol._store.rows import event_of_row
from osprotocol._store.transaction import Change, Operation, Transaction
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

_LOOK_UP_AFTER = 100_000
"""Instructions of SQLite's machine, a few milliseconds, after which it is asked whether the answer is still wanted."""
_CATCH_UP_AFTER_US = 50_000
"""What others can commit in this time is little enough to be read under the write lock."""
_CATCH_UP_ROUNDS = 3
"""Others commit while it reads, and may be quicker."""
_BEHIND_US, _FEW_EVENTS = 1_000_000, 100
"""A client is behind if it has left more than so many events unread for longer than this."""
_TOMBSTONE = 0
"""The run of the event that tells of deletions."""
_log = logging.getLogger("osprotocol")


class PendingStarts(Protocol):
    """Holds the starts in callers' transactions for a test client. `Store` describes the methods."""

    async def join_within(self, connection: object, start: Start, quota: Quota) -> tuple[int, str] | None: ...

    async def add_starters_within(self, connection: object, key: int, names: tuple[str, ...]) -> None: ...

    async def start_within(self, connection: object, start: Start) -> tuple[RunState, bool]: ...


class Store:
    """The database of one process.

    Args:
        path: the file; made when it is not there.
        durability: ``full`` (default), ``normal`` or, for tests, ``off``.
        vfs: name of an apsw VFS to put under it, for tests.
        hold: gives this process's locks on the file; a simulation has its own.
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
            logging.getLogger("osprotocol").warning("%s", warning)
        check_one_file(path)
        self.path = path
        self.clock = clock
        self.lock = threading.Lock()
        self.ids = Ids()
        self.owned = OwnedRuns()
        self.pending_work = PendingWork()
        self.worker_status_check = WorkerStatusCheck()
        self.counters = StoreCounters()
        self.change_filter = ChangeFilter()
        self.before_commit: Callable[[Transaction], None] = lambda transaction: None
        self._durability = durability
        self._vfs = vfs
        self._process = ForkGuard()
        self._writer: apsw.Connection | None = None
        self._data_version = -1
        self._looked_at = 0
        self._was_interested = False
        self._synchronous = durability
        self._closed = False
        self._opened = False
        self._has_turn = False
        self._is_lost = False
        self._undelivered: dict[int, Change] = {}
        self._errors = ErrorLog()
        self.readings: list[SqliteReader] = []
        connection = self._connect()
        with translated(path), closed_on_error(connection):
            self.locks = hold(path)
            self._folder_path = os.path.dirname(self.locks.path)
            try:
                companions = [Path(f"{self.locks.path}-{kind}") for kind in ("wal", "shm")]
                retry_while_busy(lambda: system.protect_like(path, companions))
                upgrade(connection, path, self.locks)
                warn_of_restate_copy(connection, path)
                self._files = self._find_files()
                self._folder = self._look_at_folder()
                self.loop_reader = SqliteReader(path, open_reader(path, vfs=vfs), self.locks, self.check_usable)
                with closed_on_error(self.loop_reader.reader):
                    self._writer = connection
                    self._notice(connection)
            except BaseException:
                with self.locks.released():
                    give_up(connection)
                raise

    # ------------------------------------------------------------------ opening

    def _connect(self) -> apsw.Connection:
        """Every connection for writing comes from here, so tests can change its settings."""
        return open_connection(self.path, self._durability, vfs=self._vfs)

    def _open(self) -> apsw.Connection:
        connection = self._connect()
        with translated(self.path), closed_on_error(connection):
            migrate(connection, self.path)
        self._synchronous = self._durability
        self._data_version = -1
        return connection

    @property
    def liveness(self) -> FileLocks:
        return self.locks

    def check_usable(self) -> None:
        """Refuse a closed store, and one that a fork inherited.

        Raises:
            EngineClosedError, ForkedProcessError: it is one of those.
        """
        self._process.check()
        if self._closed:
            raise EngineClosedError()

    def check_file(self, *, closely: bool = True) -> None:
        """Refuse files that were removed or replaced: what is written into them is lost with the process.

        Args:
            closely: also when nothing seems to have happened in their folder, whose time has the grain of its clock.

        Raises:
            StoreError: the database, its log or its shared memory was; the log tells it once.
        """
        folder = self._look_at_folder()
        if folder == self._folder and not closely and not self._is_lost:
            return
        self._folder = folder
        lost = [name for name, file in self._find_files().items() if file != self._files[name]]
        if lost:
            error = StoreError(lost[0], "was deleted or replaced while this process had it open; restart the process")
            if not self._is_lost:
                self._is_lost = True
                _log.error("%s", error)
            raise error
        self._is_lost = False

    def _find_files(self) -> dict[str, tuple[int, int] | None]:
        names = (str(self.path), f"{self.locks.path}-wal", f"{self.locks.path}-shm")
        return {name: identity_of(name) for name in names}

    def _look_at_folder(self) -> tuple[int, int, int] | None:
        try:
            found = os.stat(self._folder_path)
        except OSError:
            return None
        return found.st_dev, found.st_ino, found.st_mtime_ns

    def set_close_timeout(self, seconds: float) -> None:
        """Nothing to do: no wait for a file is long."""

    def close(self) -> None:
        """Close all connections; what was committed stays."""
        with self.lock:
            if self._closed or not self._process.is_here:
                return
            self._closed = True
            self._end_turn()
            last = self._writer or self.loop_reader.reader
            for connection in (self.loop_reader.reader, *(reader.reader for reader in self.readings)):
                if connection is not last:
                    give_up(connection)
            with self.locks.released():
                give_up(last)  # a log that could not be copied into the file is read again
            self._writer = None

    # ------------------------------------------------------------------ writing

    def commit(self, operations: list[Operation]) -> CommitBatch:
        """Run every operation in one transaction and commit; the caller holds `lock`.

        An operation that is refused has its `error`, the others go through. When the database fails, every operation
        has the error, unless the commit turns out to have happened. A group that meets damage in the file becomes
        several commits, so that the damage keeps nobody else from going on.
        """
        group = CommitBatch(operations)
        if isinstance(self._try(group), CorruptDatabaseError):
            group.split(self)
        return group

    @property
    def is_contended(self) -> bool:
        """Whether the last commit had to wait for that of another process."""
        return self.locks.is_contended

    def commit_alone(self, operation: Operation) -> None:
        """Commit one operation past the event loop, which gets the changes in order with its next poll or commit."""
        with self.lock:
            group = self.commit([operation])
            if self.change_filter.is_interested():
                merge_changes(self._undelivered, group.external_changes)
                merge_changes(self._undelivered, group.changes)

    def wait_until_sending(self, start_commit: Callable[[], None], timeout_s: float) -> None:
        """Start the commit without waiting: there is no server to send it to."""
        start_commit()

    def _try(self, group: CommitBatch) -> OSProtocolError | None:
        """One transaction with the whole group; gives what kept it from being committed."""
        operations = group.operations
        transaction: SqliteTransaction | None = None
        last_seen = self.ids.journal
        try:
            connection = self._connected()
            self._catch_up(connection)
            last_seen = self.ids.journal
            self._begin(connection, operations)
            group.external_changes = self._notice(connection)
            last_seen = self.ids.journal
            transaction = SqliteTransaction(connection, self.ids, self.owned, self.clock.now())
            for operation in operations:
                transaction.run(operation)
            transaction.run_grouped(operations)
            self.before_commit(transaction)
            if transaction.has_rows():
                transaction.write()
            connection.execute("COMMIT")
        except Exception as error:  # noqa: BLE001 - whatever fails fails this group, never the thread that commits
            failure = failure_of(error, self.path)
            if not self._read_back(transaction):
                self.owned.clear()
                self.ids.journal = min(self.ids.journal, last_seen)
                return group.fail(transaction, failure, error)
        finally:
            self._end_turn()
        assert transaction is not None
        self.locks.signal_commit()
        group.complete(transaction, self)
        return None

    async def join_within(self, connection: object, start: Start, quota: Quota) -> tuple[int, str] | None:
        """Return the run that a start in a caller's transaction joins. Only a test client has such starts."""
        return await self._require_pending_starts().join_within(connection, start, quota)

    async def add_starters_within(self, connection: object, key: int, names: tuple[str, ...]) -> None:
        """Add starters to a run that waits for a caller's commit."""
        await self._require_pending_starts().add_starters_within(connection, key, names)

    async def start_within(self, connection: object, start: Start) -> tuple[RunState, bool]:
        """Hold a start until the caller commits: nobody else's transaction can be in this file.

        Raises:
            InvalidOptionError: this is not the store of a test client.
        """
        return await self._require_pending_starts().start_within(connection, start)

    def _require_pending_starts(self) -> PendingStarts:
        if self.pending_starts is None:
            advice = "only works with runs in PostgreSQL, not in an SQLite file"
            raise InvalidOptionError("RunOptions.connection", advice)
        return self.pending_starts

    def begin_at_once(self, operations: list[Operation]) -> bool:
        """Begin the transaction of the commit that follows; False if another process writes, so that it would wait.

        The caller holds `lock`.
        """
        try:
            connection = self._connected()
            self._catch_up(connection)
            self._take_turn(IMPATIENT_MS)
            set_busy_timeout(connection, IMPATIENT_MS)
            try:
                self._begin(connection, operations)
            finally:
                set_busy_timeout(connection, BUSY_MS)
        except apsw.BusyError:
            self._end_turn()
            return False
        except (apsw.Error, OSProtocolError):
            pass  # the commit meets it too, and says so
        return True

    def _begin(self, connection: apsw.Connection, operations: list[Operation]) -> None:
        if not connection.in_transaction:
            self._take_turn(BUSY_MS)
            self._set_synchronous(connection, any(operation.force_sync for operation in operations))
            connection.execute("BEGIN IMMEDIATE")

    def _take_turn(self, patience_ms: int) -> None:
        if not self._has_turn:
            self._has_turn = self.locks.begin_writing(patience_ms / 1_000)
            if not self._has_turn:
                raise apsw.BusyError(f"another process has locked it for {patience_ms} ms")

    def _end_turn(self) -> None:
        if self._has_turn:
            self._has_turn = False
            self.locks.end_writing()

    def _connected(self) -> apsw.Connection:
        if self._writer is not None and self._writer.in_transaction:
            return self._writer  # it was looked at when the transaction began
        self.check_usable()
        self.check_file(closely=False)
        if self._writer is None:
            self._writer = self._open()
        return self._writer

    def _set_synchronous(self, connection: apsw.Connection, force_sync: bool) -> None:
        wanted = "full" if force_sync and self._durability == "normal" else self._durability
        if wanted != self._synchronous:
            set_durability(connection, wanted)
            self._synchronous = wanted

    def _read_back(self, transaction: SqliteTransaction | None) -> bool:
        """Whether the transaction is in the database although it raised. The connection is opened anew."""
        if self._writer is not None and self._is_lost and not self._writer.in_transaction:
            return False  # it may be the last that has the log open, and puts it into the file at its end
        if self._writer is not None:
            with contextlib.suppress(apsw.Error):  # the connection is given up in any case
                if self._writer.in_transaction:
                    self._writer.execute("ROLLBACK")
            give_up(self._writer)
            self._writer = None
        if transaction is None:
            return False
        try:
            self._writer = self._open()
            return transaction.is_in(self._writer)
        except (apsw.Error, OSProtocolError):
            return False

    def _notice(self, connection: apsw.Connection) -> dict[int, Change]:
        """The changes that the event loop has yet to see."""
        changes = self._read_external(connection)
        if self._undelivered:
            merge_changes(self._undelivered, changes)
            changes, self._undelivered = self._undelivered, {}
        return changes

    def _catch_up(self, connection: apsw.Connection) -> None:
        """Read the backlog of a rest before taking the write lock, so that no other writer waits for that."""
        for _ in range(_CATCH_UP_ROUNDS):
            if self._has_turn or abs(self.clock.now() - self._looked_at) <= _CATCH_UP_AFTER_US:
                return
            with self.locks.reading():
                merge_changes(self._undelivered, self._read_external(connection))

    def _read_external(self, connection: apsw.Connection) -> dict[int, Change]:
        """What other processes committed since we looked last; states that they changed are loaded again."""
        now, is_interested = self.clock.now(), self.change_filter.is_interested()
        version = connection.execute("PRAGMA data_version").get
        changes: dict[int, Change] = {}
        if version != self._data_version:
            # One snapshot: a commit between two of the reads would be delivered in part, or twice.
            with contextlib.nullcontext() if connection.in_transaction else connection:
                last_event, last_run, last_request, last_log = connection.execute(QUERIES["last_ids"]).get
                changes = self._changed_since(connection, self.ids.journal, last_event) if self._opened else {}
            # Only now: what could not be read is looked for again.
            self.ids.journal, self.ids.run = last_event, last_run
            self.ids.request, self.ids.log = last_request, last_log
            self._data_version = version
            self._opened = True
            self.worker_status_check.request()
        self._looked_at, self._was_interested = now, is_interested
        return changes

    def _is_keeping_up(self, connection: apsw.Connection, since: int, backlog: int) -> bool:
        """Return whether a client follows all commits: something here depends on them, and it is not behind."""
        if not self.change_filter.is_interested():
            return False
        if backlog <= _FEW_EVENTS:
            return True
        first_at: int = connection.execute(QUERIES["first_instant_since"], (since,)).get
        unread_us = self.clock.now() - max(first_at, self._looked_at)
        return self._was_interested and unread_us <= _BEHIND_US

    def _runs_since(self, connection: apsw.Connection, since: int, backlog: int) -> tuple[set[int], set[int]]:
        """Return the runs that were seen to have changed in the last events, and those of them that matter here.

        After a rest, a client reads only the runs that it watches, so the length of the rest does not matter. It
        leaves the callbacks that workflows declare to the workers, and to the clients that were keeping up.
        """

        def keys(query: str, *arguments: str) -> set[Any]:
            return {key for (key,) in connection.execute(QUERIES[query], (since, *arguments))}

        watched = self.change_filter.watched_runs()
        if watched is None or backlog <= len(watched.keys) + len(watched.ids):
            touched = keys("runs_since")
            wanted = self.change_filter.watched_among(touched, is_served=False)
        else:
            touched = keys("watched_runs_since", encode([_TOMBSTONE, *watched.keys]), encode(watched.ids))
            wanted = touched - {_TOMBSTONE}
        statuses = self.change_filter.statuses_with_callbacks()
        if statuses and (watched is None or self._is_keeping_up(connection, since, backlog)):
            wanted = wanted | keys("runs_with_status_since", encode([status.value for status in statuses]))
        return touched | wanted, wanted

    def _changed_since(self, connection: apsw.Connection, since: int, newest: int) -> dict[int, Change]:
        touched, wanted = self._runs_since(connection, since, backlog=newest - since)
        self.counters.count_external_commit()
        if _TOMBSTONE in touched:
            self.counters.count_deletion()
            # The events by which we would notice the end of a deleted run are gone too.
            touched |= {key for key in self.owned if not connection.execute(QUERIES["load_run"], (key,)).fetchall()}
        mine = wanted | self.owned.among(touched)
        if self.owned.worker_key is not None:  # a worker looks for all that is ready or due when it joins
            ready, run_due_at, limit_due_at = connection.execute(QUERIES["left_to_do"], (encode(list(touched)),)).get
            self.pending_work.add_ready(ready)  # without a prediction: a search costs no round trip here
            self.pending_work.add_timer(run_due_at)
            self.pending_work.add_timer(limit_due_at)
        changes = {}
        for key in sorted(mine):
            try:
                rows = connection.execute(QUERIES["events_of_run_since"], (key, since))
                happened = [event_of_row(tuple(columns)) for columns in rows]
                state = load_run(connection, key)
            except (CorruptDatabaseError, UnicodeDecodeError) as error:  # every commit begins with this look
                self._errors.report(f"cannot read the run in row {key}", error)
                happened, state = [], None
            if state is not None:
                changes[key] = Change(state, happened)
            self.owned.refresh(key, state)
        return changes

    def backup(self, target: Path, now: int) -> None:
        """Copy the database into a new file, as of one commit, while others work on it."""
        backup(self.path, target, now, self.locks.reading)

    def shrink(self) -> bool:
        """Give some free space back to the file system. Returns whether there is more."""
        with self.lock, translated(self.path):
            connection = self._connected()
            try:
                self._take_turn(BUSY_MS)
                return free_some(connection, self.path, self._has_workers)
            finally:
                self._end_turn()

    def _has_workers(self) -> bool:
        workers: list[Any] = self._connected().execute(QUERIES["living_workers"]).fetchall()
        return any(self.locks.is_alive(key) for key, *_ in workers)

    def follow(self, at_least_s: float = 0.0) -> None:
        """Do nothing: `poll` reads the file."""

    def watch(self, key: int) -> None:
        """Do nothing: changes reach the event loop in the order of their commits."""

    def poll(self) -> dict[int, Change] | None:
        """What other processes did, if the writer is free to look; None when it is not."""
        if not self.lock.acquire(blocking=False):
            return None
        try:
            with translated(self.path), self.locks.reading():
                return self._notice(self._connected())
        finally:
            self.lock.release()

    def is_behind(self) -> bool:
        # In this order: once a writer has let go, its commit is visible.
        if self.locks.is_anyone_writing() or not self.lock.acquire(blocking=False):
            return True
        try:
            version = self._connected().execute("PRAGMA data_version").get
            return bool(version != self._data_version or self._undelivered)
        except (apsw.Error, StoreError):
            return True
        finally:
            self.lock.release()

    # ------------------------------------------------------------------ reading

    def open_reader(self, is_abandoned: Callable[[], bool]) -> SqliteReader:
        """One more connection for questions, for any thread; it is closed with the store."""
        self.check_usable()
        reader = SqliteReader(self.path, open_reader(self.path, vfs=self._vfs), self.locks)
        reader.reader.set_progress_handler(is_abandoned, _LOOK_UP_AFTER)
        self.readings.append(reader)
        return reader
