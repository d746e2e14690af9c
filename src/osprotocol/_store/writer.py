"""`Writer`: queues operations and commits them in batches, so that many share one sync to disk (group commit).

An *operation* is here a unit of work for a transaction (`operations.py`), such as a start or a step's record. A batch
is sent at the end of the event loop's current iteration, so what this iteration produced normally shares a commit. A
long queue may be split into several batches, in order.

On a fast disk the commit runs on the loop's own thread, because two threads that both run Python only take turns
holding the GIL, and pay for the switches. A commit that would block the loop for longer runs on the writer thread,
while the loop fills the next batch. On PostgreSQL, every commit runs on that thread.

An operation passes through `put`, `_schedule`, `_flush` (which chooses the thread), `Store.commit` and `_finish`, which
calls its `finished`. `execute` wraps all this for a caller that awaits the result.
"""

import asyncio
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, cast

from osprotocol._foundation.clock import loop_s
from osprotocol._store.interface import CommitBatch, Store
from osprotocol._store.operations import FunctionOperation, Grouped, Operation
from osprotocol._store.thread import DatabaseThread
from osprotocol._store.transaction import Transaction
from osprotocol._tracing.error_log import ErrorLog, is_rejection
from osprotocol.errors import EngineClosedError, StoreError, WrongLoopError

_RETRY_S = 0.2


class _AwaitedOperation(Operation):
    """An operation that passes its outcome to the future that `Writer.execute` awaits."""

    __slots__ = ("_function", "_future", "_is_pure", "_on_durable", "force_sync")

    def __init__(
        self,
        function: Callable[[Transaction], Any],
        force_sync: bool,
        on_durable: Callable[[Any], None] | None,
        future: asyncio.Future[Any],
        is_pure: bool,
    ) -> None:
        self._function = function
        self.force_sync = force_sync
        self._on_durable = on_durable
        self._future = future
        self._is_pure = is_pure

    @property
    def sequence(self) -> object:
        """The value that this operation shares with those that must stay before it, if a store reorders a batch.

        A pure function returns itself, and so depends on no other operation. None means that it depends on all earlier
        ones.
        """
        return self if self._is_pure else None

    def run(self, transaction: Transaction) -> Any:
        return self._function(transaction)

    def finished(self) -> None:
        error, future = self.error, self._future
        if error is None and self._on_durable is not None:
            self._on_durable(self.result)
        if future.cancelled():
            return
        if error is not None:
            future.set_exception(error)
        else:
            future.set_result(self.result)


_MAX_BLOCKING_S = 0.0025
"""How long a commit may block the event loop."""
_OPERATIONS_PER_UNIT = 4
"""A commit's time is modeled as proportional to its *units* of this many operations, and is at least one unit.

The minimum stands for the sync to disk, which takes about as long as running this many operations. For example, at 0.25
ms per unit, 10 units or 40 operations fit in `_MAX_BLOCKING_S`.
"""
_MIN_PART_OPERATIONS = 32
"""A long queue is split into several commits on the loop only if each commit can take this many operations."""
_MIN_COMMIT_S = 0.000_01
"""A lower bound for the measured time of a commit, which is zero before the first one."""
_BACKLOG_CLAIMS = 16
"""A commit that claims this many runs indicates that the worker is draining a backlog."""
_MAX_SEND_WAIT_S = 0.008
"""The longest time that the loop blocks to let the next commit be sent, while a worker drains a backlog."""
_BACKOFF_S = 0.02
"""How long `Writer.back_off` delays commits."""


