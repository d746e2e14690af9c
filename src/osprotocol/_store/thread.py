"""Threads of our own beside the event loop, for what waits for the disk."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import TypeVar

T = TypeVar("T")


class DatabaseThread:
    """Does jobs one after another on a thread, or some side by side on several, and tells the loop of each.

    Args:
        most: how many threads; each begins with a job that no other is free for.
    """

    def __init__(self, most: int = 1) -> None:
        self._loop = asyncio.get_running_loop()
        self._executor = ThreadPoolExecutor(max_workers=most, thread_name_prefix="osprotocol-database")

    def start(self) -> None:
        """Start a thread now, and not with the first job."""
        self._executor.submit(int)

    def do(self, job: Callable[[], T], done: Callable[[T], None]) -> None:
        """Begin a job after those before it; `done` is called on the loop with what came of it. A job may not raise."""

        def work() -> None:
            outcome = job()
            with suppress(RuntimeError):  # the loop was closed without leaving the client's block
                self._loop.call_soon_threadsafe(done, outcome)

        self._executor.submit(work)

    async def close(self) -> None:
        """Do what is queued, and end the threads."""
        await asyncio.to_thread(self._executor.shutdown)
