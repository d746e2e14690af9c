"""`BlockingCall`: one coroutine that runs on an event loop while a thread or greenlet waits for it."""

from __future__ import annotations

import asyncio
import sys
import threading
from collections import deque
from collections.abc import Awaitable, Callable
from contextvars import Context, ContextVar
from functools import partial
from typing import Any, Final, Generic, TypeVar

from osprotocol._blocking.forks import held_lock
from osprotocol._client.caller import current_caller
from osprotocol._client.calling_run import given_run_id
from osprotocol._client.responder import current_prompt
from osprotocol._foundation import debugger
from osprotocol._foundation.tasks import start_task
from osprotocol._tracing.contexts import given_context
from osprotocol._tracing.provider import caller_context
from osprotocol.engine import acting, callback_starters
from osprotocol.errors import BlockingCallError, EngineClosedError
from osprotocol.workflow import running

T = TypeVar("T")

PASSED_ON: Final[tuple[ContextVar[Any], ...]] = (running, callback_starters, given_run_id, acting, current_prompt)
"""The only variables of the caller that a call sees. They say who starts a run, and which prompt is answered."""
_CHECK_EVERY_S: Final = 1.0


class LoopBlockedError(Exception):
    """The loop has not begun a call in time, and will not execute it any more."""


class BlockingCall(Generic[T]):
    """Runs `function` on `loop`. Create it in the thread or greenlet that waits.

    Args:
        loop: runs in another thread.
        function: returns the awaitable.
        variables: the context of the call, which is copied.
        keeps_thread: asked in a greenlet: whether the other greenlets must not run while it waits.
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
        self._variables = variables.copy()
        for variable in PASSED_ON:
            self._variables.run(variable.set, variable.get())
        self._variables.run(given_context.set, caller_context() or "")
        switches = is_greenlet() and not (keeps_thread is not None and keeps_thread())
        self._wakeup = _GreenletWakeup() if switches else _ThreadWakeup()
        self._ticket = [True]  # taken by the loop to begin, or by the caller to withdraw
        self._jobs: deque[Callable[[], None]] = deque()
        self._outcome: list[tuple[Any, BaseException | None]] = []
        self.task: asyncio.Task[None] | None = None

    # ------------------------------------------------------------ in the caller's thread

    def wait(self, patience_s: float | None = None) -> T:
        """Return the result, and execute the jobs of `run` meanwhile. An interrupt cancels the call.

        Raises:
            LoopBlockedError: the loop has not begun the call within `patience_s`.
            EngineClosedError: the loop has ended.
        """
        try:
            if not call_soon(self._loop, self._begin, self._variables):
                raise EngineClosedError()
            self._serve(patience_s)
        except BaseException:
            if not self._take_ticket():
                call_soon(self._loop, self._cancel)
            raise
        value, error = self._outcome.pop()
        if error is not None:
            try:
                raise error
            finally:
                del error  # its traceback has this frame
        result: T = value
        return result

    def _serve(self, patience_s: float | None) -> None:
        waited_s = 0.0
        while not self._outcome:
            if self._jobs:
                self._jobs.popleft()()
            elif not self._wakeup.wait(_CHECK_EVERY_S) and not self._outcome:
                if patience_s is not None and not debugger.is_stopped():
                    waited_s += _CHECK_EVERY_S
                if patience_s is not None and waited_s >= patience_s and self._take_ticket():
                    raise LoopBlockedError()
                if self._loop.is_closed():
                    raise EngineClosedError()

    def _take_ticket(self) -> bool:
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
        token = current_caller.set(self)
        try:
            self._outcome.append((await self._function(), None))
        except Exception as error:  # noqa: BLE001 - it is raised in the caller
            self._outcome.append((None, error))
        finally:
            current_caller.reset(token)

    def _end(self, task: asyncio.Task[None]) -> None:
        error = EngineClosedError() if task.cancelled() else task.exception()
        if error is not None:
            self._outcome.append((None, error))
        self.task = None
        del self._function  # tasks that the call has left behind must not keep its arguments alive
        self._wakeup.set()

    async def run(self, function: Callable[[], Any]) -> Any:
        """Call a function in the caller's thread, with the caller's context variables, and return its result."""
        future: asyncio.Future[Any] = self._loop.create_future()

        def settle(outcome: Any, is_error: bool) -> None:
            if not future.done():
                future.set_result((outcome, is_error))

        def job() -> None:
            if not future.done():
                try:
                    outcome, is_error = function(), False
                except Exception as error:  # noqa: BLE001 - it is raised on the loop
                    outcome, is_error = error, True
                call_soon(self._loop, partial(settle, outcome, is_error))  # the caller notices a closed loop next

        self._jobs.append(job)
        self._wakeup.set()
        outcome, is_error = await future
        if is_error:
            raise outcome
        return outcome


def call_soon(loop: asyncio.AbstractEventLoop, function: Callable[[], None], variables: Context | None = None) -> bool:
    """Have the loop of another thread call a function. Return False if that loop is closed."""
    try:
        loop.call_soon_threadsafe(function, context=variables)
    except RuntimeError:
        if loop.is_closed():
            return False
        raise  # from a signal handler
    return True


def reject_own_loop(thread: int | None, whose: str) -> None:
    """Reject a call from the thread of the loop that would have to execute it."""
    if threading.get_ident() == thread:
        raise BlockingCallError(f"on the event loop of {whose}", "use the async client here, or asyncio.to_thread(...)")


def has_green_threads() -> bool:
    """Whether gevent has replaced threads with greenlets."""
    monkey = sys.modules.get("gevent.monkey")
    return monkey is not None and bool(monkey.is_module_patched("threading"))


def is_greenlet() -> bool:
    gevent = sys.modules.get("gevent")
    return gevent is not None and (has_green_threads() or isinstance(gevent.getcurrent(), gevent.Greenlet))


class _ThreadWakeup:
    """Wakes the thread that waits. Only the loop sets it."""

    def __init__(self) -> None:
        self._lock = held_lock()

    def set(self) -> None:
        if self._lock.locked():
            self._lock.release()

    def wait(self, seconds: float) -> bool:
        return bool(self._lock.acquire(timeout=seconds))


class _GreenletWakeup:
    """Wakes a greenlet from another thread. The other greenlets run while it waits."""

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