class Writer:
    """Commits the operations of one event loop in order, one batch at a time. Use it only on that loop.

    Args:
        store: the store to commit to.
        on_commit: called on the loop after each batch, before `Operation.finished` of its operations.
        thread: runs the commits that would block the loop.

    Attributes:
        round: rises before any operation leaves the queue. While it is unchanged, `WriteBuffer` and the sender of
            streamed parts (`_runtime/core/pools/parts.py`) still add to the operations that they have queued.
        is_backing_off: whether commits are being delayed after a call of `back_off`.
        errors: the log of the engine's background work. It gets the errors of all operations that are not awaited.
    """

    def __init__(self, store: Store, on_commit: Callable[[CommitBatch], None], thread: DatabaseThread) -> None:
        self._store = store
        self._loop = asyncio.get_running_loop()
        self._on_commit = on_commit
        self._queue: list[Operation] = []
        self._is_flush_scheduled = False
        self._in_flight = 0  # the number of batches on the writer thread: 0 or 1
        # The moving average of the seconds per unit (see `_OPERATIONS_PER_UNIT`), not per commit.
        self._average_commit_s = 0.0
        self.thread = thread
        self._is_closed = False
        self._idle: asyncio.Future[None] | None = None  # awaited by `drain`
        self.errors = ErrorLog()
        self.round = 0
        self._needs_thread = False  # set by `expect_large`, for the next batch
        self.is_backing_off = False

    @property
    def is_idle(self) -> bool:
        """Whether nothing is queued or being committed."""
        return not self._queue and not self._in_flight

    @property
    def is_between_commits(self) -> bool:
        """Whether no batch is being committed."""
        return not self._in_flight

    def check_loop(self) -> None:
        """Check that the caller is on the event loop on which the client connected.

        Raises:
            WrongLoopError: the caller is on another loop or thread.
        """
        try:
            running_loop = asyncio.get_running_loop()
        except RuntimeError:
            running_loop = None
        if running_loop is not self._loop:
            raise WrongLoopError()

    def put(self, operation: Operation, *, lazy: bool = False) -> None:
        """Queue an operation. Its batch is sent at the end of this iteration of the loop.

        Pass `lazy` for an operation that nothing waits for. Unless something else sends the batch first, it is then
        sent one iteration later, so that the code that follows can add to it.

        Raises:
            EngineClosedError: the writer is closed.
        """
        if self._is_closed:
            raise EngineClosedError()
        self._queue.append(operation)
        if lazy:
            self._loop.call_soon(self._schedule)
        else:
            self._schedule()

    def expect_large(self) -> None:
        """Send the next batch to the writer thread, because an operation in it has a large value or is slow."""
        self._needs_thread = True

    def back_off(self) -> None:
        """Delay commits for a moment, so that other processes get SQLite's write lock.

        An operation with `force_sync` (a start or a person's decision) is still committed at once, with its batch.
        """
        if not self.is_backing_off:
            self.is_backing_off = True
            self._loop.call_later(_BACKOFF_S, self._end_backoff)

    def _end_backoff(self) -> None:
        self.is_backing_off = False
        self._schedule()

    def execute_nowait(self, function: Callable[[Transaction], Any]) -> None:
        """Queue a function to run in a transaction, without waiting for it. It is dropped if the writer is closed."""
        with suppress(EngineClosedError):
            self.put(FunctionOperation(function))

    def execute_with_retries(
        self,
        function: Callable[[Transaction], Any],
        on_result: Callable[[Any], None] = lambda _: None,
        *,
        retry: Callable[[], None] | None = None,
        is_pure: bool = False,
    ) -> None:
        """Queue a function like `execute_nowait`, but retry it while the store fails.

        A failed commit may have been stored all the same, so repeating the function must do no harm.

        Args:
            function: does the work in the transaction.
            on_result: called with the result of `function` after the commit.
            retry: called for a retry, instead of queueing the same `function` again.
            is_pure: whether the first try of `function` may get dry runs; see `FunctionOperation`.
        """

        def done(operation: Operation) -> None:
            if operation.error is None:
                on_result(operation.result)
            elif isinstance(operation.error, StoreError):  # The error is logged already.
                self._loop.call_later(_RETRY_S, retry or partial(self.execute_with_retries, function, on_result))

        with suppress(EngineClosedError):
            self.put(FunctionOperation(function, done, is_pure=is_pure))

    def replace(self, queued: Operation, operation: Operation) -> None:
        """Put `operation` in the place of `queued`, which must have been queued in the current round."""
        queue = self._queue
        index = len(queue) - 1
        while queue[index] is not queued:
            index -= 1
        queue[index] = operation

    def _schedule(self) -> None:
        """Arrange one call of `_flush` at the end of this iteration of the loop, if anything is queued."""
        if self._queue and not self._is_flush_scheduled:
            self._is_flush_scheduled = True
            self._loop.call_soon(self._flush)

    async def execute[T](
        self,
        run: Callable[[Transaction], T],
        *,
        force_sync: bool = False,
        on_durable: Callable[[T], None] | None = None,
        is_pure: bool = False,
    ) -> T:
        """Run a function in a transaction, wait until the commit is durable, and return the function's result.

        Args:
            run: the work. It is called again if the batch has to be repeated after a conflict.
            force_sync: sync the commit to disk even at durability ``normal``.
            on_durable: called with the result right after the commit, before the caller resumes, and even if the caller
                was cancelled.
            is_pure: `run` changes nothing outside the transaction. The store may then call it in extra dry runs, to
                discover the reads of many operations and fetch them together.

        Raises:
            OSProtocolError: the operation was rejected, or the database failed.
        """
        future: asyncio.Future[Any] = self._loop.create_future()
        self.put(_AwaitedOperation(run, force_sync, on_durable, future, is_pure))
        result: T = await future
        return result

    async def execute_grouped[Item, T](
        self,
        function: Callable[[Transaction, list[Item]], Sequence[T | Exception]],
        item: Item,
        *,
        force_sync: bool = False,
    ) -> T:
        """Process an item in a transaction, wait until the commit is durable, and return the item's result.

        `function` is called once for all the items that share the commit. It returns a result or an exception for each.
        """
        # The store recognizes a `Grouped` result, and replaces it with the item's outcome (`run_grouped` in
        # `operations.py`).
        return cast(T, await self.execute(lambda _: Grouped(function, item), force_sync=force_sync))

    def _flush(self) -> None:
        """Commit the queued operations: on the event loop if that will be quick, and otherwise on the writer thread."""
        self._is_flush_scheduled = False
        if not self._queue or self._in_flight:
            return  # the queue is sent when the batch in flight returns
        if self.is_backing_off and not any(operation.force_sync for operation in self._queue):
            return
        self.round += 1
        if self._needs_thread:
            self._needs_thread = False
            batch, self._queue = self._queue, []
            self._commit_on_thread(batch, self._store.commit)  # untimed, or it would distort the average
            return
        # `capacity` estimates how many operations can be committed without blocking the loop for too long. The loop
        # commits if that covers the queue or at least `_MIN_PART_OPERATIONS`, and no thread is using the store. Any
        # rest follows in the loop's next iteration.
        capacity = int(_OPERATIONS_PER_UNIT * _MAX_BLOCKING_S / max(self._average_commit_s, _MIN_COMMIT_S))
        if capacity >= min(len(self._queue), _MIN_PART_OPERATIONS) and self._store.lock.acquire(blocking=False):
            batch, self._queue = self._queue[:capacity], self._queue[capacity:]
            try:
                # `begin_at_once` opens the transaction if that needs no wait. On PostgreSQL, it always returns False.
                committed = self._timed_commit(batch) if self._store.begin_at_once(batch) else None
            finally:
                self._store.lock.release()
            if committed is not None:
                self._finish(committed)
                return
            # The commit would have to wait for another process or a server, so the thread takes it after all.
            self._queue = batch + self._queue
        batch, self._queue = self._queue, []
        self._commit_on_thread(batch, self._timed_commit)

    def _timed_commit(self, batch: list[Operation]) -> CommitBatch:
        """Commit a batch, and update the average from which `_flush` estimates the time of the next commit."""
        started_s = loop_s(self._loop)
        committed = self._store.commit(batch)
        seconds = loop_s(self._loop) - started_s
        units = max(1, len(batch) / _OPERATIONS_PER_UNIT)
        # This is a moving average, so that a slow disk moves the work to the thread, but one slow sync does not.
        self._average_commit_s = 0.8 * self._average_commit_s + 0.2 * seconds / units
        return committed

    def _finish(self, batch: CommitBatch) -> None:
        """Report a batch to the engine and to its operations, on the event loop, and schedule the next batch."""
        try:
            self._on_commit(batch)
        except BaseException as error:  # noqa: BLE001 - the operations must still get their outcomes
            self.errors.report("cannot handle a commit", error)
        for operation in batch.operations:
            # An awaited operation raises its error in the caller, and an ordinary rejection is not worth logging.
            if (
                operation.error is not None
                and not isinstance(operation, _AwaitedOperation)
                and not is_rejection(operation.error)
            ):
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
            # All waiters share this future, so cancelling one of them must not cancel it.
            await asyncio.shield(self._idle)

    # ------------------------------------------------------ using the writer thread

    def _commit_on_thread(self, batch: list[Operation], commit_batch: Callable[[list[Operation]], CommitBatch]) -> None:
        """Hand a batch to the writer thread. Only the inner `commit` runs there; `_on_thread_done` follows on the loop.

        There is no path for errors, because `Store.commit` puts them on the operations instead of raising.
        """
        self._in_flight += 1

        def commit() -> CommitBatch:
            with self._store.lock:
                return commit_batch(batch)

        self.thread.submit(commit, self._on_thread_done)

    def _on_thread_done(self, batch: CommitBatch) -> None:
        self._in_flight -= 1
        self._schedule()  # so that the flush precedes whatever the callbacks in `_finish` schedule
        self._finish(batch)
        if len(batch.claimed) >= _BACKLOG_CLAIMS and self._queue and not self._store.is_local:
            # Only for speed: the store calls `_flush` right here, and blocks the loop until the writer thread is about
            # to send that commit, so that the thread need not compete for the GIL. The server then writes the commit
            # while the claimed runs execute here.
            self._store.wait_until_sending(self._flush, _MAX_SEND_WAIT_S)

    async def close(self) -> None:
        """Commit what is queued and end the thread."""
        await self.drain()
        self._is_closed = True
        await self.thread.close()
