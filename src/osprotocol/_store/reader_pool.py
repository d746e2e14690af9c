"""`ReaderPool`: runs reads where they delay no run, which is off the event loop unless they are quick."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import Any, TypeVar

from osprotocol._store.interface import Reader, Store
from osprotocol._store.reader import Need, Unfetched
from osprotocol._store.thread import DatabaseThread
from osprotocol._tracing.error_log import ErrorLog, is_refusal
from osprotocol.errors import EngineClosedError, OSProtocolError

T = TypeVar("T")

_MOST = 4
"""Statistics and the audit check take seconds, and each runs one at a time. That leaves two for other reads."""
_MOST_BATCHES = 2
_ROUNDS = 8
"""A shared read that takes more round trips starts again alone, so that it delays no others."""
_Batch = dict[asyncio.Future[Any], tuple[Callable[[Reader], Any], Sequence[Need]]]


class ReaderPool:
    """Runs the reads of one event loop: at most `_MOST` at once, and the others in order.

    On a server, concurrent reads that give `needs` share a snapshot and its round trips. The first trip fetches all
    their needs. A function that asks for another query is interrupted, and called again after the next trip. So it
    must be small, and change nothing before its last query.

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
        self._waiting: _Batch = {}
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
            return query(self._store.here)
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
            found = query(self._store.here)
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
            self._waiting[future] = query, needs
        return future

    def _start_alone(self, query: Callable[[Reader], T], future: asyncio.Future[T]) -> None:
        self._threads.do(lambda: self._read(query, future), lambda outcome: self._resolve(future, *outcome))

    def _start_batch(self) -> None:
        if self._closed or not self._waiting or len(self._batches) == _MOST_BATCHES:
            return
        batch, self._waiting, loop = self._waiting, {}, asyncio.get_running_loop()
        outcomes: dict[asyncio.Future[Any], tuple[Any, Exception | None, bool]] = {}
        token = loop.create_future()
        self._batches.add(token)

        def read(reader: Reader) -> None:
            outcomes.update(_read_together(reader, batch))
            reader.must_confirm = any(must_confirm for _, _, must_confirm in outcomes.values())
            if reader.must_confirm:  # only those that asked for it wait for a standby
                loop.call_soon_threadsafe(settle, [one for one in batch if one not in outcomes or not outcomes[one][2]])

        def settle(futures: list[asyncio.Future[Any]], error: Exception | None = None) -> None:
            for future in futures:
                query, _ = batch.pop(future)
                if error is not None or future in outcomes:
                    self._resolve(future, *(outcomes.pop(future)[:2] if error is None else (None, error)))
                elif not future.done():
                    self._start_alone(query, future)
            self._batches.discard(token)
            self._start_batch()

        self._threads.do(partial(self._read, read, token), lambda outcome: settle(list(batch), outcome[1]))

    def _read(self, query: Callable[[Reader], T], future: asyncio.Future[T]) -> tuple[T | None, Exception | None]:
        """Run a read on a thread with its own connection. It is aborted once nothing awaits it."""
        self._own.future, reader = future, None
        try:
            reader = self._take_reader()
            if future.done():
                return None, None
            with reader.snapshot():
                return query(reader), None
        except Exception as error:  # noqa: BLE001 - it is passed to the caller
            return None, error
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

    def _resolve(self, future: asyncio.Future[Any], found: Any, error: Exception | None) -> None:
        self.answered += 1
        if future.done():
            return
        if error is not None:
            future.set_exception(error)
        else:
            future.set_result(found)

    async def close(self) -> None:
        """Abort the running reads, fail the pending ones with `EngineClosedError`, and end the threads."""
        self._closed = True
        for future in list(self._pending):
            if not future.done():
                future.set_exception(EngineClosedError())
        await self._threads.close()


def _read_together(
    reader: Reader, batch: _Batch
) -> Iterator[tuple[asyncio.Future[Any], tuple[Any, Exception | None, bool]]]:
    """Yield the result or error of each read, and whether it must be durable. Leave out those that must run alone."""
    needs_by_read = {future: needs for future, (_, needs) in batch.items()}
    for _ in range(_ROUNDS):
        reader.is_shared = False
        try:
            reader.fetch(need for future, needs in needs_by_read.items() if not future.done() for need in needs)
        except OSProtocolError:
            if reader.is_connected and len(batch) > 1:
                return  # alone, only the read that has caused the error gets it
            raise
        futures, needs_by_read = [one for one in needs_by_read if not one.done()], {}
        for future in futures:
            reader.is_shared, reader.must_confirm = len(batch) > 1, False
            try:
                yield future, (batch[future][0](reader), None, reader.must_confirm)
            except Unfetched as unfetched:
                if unfetched.args:
                    needs_by_read[future] = unfetched.args
            except Exception as error:  # noqa: BLE001 - it is passed to the caller
                yield future, (None, error, False)
