"""`DatabaseThread`: runs blocking database work off the event loop."""

from __future__ import annotations

import asyncio
import queue
import threading
import weakref
from collections.abc import Callable
from contextlib import suppress
from typing import Any, TypeAlias, TypeVar

T = TypeVar("T")
_Jobs: TypeAlias = "queue.SimpleQueue[Callable[[], None] | None]"


class DatabaseThread:
    """Runs jobs on one thread in order, or on several concurrently, and reports each result to the loop.

    `ThreadPoolExecutor` takes no more jobs once the main thread has ended, while other threads and `atexit` functions
    may still use the blocking client.

    Args:
        most: the number of threads. Each starts only when a job finds no other one free.
    """

    def __init__(self, most: int = 1) -> None:
        self._loop = asyncio.get_running_loop()
        self._most = most
        self._jobs: _Jobs = queue.SimpleQueue()  # looked up now, because gevent may have replaced it
        self._threads: list[tuple[threading.Thread, asyncio.Future[None]]] = []
        self._unfinished: list[None] = []  # as a counter that any thread may change
        self._stop = weakref.finalize(self, self._jobs.put, None)
        self._stop.atexit = False

    def start(self) -> None:
        """Start a thread now, instead of with the first job."""
        ended = self._loop.create_future()
        thread = threading.Thread(target=_work, args=(self._jobs, ended), name="osprotocol-database", daemon=True)
        thread.start()
        self._threads.append((thread, ended))

    def do(self, job: Callable[[], T], done: Callable[[T], None]) -> None:
        """Queue a job, which must not raise. `done` is called on the loop with its result."""
        if not self._stop.alive:
            raise RuntimeError("the database threads have ended")

        def work() -> None:
            try:
                outcome = job()
            finally:
                self._unfinished.pop()
            _report(self._loop, done, outcome)

        if len(self._threads) < min(self._most, len(self._unfinished) + 1):
            self.start()
        self._unfinished.append(None)
        self._jobs.put(work)

    def call(self, job: Callable[[], T]) -> T | None:
        """Wait for a job without the loop, from any other thread, after `start`. None if the threads have ended.

        A signal handler may raise at any point of this. The job then runs whole or not at all.
        """
        ticket = threading.Lock()  # taken by the thread to begin, or by the caller to withdraw
        outcomes: queue.SimpleQueue[tuple[T | None, BaseException | None]] = queue.SimpleQueue()

        def work() -> None:
            if ticket.acquire(blocking=False):
                try:
                    outcomes.put((job(), None))
                except BaseException as error:  # noqa: BLE001 - it is raised in the caller
                    outcomes.put((None, error))

        self._jobs.put(work)
        may_be_too_late = not self._stop.alive  # checked afterward, since `close` may come at any time
        if may_be_too_late and ticket.acquire(blocking=False):
            return None
        result, error = outcomes.get()
        if error is not None:
            raise error
        return result

    async def close(self) -> None:
        """Finish the queued jobs, and end the threads."""
        if self._stop.detach() is not None:  # calling it would do nothing while the process exits
            self._jobs.put(None)
        for thread, ended in self._threads:
            await asyncio.shield(ended)
            thread.join()


def _work(jobs: _Jobs, ended: asyncio.Future[None]) -> None:
    while (job := jobs.get()) is not None:
        with suppress(Exception):  # against the rule of `do`; the later jobs still need this thread
            job()
        del job  # an idle thread must not keep the engine alive
    jobs.put(None)  # for the next thread
    _report(ended.get_loop(), ended.set_result, None)


def _report(loop: asyncio.AbstractEventLoop, done: Callable[[Any], None], outcome: Any) -> None:
    with suppress(RuntimeError):  # the loop was closed without leaving the client's block
        loop.call_soon_threadsafe(done, outcome)
