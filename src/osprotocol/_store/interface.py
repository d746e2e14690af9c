"""`Store`: the interface that SQLite and PostgreSQL implement for the engine."""

from __future__ import annotations

import threading
from collections.abc import Callable, Collection, Iterable
from pathlib import Path
from typing import Any, NamedTuple, Protocol

from osprotocol._lifecycle.commands import Start
from osprotocol._lifecycle.policy import Quota
from osprotocol._lifecycle.state import Event, RunState
from osprotocol._store.counters import StoreCounters
from osprotocol._store.owned_runs import OwnedRuns
from osprotocol._store.pending_work import PendingWork
from osprotocol._store.queries import Dialect
from osprotocol._store.reader import Reader as Reader
from osprotocol._store.transaction import Change, Operation, Transaction
from osprotocol._store.worker_status import WorkerStatusCheck
from osprotocol.errors import OSProtocolError
from osprotocol.protocol.run import RunStatus


class CommitBatch:
    """A finished group commit: its operations with their outcomes, its changes, and earlier ones of other processes."""

    __slots__ = ("changes", "claimed", "doubtful", "external_changes", "operations")

    def __init__(self, operations: list[Operation]) -> None:
        self.operations = operations
        self.changes: dict[int, Change] = {}
        self.claimed: list[tuple[RunState, list[Event]]] = []
        self.doubtful: list[RunState] = []
        self.external_changes: dict[int, Change] = {}

    def complete(self, transaction: Transaction, store: Store) -> None:
        """Take the changes of the committed transaction, and pass them on to the parts of the store."""
        store.counters.count_commit()
        self.changes, self.claimed = transaction.committed(), transaction.claimed_runs()
        store.owned.apply_commit(self.changes)
        if transaction.step_limit_due_at is not None:
            store.pending_work.add_timer(transaction.step_limit_due_at)

    def fail(self, transaction: Transaction | None, failure: OSProtocolError, cause: Exception) -> OSProtocolError:
        """Give every operation the failure, and return it. Claims may have committed, so the claimer releases them."""
        failure.__cause__ = cause if failure is not cause else failure.__cause__
        self.doubtful = [] if transaction is None else [state for state, _ in transaction.claimed]
        for operation in self.operations:
            operation.error = failure
        return failure

    def split(self, store: Store) -> None:
        """Commit each half of a failed batch on its own, unless it has only one operation."""
        if middle := len(self.operations) // 2:
            self.add(store.commit(self.operations[:middle]))
            self.add(store.commit(self.operations[middle:]))

    def add(self, later: CommitBatch) -> None:
        """Merge the batch that was committed right after this one, so that both are reported together."""
        for changes in (later.external_changes, later.changes):
            for number, (state, events) in enumerate(self.claimed):
                change = changes.get(state.key)
                if change is not None:
                    self.claimed[number] = change.state, [*events, *change.events]
            merge_changes(self.changes, changes)
        # If the later batch could claim a run, the doubtful claim on it did not commit.
        claimed = {state.key for state, _ in later.claimed}
        self.doubtful = [state for state in self.doubtful if state.key not in claimed] + later.doubtful
        self.claimed += later.claimed


def merge_changes(known: dict[int, Change], more: dict[int, Change]) -> None:
    """Append later changes to the earlier ones of the same runs."""
    for key, change in more.items():
        before = known.get(key)
        known[key] = change if before is None else Change(change.state, [*before.events, *change.events])


class Liveness(Protocol):
    """Tracks which workers are alive, independently of their clocks."""

    @property
    def ends_with_process(self) -> bool:
        """Whether other processes see at once, without a notification, that a worker's process has ended."""

    @property
    def is_late(self) -> bool:
        """Whether other processes may consider this one dead."""

    @property
    def revision(self) -> int | None:
        """Changes when workers join, change or die. None if only reading their rows reveals that."""

    def register(self, worker: int) -> None:
        """Mark a worker as alive until this process ends or unregisters it."""

    def unregister(self, worker: int, *, at_exit: bool = False) -> None:
        """Stop marking a worker as alive. With `at_exit`, others first let this process end, as it is about to."""

    def is_alive(self, worker: int) -> bool:
        """Return whether the worker's process is alive."""

    def is_surely_alive(self, worker: int) -> bool:
        """As `is_alive`, but False while its death may have gone unnoticed."""


class WatchedRuns(NamedTuple):
    """The runs of which a client must not miss a change. It knows some by their keys, and others by their ids."""

    keys: list[int]
    ids: list[str]


class ChangeFilter:
    """What a process needs to know of other processes' commits; here, everything. Used from any thread."""

    def is_interested(self) -> bool:
        """Return whether anything on the event loop takes changes."""
        return True

    def is_waiting(self) -> bool:
        """As `is_interested`, but the handles of finished runs do not count."""
        return True

    def may_lag(self) -> bool:
        """Return whether nothing is likely to be lost by noticing the next commits a moment later."""
        return False

    def workflows(self, *, with_callbacks: bool = False) -> Iterable[str] | None:
        """Return the workflows whose runs it may execute, or only those with callbacks; None for any."""
        return None

    def watched_among(self, runs: set[int], is_served: bool = True) -> set[int]:
        """Return those of some runs whose changes matter. `is_served`: they may have callbacks here."""
        return runs

    def watched_runs(self) -> WatchedRuns | None:
        """Return the runs that have a handle or callbacks of their start here; None if any run may matter."""
        return None

    def statuses_with_callbacks(self) -> Collection[RunStatus]:
        """Return the statuses for which a workflow of this process declares a callback."""
        return ()


