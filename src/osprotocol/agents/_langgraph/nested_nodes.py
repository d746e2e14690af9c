"""Stops a graph that keeps running in a worker thread after its caller was cancelled.

LangGraph runs a synchronous node or tool in a thread, which asyncio cannot cancel. A graph that such code calls would
run to its end, with all its effects. So a LangChain callback raises before each further node of that graph.
"""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any

from langchain_core.callbacks import BaseCallbackHandler, BaseCallbackManager
from langchain_core.runnables import RunnableConfig
from langchain_core.tracers.context import register_configure_hook

from osprotocol.agents._hosted import setting
from osprotocol.agents._langgraph.savers import is_on_loop


class _NodeGuard(BaseCallbackHandler):
    """Prevents nodes from starting in worker threads once `is_cancelled` is set."""

    # These flags tell LangChain to propagate the handler's errors, to call it without a thread pool, and to send it no
    # events of models.
    raise_error = run_inline = ignore_llm = ignore_chat_model = True

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self.is_cancelled = False

    def on_chain_start(self, serialized: Any, inputs: Any, **kwargs: Any) -> None:
        # The cancel has reached the code on the event loop, so whatever still runs there was shielded on purpose.
        if not self.is_cancelled or is_on_loop(self._loop):
            return
        node = (kwargs.get("metadata") or {}).get("langgraph_node")
        # Runnables inside a node inherit its metadata, but only the node itself also has its name.
        if node is not None and node == kwargs.get("name"):
            # Not an `Exception`, which a retry policy or an error handler would take for the node's own.
            raise asyncio.CancelledError(f"node {node!r} does not begin, because its caller was cancelled")


_guard: ContextVar[_NodeGuard | None] = ContextVar("osprotocol_langgraph_node_guard", default=None)
# LangChain adds the handler in this variable, if there is one, to the callbacks of everything that starts.
register_configure_hook(_guard, inheritable=True)


@contextmanager
def stopping_nested_nodes() -> Iterator[None]:
    """If the block is cancelled, prevent the threads that it leaves running from starting any further node."""
    guard = _NodeGuard()
    try:
        with setting(_guard, guard):
            yield
    except asyncio.CancelledError:
        guard.is_cancelled = True
        raise


def with_node_guard(config: RunnableConfig) -> RunnableConfig:
    """Return a node's config with the guard of the enclosing `stopping_nested_nodes` among its callbacks.

    A graph that inherits the config may skip LangChain's configure hooks, and would then miss the guard.
    """
    callbacks = config.get("callbacks")
    guard = _guard.get()
    if guard is None or not isinstance(callbacks, BaseCallbackManager):
        return config
    guarded = callbacks.copy()
    guarded.add_handler(guard)
    return {**config, "callbacks": guarded}
