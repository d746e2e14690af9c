"""Holds the starts that pass ``connection=`` in a test until the application's transaction commits.

The PostgreSQL engine writes such a run in the caller's transaction. A test's runs are in a SQLite file, which that
transaction cannot write, so the start is *held* in memory instead:

1. The engine calls its store as it would on PostgreSQL. The SQLite store forwards to `_StoreDelegate`, which holds the
   start with `PendingStarts.add`.
2. `_caller_transactions.py` reports how the application's transaction ends. After a rollback, the run is never stored.
3. After a commit, `PendingStarts.store_committed` *stores* the run in the test's database, and connects its handles.
   The next call of an engine triggers that, or else the background task `watch`.

A start is *dropped* if its transaction cannot be queried, or if its id turns out to belong to a run with another input.
A `CallerTransaction` is the application's, and a `Transaction` is one of the test's database.
"""

import asyncio
import itertools
import logging
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Any, NamedTuple

from osprotocol._engine.runs import overflow
from osprotocol._engine.runs.admission import SIDE_QUEUE_SUFFIX
from osprotocol._foundation.clock import US_PER_MS, Clock
from osprotocol._foundation.ids import derived_id
from osprotocol._lifecycle.commands import Start
from osprotocol._lifecycle.decide import decide
from osprotocol._lifecycle.policy import Quota, parse_policy, with_starters
from osprotocol._lifecycle.state import RunState
from osprotocol._store.transaction import Transaction
from osprotocol.engine import Listener, Update
from osprotocol.errors import EngineError, IdempotencyConflictError, OSProtocolError, RunNotFoundError
from osprotocol.protocol.run import RunOptions
from osprotocol.testing._caller_transactions import CallerTransaction, CallerTransactions
from osprotocol.testing._engine_calls import READ_METHODS, WRITE_METHODS, post

_POLL_S = 0.005
"""How often `PendingStarts.watch` asks whether the transactions have committed."""
_ACTIVE_RUNS = """
SELECT key, id, workflow, placed_at IS NULL FROM runs WHERE line = ?1 AND ended_at IS NULL
AND iif(placed_at IS NULL, wake_at IS NULL OR wake_at <= ?2, cancel = 'none') ORDER BY 4, created_at, key
"""
"""Selects the runs that hold a slot in the limit queue ?1, and then those that are queued and due at the time ?2.

The column ``line`` is the queue's name, and ``placed_at`` is when a run got its slot. The last result column says
whether the run is still queued.
"""
_RECENT_STARTS = """
SELECT (SELECT count(*) FROM runs WHERE line IN (?1, ?2) AND placed_at > ?3)
     + (SELECT count(*) FROM deleted_starts WHERE line = ?1 AND at > ?3)
"""
"""Counts the runs, also deleted ones, that got a slot in the queue ?1 or its side queue ?2 after the time ?3."""
_log = logging.getLogger("osprotocol")


class _ActiveRun(NamedTuple):
    """A row of `_ACTIVE_RUNS`."""

    key: int
    id: str
    workflow: str
    is_queued: bool


@dataclass(eq=False)
class _PendingStart:
    """A start that waits for the commit of the caller's transaction.

    Attributes:
        start: the command. Its `key` is a negative placeholder, and the run gets a real key when it is stored.
        transaction: the application's transaction.
        store: the function that stores the run in a transaction of the test's database; None if applying `start` is
            enough.
    """

    start: Start
    transaction: CallerTransaction
    store: Callable[[Transaction], None] | None = None


