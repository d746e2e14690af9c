"""Applies the `timeout` of `Durable` to each model or tool call inside a node's step.

In `run_graph`, a node and its middleware are one step. A timeout on the whole step could not be caught by middleware
that retries or falls back, so it applies to single calls instead. `steps.py` wraps the node in `timing_calls`, and
`Durable` (`agents/langchain.py`) makes each call through `timed_call`.
"""

from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar

from langgraph.errors import GraphBubbleUp

from osprotocol._runtime.adapters import TimedCalls, call_timeouts_of
from osprotocol.agents._hosted import setting
from osprotocol.agents._langgraph.nested_nodes import stopping_nested_nodes
from osprotocol.context import current_step
from osprotocol.errors import StepTimedOutError
from osprotocol.protocol.timeout import Timeout

_timeouts: ContextVar[TimedCalls | None] = ContextVar("osprotocol_langgraph_timeouts", default=None)
_timeout_callbacks: ContextVar[list[Callable[[], None]] | None] = ContextVar("osprotocol_langgraph_undos", default=None)
"""The callbacks that `on_call_timeout` has registered for the running `timed_call`."""


@contextmanager
def timing_calls(timeout: Timeout | None) -> Iterator[None]:
    """Give each `timed_call` in the block this timeout, or none for None. Use it around the code of a node's step."""
    timeouts = None if timeout is None else call_timeouts_of(current_step(), timeout.ms)
    try:
        with setting(_timeouts, timeouts):
            yield
    except GraphBubbleUp:  # LangGraph raises this for an interrupt or a command to a parent graph.
        raise
    except Exception:
        if timeouts is not None:
            # If one of its calls has timed out, the failing step now counts as cut off.
            timeouts.note_failure()
        raise


async def timed_call[T](call: Callable[[], Awaitable[T]]) -> T:
    """Call a model or tool within the timeout of the current node, if it has one, and return the result.

    Raises:
        StepTimedOutError: the call took too long.
    """
    timeouts = _timeouts.get()
    if timeouts is None:
        return await call()

    callbacks: list[Callable[[], None]] = []

    async def guarded_call() -> T:
        # If a tool runs an agent, that agent's calls count toward this call and get no timeouts of their own.
        with setting(_timeouts, None), setting(_timeout_callbacks, callbacks), stopping_nested_nodes():
            return await call()

    try:
        return await timeouts.run(guarded_call)
    except StepTimedOutError:
        for callback in callbacks:
            callback()
        raise


def on_call_timeout(callback: Callable[[], None]) -> None:
    """Register a callback for a timeout of the running `timed_call`, if any. The call itself only sees a cancel."""
    callbacks = _timeout_callbacks.get()
    if callbacks is not None:
        callbacks.append(callback)
