"""`ReaderPool`: runs reads on threads, so that a slow query does not block the event loop and its runs.

A *read* is a Python function that takes a `Reader` (`reader.py`); the parameter for it is called `query`. A *need* is
one SQL statement that a read will run, as a name with its arguments. A read runs in one of three ways:

- On the loop: a small read from SQLite (`Store.is_local`), which takes microseconds.
- Alone on a thread, in a snapshot of its own (`_start_alone`).
- In a *batch* (`_start_batch`): on PostgreSQL, small reads that are requested at the same time share one thread, one
  snapshot and its round trips.
"""

import asyncio
import threading
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any, NamedTuple

from osprotocol._store.interface import Reader, Store
from osprotocol._store.reader import Need
from osprotocol._store.thread import DatabaseThread
from osprotocol._tracing.error_log import ErrorLog, is_rejection
from osprotocol.errors import EngineClosedError, OSProtocolError

_MAX_THREADS = 4
"""The maximum number of concurrent reads.

It leaves room beside slow reads, which this pool does not limit. The audit check limits itself to one thread.
"""
_MAX_BATCHES = 2
"""The maximum number of concurrent batches. Further reads wait, and form the next batch."""
_MAX_ROUND_TRIPS = 8
"""A read that needs more round trips than this leaves its batch and starts again alone, so that it delays no others."""


class _WaitingRead(NamedTuple):
    """A read that waits for the next batch."""

    query: Callable[[Reader], Any]
    needs: Sequence[Need]  # known in advance, so the batch fetches them together


class _ReadOutcome(NamedTuple):
    """What a read returned or raised. Both fields are None for a read that was skipped because nothing awaited it."""

    result: Any = None
    error: Exception | None = None