class PendingStarts:
    """The held starts of all engines on one test's database. The first engine that needs a start stores it.

    `VirtualClient` calls `attach_engine` for its engine, runs `watch` as a task, and finally calls `close`.
    `_applications.py` calls `attach_engine` for the application's engines. Those run in other threads, so `_pending` is
    copied before each iteration.

    Attributes:
        may_store: returns whether `watch` may store committed starts, given the seconds that they have waited since
            their commit. The blocking test client replaces it.
        _followers_by_id: by run id, the functions that connect the run's handles to it once it is stored.
        _error_by_id: by run id, why a start was dropped.
    """

    def __init__(self, clock: Clock) -> None:
        self.may_store: Callable[[float], bool] = lambda waited_s: True
        self._clock = clock
        self._transactions = CallerTransactions()
        self._pending: list[_PendingStart] = []
        self._placeholder_keys = itertools.count(-1, -1)
        self._lock_by_engine: dict[object, asyncio.Lock] = {}
        self._followers_by_id: dict[str, list[Callable[[], None]]] = {}
        self._error_by_id: dict[str, OSProtocolError] = {}
        self._wake_watcher: Callable[[], None] = lambda: None
        """Wakes `watch` from any thread. It does nothing until `watch` has begun."""

    def attach_engine(self, engine: Any) -> None:
        """Make an engine accept ``connection=``, and wrap its methods to store the committed starts first.

        Each wrapper calls the method that the engine had before, so the last one added runs first: `_call`, then
        `_start` or `_get`, then the engine's own method. `_start` is added first, so it gets the unwrapped `get`.
        """
        engine.store.pending_starts = _StoreDelegate(self, engine)
        self._lock_by_engine[engine] = asyncio.Lock()
        engine.start = partial(self._start, engine, _method_of(engine, "start"), _method_of(engine, "get"))
        engine.get = partial(self._get, _method_of(engine, "get"))
        for name in ("start", "find", *WRITE_METHODS, *READ_METHODS):
            setattr(engine, name, partial(self._call, engine, _method_of(engine, name)))

    def close(self) -> None:
        """Forget the starts that are not stored, and stop following their transactions."""
        self._pending.clear()
        self._transactions.close()

    # ------------------------------------------------------------------ calls of an engine

    async def _call[T](self, engine: Any, method: Callable[..., Awaitable[T]], /, *args: Any, **kwargs: Any) -> T:
        """Wrap any method of an engine: store the committed starts first, so that the call finds their runs."""
        await self.store_committed(engine)
        return await method(*args, **kwargs)

    async def _get(self, get: Callable[..., Awaitable[Update]], run_id: str, *args: Any, **kwargs: Any) -> Update:
        """Wrap `Engine.get`: for a dropped start, raise the error that dropped it instead of `RunNotFoundError`."""
        try:
            return await get(run_id, *args, **kwargs)
        except RunNotFoundError:
            if run_id in self._error_by_id:
                raise self._error_by_id[run_id] from None
            raise

    async def _start(
        self,
        engine: Any,
        start: Callable[..., Awaitable[Any]],
        get: Callable[..., Awaitable[Update]],
        workflow: object,
        data: bytes,
        options: RunOptions | None,
        listener: Listener | None = None,
    ) -> Any:
        """Wrap `Engine.start`. With ``connection=``, attach the handle's `listener` only once the run is stored.

        `start` and `get` are the engine's original methods.
        """
        if options is None or options.connection is None:
            return await start(workflow, data, options, listener)
        started = await start(workflow, data, options)
        # The engine must not remember the placeholder key.
        engine._key_by_id.pop(started.run_id, None)
        if listener is not None:
            follow = partial(post, asyncio.get_running_loop(), _subscribe_handle, engine, get, started.run_id, listener)
            self._followers_by_id.setdefault(started.run_id, []).append(follow)
            # The start may have returned an existing run, or the run may have been stored in the meantime.
            is_stored = all(pending.start.key != started.state.key for pending in self._pending.copy())
            if is_stored:
                self._connect_handles(started.run_id)
        await self.store_committed(engine)  # With autocommit, the start is already committed.
        return started

    # ------------------------------------------------------------------ before the commit

    async def find_transaction(self, connection: object) -> CallerTransaction:
        """Return the current transaction of a connection."""
        return await self._transactions.find(connection)

    def add(self, transaction: CallerTransaction, start: Start) -> tuple[RunState, bool]:
        """Hold a start, and return the state that its run will have and whether that run is new.

        If an uncommitted start has the same id, and is in the same transaction or has another input, nothing is held.
        The state of that earlier run is returned with False.
        """
        for other in self.in_progress(lambda held: held.id == start.id):
            # For the same start in another transaction, PostgreSQL would wait for that transaction. Here both starts
            # are held, and the first to commit creates the run. `decide` only computes a state, and stores nothing.
            if other.transaction.identity == transaction.identity or other.start.input_digest != start.input_digest:
                return decide(None, other.start, self._clock.now()).state, False
        start = start._replace(key=next(self._placeholder_keys))
        self._hold(_PendingStart(start, transaction))
        # None says that the run has no earlier state.
        return decide(None, start, self._clock.now()).state, True

    def add_blocking(self, connection: object, start: Start, store: Callable[[Transaction], None]) -> str:
        """Hold the start of a sync callback, which cannot wait for the engine, and return the id of its run.

        `_blocking/starts.py` calls this. `store` is the function that stores the run after the commit.
        """
        if start.idempotency_key is not None:
            # The id follows from the idempotency key, so `_store_runs` recognizes a repeated start by its id.
            start = start._replace(id=derived_id(start.workflow, start.idempotency_key))
        transaction = self._transactions.find_blocking(connection)
        self._hold(_PendingStart(start._replace(key=next(self._placeholder_keys)), transaction, store))
        return start.id

    def _hold(self, pending: _PendingStart) -> None:
        self._pending.append(pending)
        self._wake_watcher()

    def in_progress(self, is_wanted: Callable[[Start], bool]) -> list[_PendingStart]:
        """Return the held starts that satisfy `is_wanted` and whose transactions are still open, oldest first."""
        wanted = [pending for pending in self._pending.copy() if is_wanted(pending.start)]
        return [pending for pending in wanted if self._status_of(pending) == "in progress"]

    def _status_of(self, pending: _PendingStart) -> str:
        """Return the status of a start's transaction. If the query fails, drop the start and return ``aborted``."""
        try:
            return pending.transaction.status()
        except EngineError as error:
            self._drop(pending, error)
            return "aborted"

    def _drop(self, pending: _PendingStart, error: OSProtocolError) -> None:
        """Give up a start. A later `get` of its run raises `error`."""
        _log.error("run %s of workflow %r was not started: %s", pending.start.id, pending.start.workflow, error)
        self._error_by_id[pending.start.id] = error
        self._remove(pending)

    def _remove(self, pending: _PendingStart) -> None:
        with suppress(ValueError):  # Another thread has already removed it.
            self._pending.remove(pending)

    # ------------------------------------------------------------------ after the commit

    @property
    def is_idle(self) -> bool:
        """Whether `watch` has nothing to store. While False, the clock neither jumps nor counts runs as resting."""
        # Starts that may not be stored without a delay do not count as work.
        if not self._pending or not self.may_store(0.0):
            return True
        return not self._committed()

    def _committed(self) -> list[_PendingStart]:
        """Return the held starts whose transactions have committed, oldest first."""
        committed = []
        # Later starts in an open transaction cannot be committed either, so this set saves a query for each of them.
        open_transactions = set()
        for pending in self._pending.copy():
            if pending.transaction.identity in open_transactions:
                continue
            status = self._status_of(pending)
            if status == "in progress":
                open_transactions.add(pending.transaction.identity)
            elif status == "committed":
                committed.append(pending)
        return committed

    async def watch(self, engine: Any) -> None:
        """Poll the transactions, and store each start soon after its commit, until this task is cancelled."""
        has_starts = asyncio.Event()
        self._wake_watcher = partial(post, asyncio.get_running_loop(), has_starts.set)
        waited_s = 0.0
        while True:
            if not self._pending:
                await has_starts.wait()
            has_starts.clear()
            await asyncio.sleep(_POLL_S)
            # Query the transactions even if nothing may be stored yet: once a transaction has ended, the test may drop
            # its database.
            if not self._committed():
                waited_s = 0.0
                continue
            waited_s += _POLL_S
            if self.may_store(waited_s):
                await self.store_committed(engine)
                waited_s = 0.0

    async def store_committed(self, engine: Any) -> None:
        """Store the runs whose transactions have committed, and connect their handles. Call this on `engine`'s loop."""
        if not self._pending:
            return
        engine._check_open()
        async with self._lock_by_engine[engine]:
            if not (committed := self._committed()):
                return
            conflicts = await engine.writer.execute(partial(_store_runs, committed))
            for pending in committed:
                start = pending.start
                if pending in conflicts:
                    self._drop(
                        pending, IdempotencyConflictError(start.id, start.workflow, start.idempotency_key or "", "")
                    )
                self._remove(pending)
                self._connect_handles(start.id)

    def _connect_handles(self, run_id: str) -> None:
        """Make the handles that wait for a run subscribe to it, each on its own loop (`_subscribe_handle`)."""
        for follow in self._followers_by_id.pop(run_id, ()):
            follow()


