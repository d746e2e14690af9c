"""`DatabaseThread`: runs blocking database work off the event loop."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import TypeVar

T = TypeVar("T")


class DatabaseThread:
    """Runs jobs on one thread in order, or on several concurrently, and reports each result to the loop.

    Args:
        most: the number of threads. Each starts only when a job finds no other one free.
    """

    def __init__(self, most: int = 1) -> None:
        self._loop = asyncio.get_running_loop()
        self._executor = ThreadPoolExecutor(max_workers=most, thread_name_prefix="osprotocol-database")

    def start(self) -> None:
        """Start a thread now, instead of with the first job."""
        self._executor.submit(int)

    def do(self, job: Callable[[], T], done: Callable[[T], None]) -> None:
        """Queue a job, which must not raise. `done` is called on the loop with its result."""

        def work() -> None:
            outcome = job()
            with suppress(RuntimeError):  # the loop was closed without leaving the client's block
                self._loop.call_soon_threadsafe(done, outcome)

        self._executor.submit(work)

    async def close(self) -> None:
        """Finish the queued jobs, and end the threads."""
        await asyncio.to_thread(self._executor.shutdown)
