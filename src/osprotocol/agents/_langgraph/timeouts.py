"""The `timeout` of `Durable` in a node. It limits each call of the model or tool, so that middleware can catch it."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import TypeVar

from langgraph.errors import GraphBubbleUp

from osprotocol._runtime.adapters import TimedCalls, call_timeouts_of
from osprotocol.agents._hosted import setting
from osprotocol.agents._langgraph.nested_nodes import stopping_nested_nodes
from osprotocol.context import current_step
from osprotocol.errors import StepTimedOutError
from osprotocol.protocol.timeout import Timeout

T = TypeVar("T")
_timeouts: ContextVar[TimedCalls | None] = ContextVar("osprotocol_langgraph_timeouts", default=None)
_undos: ContextVar[list[Callable[[], None]] | None] = ContextVar("osprotocol_langgraph_undos", default=None)


@contextmanager
def timing_calls(timeout: Timeout | None) -> Iterator[None]:
    """Around the code of a node's step: give each `timed_call` in it this timeout."""
    timeouts = None if timeout is None else call_timeouts_of(current_step(), timeout.ms)
    try:
        with setting(_timeouts, timeouts):
            yield
    except GraphBubbleUp:  # an interrupt or a jump is no failure
        raise
    except Exception:
        if timeouts is not None:
            timeouts.note_failure()
        raise


async def timed_call(call: Callable[[], Awaitable[T]]) -> T:
    """Call a model or a tool, within the timeout of the node that runs here, if it has one.

    Raises:
        StepTimedOutError: the call took too long.
    """
    timeouts = _timeouts.get()
    if timeouts is None:
        return await call()

    undos: list[Callable[[], None]] = []

    async def guarded_call() -> T:
        # The calls of an agent that a tool runs are part of this call.
        with setting(_timeouts, None), setting(_undos, undos), stopping_nested_nodes():
            return await call()

    try:
        return await timeouts.run(guarded_call)
    except StepTimedOutError:
        for undo in undos:
            undo()
        raise


def on_call_timeout(undo: Callable[[], None]) -> None:
    """Call a function if the `timed_call` that runs here times out. The call itself sees only a cancel."""
    undos = _undos.get()
    if undos is not None:
        undos.append(undo)
