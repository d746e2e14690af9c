"""Runs one coroutine on the event loop of another thread, while the calling thread or greenlet waits for it.

The routes in `routes.py` create a `BlockingCall` for each call. It does more than `asyncio.run_coroutine_threadsafe`:
it notices a loop that is blocked or closed, cancels the coroutine if the caller is interrupted, and lets other
greenlets run under gevent. The coroutine can also send *jobs* back to the waiting thread, for code that must run there,
such as the `ask` function of `BlockingExecution.attend`.

The order is: `wait` (caller) schedules `_begin` (loop), which starts the task `_execute`; `_end` then wakes the caller.
A caller that gives up *withdraws* the call if `_begin` has not run yet, and otherwise cancels the task.
"""

import asyncio
import sys
import threading
from collections import deque
from collections.abc import Awaitable, Callable
from contextvars import Context, ContextVar
from functools import partial
from typing import Any, Final

from osprotocol._blocking.forks import held_lock
from osprotocol._client.caller import current_caller
from osprotocol._client.calling_run import given_run_id
from osprotocol._client.responder import current_prompt
from osprotocol._foundation import debugger
from osprotocol._foundation.tasks import start_task
from osprotocol._starters import callback_starters
from osprotocol._tracing.contexts import caller_context_override
from osprotocol._tracing.provider import caller_context
from osprotocol.engine import acting
from osprotocol.errors import BlockingCallError, EngineClosedError
from osprotocol.workflow import running

PROPAGATED_VARIABLES: Final[tuple[ContextVar[Any], ...]] = (
    running,
    callback_starters,
    given_run_id,
    acting,
    current_prompt,
)
"""The only context variables of the caller that a call sees. They say who starts a run, and which prompt is
answered."""
_CHECK_EVERY_S: Final = 1.0
"""How often a waiting caller checks whether the loop is blocked or closed."""


class LoopBlockedError(Exception):
    """The loop has not begun a call in time. The call was withdrawn, so it will never be executed."""


class BlockingCall[T]:
    """One call of an async function on another thread's loop. Create it in the caller, and then call `wait` once.

    Args:
        loop: the event loop, which runs in another thread.
        function: returns the awaitable. It is called on the loop.
        variables: the context in which the function runs. It is copied, and gets the caller's values of
            `PROPAGATED_VARIABLES` and the caller's trace context.
        keeps_thread: called only if the caller is a greenlet. If it returns True, the wait blocks the whole thread, so
            that no other greenlet runs.

    Attributes:
        task: the task that executes the function, or None before it begins and after it ends.
    """

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        function: Callable[[], Awaitable[T]],
        variables: Context,
        keeps_thread: Callable[[], bool] | None = None,
    ) -> None:
        self._loop = loop
        self._function = function
        self._context = variables.copy()
        for variable in PROPAGATED_VARIABLES:
            self._context.run(variable.set, variable.get())
        # Pass on the caller's trace context. The empty string means that the caller has none.
        self._context.run(caller_context_override.set, caller_context() or "")
        yields_to_greenlets = is_greenlet() and not (keeps_thread is not None and keeps_thread())
        self._wakeup = _GreenletWakeup() if yields_to_greenlets else _ThreadWakeup()
        # The loop takes this ticket to begin the call, or the caller takes it to withdraw the call. `list.pop` is
        # atomic, so only one of them succeeds.
        self._ticket = [True]
        self._jobs: deque[Callable[[], None]] = deque()
        """The functions that `run` has queued for the caller's thread."""
        self._outcome: list[tuple[Any, BaseException | None]] = []
        """Empty until the call has ended. Then it holds the pair ``(result, error)``."""
        self.task: asyncio.Task[None] | None = None

    # ------------------------------------------------------------ in the caller's thread

    def wait(self, begin_timeout_s: float | None = None) -> T:
        """Start the call and return its result, executing the jobs of `run` meanwhile.

        An exception in the waiting thread, such as `KeyboardInterrupt`, cancels the call.

        Raises:
            LoopBlockedError: the loop has not begun the call within `begin_timeout_s`. With None there is no limit. A
                call that has begun may take any time.
            EngineClosedError: the loop has ended.
        """
        try:
            if not call_soon(self._loop, self._begin, self._context):
                raise EngineClosedError()
            self._wait_for_outcome(begin_timeout_s)
        except BaseException:
            # Withdraw the call. If the loop has already begun it, cancel it instead.
            if not self._take_ticket():
                call_soon(self._loop, self._cancel)
            raise
        value, error = self._outcome.pop()
        if error is not None:
            try:
                raise error
            finally:
                del error  # The error's traceback refers to this frame, so the variable would create a reference cycle.
        result: T = value
        return result

    def _wait_for_outcome(self, begin_timeout_s: float | None) -> None:
        """Execute queued jobs and wait until the call has an outcome.

        Time during which a debugger has stopped the program does not count toward the timeout.
        """
        waited_s = 0.0
        while not self._outcome:
            if self._jobs:
                self._jobs.popleft()()
                continue
            was_woken = self._wakeup.wait(_CHECK_EVERY_S)
            if was_woken or self._outcome:
                continue
            if begin_timeout_s is not None:
                # Count polls instead of reading the clock, so that a stop in a debugger can be left out.
                if not debugger.is_stopped():
                    waited_s += _CHECK_EVERY_S
                # The ticket is still there only if the loop has not begun the call.
                if waited_s >= begin_timeout_s and self._take_ticket():
                    raise LoopBlockedError()
            if self._loop.is_closed():
                raise EngineClosedError()

    def _take_ticket(self) -> bool:
        """Return True to the first caller only, which thereby decides whether the call begins or is withdrawn."""
        try:
            return self._ticket.pop()
        except IndexError:
            return False

    # ----------------------------------------------------------------------- on the loop

    def _begin(self) -> None:
        if self._take_ticket():
            self.task = start_task(self._execute())
            self.task.add_done_callback(self._end)

    def _cancel(self) -> None:
        if self.task is not None:
            self.task.cancel()

    async def _execute(self) -> None:
        # Code on the loop finds this object through `_client/caller.py`, in order to call `run`.
        token = current_caller.set(self)
        try:
            self._outcome.append((await self._function(), None))
        except Exception as error:  # noqa: BLE001 - it is raised in the caller
            self._outcome.append((None, error))
        finally:
            current_caller.reset(token)

    def _end(self, task: asyncio.Task[None]) -> None:
        """Wake the caller. If the task was cancelled or raised a `BaseException`, first record that as the outcome."""
        # If the caller cancelled the task, nobody reads the outcome. Any other cancel means that the loop is ending.
        error = EngineClosedError() if task.cancelled() else task.exception()
        if error is not None:
            self._outcome.append((None, error))
        self.task = None
        # Tasks that the call has started refer to this object through `current_caller`. They must not keep the call's
        # arguments alive.
        del self._function
        self._wakeup.set()

    async def run(self, function: Callable[[], Any]) -> Any:
        """Call a function in the caller's thread, with the caller's context variables, and return its result."""
        future: asyncio.Future[Any] = self._loop.create_future()

        # An error travels as part of the result, because a future cannot hold every exception, such as `StopIteration`.
        def settle(outcome: Any, is_error: bool) -> None:
            if not future.done():
                future.set_result((outcome, is_error))

        def job() -> None:
            # The future is already done if the call was cancelled while the job was queued.
            if not future.done():
                try:
                    outcome, is_error = function(), False
                except Exception as error:  # noqa: BLE001 - it is raised on the loop
                    outcome, is_error = error, True
                # If the loop is closed, `_wait_for_outcome` notices that next.
                call_soon(self._loop, partial(settle, outcome, is_error))

        self._jobs.append(job)
        self._wakeup.set()
        outcome, is_error = await future
        if is_error:
            raise outcome
        return outcome


