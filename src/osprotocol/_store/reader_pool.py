"""`ReaderPool`: runs reads where they delay no run, which is off the event loop unless they are quick."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any, NamedTuple, TypeVar

from osprotocol._store.interface import Reader, Store
from osprotocol._store.reader import Need
from osprotocol._store.thread import DatabaseThread
from osprotocol._tracing.error_log import ErrorLog, is_refusal
from osprotocol.errors import EngineClosedError, OSProtocolError

T = TypeVar("T")

_MOST = 4
"""Statistics and the audit check take seconds, and each runs one at a time. That leaves two for other reads."""
_MOST_BATCHES = 2
_ROUNDS = 8
"""A shared read that takes more round trips starts again alone, so that it delays no others."""


class _WaitingRead(NamedTuple):
    """A read that waits for the next batch."""

    query: Callable[[Reader], Any]
    needs: Sequence[Need]  # the queries that are known beforehand, which the batch fetches together


class _ReadOutcome(NamedTuple):
    """What a read returned or raised. Both are None for a read that nothing awaited any more."""

    result: Any = None
    error: Exception | None = None


class ReaderPool:
    """Runs the reads of one event loop: at most `_MOST` at once, and the others in order.

    On a server, concurrent reads that give `needs` share a snapshot, under the rule of `Reader.together`. They must be
    small. The needs are the queries that are known beforehand, if any.

    Args:
        store: opens one connection for each concurrent read.
        new_thread: returns the given number of threads.
    """

    def __init__(self, store: Store, new_thread: Callable[[int], DatabaseThread]) -> None:
        self._store = store
        self._threads = new_thread(_MOST)
        self._own = threading.local()
        self._free: list[Reader] = []
        self._pending: set[asyncio.Future[Any]] = set()
        self._waiting: dict[asyncio.Future[Any], _WaitingRead] = {}
        self._batches: set[object] = set()
        self._closed = False
        self._errors = ErrorLog()
        self.answered = 0

    @property
    def is_idle(self) -> bool:
        """Whether no read is pending."""
        return not self._pending

    async def read(self, query: Callable[[Reader], T], needs: Sequence[Need] | None = None) -> T:
        """Run a function on a reader thread, against a snapshot that includes every earlier commit."""
        return await self._enqueue(query, needs)

    async def read_small(self, query: Callable[[Reader], T], needs: Sequence[Need] | None = None) -> T:
        """As `read`, for a read of a few rows. Where that takes microseconds, it runs at once on the event loop."""
        if self._store.is_local:
            return query(self._store.loop_reader)
        return await self._enqueue(query, needs)

    def read_later(
        self,
        query: Callable[[Reader], T],
        on_result: Callable[[T | None, BaseException | None], None],
        *,
        is_long: bool = False,
        needs: Sequence[Need] | None = None,
    ) -> None:
        """As `read_small`, or `read` if `is_long`, without awaiting: `on_result` gets the result or the error.

        It may be called before this returns.
        """

        def failed(error: BaseException) -> None:
            if not is_refusal(error):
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
            found = query(self._store.loop_reader)
        except OSProtocolError as error:
            failed(error)
        else:
            on_result(found, None)

    def _enqueue(self, query: Callable[[Reader], T], needs: Sequence[Need] | None) -> asyncio.Future[T]:
        if self._closed:
            raise EngineClosedError()
        future: asyncio.Future[T] = asyncio.get_running_loop().create_future()
        self._pending.add(future)
        future.add_done_callback(self._pending.discard)
        if needs is None or self._store.is_local:
            self._start_alone(query, future)
        else:
            if not self._waiting:
                future.get_loop().call_soon(self._start_batch)
            self._waiting[future] = _WaitingRead(query, needs)
        return future

    def _start_alone(self, query: Callable[[Reader], T], future: asyncio.Future[T]) -> None:
        self._threads.do(lambda: self._read(query, future), lambda outcome: self._resolve(future, outcome))

    def _start_batch(self) -> None:
        if self._closed or not self._waiting or len(self._batches) == _MOST_BATCHES:
            return
        batch, self._waiting, loop = self._waiting, {}, asyncio.get_running_loop()
        outcomes: dict[asyncio.Future[Any], _ReadOutcome] = {}
        durable, token = set[object](), loop.create_future()
        self._batches.add(token)

        def read_one(reader: Reader, future: asyncio.Future[Any]) -> None:
            query, needs = batch[future]
            reader.must_confirm = False
            try:
                reader.fetch(needs)
                outcomes[future] = _ReadOutcome(query(reader))
                if reader.must_confirm:
                    durable.add(future)
            except Exception as error:  # noqa: BLE001 - it is passed to the caller
                outcomes[future] = _ReadOutcome(error=error)

        def read(reader: Reader) -> None:
            with suppress(OSProtocolError):  # the unfinished reads run alone, so that each gets its own error
                reader.together(lambda one: None if one.done() else read_one(reader, one), list(batch), _ROUNDS)
            reader.must_confirm = bool(durable)
            if durable:  # the others do not wait for a standby
                loop.call_soon_threadsafe(settle, [one for one in batch if one not in durable], None)

        def settle(futures: list[asyncio.Future[Any]], error: Exception | None) -> None:
            for future in futures:
                query = batch.pop(future).query
                if future in outcomes:
                    self._resolve(future, outcomes.pop(future) if error is None else _ReadOutcome(error=error))
                elif not future.done():
                    self._start_alone(query, future)
            self._batches.discard(token)
            self._start_batch()

        self._threads.do(lambda: self._read(read, token), lambda outcome: settle(list(batch), outcome.error))

    def _read(self, query: Callable[[Reader], T], future: asyncio.Future[T]) -> _ReadOutcome:
        """Run a read on a thread with its own connection. It is aborted once nothing awaits it."""
        self._own.future, reader = future, None
        try:
            reader = self._take_reader()
            if future.done():
                return _ReadOutcome()
            with reader.snapshot():
                return _ReadOutcome(query(reader))
        except Exception as error:  # noqa: BLE001 - it is passed to the caller
            return _ReadOutcome(error=error)
        finally:
            self._own.future = None  # or the thread would keep it alive until its next read
            if reader is not None:
                self._free.append(reader)

    def _take_reader(self) -> Reader:
        """Return the most recently used reader, so that sequential reads need only one connection."""
        try:
            return self._free.pop()
        except IndexError:
            return self._store.open_reader(self._is_abandoned)

    def _is_abandoned(self) -> bool:
        """Return whether nothing awaits this thread's current read any more."""
        future = getattr(self._own, "future", None)
        return future is not None and future.done()

    def _resolve(self, future: asyncio.Future[Any], outcome: _ReadOutcome) -> None:
        self.answered += 1
        if future.done():
            return
        if outcome.error is not None:
            future.set_exception(outcome.error)
        else:
            future.set_result(outcome.result)

    async def close(self) -> None:
        """Abort the running reads, fail the pending ones with `EngineClosedError`, and end the threads."""
        self._closed = True
        for future in list(self._pending):
            if not future.done():
                future.set_exception(EngineClosedError())
        await self._threads.close()
