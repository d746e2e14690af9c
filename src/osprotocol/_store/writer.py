"""`Writer`: queues operations and commits them in batches (group commit).

A batch is sent at the end of the event loop's current iteration, so everything that this iteration produced shares a
commit. On a fast disk the commit runs on the loop's own thread: two threads that both run Python only take turns, and
pay for the switches. A commit that would block the loop for longer runs on the writer thread, while the loop fills the
next batch.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any, TypeVar, cast

from osprotocol._foundation.clock import loop_s
from osprotocol._store.interface import CommitBatch, Store
from osprotocol._store.thread import DatabaseThread
from osprotocol._store.transaction import FunctionOperation, Grouped, Operation, Transaction
from osprotocol._tracing.error_log import ErrorLog, is_refusal
from osprotocol.errors import EngineClosedError, WrongLoopError

T = TypeVar("T")
Item = TypeVar("Item")


class _Awaited(Operation):
    """An operation whose outcome a caller awaits."""

    __slots__ = ("_at_once", "_do", "_future", "_is_pure", "force_sync")

    def __init__(
        self,
        do: Callable[[Transaction], Any],
        force_sync: bool,
        at_once: Callable[[Any], None] | None,
        future: asyncio.Future[Any],
        is_pure: bool,
    ) -> None:
        self._do, self.force_sync, self._at_once, self._future = do, force_sync, at_once, future
        self._is_pure = is_pure

    @property
    def sequence(self) -> object:
        return self if self._is_pure else None

    def run(self, transaction: Transaction) -> Any:
        return self._do(transaction)

    def finished(self) -> None:
        error, future = self.error, self._future
        if error is None and self._at_once is not None:
            self._at_once(self.result)
        if future.cancelled():
            return
        if error is not None:
            future.set_exception(error)
        else:
            future.set_result(self.result)


_QUICK_COMMIT_S = 0.0025
"""How long a commit may block the loop."""
_SMALL = 4
"""This many operations take about as long as the sync."""
_WORTH_A_SYNC = 32
"""A longer queue is committed in parts of at least this size, with an iteration of the loop between them."""
_LEAST_S = 0.000_01
_MANY_CLAIMS = 16
_HEAD_START_S = 0.008
"""How long the loop stands still at most while a worker drains a backlog."""
_GIVE_WAY_S = 0.02


class Writer:
    """Commits the operations of one event loop.

    Attributes:
        round: counts the batches that were sent. An operation that was queued in the current round is still waiting.
        is_giving_way: see `give_way`.
        errors: the log of the engine's background work. It gets the errors of all operations that are not awaited.

    Args:
        store: the store to commit to.
        on_commit: called on the loop after each batch, before the callbacks of its operations.
        thread: runs the commits that would block the loop.
    """

    def __init__(self, store: Store, on_commit: Callable[[CommitBatch], None], thread: DatabaseThread) -> None:
        self._store = store
        self._loop = asyncio.get_running_loop()
        self._on_commit = on_commit
        self._queue: list[Operation] = []
        self._scheduled = False
        self._in_flight = 0
        self._commit_s = 0.0
        self.thread = thread
        self._stopping = False
        self._idle: asyncio.Future[None] | None = None
        self.errors = ErrorLog()
        self.round = 0
        self._has_large = False
        self.is_giving_way = False

    @property
    def is_idle(self) -> bool:
        """Whether nothing is queued or being committed."""
        return not self._queue and not self._in_flight

    @property
    def is_settled(self) -> bool:
        """Whether no batch is being committed."""
        return not self._in_flight

    def check_loop(self) -> None:
        """Check that the caller is on the event loop that connected.

        Raises:
            WrongLoopError: it is on another loop or thread.
        """
        try:
            here = asyncio.get_running_loop()
        except RuntimeError:
            here = None
        if here is not self._loop:
            raise WrongLoopError()

    def put(self, operation: Operation, *, lazy: bool = False) -> None:
        """Queue an operation. Its batch is sent at the end of this iteration of the loop.

        A `lazy` operation, which nothing waits for, leaves the code that follows it one more iteration to join its
        batch.
        """
        if self._stopping:
            raise EngineClosedError()
        self._queue.append(operation)
        if lazy:
            self._loop.call_soon(self._schedule)
        else:
            self._schedule()

    def expect_large(self) -> None:
        """Commit this round off the event loop, because one of its operations has a large value or is slow."""
        self._has_large = True

    def give_way(self) -> None:
        """Leave the database to other processes for a moment, unless a start or a person's decision is queued."""
        if not self.is_giving_way:
            self.is_giving_way = True
            self._loop.call_later(_GIVE_WAY_S, self._stop_giving_way)

    def _stop_giving_way(self) -> None:
        self.is_giving_way = False
        self._schedule()

    def put_quietly(self, run: Callable[[Transaction], Any]) -> None:
        """Queue a function whose outcome nothing awaits. It is dropped if the writer has closed."""
        with suppress(EngineClosedError):
            self.put(FunctionOperation(run))

    def replace(self, queued: Operation, operation: Operation) -> None:
        """Replace an operation that was queued in this round. The search starts at the end of the queue."""
        queue = self._queue
        number = len(queue) - 1
        while queue[number] is not queued:
            number -= 1
        queue[number] = operation

    def _schedule(self) -> None:
        if self._queue and not self._scheduled:
            self._scheduled = True
            self._loop.call_soon(self._flush)

    async def execute(
        self,
        run: Callable[[Transaction], T],
        *,
        force_sync: bool = False,
        at_once: Callable[[T], None] | None = None,
        is_pure: bool = False,
    ) -> T:
        """Run a function in a transaction and wait until it is durable. `at_once` is called as soon as it is.

        A function that `is_pure` changes nothing outside the transaction. Dry runs then batch the reads of many calls.

        Raises:
            OSProtocolError: the operation was rejected, or the database failed.
        """
        future: asyncio.Future[Any] = self._loop.create_future()
        self.put(_Awaited(run, force_sync, at_once, future, is_pure))
        result: T = await future
        return result

    async def execute_grouped(
        self,
        function: Callable[[Transaction, list[Item]], Sequence[T | Exception]],
        item: Item,
        *,
        force_sync: bool = False,
    ) -> T:
        """As `execute`, with one call of the function for all items that share a commit. See `Grouped`."""
        return cast(T, await self.execute(lambda _: Grouped(function, item), force_sync=force_sync))

    def _flush(self) -> None:
        self._scheduled = False
        if not self._queue or self._in_flight:
            return  # the queue is sent when the batch in flight returns
        if self.is_giving_way and not any(operation.force_sync for operation in self._queue):
            return
        self.round += 1
        if self._has_large:
            self._has_large = False
            batch, self._queue = self._queue, []
            self._commit_on_thread(batch, self._store.commit)  # not timed: it is not typical
            return
        capacity = int(_SMALL * _QUICK_COMMIT_S / max(self._commit_s, _LEAST_S))
        if capacity >= min(len(self._queue), _WORTH_A_SYNC) and self._store.lock.acquire(blocking=False):
            batch, self._queue = self._queue[:capacity], self._queue[capacity:]
            try:
                finished = self._timed_commit(batch) if self._store.begin_at_once(batch) else None
            finally:
                self._store.lock.release()
            if finished is not None:
                self._finish(finished)
                return
            self._queue = batch + self._queue
        batch, self._queue = self._queue, []
        self._commit_on_thread(batch, self._timed_commit)

    def _timed_commit(self, batch: list[Operation]) -> CommitBatch:
        before = loop_s(self._loop)
        finished = self._store.commit(batch)
        # Moving average: one slow sync does not move the work to the thread, a slow disk does.
        self._commit_s = 0.8 * self._commit_s + 0.2 * (loop_s(self._loop) - before) / max(1, len(batch) / _SMALL)
        return finished

    def _finish(self, batch: CommitBatch) -> None:
        try:
            self._on_commit(batch)
        except BaseException as error:  # noqa: BLE001 - the operations must still get their outcomes
            self.errors.report("cannot handle a commit", error)
        for operation in batch.operations:
            if operation.error is not None and not isinstance(operation, _Awaited) and not is_refusal(operation.error):
                self.errors.report("cannot store a change", operation.error)
            try:
                operation.finished()
            except BaseException as error:  # noqa: BLE001 - the other operations must still get theirs
                self.errors.report("cannot handle a commit", error)
        self._schedule()
        if self._idle is not None and self.is_idle:
            self._idle.set_result(None)
            self._idle = None

    async def drain(self) -> None:
        """Wait until everything that was queued is committed."""
        while not self.is_idle:
            if self._idle is None:
                self._idle = self._loop.create_future()
            await asyncio.shield(self._idle)

    # --------------------------------------------------------- on the writer thread

    def _commit_on_thread(self, batch: list[Operation], commit_batch: Callable[[list[Operation]], CommitBatch]) -> None:
        self._in_flight += 1

        def commit() -> CommitBatch:
            with self._store.lock:
                return commit_batch(batch)

        self.thread.do(commit, self._on_thread_done)

    def _on_thread_done(self, batch: CommitBatch) -> None:
        self._in_flight -= 1
        self._schedule()  # send what was queued meanwhile before what the callbacks queue
        self._finish(batch)
        if len(batch.claimed) >= _MANY_CLAIMS and self._queue and not self._store.is_local:
            # Leave the GIL to the next commit first. Then the server writes it while the claimed runs execute.
            self._store.wait_until_sending(self._flush, _HEAD_START_S)

    async def close(self) -> None:
        """Commit what is queued and end the thread."""
        await self.drain()
        self._stopping = True
        await self.thread.close()