def call_soon(loop: asyncio.AbstractEventLoop, function: Callable[[], None], variables: Context | None = None) -> bool:
    """Schedule a function on the loop of another thread. Return False if the loop is closed.

    `variables` is the context in which the function runs; None means the caller's.
    """
    try:
        loop.call_soon_threadsafe(function, context=variables)
    except RuntimeError:
        if loop.is_closed():
            return False
        raise  # The loop is open, so the error came from a signal handler.
    return True


def reject_own_loop(thread: int | None, client_description: str) -> None:
    """Raise `BlockingCallError` if the caller is the thread with the id `thread`, whose loop would execute the call.

    Such a call would wait forever. `client_description` names the owner of the loop in the error message.
    """
    if threading.get_ident() == thread:
        raise BlockingCallError(
            f"on the event loop of {client_description}", "use the async client here, or asyncio.to_thread(...)"
        )


def has_green_threads() -> bool:
    """Return whether gevent has replaced threads with greenlets."""
    monkey = sys.modules.get("gevent.monkey")
    return monkey is not None and bool(monkey.is_module_patched("threading"))


def is_greenlet() -> bool:
    """Return whether the caller runs under gevent, so that other greenlets should run while it waits."""
    gevent = sys.modules.get("gevent")
    return gevent is not None and (has_green_threads() or isinstance(gevent.getcurrent(), gevent.Greenlet))


class _ThreadWakeup:
    """An event that the loop sets to wake the waiting thread. A successful `wait` resets it."""

    def __init__(self) -> None:
        self._lock = held_lock()

    def set(self) -> None:
        if self._lock.locked():
            self._lock.release()

    def wait(self, seconds: float) -> bool:
        return bool(self._lock.acquire(timeout=seconds))


class _GreenletWakeup:
    """An event that the loop's thread sets to wake a waiting greenlet. Other greenlets run during `wait`."""

    def __init__(self) -> None:
        from gevent import get_hub
        from gevent.event import Event

        self._hub, self._event = get_hub(), Event()

    def set(self) -> None:
        self._hub.loop.run_callback_threadsafe(self._event.set)

    def wait(self, seconds: float) -> bool:
        is_set = self._event.wait(seconds)
        self._event.clear()
        return bool(is_set)
