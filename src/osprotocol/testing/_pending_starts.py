"""`PendingStarts`: holds the starts with ``connection=`` until their transactions commit.

PostgreSQL's engine writes such a run in the caller's transaction. A test's runs are in a SQLite file, so the start
waits here instead. The engine applies keys and ``when_full`` to both in the same way, through three methods of a store.
"""

from __future__ import annotations

import asyncio
import itertools
import logging
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Any, TypeVar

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
from osprotocol.testing._engine_calls import READS, WRITES, post

T = TypeVar("T")

_POLL_S = 0.005
_ACTIVE_RUNS = """
SELECT key, id, workflow, placed_at IS NULL FROM runs WHERE line = ?1 AND ended_at IS NULL
AND iif(placed_at IS NULL, wake_at IS NULL OR wake_at <= ?2, cancel = 'none') ORDER BY 4, created_at, key
"""
_RECENT_STARTS = """
SELECT (SELECT count(*) FROM runs WHERE line IN (?1, ?2) AND placed_at > ?3)
     + (SELECT count(*) FROM deleted_starts WHERE line = ?1 AND at > ?3)
"""
_log = logging.getLogger("osprotocol")


@dataclass(eq=False)
class _PendingStart:
    """A start in a caller's transaction.

    Attributes:
        start: its key is negative. The run gets a real one when it is stored.
        store: stores the run, if the command alone does not.
    """

    start: Start
    transaction: CallerTransaction
    store: Callable[[Transaction], None] | None = None


class PendingStarts:
    """The uncommitted starts of all engines on one test's database. Whichever engine needs them first stores them.

    Attributes:
        may_store: returns whether runs may begin unasked, so many seconds after their commit.
    """

    def __init__(self, clock: Clock) -> None:
        self.may_store: Callable[[float], bool] = lambda waited_s: True
        self._clock = clock
        self._transactions = CallerTransactions()
        self._pending: list[_PendingStart] = []
        self._keys = itertools.count(-1, -1)
        self._lock_by_engine: dict[object, asyncio.Lock] = {}
        self._followers_by_id: dict[str, list[Callable[[], None]]] = {}
        self._error_by_id: dict[str, OSProtocolError] = {}
        self._wake_watcher: Callable[[], None] = lambda: None

    def serve(self, engine: Any) -> None:
        """Let an engine accept ``connection=``, and see the committed starts in each of its calls."""
        engine.store.pending_starts = _StoreOfEngine(self, engine)
        self._lock_by_engine[engine] = asyncio.Lock()
        engine.start = partial(self._start, engine, _method_of(engine, "start"), _method_of(engine, "get"))
        engine.get = partial(self._get, _method_of(engine, "get"))
        for name in ("start", "find", *WRITES, *READS):
            setattr(engine, name, partial(self._call, engine, _method_of(engine, name)))

    def close(self) -> None:
        """Forget the starts that are not stored."""
        self._pending.clear()
        self._transactions.close()

    # ------------------------------------------------------------------ calls of an engine

    async def _call(self, engine: Any, method: Callable[..., Awaitable[T]], /, *args: Any, **kwargs: Any) -> T:
        await self.store_committed(engine)
        return await method(*args, **kwargs)

    async def _get(self, get: Callable[..., Awaitable[Update]], run_id: str, *args: Any, **kwargs: Any) -> Update:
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
        if options is None or options.connection is None:
            return await start(workflow, data, options, listener)
        started = await start(workflow, data, options)
        engine._key_by_id.pop(started.run_id, None)
        if listener is not None:
            follow = partial(post, asyncio.get_running_loop(), _follow, engine, get, started.run_id, listener)
            self._followers_by_id.setdefault(started.run_id, []).append(follow)
            is_stored = all(pending.start.key != started.state.key for pending in self._pending.copy())
            if is_stored:
                self._connect_handles(started.run_id)
        await self.store_committed(engine)  # with autocommit, it is committed
        return started

    # ------------------------------------------------------------------ before the commit

    async def find_transaction(self, connection: object) -> CallerTransaction:
        """Return the current transaction of a connection."""
        return await self._transactions.find(connection)

    def add(self, transaction: CallerTransaction, start: Start) -> tuple[RunState, bool]:
        """Hold a start, and return its run with True; or return an uncommitted run that has its id, with False."""
        for other in self.in_progress(lambda held: held.id == start.id):
            # PostgreSQL would wait for another transaction. Here both are held, and the first to commit starts the run.
            if other.transaction.identity == transaction.identity or other.start.input_digest != start.input_digest:
                return decide(None, other.start, self._clock.now()).state, False
        start = start._replace(key=next(self._keys))
        self._hold(_PendingStart(start, transaction))
        return decide(None, start, self._clock.now()).state, True

    def add_blocking(self, connection: object, start: Start, store: Callable[[Transaction], None]) -> str:
        """Hold a start of a plain callback, which cannot wait for the engine. Return the id of its run."""
        if start.idempotency_key is not None:
            start = start._replace(id=derived_id(start.workflow, start.idempotency_key))
        transaction = self._transactions.find_blocking(connection)
        self._hold(_PendingStart(start._replace(key=next(self._keys)), transaction, store))
        return start.id

    def _hold(self, pending: _PendingStart) -> None:
        self._pending.append(pending)
        self._wake_watcher()

    def in_progress(self, is_wanted: Callable[[Start], bool]) -> list[_PendingStart]:
        """Return those of some starts whose transactions have not ended, the oldest first."""
        wanted = [pending for pending in self._pending.copy() if is_wanted(pending.start)]
        return [pending for pending in wanted if self._status_of(pending) == "in progress"]

    def _status_of(self, pending: _PendingStart) -> str:
        try:
            return pending.transaction.status()
        except EngineError as error:
            self._drop(pending, error)
            return "aborted"

    def _drop(self, pending: _PendingStart, error: OSProtocolError) -> None:
        """Give up a start. Whoever asks for its run gets the error."""
        _log.error("run %s of workflow %r was not started: %s", pending.start.id, pending.start.workflow, error)
        self._error_by_id[pending.start.id] = error
        self._remove(pending)

    def _remove(self, pending: _PendingStart) -> None:
        with suppress(ValueError):  # another thread was quicker
            self._pending.remove(pending)

    # ------------------------------------------------------------------ after the commit

    @property
    def is_idle(self) -> bool:
        """Whether `watch` has nothing to store. Until then, the clock neither jumps nor counts the runs as resting."""
        return not (self._pending and self.may_store(0.0) and self._committed())

    def _committed(self) -> list[_PendingStart]:
        committed = []
        open_transactions = set()  # their later starts cannot be committed either, which spares a query for each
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
        """Store starts soon after their commits, until this is cancelled."""
        has_starts = asyncio.Event()
        self._wake_watcher = partial(post, asyncio.get_running_loop(), has_starts.set)
        waited_s = 0.0
        while True:
            if not self._pending:
                await has_starts.wait()
            has_starts.clear()
            await asyncio.sleep(_POLL_S)
            # Ask in any case: once a transaction has ended, its test may drop the database.
            waited_s = waited_s + _POLL_S if self._committed() else 0.0
            if waited_s and self.may_store(waited_s):
                await self.store_committed(engine)
                waited_s = 0.0

    async def store_committed(self, engine: Any) -> None:
        """On an engine's loop: store the runs whose transactions have committed."""
        if not self._pending:
            return
        engine._check_open()
        async with self._lock_by_engine[engine]:
            if not (committed := self._committed()):
                return
            conflicts = await engine.writer.execute(partial(_store, committed))
            for pending in committed:
                start = pending.start
                if pending in conflicts:
                    self._drop(
                        pending, IdempotencyConflictError(start.id, start.workflow, start.idempotency_key or "", "")
                    )
                self._remove(pending)
                self._connect_handles(start.id)

    def _connect_handles(self, run_id: str) -> None:
        for follow in self._followers_by_id.pop(run_id, ()):
            follow()


