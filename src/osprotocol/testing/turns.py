"""`Turns`: the threads of steps run one at a time, and only while the test's thread waits."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import AbstractContextManager, asynccontextmanager, contextmanager
from typing import Any

from osprotocol._foundation.tasks import start_task


class Turns:
    """Takes over `run_in_executor` of the running loop, which sync steps, the async ORM and `to_thread` all use.

    Args:
        lent: entered in the thread around each call.

    Attributes:
        thread: the thread that has the turn.
    """

    def __init__(self, lent: Callable[[], AbstractContextManager[None]]) -> None:
        self._lent = lent
        self._loop = asyncio.get_running_loop()
        self._run_in_executor = self._loop.run_in_executor
        self._turn = asyncio.Lock()
        self._is_open = asyncio.Event()
        self._openers = 0
        self._calls: set[asyncio.Task[Any]] = set()
        self.thread: int | None = None
        vars(self._loop)["run_in_executor"] = self._queue

    @property
    def is_idle(self) -> bool:
        """Whether no call executes or waits."""
        return not self._calls

    @contextmanager
    def opened(self) -> Iterator[None]:
        """Let calls begin."""
        self._openers += 1
        self._is_open.set()
        try:
            yield
        finally:
            self._openers -= 1
            if not self._openers:
                self._is_open.clear()

    @asynccontextmanager
    async def yielded(self) -> AsyncIterator[None]:
        """Let others have the turn, while the thread that has it waits for them."""
        thread = self.thread
        self._turn.release()
        try:
            yield
        finally:
            await self._turn.acquire()
            self.thread = thread

    def cancel(self) -> None:
        """Drop the calls that have not begun."""
        for call in self._calls:
            call.cancel()

    def remove(self) -> None:
        """Give `run_in_executor` back."""
        del vars(self._loop)["run_in_executor"]

    def _queue(self, executor: Any, function: Callable[..., Any], *args: Any) -> asyncio.Future[Any]:
        if type(executor).__name__ == "CurrentThreadExecutor":  # asgiref calls back into the thread that has the turn
            return self._run_in_executor(executor, function, *args)

        def call() -> Any:
            self.thread = threading.get_ident()
            try:
                with self._lent():
                    return function(*args)
            finally:
                self.thread = None

        task = start_task(self._in_turn(executor, call), self._loop)
        self._calls.add(task)
        task.add_done_callback(self._calls.discard)
        return task

    async def _in_turn(self, executor: Any, call: Callable[[], Any]) -> Any:
        async with self._turn:
            await self._is_open.wait()
            running = self._run_in_executor(executor, call)
            try:
                return await asyncio.shield(running)
            finally:
                if not running.done():
                    await asyncio.wait([running])  # a thread cannot be cancelled
