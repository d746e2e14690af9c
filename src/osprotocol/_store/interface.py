"""`Store`: the interface that SQLite and PostgreSQL implement for the engine, and the types that it uses.

The implementations are in `_sqlite/store.py` and `_postgres/store.py`. `Writer` (`writer.py`) calls the methods for
writing, `ReaderPool` (`reader_pool.py`) those for reading, and `change_feed.py` those that follow other processes.

An *operation* is a unit of work for a transaction, and a *batch* is a list of operations that share one commit. An
*external* change is one that another process has committed. A *handle* is the `Execution` through which user code
follows a run.
"""

import threading
from collections.abc import Callable, Collection, Iterable
from pathlib import Path
from typing import Any, NamedTuple, Protocol

from osprotocol._lifecycle.commands import Start
from osprotocol._lifecycle.policy import Quota
from osprotocol._lifecycle.state import Event, RunState
from osprotocol._store.counters import StoreCounters
from osprotocol._store.operations import Operation
from osprotocol._store.owned_runs import OwnedRuns
from osprotocol._store.queries import Dialect
from osprotocol._store.reader import Reader as Reader
from osprotocol._store.transaction import Change, Transaction
from osprotocol._store.work_hints import WorkHints
from osprotocol._store.worker_status import WorkerStatusCheck
from osprotocol.errors import OSProtocolError
from osprotocol.protocol.run import RunStatus


class CommitBatch:
    """The outcome of committing a batch of operations.

    Attributes:
        operations: the operations, each with its `result` or `error`.
        changes: what the commit changed, by run key.
        claimed: the runs that this process's worker claimed, each with the events that the claim read.
        claims_in_doubt: the runs that a failed commit tried to claim. The claims may be stored all the same, so the
            worker must release them.
        external_changes: earlier changes by other processes that the store noticed while it committed. They must be
            delivered before `changes`.
    """

    __slots__ = ("changes", "claimed", "claims_in_doubt", "external_changes", "operations")

    def __init__(self, operations: list[Operation]) -> None:
        self.operations = operations
        self.changes: dict[int, Change] = {}
        self.claimed: list[tuple[RunState, list[Event]]] = []
        self.claims_in_doubt: list[RunState] = []
        self.external_changes: dict[int, Change] = {}

    def complete(self, transaction: Transaction, store: Store) -> None:
        """Take the changes of a committed transaction, and update the store's counters, cache and timer hint."""
        store.counters.count_commit()
        # `committed` returns each run's change, and must be called only once. `claimed_runs` is `Transaction.claimed`,
        # updated with what later operations of the batch did to those runs.
        self.changes = transaction.committed()
        self.claimed = transaction.claimed_runs()
        store.owned.apply_commit(self.changes)
        if transaction.step_limit_due_at is not None:
            store.work_hints.add_timer(transaction.step_limit_due_at)

    def fail(self, transaction: Transaction | None, failure: OSProtocolError, cause: Exception) -> OSProtocolError:
        """Set `failure` as the error of every operation, and return it. The transaction's claims are now in doubt.

        Args:
            transaction: None if the commit failed before a transaction began.
            failure: the error for the callers.
            cause: the exception that was caught, which may be `failure` itself.
        """
        failure.__cause__ = cause if failure is not cause else failure.__cause__  # An error must not cause itself.
        self.claims_in_doubt = [] if transaction is None else [state for state, _ in transaction.claimed]
        for operation in self.operations:
            operation.error = failure
        return failure

    def split(self, store: Store) -> None:
        """Commit each half of a failed batch on its own, so that one bad operation does not fail the others.

        `Store.commit` calls this if one operation may be at fault: for a damaged SQLite file, or an error of PostgreSQL
        that is not operational. So a half that fails is split again, down to one operation. Running an operation again
        clears the error that `fail` has set.
        """
        if len(self.operations) > 1:
            middle = len(self.operations) // 2
            self.merge(store.commit(self.operations[:middle]))
            self.merge(store.commit(self.operations[middle:]))

    def merge(self, later: CommitBatch) -> None:
        """Merge in the batch that was committed right after this one, so that both are reported together.

        The changes stay in the order of their commits. `operations` needs no merging: each operation holds its own
        outcome.
        """
        # The later batch's external changes come after this batch's own, so they cannot join `external_changes`.
        for changes in (later.external_changes, later.changes):
            # If a run that this batch claimed has changed since, the worker must begin from its newest state, with all
            # its events.
            for index, (state, events) in enumerate(self.claimed):
                change = changes.get(state.key)
                if change is not None:
                    self.claimed[index] = change.state, [*events, *change.events]
            merge_changes(self.changes, changes)
        # If the later batch could claim a run, the earlier claim on that run did not commit.
        claimed_keys = {state.key for state, _ in later.claimed}
        still_in_doubt = [state for state in self.claims_in_doubt if state.key not in claimed_keys]
        self.claims_in_doubt = still_in_doubt + later.claims_in_doubt
        self.claimed += later.claimed