def _method_of(engine: Any, name: str) -> Callable[..., Awaitable[Any]]:
    """Return the method that a new wrapper calls: an earlier wrapper, else whatever the class has at each call."""
    earlier: Callable[..., Awaitable[Any]] | None = vars(engine).get(name)
    return earlier or (lambda *args, **kwargs: getattr(type(engine), name)(engine, *args, **kwargs))


class _StoreOfEngine:
    """The methods that an engine's store leaves to the pending starts. `Store` describes them."""

    def __init__(self, starts: PendingStarts, engine: Any) -> None:
        self._starts, self._engine = starts, engine
        self.add_blocking = starts.add_blocking

    async def start_within(self, connection: object, start: Start) -> tuple[RunState, bool]:
        return self._starts.add(await self._starts.find_transaction(connection), start)

    async def add_starters_within(self, connection: object, key: int, names: tuple[str, ...]) -> None:
        for pending in self._starts.in_progress(lambda held: held.key == key):
            policy = pending.start.policy
            pending.start = pending.start._replace(
                policy=with_starters(policy, (*parse_policy(policy).starters, *names))
            )

    async def join_within(self, connection: object, start: Start, quota: Quota) -> tuple[int, str] | None:
        """Decide as the query ``joined`` does on PostgreSQL, which also sees the runs of the caller's transaction."""
        identity, now = (await self._starts.find_transaction(connection)).identity, self._engine.clock.now()
        rows = self._engine.store.loop_reader.rows
        active = rows(_ACTIVE_RUNS, (start.line, now))
        for pending in self._starts.in_progress(lambda held: held.line == start.line and overflow.is_due(held, now)):
            if pending.transaction.identity == identity:
                active.append((pending.start.key, pending.start.id, pending.start.workflow, True))
        [(recent,)] = rows(
            _RECENT_STARTS, (start.line, f"{start.line}{SIDE_QUEUE_SUFFIX}", now - quota.per_ms * US_PER_MS)
        )
        queued = sum(is_queued for *_, is_queued in active)
        is_full = quota.runs is not None and len(active) >= quota.runs
        is_rate_exhausted = quota.starts is not None and queued + recent >= quota.starts
        own = [(key, run_id) for key, run_id, workflow, _ in active if workflow == start.workflow]
        return own[0] if own and (is_full or is_rate_exhausted) else None


def _store(committed: list[_PendingStart], transaction: Transaction) -> list[_PendingStart]:
    """Store the runs that do not exist yet. Return the starts whose key belongs to a run with another input."""
    conflicts = []
    digest_by_id: dict[str, str] = {}
    for pending in committed:
        start = pending.start
        if (existing := transaction.find(start.id)) is not None:
            digest_by_id[start.id] = existing.input_digest
        if start.id in digest_by_id:
            if digest_by_id[start.id] != start.input_digest:
                conflicts.append(pending)
            continue
        digest_by_id[start.id] = start.input_digest
        if pending.store is None:
            transaction.apply(None, start._replace(key=0))
        else:
            pending.store(transaction)
    return conflicts


def _follow(engine: Any, get: Callable[..., Awaitable[Update]], run_id: str, listener: Listener) -> None:
    """Connect a handle to its run, which is stored now."""

    async def follow() -> None:
        with suppress(OSProtocolError):  # it was deleted, or the client has closed
            listener(await get(run_id, listener))

    if not engine._closed:
        engine.worker.tasks.spawn(follow())
