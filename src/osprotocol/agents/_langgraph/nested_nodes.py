"""Stops the graphs that a thread runs, once nothing waits for that thread.

A sync node or tool runs in a thread, which a cancel does not reach. A graph that it calls would run to its end.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any

from langchain_core.callbacks import BaseCallbackHandler, BaseCallbackManager
from langchain_core.runnables import RunnableConfig
from langchain_core.tracers.context import register_configure_hook

from osprotocol.agents._hosted import setting
from osprotocol.agents._langgraph.savers import is_on


class _NodeGuard(BaseCallbackHandler):
    """Keeps nodes from beginning in other threads, once `is_cancelled` is set."""

    raise_error = run_inline = ignore_llm = ignore_chat_model = True

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self.is_cancelled = False

    def on_chain_start(self, serialized: Any, inputs: Any, **kwargs: Any) -> None:
        if not self.is_cancelled or is_on(self._loop):  # what still runs on the loop was shielded on purpose
            return
        node = (kwargs.get("metadata") or {}).get("langgraph_node")
        if node is not None and node == kwargs.get("name"):
            # Not an `Exception`, which a retry policy or an error handler would take for the node's own.
            raise asyncio.CancelledError(f"node {node!r} does not begin, because its caller was cancelled")


_guard: ContextVar[_NodeGuard | None] = ContextVar("osprotocol_langgraph_node_guard", default=None)
register_configure_hook(_guard, inheritable=True)


@contextmanager
def stopping_nested_nodes() -> Iterator[None]:
    """If a cancel ends the block, the threads that it has left running begin no further node."""
    guard = _NodeGuard()
    try:
        with setting(_guard, guard):
            yield
    except asyncio.CancelledError:
        guard.is_cancelled = True
        raise


def with_node_guard(config: RunnableConfig) -> RunnableConfig:
    """Return a node's config for use in that block. A graph that inherits the config may skip LangChain's hooks."""
    callbacks = config.get("callbacks")
    guard = _guard.get()
    if guard is None or not isinstance(callbacks, BaseCallbackManager):
        return config
    guarded = callbacks.copy()
    guarded.add_handler(guard)
    return {**config, "callbacks": guarded}