def merge_changes(earlier: dict[int, Change], later: dict[int, Change]) -> None:
    """Add `later` changes to `earlier`, in place. A run in both gets the later state and the events of both."""
    for key, change in later.items():
        before = earlier.get(key)
        earlier[key] = change if before is None else Change(change.state, [*before.events, *change.events])


class Liveness(Protocol):
    """Tracks which workers are alive, without comparing their clocks. A worker is identified by its row's key.

    SQLite uses file locks, which show a death at once. PostgreSQL uses heartbeats, which show it after a delay.
    """

    @property
    def ends_with_process(self) -> bool:
        """Whether other processes see at once, without a notification, that a worker's process has ended."""

    @property
    def is_late(self) -> bool:
        """Whether this process has missed its heartbeats, so that other processes may consider it dead."""

    @property
    def revision(self) -> int | None:
        """A number that changes when workers join, change or die; None if only their rows can reveal that."""

    def register(self, worker: int) -> None:
        """Mark a worker as alive until this process ends or unregisters it."""

    def unregister(self, worker: int, *, at_exit: bool = False) -> None:
        """Stop marking a worker as alive.

        `at_exit` says that this process is about to end. The others then allow time for that before they take its runs.
        """

    def is_alive(self, worker: int) -> bool:
        """Return whether the worker's process counts as alive. A recent death may not have been noticed yet."""

    def is_surely_alive(self, worker: int) -> bool:
        """Return whether there is recent proof that the worker's process is alive."""


class WatchedRuns(NamedTuple):
    """The runs whose changes a client must not miss. The client knows some by their keys, and others by their ids."""

    keys: list[int]
    ids: list[str]


class ChangeFilter:
    """Says which commits of other processes matter to this process, so that the store can skip the rest.

    This base class lets everything through, and the engine's `ChangeRouter` overrides it. Any thread may call it.
    """

    def is_interested(self) -> bool:
        """Return whether anything on the event loop receives changes: a worker, a subscriber or any handle."""
        return True

    def is_waiting(self) -> bool:
        """Return the same as `is_interested`, except that the handles of runs that have ended do not count."""
        return True

    def may_lag(self) -> bool:
        """Return whether the store may read the next commits a moment later, because nothing urgent depends on them."""
        return False

    def workflows(self, *, with_callbacks: bool = False) -> Iterable[str] | None:
        """Return the names of the workflows and queues whose runs this process may execute; None for all.

        `with_callbacks` leaves out the workflows that have no callbacks.
        """
        return None

    def filter_watched(self, runs: set[int], is_served: bool = True) -> set[int]:
        """Return the subset of the run keys `runs` whose changes matter to this process.

        A key does not show its run's workflow. So if this process calls callbacks that workflows declare, all keys are
        returned. Set `is_served` to False to leave those callbacks out of account.
        """
        return runs

    def watched_runs(self) -> WatchedRuns | None:
        """Return the runs that have a handle in this process, or were started in it with callbacks.

        None means that any run may matter, as in a worker.
        """
        return None

    def statuses_with_callbacks(self) -> Collection[RunStatus]:
        """Return the statuses for which a workflow of this process declares a callback."""
        return ()


