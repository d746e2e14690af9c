"""`Readers`: questions to the store, answered where they hold up no run: beside the event loop if they take long."""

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
"""Two can be counting and checking the audit log, which take seconds and are done once at a time; two are left."""


class Readers:
    """Answers the questions of one event loop, at most `_MOST` at once and the others in their order.

    Args:
        store: gives one more connection for each question that is answered at the same time.
        new_thread: gives so many threads.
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
        """Nobody waits for an answer."""
        return not self._asked

    async def ask(self, question: Callable[[Reading], T]) -> T:
        """What a function makes of the database as it is after everything that was committed before."""
        return await self._put_in_line(question)

    async def look(self, question: Callable[[Reading], T]) -> T:
        """As `ask`, for a question about a few rows: where that takes microseconds, it is answered at once."""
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
        """As `look`, or `ask` if it takes long, for callers that cannot wait: `told` gets the answer or the error.

        That may be before this returns.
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
        """Answer a question, on a thread with a connection of its own; gives up when nobody waits for it any more."""
        self._own.answer, reading = answer, None
        try:
            reading = self._take_reading()
            if answer.done():
                return None, None
            with reading.as_of_one_commit():
                return question(reading), None
        except Exception as error:  # noqa: BLE001 - it goes to who asked
            return None, error
        finally:
            self._own.answer = None  # nothing keeps it until the next question
            if reading is not None:
                self._free.append(reading)

    def _take_reading(self) -> Reading:
        """The one that was used last, so that questions that come one at a time need one connection."""
        try:
            return self._free.pop()
        except IndexError:
            return self._store.open_reading(self._is_abandoned)

    def _is_abandoned(self) -> bool:
        """Whether nobody waits any more for what this thread reads."""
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
        """End the threads; what is being read is given up, and who waits is told that the client is closed."""
        self._closed = True
        for answer in list(self._asked):
            if not answer.done():
                answer.set_exception(EngineClosedError())
        await self._threads.close()
