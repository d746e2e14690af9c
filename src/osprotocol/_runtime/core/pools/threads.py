"""`StepThreads`: the thread pool in which a worker executes synchronous steps.

Python cannot stop a thread. When a step times out or is cancelled, its thread is *abandoned*: it keeps running, but no
longer counts against the pool's size. A `ThreadPoolExecutor` would lose a thread to each call that hangs, and keep the
process from exiting. This pool starts another thread instead, and stops the worker from taking runs if too many hang.

The pool is also tuned for short steps, where switching between threads costs more than the calls. One thread executes a
burst of quick calls, and the event loop gets their results together. Meanwhile a second thread, the *watcher*, only
checks that the queue keeps moving. If the queue stalls, the watcher gives each waiting call a thread of its own.

`Try` (`operations/steps/step_try.py`) submits the calls, and reports with `abandon` those that it stops waiting for.

A *job* is a submitted call, and the *queue* is `_jobs`. Each thread is in one of these states:

    state      where                      counts in   next state
    waking     on its way to `_work`      `_waking`   watching or running, as `_wake` has asked
    watching   `_watch_queue`             `_waking`   running, once the queue is empty or has stalled
    running    `_run_jobs`                neither     idle, once the queue is empty; or the thread ends
    idle       blocked on its `wakeup`    `_idle`     waking

Two rules keep work from getting stuck:

- Jobs: whoever adds or takes a job calls `_wake` next, which makes `_waking` at least 1 if any job is queued. So no job
  depends on a running call to end. `_lock` guards `_waking`, `_idle` and taking a job; appending to a deque is atomic.
- Outcomes: a thread calls `_wake_loop` before it becomes idle or ends, and so does the watcher of a stalled queue. That
  needs no lock; see `_deliver_outcomes`.
"""

import asyncio
import logging
import threading
from collections import deque
from collections.abc import Callable, Iterable
from concurrent.futures import Executor
from contextlib import suppress
from contextvars import Context
from functools import partial
from queue import Empty, SimpleQueue
from typing import Any, TypeAlias

from osprotocol._foundation import limits
from osprotocol._runtime.core.pools.slots import Slots
from osprotocol._runtime.core.pools.thread_garbage import ThreadGarbageCollector
from osprotocol._runtime.django_connections import max_step_threads

_Job: TypeAlias = tuple[asyncio.Future[Any], Callable[[], Any]]
"""A future, and the function whose outcome it gets. Like `_Outcome`, it is a plain tuple for speed."""
_Outcome: TypeAlias = tuple[asyncio.Future[Any], Any, BaseException | None]
"""A job's future, what the function returned, and what it raised."""

_WATCH_INTERVAL_S = 0.001
"""How often the watcher checks the queue."""
_QUICK_CALL_S = 0.000_2
"""The watcher finds the queue stalled if calls have taken longer than this on average."""
_REPORT_AFTER_S = 1.0
"""How long an abandoned thread may run before a warning. A step that obeys its stop signal has ended by then."""
_log = logging.getLogger("osprotocol")