def _method_of(engine: Any, name: str) -> Callable[..., Awaitable[Any]]:
    """Return the engine's method for a new wrapper to call: an earlier wrapper, or else the method of its class.

    The class's method is looked up at each call, so a later patch of the class takes effect.
    """
    earlier_wrapper: Callable[..., Awaitable[Any]] | None = vars(engine).get(name)
    return earlier_wrapper or (lambda *args, **kwargs: getattr(type(engine), name)(engine, *args, **kwargs))


class _StoreDelegate:
    """The value of a SQLite store's `pending_starts`, to which the store forwards work in a caller's transaction.

    `Store` in `_store/interface.py` describes the methods.
    """

    def __init__(self, starts: PendingStarts, engine: Any) -> None:
        self._starts, self._engine = starts, engine
        self.add_blocking = starts.add_blocking

    async def start_within(self, connection: object, start: Start) -> tuple[RunState, bool]:
        return self._starts.add(await self._starts.find_transaction(connection), start)

    async def add_starters_within(self, connection: object, key: int, names: tuple[str, ...]) -> None:
        for pending in self._starts.in_progress(lambda held: held.key == key):
            # The starters are the people who started the run. They are part of the text of its policy.
            policy = pending.start.policy
            pending.start = pending.start._replace(
                policy=with_starters(policy, (*parse_policy(policy).starters, *names))
            )

    async def join_within(self, connection: object, start: Start, quota: Quota) -> tuple[int, str] | None:
        """Return the key and id of the run that a start joins because `quota` is reached; None if it joins none.

        This must decide as the query ``joined`` does on PostgreSQL, which also sees the uncommitted runs of the
        caller's own transaction.
        """
        transaction = await self._starts.find_transaction(connection)
        now = self._engine.clock.now()
        rows = self._engine.store.loop_reader.rows
        active = [_ActiveRun(*row) for row in rows(_ACTIVE_RUNS, (start.line, now))]
        for pending in self._starts.in_progress(lambda held: held.line == start.line and overflow.is_due(held, now)):
            if pending.transaction.identity == transaction.identity:
                active.append(_ActiveRun(pending.start.key, pending.start.id, pending.start.workflow, is_queued=True))
        window_start = now - quota.per_ms * US_PER_MS
        [(recent_starts,)] = rows(_RECENT_STARTS, (start.line, f"{start.line}{SIDE_QUEUE_SUFFIX}", window_start))
        queued_count = sum(run.is_queued for run in active)
        # `runs` limits the unfinished runs, and `starts` the starts per period. None is no limit.
        is_full = quota.runs is not None and len(active) >= quota.runs
        is_rate_exhausted = quota.starts is not None and queued_count + recent_starts >= quota.starts
        if not (is_full or is_rate_exhausted):
            return None
        # Several workflows can share a limit, but a start can only join a run of its own workflow.
        return next(((run.key, run.id) for run in active if run.workflow == start.workflow), None)


