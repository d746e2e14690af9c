"""`StepThreads`: the threads of sync steps, including those that hang after their step was abandoned."""

from __future__ import annotations

import asyncio
import logging
import threading
from collections import deque
from collections.abc import Callable
from concurrent.futures import Executor
from contextlib import suppress
from contextvars import Context
from functools import partial
from queue import Empty, SimpleQueue
from typing import Any, ParamSpec, TypeAlias, TypeVar

from osprotocol._foundation import limits
from osprotocol._runtime.core.pools.slots import Slots
from osprotocol._runtime.core.pools.thread_garbage import ThreadGarbage
from osprotocol._runtime.django_connections import step_threads

P = ParamSpec("P")
T = TypeVar("T")
_Job: TypeAlias = tuple[asyncio.Future[Any], Callable[[], Any]]
"""A future, and the function whose outcome it gets. Like `_Outcome` a plain tuple, as every sync step makes one."""
_Outcome: TypeAlias = tuple[asyncio.Future[Any], Any, BaseException | None]
"""A job's future, what the function returned, and what it raised."""

_QUICK_S, _PATIENCE_S = 0.000_2, 0.001
_REPORT_AFTER_S = 1.0
"""A step that checks `current_step().cancelled` has usually ended by then."""
_log = logging.getLogger("osprotocol")


