"""Timeouts for individual calls inside a step, which the step's code may catch before it continues.

One step of an agent may make several calls, with a timeout that is meant for each of them. A step's own timeout
(`timeouts.py`) would end the whole try instead. `agents/_langgraph/timeouts.py` gets a `CallTimeouts` through
`_runtime/adapters.py`, passes each call to `run`, and calls `note_failure` if the step fails.

The *stop signal* is `current_step().cancelled`, the event that asks code in a thread to return.
"""

import asyncio
from collections.abc import Awaitable, Callable

from osprotocol._runtime.core.pools.running_steps import RunningStep
from osprotocol._runtime.operations.steps.timeouts import Countdown
from osprotocol.errors import StepTimedOutError


class CallTimeouts:
    """Limits each call inside a step to `timeout_ms` milliseconds. The step itself has no timeout."""

    def __init__(self, step: RunningStep, timeout_ms: int) -> None:
        self._step = step
        self._timeout_ms = timeout_ms
        self._has_expired = False

    async def run[T](self, call: Callable[[], Awaitable[T]]) -> T:
        """Await a call, and return its result.

        If the call takes too long, it is cancelled, and the stop signal is set for its code and for any concurrent
        calls of `run`. The rest of the step gets a new, unset signal.

        Raises:
            StepTimedOutError: the call took too long.
        """
        # The scope has no deadline of its own. `_CallTimer` makes it expire, by the worker's clock.
        scope = asyncio.timeout(None)
        try:
            async with scope:
                # The call and its threads keep seeing the present stop signal, even after `_CallTimer` has replaced it.
                with self._step.sharing_stop_signal(), _CallTimer(self._step, self._timeout_ms, scope):
                    return await call()
        except TimeoutError:
            if not scope.expired():
                raise  # the call itself has raised this `TimeoutError`
            raise StepTimedOutError(self._step.run_id, self._step.name, self._timeout_ms) from None
        finally:
            self._has_expired |= scope.expired()

    def note_failure(self) -> None:
        """Note that the step is about to fail.

        If a call has timed out before, nobody knows what that call did. So the whole step then counts as timed out.
        """
        if self._has_expired:
            self._step.time_out(self._timeout_ms)


class _CallTimer:
    """A context manager that makes an `asyncio.Timeout` expire by the worker's clock.

    Like a step's timer, it starts over after a stop in a debugger, and once after the event loop was blocked.
    """

    def __init__(self, step: RunningStep, timeout_ms: int, scope: asyncio.Timeout) -> None:
        self._step = step
        # `step.run.owner` is the worker.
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
        # Expire the scope before setting the stop signal. Otherwise a thread that obeys the signal could return half a
        # result in time.
        self._scope.reschedule(0)  # a deadline in the past
        # Set the signal that the call sees, and give the rest of the step a new one.
        self._step.stop_shared_signal()