class Store(Protocol):
    """One process's access to the database: everything that the engine needs of SQLite or PostgreSQL.

    A store commits batches of operations, opens readers, and follows the commits of other processes. What it has
    learned from commits is in four parts: `owned`, `work_hints`, `worker_status_check` and `counters`. Anyone may
    read a part's attributes, and only the part assigns them. Each part's class says who calls it, and what resets it.

    Attributes:
        change_filter: says which changes by other processes matter to this one. The engine's constructor sets it.
        before_commit: called after the operations of each transaction, and may add writes. If the store runs a batch
            again, as after a conflict with another process, it calls this again. The engine sets it as it starts up.
    """

    change_filter: ChangeFilter
    before_commit: Callable[[Transaction], None]

    # -------------------------------------------------------------------- parts

    @property
    def owned(self) -> OwnedRuns:
        """The key of this process's worker, and the cached states of the runs that the worker owns."""

    @property
    def work_hints(self) -> WorkHints:
        """The ready runs and timers that the store has noticed, and that the worker has yet to take."""

    @property
    def worker_status_check(self) -> WorkerStatusCheck:
        """The flag that says whether the worker must read its own status and the pauses again."""

    @property
    def counters(self) -> StoreCounters:
        """The counts of commits, deletions and failovers."""

    @property
    def liveness(self) -> Liveness:
        """The tracker of which workers are alive."""

    # ------------------------------------------------------------- the database

    @property
    def dialect(self) -> Dialect:
        """The database's SQL dialect."""

    @property
    def path(self) -> Path | None:
        """The database file; None for a server."""

    def check_usable(self) -> None:
        """Raise if the store is closed, or was inherited through a fork."""

    def check_file(self, *, closely: bool = True) -> None:
        """Raise `StoreError` if the database's files were deleted or replaced. Do nothing for a server.

        With `closely` set to False, the check is skipped if the folder's modification time is unchanged. That is
        cheaper, but can miss a change.
        """

    def backup(self, target: Path, now: int) -> None:
        """Copy the whole database into a new file, as of one commit."""

    def shrink(self) -> bool:
        """Release some of the space of deleted rows to the file system, and return whether there is more to release."""

    def set_close_timeout(self, seconds: float) -> None:
        """Wait at most this long for an unresponsive database from now on, because the client is closing."""

    def close(self) -> None:
        """Close all connections. Committed data stays."""

    # ------------------------------------------------------------------ reading

    @property
    def loop_reader(self) -> Reader:
        """The reader for queries that run directly on the event loop, and block it."""

    @property
    def is_local(self) -> bool:
        """Whether a query on `loop_reader` takes only microseconds. If not, use that reader only for rare queries."""

    def open_reader(self, is_abandoned: Callable[[], bool]) -> Reader:
        """Open another reader, for any thread. It aborts a query once `is_abandoned` returns True."""

    # ------------------------------------------------------------------ writing

    @property
    def lock(self) -> threading.Lock:
        """The lock that is held during a commit, and while the store applies the changes of other processes."""

    @property
    def is_contended(self) -> bool:
        """Whether processes commit one at a time, and the last commit had to wait for its turn."""

    def begin_at_once(self, operations: list[Operation]) -> bool:
        """Try to begin the transaction of the next `commit` without waiting, and return whether that worked.

        False means that the commit would wait for another process or a server, and so must not run on the event loop.
        The caller holds `lock`.
        """

    def commit(self, operations: list[Operation]) -> CommitBatch:
        """Run the operations in one transaction, commit it, and return the outcome. The caller holds `lock`.

        Errors are not raised. A rejected operation gets its `error`. If the commit fails, every operation does, unless
        the store can narrow the failure down with `CommitBatch.split`, which makes several transactions.
        """

    def commit_alone(self, operation: Operation) -> None:
        """Commit one operation on the calling thread, bypassing the `Writer`. The caller must not hold `lock`.

        The blocking client uses this to start a run without a detour through the event loop.
        """

    def wait_until_sending(self, start_commit: Callable[[], None], timeout_s: float) -> None:
        """Call `start_commit`, and block until that commit is decided and about to be sent to the server.

        This is only for speed. While the event loop blocks, the writer thread need not compete with it for the GIL. The
        server then writes the commit while the loop executes runs.

        Args:
            start_commit: starts a commit on another thread.
            timeout_s: the longest wait. A store without a server does not wait at all.
        """

    # ---------------------------------------- writing in the caller's transaction

    async def join_within(self, connection: Any, start: Start, quota: Quota) -> tuple[int, str] | None:
        """Return the key and id of the existing run that a start would join; None if a new run must be started.

        To *join* is to get an existing run instead of a new one, because the limit `quota` is reached. The runs under
        that limit are read through `connection`, which belongs to the application and has its open transaction.
        """

    async def start_within(self, connection: Any, start: Start) -> tuple[RunState, bool]:
        """Store a new run in the open transaction of the application's `connection`.

        Returns:
            The run's state, and whether the run is new. It is not new if a run with its id already existed.
        """

    async def add_starters_within(self, connection: Any, key: int, names: tuple[str, ...]) -> None:
        """Add `names` to the people who started a run that so far exists only in the caller's transaction."""

    # ------------------------------------------------- following other processes

    @property
    def lag_s(self) -> float:
        """How long it takes to notice other processes' commits if the store has to poll for them; otherwise zero."""

    @property
    def is_resting(self) -> bool:
        """Whether the store has stopped listening for the commits of other processes, until `follow` is called."""

    def follow(self, at_least_s: float = 0.0) -> None:
        """Listen for other processes' commits for `at_least_s`, and then while `ChangeFilter.is_waiting`.

        Call this when something begins to wait for changes, if the store `is_resting`.
        """

    def watch(self, key: int) -> None:
        """Deliver any changes of a run that were skipped before the `change_filter` began to watch that run.

        `ChangeRouter.watch` calls this after it has added the run's listener.
        """

    def poll(self) -> dict[int, Change] | None:
        """Return the new changes of other processes, by run key; None if they cannot be read right now.

        `change_feed.py` calls this after each signal of a `WriteWatcher`, and on a timer.
        """

    def is_behind(self) -> bool:
        """Return whether there may have been commits since the last `poll`.

        `change_feed.py` asks this as it stops polling, so that it misses no commit in between.
        """


class WriteWatcher(Protocol):
    """A file descriptor that becomes readable when another process signals a commit, so that `Store.poll` is due.

    `change_feed.py` waits on it. It comes from `_sqlite/filewatch.py` or `_postgres/changes/change_queue.py`.

    Attributes:
        is_exact: every commit is signaled, so no polling is needed. This is False for a watch on SQLite's log file,
            because a writer may die before it signals.
    """

    is_exact: bool

    def fileno(self) -> int:
        """Return the descriptor."""

    def report_writes(self, is_on: bool) -> bool:
        """Set whether any write to the file counts as a signal, and return whether the setting took effect.

        `change_feed.py` turns this on before it stops polling, to notice even a writer that never signals its commit.
        Such a signal comes before the write's commit is visible.
        """

    def drain(self) -> None:
        """Consume the pending signals, so that the descriptor is no longer readable."""

    def close(self) -> None:
        """Stop watching."""