class ReaderPool:
    """Runs the reads of one event loop: up to `_MAX_THREADS` at once, and further ones in order of arrival.

    With ``needs=None``, a read never joins a batch. Any list of the needs that are known in advance, even an empty one,
    allows it to. Such a read must be small. It is also interrupted and started again after each round trip, so it must
    change nothing before its last statement.

    Args:
        store: opens one connection for each concurrent read.
        new_thread: creates the pool's threads, given their maximum number.

    Attributes:
        finished_count: counts the reads that the threads have finished. The test client uses it to detect activity.
    """

    def __init__(self, store: Store, new_thread: Callable[[int], DatabaseThread]) -> None:
        self._store = store
        self._threads = new_thread(_MAX_THREADS)
        # Its attribute `future` belongs to the read that the current thread is running, for `_is_abandoned`.
        self._thread_local = threading.local()
        self._idle_readers: list[Reader] = []
        # The futures of all unfinished reads, and the reads among them that wait for the next batch.
        self._pending: set[asyncio.Future[Any]] = set()
        self._waiting: dict[asyncio.Future[Any], _WaitingRead] = {}
        # The token of each running batch, which is a future that never completes; see `_start_batch`.
        self._batches: set[object] = set()
        self._is_closed = False
        self._errors = ErrorLog()
        self.finished_count = 0

    @property
    def is_idle(self) -> bool:
        """Whether no read is pending."""
        return not self._pending

    async def read[T](self, query: Callable[[Reader], T], needs: Sequence[Need] | None = None) -> T:
        """Run a function on a reader thread, against a snapshot that includes every earlier commit."""
        return await self._enqueue(query, needs)

    async def read_small[T](self, query: Callable[[Reader], T], needs: Sequence[Need] | None = None) -> T:
        """Run a function that reads a few rows: directly on the event loop for SQLite, and otherwise like `read`."""
        if self._store.is_local:
            return query(self._store.loop_reader)
        return await self._enqueue(query, needs)

    def read_later[T](
        self,
        query: Callable[[Reader], T],
        on_result: Callable[[T | None, BaseException | None], None],
        *,
        is_long: bool = False,
        needs: Sequence[Need] | None = None,
    ) -> None:
        """Start a read without awaiting it.

        Args:
            query: the read.
            on_result: called on the event loop with the result and None, or with None and the error. It may be called
                before this method returns.
            is_long: always use a thread, like `read`. The default is to behave like `read_small`.
            needs: the statements that are known in advance; None if the read must not join a batch.
        """

        def failed(error: BaseException) -> None:
            if not is_rejection(error):
                self._errors.report("cannot read the database", error)
            on_result(None, error)

        def done(future: asyncio.Future[T]) -> None:
            error = future.exception()
            if error is None:
                on_result(future.result(), None)
            else:
                failed(error)

        if is_long or not self._store.is_local:
            self._enqueue(query, needs).add_done_callback(done)
            return
        try:
            result = query(self._store.loop_reader)
        except OSProtocolError as error:  # unlike on a thread, any other exception is raised to the caller
            failed(error)
        else:
            on_result(result, None)

    def _enqueue[T](self, query: Callable[[Reader], T], needs: Sequence[Need] | None) -> asyncio.Future[T]:
        """Hand a read to a thread or to the next batch, and return the future of its result."""
        if self._is_closed:
            raise EngineClosedError()
        future: asyncio.Future[T] = asyncio.get_running_loop().create_future()
        self._pending.add(future)
        future.add_done_callback(self._pending.discard)
        if needs is None or self._store.is_local:
            self._start_alone(query, future)
        else:
            # The first waiting read schedules the batch, which the others of this iteration of the loop then join.
            if not self._waiting:
                future.get_loop().call_soon(self._start_batch)
            self._waiting[future] = _WaitingRead(query, needs)
        return future

    def _start_alone[T](self, query: Callable[[Reader], T], future: asyncio.Future[T]) -> None:
        self._threads.submit(lambda: self._read(query, future), lambda outcome: self._resolve(future, outcome))

    def _start_batch(self) -> None:
        """Run all waiting reads on one thread and in one snapshot, unless too many batches are running.

        1. On the thread, `Reader.read_together` calls `read_one` for each read, which leaves its outcome in `outcomes`.
           A read that needs unfetched rows is interrupted by `Unfetched`, which is no `Exception`. Only such reads are
           called again, after the next round trip.
        2. If some reads have called `Reader.require_durable`, the snapshot's end waits for a standby server. A first
           call of `settle` then passes the other outcomes on.
        3. After the snapshot's end, `settle` passes on what is left in `batch`, and starts each unfinished read again
           alone.

        The closures need no lock: the thread is done with `batch` and `outcomes` before it schedules any `settle`.
        """
        if self._is_closed or not self._waiting or len(self._batches) == _MAX_BATCHES:
            return
        loop = asyncio.get_running_loop()
        batch = self._waiting
        self._waiting = {}
        outcomes: dict[asyncio.Future[Any], _ReadOutcome] = {}
        needing_standby: set[asyncio.Future[Any]] = set()
        # The token stands for the whole batch in `_read`. It never completes, so the batch is never aborted.
        token = loop.create_future()
        self._batches.add(token)

        def read_one(reader: Reader, future: asyncio.Future[Any]) -> None:
            if future.done():  # Nothing awaits this read any more.
                return
            query, needs = batch[future]
            # Reset the flag, to find out whether this particular read calls `require_durable`.
            reader.needs_standby_wait = False
            try:
                reader.fetch(needs)
                outcomes[future] = _ReadOutcome(query(reader))
                if reader.needs_standby_wait:
                    needing_standby.add(future)
            except Exception as error:  # noqa: BLE001 - it is passed to the caller
                outcomes[future] = _ReadOutcome(error=error)

        def read(reader: Reader) -> None:
            with suppress(OSProtocolError):  # the unfinished reads run alone, so that each gets its own error
                reader.read_together(lambda future: read_one(reader, future), list(batch), _MAX_ROUND_TRIPS)
            # The exit of `reader.snapshot()` in `_read` acts on this flag, so it must now speak for the whole batch.
            reader.needs_standby_wait = bool(needing_standby)
            if needing_standby:  # the snapshot's end may wait for a standby, so answer the other reads before that
                other_reads = [future for future in batch if future not in needing_standby]
                loop.call_soon_threadsafe(settle, other_reads, None)

        def settle(futures: list[asyncio.Future[Any]], error: Exception | None) -> None:
            """Resolve the finished reads among `futures`, and restart the others alone. Runs on the event loop.

            `error` is a failure of the snapshot itself, which replaces the outcome of each finished read.
            """
            for future in futures:
                query = batch.pop(future).query
                if future in outcomes:
                    self._resolve(future, outcomes.pop(future) if error is None else _ReadOutcome(error=error))
                elif not future.done():
                    self._start_alone(query, future)
            # The first call already makes room for the next batch, so a wait for a standby does not delay that.
            self._batches.discard(token)
            self._start_batch()

        self._threads.submit(lambda: self._read(read, token), lambda outcome: settle(list(batch), outcome.error))

    def _read[T](self, query: Callable[[Reader], T], future: asyncio.Future[T]) -> _ReadOutcome:
        """Run a read in a snapshot, on the calling thread. On SQLite, the read is aborted once `future` is done."""
        self._thread_local.future = future
        reader = None
        try:
            reader = self._take_reader()
            if future.done():
                return _ReadOutcome()
            with reader.snapshot():
                return _ReadOutcome(query(reader))
        except Exception as error:  # noqa: BLE001 - it is passed to the caller
            return _ReadOutcome(error=error)
        finally:
            self._thread_local.future = None  # otherwise the thread would keep the result alive until its next read
            if reader is not None:
                self._idle_readers.append(reader)

    def _take_reader(self) -> Reader:
        """Return the most recently used reader, so that sequential reads need only one connection."""
        try:
            return self._idle_readers.pop()
        except IndexError:
            return self._store.open_reader(self._is_abandoned)

    def _is_abandoned(self) -> bool:
        """Return whether the calling thread's current read is no longer awaited."""
        future = getattr(self._thread_local, "future", None)
        return future is not None and future.done()

    def _resolve(self, future: asyncio.Future[Any], outcome: _ReadOutcome) -> None:
        self.finished_count += 1
        if future.done():
            return
        if outcome.error is not None:
            future.set_exception(outcome.error)
        else:
            future.set_result(outcome.result)

    async def close(self) -> None:
        """Abort the running reads, fail the pending ones with `EngineClosedError`, and end the threads."""
        self._is_closed = True
        for future in list(self._pending):
            if not future.done():
                future.set_exception(EngineClosedError())
        await self._threads.close()
