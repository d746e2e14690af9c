"""Runs the sync code of steps one call at a time, and only while the test's thread waits.

In a Django test, steps borrow the test's database connections, so that they see its uncommitted data
(`django/testing.py`). Only one thread may use those connections at a time, and that thread has the *turn*.
`blocking.py` creates `Turns`, enters `opened` during each call of the test client, and calls `cancel` and `remove` when
the client closes.
"""

import asyncio
import threading
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import AbstractContextManager, asynccontextmanager, contextmanager
from typing import Any

from osprotocol._foundation.tasks import start_task


class Turns:
    """Replaces `run_in_executor` of the running loop, which sync steps, the async ORM and `to_thread` all use.

    Args:
        lent: returns a context manager that lends the connections. It is entered in the executor's thread around each
            call.

    Attributes:
        thread: the id of the thread that has the turn; None if no call is executing.
    """

    def __init__(self, lent: Callable[[], AbstractContextManager[None]]) -> None:
        self._lend_connections = lent
        self._loop = asyncio.get_running_loop()
        self._run_in_executor = self._loop.run_in_executor
        self._turn_lock = asyncio.Lock()
        self._is_open = asyncio.Event()
        self._open_block_count = 0
        self._calls: set[asyncio.Task[Any]] = set()
        self.thread: int | None = None
        vars(self._loop)["run_in_executor"] = self._queue_call

    @property
    def is_idle(self) -> bool:
        """Whether no call is executing or waiting for its turn."""
        return not self._calls

    @contextmanager
    def opened(self) -> Iterator[None]:
        """Allow queued calls to begin during a ``with`` block. Several such blocks may overlap."""
        self._open_block_count += 1
        self._is_open.set()
        try:
            yield
        finally:
            self._open_block_count -= 1
            if not self._open_block_count:
                self._is_open.clear()

    @asynccontextmanager
    async def yielded(self) -> AsyncIterator[None]:
        """Give up the turn for an ``async with`` block, in which the thread that has it waits for other steps."""
        thread = self.thread
        self._turn_lock.release()
        try:
            yield
        finally:
            await self._turn_lock.acquire()
            self.thread = thread

    def cancel(self) -> None:
        """Cancel all calls. A call that has already begun still runs to its end."""
        for call in self._calls:
            call.cancel()

    def remove(self) -> None:
        """Restore the loop's own `run_in_executor`."""
        del vars(self._loop)["run_in_executor"]

    def _queue_call(self, executor: Any, function: Callable[..., Any], *args: Any) -> asyncio.Future[Any]:
        """Replace `run_in_executor`: queue a call for its turn, and return a future of its result."""
        # asgiref uses this executor to call back into the thread that already has the turn, so queueing would deadlock.
        if type(executor).__name__ == "CurrentThreadExecutor":
            return self._run_in_executor(executor, function, *args)

        def call() -> Any:
            self.thread = threading.get_ident()
            try:
                with self._lend_connections():
                    return function(*args)
            finally:
                self.thread = None

        task = start_task(self._execute_in_turn(executor, call), self._loop)
        self._calls.add(task)
        task.add_done_callback(self._calls.discard)
        return task

    async def _execute_in_turn(self, executor: Any, call: Callable[[], Any]) -> Any:
        """Wait for the turn and for an `opened` block, then execute `call` and keep the turn until it has returned."""
        async with self._turn_lock:
            await self._is_open.wait()
            running = self._run_in_executor(executor, call)
            try:
                return await asyncio.shield(running)
            finally:
                if not running.done():
                    await asyncio.wait([running])  # A thread cannot be cancelled, so keep the turn until it ends.
