"""`Readers`: runs reads where they delay no run, which is off the event loop unless they are quick."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable
from typing import Any, TypeVar

from osprotocol._error_log import ErrorLog, is_refusal
from osprotocol._store.interface import Reading, Store
from osprotocol._store.thread import DatabaseThread
from osprotocol.errors import EngineClosedError, OSProtocolError

T = TypeVar("T")

_MOST = 4
"""Statistics and the audit check take seconds, and each runs one at a time. That leaves two for other reads."""


class Readers:
    """Runs the reads of one event loop: at most `_MOST` at once, and the others in order.

    Args:
        store: opens one connection for each concurrent read.
        new_thread: returns the given number of threads.
    """

    def __init__(self, store: Store, new_thread: Callable[[int], DatabaseThread]) -> None:
        self._store = store
        self._threads = new_thread(_MOST)
        self._own = threading.local()
        self._free: list[Reading] = []
        self._asked: set[asyncio.Future[Any]] = set()
        self._closed = False
        self._errors = ErrorLog()
        self.answered = 0

    @property
    def is_idle(self) -> bool:
        """Whether no read is pending."""
        return not self._asked

    async def ask(self, question: Callable[[Reading], T]) -> T:
        """Run a function on a reader thread, against a snapshot that includes every earlier commit."""
        return await self._put_in_line(question)

    async def look(self, question: Callable[[Reading], T]) -> T:
        """As `ask`, for a read of a few rows. Where that takes microseconds, it runs at once on the event loop."""
        if self._store.is_local:
            return question(self._store.here)
        return await self._put_in_line(question)

    def tell(
        self,
        question: Callable[[Reading], T],
        told: Callable[[T | None, BaseException | None], None],
        *,
        is_long: bool = False,
    ) -> None:
        """As `look`, or `ask` if `is_long`, for callers that cannot await: `on_result` gets the result or the error.

        It may be called before this returns.
        """

        def failed(error: BaseException) -> None:
            if not is_refusal(error):
                self._errors.report("cannot read the database", error)
            told(None, error)

        def done(answer: asyncio.Future[T]) -> None:
            error = answer.exception()
            if error is None:
                told(answer.result(), None)
            else:
                failed(error)

        if is_long or not self._store.is_local:
            self._put_in_line(question).add_done_callback(done)
            return
        try:
            found = question(self._store.here)
        except OSProtocolError as error:
            failed(error)
        else:
            told(found, None)

    def _put_in_line(self, question: Callable[[Reading], T]) -> asyncio.Future[T]:
        if self._closed:
            raise EngineClosedError()
        answer: asyncio.Future[T] = asyncio.get_running_loop().create_future()
        self._asked.add(answer)
        answer.add_done_callback(self._asked.discard)
        self._threads.do(lambda: self._read(question, answer), lambda outcome: self._tell(answer, *outcome))
        return answer

    def _read(self, question: Callable[[Reading], T], answer: asyncio.Future[T]) -> tuple[T | None, Exception | None]:
        """Run a read on a thread with its own connection. It is aborted once nothing awaits it."""
        self._own.answer, reading = answer, None
        try:
            reading = self._take_reading()
            if answer.done():
                return None, None
            with reading.as_of_one_commit():
                return question(reading), None
        except Exception as error:  # noqa: BLE001 - it is passed to the caller
            return None, error
        finally:
            self._own.answer = None  # or the thread would keep it alive until its next read
            if reading is not None:
                self._free.append(reading)

    def _take_reading(self) -> Reading:
        """Return the most recently used reader, so that sequential reads need only one connection."""
        try:
            return self._free.pop()
        except IndexError:
            return self._store.open_reading(self._is_abandoned)

    def _is_abandoned(self) -> bool:
        """Return whether nothing awaits this thread's current read any more."""
        answer = getattr(self._own, "answer", None)
        return answer is not None and answer.done()

    def _tell(self, answer: asyncio.Future[Any], found: Any, error: Exception | None) -> None:
        self.answered += 1
        if answer.done():
            return
        if error is not None:
            answer.set_exception(error)
        else:
            answer.set_result(found)

    async def close(self) -> None:
        """Abort the running reads, fail the pending ones with `EngineClosedError`, and end the threads."""
        self._closed = True
        for answer in list(self._asked):
            if not answer.done():
                answer.set_exception(EngineClosedError())
        await self._threads.close()
