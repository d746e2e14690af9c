"""`DatabaseThread`: runs blocking database work off the event loop.

The writer has one thread for its commits, and the reader pool has several. `ThreadPoolExecutor` does not fit, because
it takes no more jobs once the main thread has ended, while other threads and `atexit` functions may still use the
blocking client.

The event loop queues jobs with `submit`, and finally calls `close`. Other threads use `call_and_wait`. `_finalizer`
doubles as the flag for closing: once it is not `alive`, the stop signal is queued, and a later job would never run.
"""

import asyncio
import queue
import threading
import weakref
from collections.abc import Callable
from contextlib import suppress
from typing import Any, TypeAlias

_Jobs: TypeAlias = "queue.SimpleQueue[Callable[[], None] | None]"
"""The queue that the threads take their jobs from. None in the queue makes the threads end."""


class DatabaseThread:
    """Runs jobs on one thread in order, or on several concurrently, and reports each result to the event loop.

    Args:
        max_threads: the maximum number of threads. A thread is started only when a job finds no free one.
    """

    def __init__(self, max_threads: int = 1) -> None:
        self._loop = asyncio.get_running_loop()
        self._max_threads = max_threads
        self._jobs: _Jobs = queue.SimpleQueue()  # looked up now, because gevent may have replaced it
        # Each thread, with a future that completes when the thread ends.
        self._threads: list[tuple[threading.Thread, asyncio.Future[None]]] = []
        self._unfinished: list[None] = []  # a thread-safe counter, with one element for each unfinished job of `submit`
        # End the threads if this object is garbage collected without `close`, but not at exit, when `atexit` functions
        # may still need them.
        self._finalizer = weakref.finalize(self, self._jobs.put, None)
        self._finalizer.atexit = False

    def start(self) -> None:
        """Start a thread now, instead of with the first job."""
        ended = self._loop.create_future()
        thread = threading.Thread(target=_run_jobs, args=(self._jobs, ended), name="osprotocol-database", daemon=True)
        thread.start()
        self._threads.append((thread, ended))

    def submit[T](self, job: Callable[[], T], done: Callable[[T], None]) -> None:
        """Queue a job, which must not raise. `done` is called on the event loop with the job's result."""
        if not self._finalizer.alive:
            raise RuntimeError("the database threads have ended")

        def work() -> None:
            try:
                outcome = job()
            finally:
                self._unfinished.pop()
            _call_on_loop(self._loop, done, outcome)

        # Start a thread if there are fewer threads than unfinished jobs, counting this one.
        if len(self._threads) < min(self._max_threads, len(self._unfinished) + 1):
            self.start()
        self._unfinished.append(None)
        self._jobs.put(work)

    def call_and_wait[T](self, job: Callable[[], T]) -> T | None:
        """Run a job on the database thread, block until it has finished, and return its result or raise its error.

        This is for threads other than the event loop's, and `start` must have been called. A signal handler may raise
        in the caller at any point, and the job still runs either completely or not at all.

        Returns:
            The job's result; None if the threads have ended, and the job did not run.
        """
        # Whoever takes this lock first decides: the database thread to run the job, or the caller to withdraw it.
        ticket = threading.Lock()
        outcomes: queue.SimpleQueue[tuple[T | None, BaseException | None]] = queue.SimpleQueue()

        def work() -> None:
            if ticket.acquire(blocking=False):
                try:
                    outcomes.put((job(), None))
                except BaseException as error:  # noqa: BLE001 - it is raised in the caller
                    outcomes.put((None, error))

        self._jobs.put(work)
        # If the job is behind the stop signal, waiting for it would never end, so try to withdraw it.
        may_be_too_late = not self._finalizer.alive  # checked after the put, since `close` may come at any time
        if may_be_too_late and ticket.acquire(blocking=False):
            return None
        result, error = outcomes.get()
        if error is not None:
            raise error
        return result

    async def close(self) -> None:
        """Finish the queued jobs, and end the threads."""
        # Calling the finalizer would do nothing while the process exits, so detach it and do its work here.
        if self._finalizer.detach() is not None:
            self._jobs.put(None)
        for thread, ended in self._threads:
            await asyncio.shield(ended)
            thread.join()


def _run_jobs(jobs: _Jobs, ended: asyncio.Future[None]) -> None:
    """Run jobs until the queue yields None. This is the main function of each thread."""
    while (job := jobs.get()) is not None:
        with suppress(Exception):  # a job must not raise, but if one does, later jobs still need this thread
            job()
        del job  # an idle thread must not keep the engine alive
    jobs.put(None)  # pass the stop signal on to the next thread
    _call_on_loop(ended.get_loop(), ended.set_result, None)


def _call_on_loop(loop: asyncio.AbstractEventLoop, done: Callable[[Any], None], outcome: Any) -> None:
    """Schedule a callback on the event loop, from another thread."""
    with suppress(RuntimeError):  # the loop was closed without leaving the client's block
        loop.call_soon_threadsafe(done, outcome)