def _store_runs(committed: list[_PendingStart], transaction: Transaction) -> list[_PendingStart]:
    """Store the runs that do not exist yet. Return the starts whose id belongs to a run with another input."""
    conflicts = []
    # The digest of the input of each run that exists, or that an earlier start in this list has created.
    input_digest_by_id: dict[str, str] = {}
    for pending in committed:
        start = pending.start
        if (existing := transaction.find(start.id)) is not None:
            input_digest_by_id[start.id] = existing.input_digest
        if start.id in input_digest_by_id:
            if input_digest_by_id[start.id] != start.input_digest:
                conflicts.append(pending)
            continue
        input_digest_by_id[start.id] = start.input_digest
        if pending.store is None:
            # None says that the run has no state yet, and the key 0 lets the store assign a real key.
            transaction.apply(None, start._replace(key=0))
        else:
            pending.store(transaction)
    return conflicts


def _subscribe_handle(engine: Any, get: Callable[..., Awaitable[Update]], run_id: str, listener: Listener) -> None:
    """Subscribe a handle's `listener` to a run that has just been stored, and send it the run's state."""

    async def follow() -> None:
        with suppress(OSProtocolError):  # The run was deleted, or the client has closed.
            listener(await get(run_id, listener))

    if not engine._closed:
        engine.worker.tasks.spawn(follow())