class Store(Protocol):
    """What the engine needs of a database: one process's handle on it.

    A store commits batches of operations, opens readers, and follows the commits of other processes. What it has
    learned from commits is in four parts: `owned`, `pending_work`, `worker_status_check` and `counters`. Anyone may
    read a part's attributes, and only the part assigns them. Each class says who calls it, and what resets it.

    Attributes:
        change_filter: says which changes by other processes matter to this one. The engine sets it when it is created.
        before_commit: called after the operations of each transaction, and again if the batch is decided again. It
            may add writes. The engine sets it when it begins.
    """

    change_filter: ChangeFilter
    before_commit: Callable[[Transaction], None]

    # -------------------------------------------------------------------- parts

    @property
    def owned(self) -> OwnedRuns:
        """The key of this process's worker, and the cached states of the runs that the worker owns."""

    @property
    def pending_work(self) -> PendingWork:
        """The ready runs and timers that the worker has yet to hear of."""

    @property
    def worker_status_check(self) -> WorkerStatusCheck:
        """Says whether the worker must read its status and the pauses again."""

    @property
    def counters(self) -> StoreCounters:
        """The counts of commits, deletions and failovers."""

    @property
    def liveness(self) -> Liveness:
        """Says which workers are alive."""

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
        """Raise if the database was removed or replaced."""

    def backup(self, target: Path, now: int) -> None:
        """Copy everything into a new file, as of one commit."""

    def shrink(self) -> bool:
        """Return some of the space of deleted rows to the file system. Returns whether there is more."""

    def set_close_timeout(self, seconds: float) -> None:
        """Wait at most this long for an unresponsive database from now on, because the client is closing."""

    def close(self) -> None:
        """Close all connections. Committed data stays."""

    # ------------------------------------------------------------------ reading

    @property
    def loop_reader(self) -> Reader:
        """The reader for queries on the event loop itself."""

    @property
    def is_local(self) -> bool:
        """Whether a query on `loop_reader` takes microseconds. If not, that reader is only for rare queries."""

    def open_reader(self, is_abandoned: Callable[[], bool]) -> Reader:
        """Open another reader, for any thread. It aborts a query once `is_abandoned` returns True."""

    # ------------------------------------------------------------------ writing

    @property
    def lock(self) -> threading.Lock:
        """Held during a commit, and while the store takes in the changes of other processes."""

    @property
    def is_contended(self) -> bool:
        """Whether processes commit one at a time, and the last commit had to wait for its turn."""

    def begin_at_once(self, operations: list[Operation]) -> bool:
        """Begin the transaction of the next commit. Returns False if that would wait for another process."""

    def commit(self, operations: list[Operation]) -> CommitBatch:
        """Run all operations in one transaction. Rejected operations get their `error`. The caller holds `lock`."""

    def commit_alone(self, operation: Operation) -> None:
        """Commit one operation on the calling thread, which does not hold `lock`, and not through the `Writer`."""

    def wait_until_sending(self, start_commit: Callable[[], None], timeout_s: float) -> None:
        """Call `start_commit`, and block until a commit is decided and about to be sent to the server.

        Args:
            start_commit: starts a commit on another thread.
            timeout_s: the longest wait. A store without a server does not wait at all.
        """

    # ---------------------------------------- writing in the caller's transaction

    async def join_within(self, connection: Any, start: Start, quota: Quota) -> tuple[int, str] | None:
        """Return the key and id of the run that a start joins, as the caller's connection sees the queue."""

    async def start_within(self, connection: Any, start: Start) -> tuple[RunState, bool]:
        """Store a run in the transaction of the caller's connection. The flag is False if its id already existed."""

    async def add_starters_within(self, connection: Any, key: int, names: tuple[str, ...]) -> None:
        """Add starters to a run that so far exists only in the transaction of that connection."""

    # ------------------------------------------------- following other processes

    @property
    def lag_s(self) -> float:
        """How long it takes to notice other processes' commits if they have to be polled for; else zero."""

    @property
    def is_resting(self) -> bool:
        """Whether the store notices no commits of other processes until `follow` is called."""

    def follow(self, at_least_s: float = 0.0) -> None:
        """Notice the commits of other processes for a while, and then as long as the `change_filter` waits."""

    def watch(self, key: int) -> None:
        """Catch up on a run that the `change_filter` watches from now on."""

    def poll(self) -> dict[int, Change] | None:
        """Return the changes of other processes; None if they cannot be read right now."""

    def is_behind(self) -> bool:
        """Return whether there were commits since the last `poll`."""


class WriteWatcher(Protocol):
    """A file descriptor that becomes readable when another process signals a commit.

    Attributes:
        is_exact: every commit is signalled.
    """

    is_exact: bool

    def fileno(self) -> int:
        """Return the descriptor."""

    def report_writes(self, is_on: bool) -> bool:
        """Set whether any write counts as a signal, although its commit is not visible yet. False if that failed."""

    def drain(self) -> None:
        """Consume the pending signals, so that the descriptor is no longer readable."""

    def close(self) -> None:
        """Stop watching."""