class StepThreads(Executor):
    """Starts each call without waiting for another, in an idle thread or a new one.

    Python does not wait for these threads at exit. In a `ThreadPoolExecutor`, a hung call would keep one of its
    threads, and the process, for ever.

    While calls are quick, one thread does a burst of them, and the loop gets their results together: threads that take
    turns with the GIL on several cores would cost more than the calls. A second thread watches, and gives each waiting
    call a thread as soon as the queue stalls.

    Args:
        concurrency: of the worker. As many steps execute at once and idle threads are kept, or fewer with Django.
        on_recovered: called when `is_exhausted` is no longer true.
        size: how many steps execute at once, whatever `concurrency` and Django say.

    Attributes:
        slots: a step holds one until it ends or is abandoned.
        abandoned: the names of the steps that were abandoned and still execute.
        busy_since: when the step began that a thread executes, by the thread's native id.
        is_exhausted: there are more of them than `ABANDONED_THREADS`.
    """

    def __init__(self, concurrency: int, on_recovered: Callable[[], None], size: int | None = None) -> None:
        size = size or step_threads(concurrency)
        self.slots = Slots(size)
        self.abandoned: dict[asyncio.Future[Any], str] = {}
        self.busy_since: dict[int | None, int] = {}
        self.is_exhausted = False
        self._size = size
        self._loop = asyncio.get_running_loop()
        self._on_recovered = on_recovered
        self._reported: set[str] = set()
        self._lock = threading.Lock()
        self._jobs: deque[_Job] = deque()
        self._outcomes: deque[_Outcome] = deque()
        self._idle: list[SimpleQueue[bool]] = []
        self._waking = 0
        self._is_next_urgent = self._is_settling = False
        self._threads: set[threading.Thread] = set()
        self._retiring: set[int] = set()
        self._garbage = ThreadGarbage()

    @property
    def native_ids(self) -> list[int | None]:
        """Those of the idle and the busy threads."""
        return [thread.native_id for thread in list(self._threads)]

    def hurry_next(self) -> None:
        """Give the next call a thread at once, because its timeout is running."""
        self._is_next_urgent = True

    def retire_current(self) -> None:
        """End the calling thread after its call, whose thread-local state may be broken or hold unfinished work."""
        self._retiring.add(threading.get_ident())

    def submit(self, fn: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Any:
        """Call a function in a thread. Returns a future of the loop, which `run_in_executor` passes on."""
        future = self._loop.create_future()
        self._jobs.append((future, partial(fn, *args, **kwargs)))
        is_urgent, self._is_next_urgent = self._is_next_urgent, False
        self._wake(for_each=is_urgent)
        return future

    def _wake(self, *, for_each: bool = False, is_patient: bool = False) -> None:
        """Make sure that a thread is on its way to the waiting jobs, or one for each of them."""
        while True:
            with self._lock:
                if self._waking >= (len(self._jobs) if for_each else bool(self._jobs)):
                    return
                self._waking += 1
                if self._idle:
                    self._idle.pop().put(is_patient)
                    continue
            self._start_thread(is_patient)

    def _start_thread(self, is_patient: bool) -> None:
        thread = threading.Thread(target=self._work, args=(is_patient,), name="osprotocol-step", daemon=True)
        self._threads.add(thread)  # first, because it may have ended by the time `start` returns
        try:
            thread.start()
        except RuntimeError as error:  # the system allows no more threads
            self._threads.discard(thread)
            with self._lock:
                self._waking -= 1
                if self._jobs:
                    future, _ = self._jobs.pop()
                    self._outcomes.append((future, None, error))
            self._wake_loop()

    def _work(self, is_patient: bool) -> None:
        # New threads inherit this flag, and Python must wait for those that a step starts, as it does elsewhere.
        thread = threading.current_thread()
        thread._daemonic = False  # type: ignore[attr-defined]
        wakeup: SimpleQueue[bool] = SimpleQueue()
        while True:
            while is_patient and (waiting := len(self._jobs)):
                with suppress(Empty):
                    wakeup.get(timeout=_PATIENCE_S)
                if self._jobs and waiting - len(self._jobs) < _PATIENCE_S / _QUICK_S:
                    is_patient = False
                    self._wake_loop()
                    self._wake(for_each=True)
            if not self._do_all(wakeup):
                break
            is_patient = wakeup.get()
        self._threads.discard(thread)

    def _do_all(self, wakeup: SimpleQueue[bool]) -> bool:
        """Run jobs until there are none, or until one retires the thread. Return whether the thread is kept."""
        woken = 1
        while True:
            with self._lock:
                self._waking, woken = self._waking - woken, 0
                job = self._jobs.popleft() if self._jobs else None
                stays = job is None and len(self._idle) < self._size
                if stays:  # idle first, so that the next step of the run gets this thread
                    self._idle.append(wakeup)
            self._wake(is_patient=True)
            if job is None or not self._jobs:  # or the watcher does, or the thread that takes the last job
                self._wake_loop()
            if job is None:
                return stays
            self._call(*job)
            if self._retiring and threading.get_ident() in self._retiring:
                del job  # the error's traceback leads to this frame
                self._retiring.remove(threading.get_ident())
                self._wake_loop()
                self._garbage.collect_after(threading.current_thread())
                return False

    def _call(self, future: asyncio.Future[Any], function: Callable[[], Any]) -> None:
        try:
            self._outcomes.append((future, function(), None))
        except BaseException as error:  # noqa: BLE001 - the future passes it to the caller
            self._outcomes.append((future, None, error))
            del future, function  # as in `_do_all`

    def _wake_loop(self) -> None:
        if self._outcomes and not self._is_settling:
            self._is_settling = True
            with suppress(RuntimeError):  # the loop is closed
                self._loop.call_soon_threadsafe(self._settle, context=Context())

    def _settle(self) -> None:
        self._is_settling = False
        while self._outcomes:
            future, value, error = self._outcomes.popleft()
            if future.cancelled():
                continue
            if error is None:
                future.set_result(value)
            else:
                future.set_exception(error)

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """End the idle threads now, and the others after their call. No call is cancelled."""
        self._garbage.close()
        with self._lock:
            idle, self._idle, self._size = self._idle, [], 0
            self._waking += len(idle)
        threads = [thread for thread in list(self._threads) if wait and thread.is_alive()]
        for wakeup in idle:
            wakeup.put(False)
        for thread in threads:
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
        is_exhausted = len(self.abandoned) > limits.ABANDONED_THREADS
        if is_exhausted == self.is_exhausted:
            return
        self.is_exhausted = is_exhausted
        if is_exhausted:
            _log.error(
                "this worker takes no more runs: %d abandoned threads still execute %s, over the limit "
                "ABANDONED_THREADS = %d; it continues when they end, or restart it",
                len(self.abandoned),
                ", ".join(f"step {step!r}" for step in sorted(set(self.abandoned.values()))),
                limits.ABANDONED_THREADS,
            )
        else:
            _log.warning("this worker takes runs again: some of its abandoned threads have ended")
            self._on_recovered()
