"""`CallTimeouts`: a timeout for single calls within a step, whose code may catch it and go on."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import TypeVar

from osprotocol._runtime.core.pools.running_steps import RunningStep
from osprotocol._runtime.operations.steps.timeouts import Countdown
from osprotocol.errors import StepTimedOutError

T = TypeVar("T")


class CallTimeouts:
    """Gives each of a step's calls `timeout_ms` milliseconds. The step itself has no timeout."""

    def __init__(self, step: RunningStep, timeout_ms: int) -> None:
        self._step = step
        self._timeout_ms = timeout_ms
        self._has_expired = False

    async def run(self, call: Callable[[], Awaitable[T]]) -> T:
        """Make a call. If it takes too long, cancel it, and set `current_step().cancelled` for its code alone.

        Raises:
            StepTimedOutError: it took too long.
        """
        scope = asyncio.timeout(None)
        try:
            async with scope:
                with self._step.sharing_stop_signal(), _CallTimer(self._step, self._timeout_ms, scope):
                    return await call()
        except TimeoutError:
            if not scope.expired():
                raise  # the call's own
            raise StepTimedOutError(self._step.run_id, self._step.name, self._timeout_ms) from None
        finally:
            self._has_expired |= scope.expired()

    def note_failure(self) -> None:
        """Note that the step fails. After a timeout, nobody knows what the call did, so the step counts as cut off."""
        if self._has_expired:
            self._step.time_out(self._timeout_ms)


class _CallTimer:
    """Lets a scope expire by the worker's clock. Like a step's timer, it allows for a debugger and a blocked loop."""

    def __init__(self, step: RunningStep, timeout_ms: int, scope: asyncio.Timeout) -> None:
        self._step = step
        self._countdown = Countdown(step.run.owner.clock, timeout_ms)
        self._scope = scope
        self._may_extend = True

    def __enter__(self) -> None:
        self._start()

    def __exit__(self, *exception: object) -> None:
        self._countdown.cancel()

    def _start(self) -> None:
        self._countdown.start(self._step.run.owner.clock.now(), self._fire)

    def _fire(self) -> None:
        if self._countdown.was_debugged():
            self._start()
            return
        if self._countdown.is_late() and self._may_extend:
            self._may_extend = False  # the call could not return while the loop was blocked
            self._start()
            return
        self._scope.reschedule(0)  # first, so that a thread which obeys the signal cannot deliver half a result
        self._step.stop_shared_signal()
