"""`StepThreads`: the threads of sync steps, including those that hang after their step was abandoned."""

from __future__ import annotations

import asyncio
import logging
import threading
from collections.abc import Callable
from concurrent.futures import Executor, Future
from functools import partial
from queue import SimpleQueue
from typing import Any, ParamSpec, TypeAlias, TypeVar

from osprotocol import _limits
from osprotocol._runtime.core.slots import Slots
from osprotocol._runtime.django_connections import step_threads

P = ParamSpec("P")
T = TypeVar("T")
_Job: TypeAlias = tuple[Future[Any], Callable[[], Any]]

_REPORT_AFTER_S = 1.0
"""A step that checks `current_step().cancelled` has usually ended by then."""
_log = logging.getLogger("osprotocol")


class StepThreads(Executor):
    """Starts each call at once, in an idle thread or a new one. Python does not wait for these threads at exit.

    `ThreadPoolExecutor` cannot do this: a hung call would keep one of its threads, and the process, for ever.

    Args:
        concurrency: of the worker. As many steps execute at once and idle threads are kept, or fewer with Django.
        on_recovered: called when `is_exhausted` is no longer true.

    Attributes:
        slots: a step holds one until it ends or is abandoned.
        abandoned: the names of the steps that were abandoned and still execute.
        is_exhausted: there are more of them than `ABANDONED_THREADS`.
    """

    def __init__(self, concurrency: int, on_recovered: Callable[[], None]) -> None:
        size = step_threads(concurrency)
        self.slots = Slots(size)
        self.abandoned: dict[asyncio.Future[Any], str] = {}
        self.is_exhausted = False
        self._size = size
        self._on_recovered = on_recovered
        self._reported: set[str] = set()
        self._lock = threading.Lock()
        self._idle: list[SimpleQueue[_Job | None]] = []
        self._threads: set[threading.Thread] = set()

    def submit(self, fn: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        """Call a function in a thread."""
        future: Future[T] = Future()
        with self._lock:
            jobs = self._idle.pop() if self._idle else None
        if jobs is None:
            jobs = SimpleQueue()
            thread = threading.Thread(target=self._work, args=(jobs,), name="osprotocol-step", daemon=True)
            thread.start()
            # New threads inherit this flag, and Python must wait for those that a step starts, as it does elsewhere.
            thread._daemonic = False  # type: ignore[attr-defined]
            self._threads.add(thread)
        jobs.put((future, partial(fn, *args, **kwargs)))
        return future

    def _work(self, jobs: SimpleQueue[_Job | None]) -> None:
        while self._do(jobs):
            pass
        self._threads.discard(threading.current_thread())

    def _do(self, jobs: SimpleQueue[_Job | None]) -> bool:
        """Wait for a job and run it. Return whether the thread is kept."""
        job = jobs.get()
        if job is None:
            return False
        future, function = job
        future.set_running_or_notify_cancel()
        try:
            settle = partial(future.set_result, function())
        except BaseException as error:  # noqa: BLE001 - the future passes it to the caller
            settle = partial(future.set_exception, error)
        with self._lock:  # idle first, so that the next step of the run gets this thread
            stays = len(self._idle) < self._size
            if stays:
                self._idle.append(jobs)
        if not future.cancelled():
            settle()
        return stays

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """End the idle threads now, and the others after their call. Nothing is queued, so nothing is cancelled."""
        with self._lock:
            idle, self._idle, self._size = self._idle, [], 0
        for jobs in idle:
            jobs.put(None)
        for thread in list(self._threads) if wait else ():
            thread.join()

    def abandon(self, call: asyncio.Future[Any], run_id: str, step: str) -> None:
        """Count a call that is no longer awaited until it ends, and log a warning if that takes long."""
        self.abandoned[call] = step
        call.add_done_callback(self._ended)
        call.get_loop().call_later(_REPORT_AFTER_S, self._report, call, run_id, step)
        self._count()

    def _ended(self, call: asyncio.Future[Any]) -> None:
        step = self.abandoned.pop(call)
        if step not in self.abandoned.values():
            self._reported.discard(step)
        self._count()

    def _report(self, call: asyncio.Future[Any], run_id: str, step: str) -> None:
        if call in self.abandoned and step not in self._reported:
            self._reported.add(step)
            _log.warning(
                "run %s: step %r was given up, but Python cannot stop its thread, which is now abandoned; "
                "give the blocking call its own timeout, or use @step(process=True)",
                run_id,
                step,
                extra={"run_id": run_id, "step": step},
            )

    def _count(self) -> None:
        is_exhausted = len(self.abandoned) > _limits.ABANDONED_THREADS
        if is_exhausted == self.is_exhausted:
            return
        self.is_exhausted = is_exhausted
        if is_exhausted:
            _log.error(
                "this worker takes no more runs: %d abandoned threads still execute %s, over the limit "
                "ABANDONED_THREADS = %d; it continues when they end, or restart it",
                len(self.abandoned),
                ", ".join(f"step {step!r}" for step in sorted(set(self.abandoned.values()))),
                _limits.ABANDONED_THREADS,
            )
        else:
            _log.warning("this worker takes runs again: some of its abandoned threads have ended")
            self._on_recovered()
