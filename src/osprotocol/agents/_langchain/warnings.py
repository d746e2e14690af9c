"""Warns of calls of LangChain's models and tools that a workflow makes outside of steps. Importing it turns that on."""

from __future__ import annotations

import inspect
import re
from contextvars import ContextVar
from typing import Any

from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.embeddings import Embeddings
from langchain_core.tracers.context import register_configure_hook

from osprotocol.agents._hosted import is_hosted, warn, warn_of_calls

_NOT_DURABLE = "LangChain's call of {} is not durable, so each replay repeats it; {}"
_NODE_OF_AGENT = re.compile(r"__start__|model|tools|.+\.(before|after)_(agent|model)")
STORED = "osprotocol_stored"
"""In the metadata of a model that only repeats a stored answer."""
effectless_tools: ContextVar[frozenset[str]] = ContextVar("osprotocol_langchain_effectless", default=frozenset())
"""The names of tools that need no step here, such as those that run an agent whose calls are steps."""
is_in_run_graph: ContextVar[bool] = ContextVar("osprotocol_langgraph_is_in_run_graph", default=False)


class _Watcher(BaseCallbackHandler):
    run_inline = True

    @property
    def ignore_chain(self) -> bool:
        return not is_hosted() or is_in_run_graph.get()

    def on_chain_start(self, serialized: Any, inputs: Any, **kwargs: Any) -> None:
        if _is_hand_built(kwargs.get("metadata") or {}):
            warn(
                "the nodes of a graph in ctx.host are not durable, so each replay repeats them; "
                "write 'await run_graph(ctx, graph, input)' instead, behind ctx.patched() while runs are unfinished"
            )

    def on_chat_model_start(self, serialized: Any, messages: Any, **kwargs: Any) -> None:
        if STORED not in (kwargs.get("metadata") or {}):
            _warn("a model", "add Durable to the middleware of its agent, or use durable_model(model)")

    def on_llm_start(self, serialized: Any, prompts: Any, **kwargs: Any) -> None:
        _warn("a text model", "call it in a step")

    def on_retriever_start(self, serialized: Any, query: str, **kwargs: Any) -> None:
        _warn("a retriever", "call it in a step or a tool")

    def on_tool_start(self, serialized: dict[str, Any], input_str: str, **kwargs: Any) -> None:
        if serialized["name"] not in effectless_tools.get():
            _warn(f"the tool {serialized['name']!r}", "use create_agent with Durable, run_graph, or a step")


def _is_hand_built(metadata: dict[str, Any]) -> bool:
    """An agent names its own library. A graph that it calls inherits that name, but has other nodes."""
    node = metadata.get("langgraph_node")
    is_foreign_node = node is not None and not _NODE_OF_AGENT.fullmatch(node)
    return metadata.get("ls_integration") == "langgraph" or is_foreign_node


def watch_embeddings(base: type[Any] = Embeddings) -> None:
    """Warn of searches in vector stores too. Neither they nor their embeddings have callbacks."""
    for kind in base.__subclasses__():
        watch_embeddings(kind)
        for name in ("embed_query", "aembed_query"):
            if inspect.isfunction(vars(kind).get(name)):
                warn_of_calls(kind, name, _NOT_DURABLE.format("an embedding model", "search in a step or a tool"))


def _warn(what: str, advice: str) -> None:
    warn(_NOT_DURABLE.format(what, advice))


register_configure_hook(ContextVar("osprotocol_langchain_watcher", default=_Watcher()), inheritable=False)  # noqa: B039