class StepThreads(Executor):
    """An executor that starts each call in an idle thread or a new one, without waiting for other calls to end.

    The executor itself has no bound: callers take one of `slots` first. Python does not wait for its threads at exit.

    Args:
        concurrency: the worker's concurrency. That many steps execute at once, and that many idle threads are kept.
            With Django, each step may hold a connection, so `max_step_threads` caps the number or uses ``OSP_THREADS``.
        on_recovered: called when `is_exhausted` becomes False again, so that the worker can take runs again.
        size: how many steps execute at once, overriding `concurrency` and Django.

    Attributes:
        slots: a step holds a slot until it ends or is abandoned.
        abandoned_step_by_future: the names of the abandoned steps that are still executing, by their futures.
        busy_since: when each thread's current step began, in microseconds, by its `Thread.native_id`. `Try` maintains
            it for `_engine/worker/subprocesses.py`.
        is_exhausted: there are more abandoned threads than `ABANDONED_THREADS`.
        _reported: the names of the abandoned steps that a warning has been logged for.
        _outcomes: the outcomes that the event loop has yet to pass to their futures.
        _idle: the wakeup queue of each idle thread. The value put into it says whether to wake as the watcher.
        _waking: how many threads are waking or watching, and so will look for a job.
        _is_next_urgent: `hurry_next` has been called since the last `submit`.
        _is_delivery_scheduled: a call of `_deliver_outcomes` is scheduled on the event loop.
        _retiring: the identifiers of the threads that end after their current call.
        _garbage: collects what those threads leave behind; see `thread_garbage.py`.
    """

    def __init__(self, concurrency: int, on_recovered: Callable[[], None], size: int | None = None) -> None:
        size = size or max_step_threads(concurrency)
        self.slots = Slots(size)
        self.abandoned_step_by_future: dict[asyncio.Future[Any], str] = {}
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
        self._is_next_urgent = self._is_delivery_scheduled = False
        self._threads: set[threading.Thread] = set()
        self._thread_by_call: dict[asyncio.Future[Any], threading.Thread] = {}
        self._retiring: set[int] = set()
        self._garbage = ThreadGarbageCollector()

    @property
    def native_ids(self) -> list[int | None]:
        """The native ids of all threads, idle or busy."""
        return [thread.native_id for thread in list(self._threads)]

    def executing(self, calls: Iterable[asyncio.Future[Any]]) -> list[threading.Thread]:
        """Return the threads that are executing any of these calls. After `shutdown`, each ends with its call."""
        return [thread for call in calls if (thread := self._thread_by_call.get(call)) is not None]

    def hurry_next(self) -> None:
        """Give the next submitted call a thread at once, because its timeout is already running.

        This is a flag because `Try` submits through `run_in_executor`, which cannot pass an option.
        """
        self._is_next_urgent = True

    def retire_current(self) -> None:
        """End the calling thread after its call, since its thread-local state may be broken or hold open work.

        This is not rare: `Try` calls it whenever a step has raised, or was told to stop.
        """
        self._retiring.add(threading.get_ident())

    def submit[**P, T](self, fn: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Any:
        """Call a function in a thread. Return an asyncio future, which `run_in_executor` passes on unchanged."""
        future = self._loop.create_future()
        self._jobs.append((future, partial(fn, *args, **kwargs)))
        is_urgent = self._is_next_urgent
        self._is_next_urgent = False
        self._wake(for_each=is_urgent)
        return future

    def _wake(self, *, for_each: bool = False, as_watcher: bool = False) -> None:
        """Make sure that a thread is on its way to the waiting jobs, by waking an idle thread or starting a new one.

        With `for_each`, make sure of one thread for each waiting job. With `as_watcher`, the thread watches the queue
        instead of taking a job at once.
        """
        while True:
            with self._lock:
                threads_needed = len(self._jobs) if for_each else bool(self._jobs)  # without `for_each`, 0 or 1
                if self._waking >= threads_needed:
                    return
                self._waking += 1
                if self._idle:
                    self._idle.pop().put(as_watcher)
                    continue
            self._start_thread(as_watcher)

    def _start_thread(self, as_watcher: bool) -> None:
        """Start a thread. If the system allows no more threads, fail the newest job with that error."""
        thread = threading.Thread(target=self._work, args=(as_watcher,), name="osprotocol-step", daemon=True)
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

    def _work(self, as_watcher: bool) -> None:
        """The main loop of a thread: watch the queue if asked to, run jobs, and sleep until the next wakeup."""
        # The thread was started as a daemon, so that Python does not wait for it at exit. But threads that a step
        # starts inherit the flag, and Python must wait for those as it does elsewhere. So clear the flag now.
        thread = threading.current_thread()
        thread._daemonic = False  # type: ignore[attr-defined]
        wakeup: SimpleQueue[bool] = SimpleQueue()
        while True:
            if as_watcher:
                self._watch_queue(wakeup)
            if not self._run_jobs(wakeup):
                break
            as_watcher = wakeup.get()
        self._threads.discard(thread)

    def _watch_queue(self, wakeup: SimpleQueue[bool]) -> None:
        """Wait until the queue is empty or has stalled. If it has stalled, wake a thread for each waiting job."""
        while jobs_before := len(self._jobs):
            with suppress(Empty):
                wakeup.get(timeout=_WATCH_INTERVAL_S)  # This is only a sleep: nothing wakes a thread that is not idle.
            # The queue has stalled if it has shrunk by fewer jobs than quick calls would have finished.
            # With the present constants, that is fewer than five jobs in a millisecond.
            if self._jobs and jobs_before - len(self._jobs) < _WATCH_INTERVAL_S / _QUICK_CALL_S:
                self._wake_loop()
                self._wake(for_each=True)
                return

    def _run_jobs(self, wakeup: SimpleQueue[bool]) -> bool:
        """Run jobs until there are none, or until a job retires the thread.

        Each round takes a job or becomes idle, provides for the other jobs and the outcomes, and then executes the job.
        Return True if the thread has joined `_idle`. False ends the thread: it has retired, or enough threads are idle.
        """
        is_waking, thread = True, threading.current_thread()
        while True:
            with self._lock:
                # Leave `_waking` under the same lock as the first job is taken, so that `_wake` sees both or neither.
                if is_waking:
                    self._waking -= 1
                    is_waking = False
                job = self._jobs.popleft() if self._jobs else None
                becomes_idle = job is None and len(self._idle) < self._size
                # Become idle before the loop gets the outcomes, so that the run's next step reuses this thread.
                if becomes_idle:
                    self._idle.append(wakeup)
            # If more jobs are waiting, make sure that they have a watcher, in case this job is slow.
            self._wake(as_watcher=True)
            # While jobs are waiting, outcomes pile up. The watcher or the thread that takes the last job delivers them.
            if job is None or not self._jobs:
                self._wake_loop()
            if job is None:
                return becomes_idle
            self._thread_by_call[job[0]] = thread
            self._call(*job)
            del self._thread_by_call[job[0]]
            if self._retiring and threading.get_ident() in self._retiring:
                del job  # the error's traceback refers to this frame, so this would be a reference cycle
                self._retiring.remove(threading.get_ident())
                self._wake_loop()
                self._garbage.collect_after(thread)
                return False

    def _call(self, future: asyncio.Future[Any], function: Callable[[], Any]) -> None:
        """Execute a job, and add its outcome to `_outcomes`."""
        try:
            self._outcomes.append((future, function(), None))
        except BaseException as error:  # noqa: BLE001 - the future passes it to the caller
            self._outcomes.append((future, None, error))
            del future, function  # avoid a reference cycle through the error's traceback

    def _wake_loop(self) -> None:
        """Schedule `_deliver_outcomes` on the event loop if there are outcomes, unless it is already scheduled."""
        if self._outcomes and not self._is_delivery_scheduled:
            self._is_delivery_scheduled = True
            with suppress(RuntimeError):  # the loop is closed
                # With an empty context, the callback does not inherit the context variables of the calling thread.
                self._loop.call_soon_threadsafe(self._deliver_outcomes, context=Context())

    def _deliver_outcomes(self) -> None:
        """On the event loop, pass all collected outcomes to their futures."""
        # Clear the flag before draining. A thread that still saw it set had added its outcome already, so the loop
        # below finds that. A race can only schedule a needless second call.
        self._is_delivery_scheduled = False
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
            idle, self._idle = self._idle, []
            self._size = 0  # No thread becomes idle again, so each ends when it finds no job.
            self._waking += len(idle)
        threads = [thread for thread in list(self._threads) if wait and thread.is_alive()]
        for wakeup in idle:
            wakeup.put(False)  # not as the watcher
        for thread in threads:
            thread.join()

    def abandon(self, call: asyncio.Future[Any], run_id: str, step: str) -> None:
        """Count a call that is no longer awaited as abandoned until it ends, and log a warning if that takes long.

        `call` is the future from `submit`, and `step` is the name of its step.
        """
        self.abandoned_step_by_future[call] = step
        call.add_done_callback(self._on_abandoned_ended)
        call.get_loop().call_later(_REPORT_AFTER_S, self._warn_if_still_running, call, run_id, step)
        self._update_exhaustion()

    def _on_abandoned_ended(self, call: asyncio.Future[Any]) -> None:
        step_name = self.abandoned_step_by_future.pop(call)
        if step_name not in self.abandoned_step_by_future.values():
            self._reported.discard(step_name)
        self._update_exhaustion()

    def _warn_if_still_running(self, call: asyncio.Future[Any], run_id: str, step: str) -> None:
        if call in self.abandoned_step_by_future and step not in self._reported:
            self._reported.add(step)
            _log.warning(
                "run %s: step %r was given up, but Python cannot stop its thread, which is now abandoned; "
                "give the blocking call its own timeout, or use @step(process=True)",
                run_id,
                step,
                extra={"run_id": run_id, "step": step},
            )

    def _update_exhaustion(self) -> None:
        """Update `is_exhausted` from the number of abandoned threads, and log if it changes."""
        is_exhausted = len(self.abandoned_step_by_future) > limits.ABANDONED_THREADS
        if is_exhausted == self.is_exhausted:
            return
        self.is_exhausted = is_exhausted
        if is_exhausted:
            _log.error(
                "this worker takes no more runs: %d abandoned threads still execute %s, over the limit "
                "ABANDONED_THREADS = %d; it continues when they end, or restart it",
                len(self.abandoned_step_by_future),
                ", ".join(f"step {step!r}" for step in sorted(set(self.abandoned_step_by_future.values()))),
                limits.ABANDONED_THREADS,
            )
        else:
            _log.warning("this worker takes runs again: some of its abandoned threads have ended")
            self._on_recovered()
