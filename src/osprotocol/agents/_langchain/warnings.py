"""Warns when a workflow calls a LangChain model, tool or retriever outside a step.

Such a call is not recorded, so each replay repeats it, with its cost and its effects. Importing this module registers a
callback handler for all LangChain calls in the process. Inside steps and outside runs, `warn` does nothing.
"""

import inspect
import re
from contextvars import ContextVar
from typing import Any

from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.embeddings import Embeddings
from langchain_core.tracers.context import register_configure_hook

from osprotocol.agents._hosted import is_hosted, warn, warn_of_calls

_NOT_DURABLE = "LangChain's call of {} is not durable, so each replay repeats it; {}"
_AGENT_NODE_NAME = re.compile(r"__start__|model|tools|.+\.(before|after)_(agent|model)")
"""Matches the names of the nodes that ``create_agent`` builds."""
STORED_RESPONSE_KEY = "osprotocol_stored"
"""A metadata key that marks a model which only plays back a stored response, and so needs no warning."""
effectless_tools: ContextVar[frozenset[str]] = ContextVar("osprotocol_langchain_effectless", default=frozenset())
"""The names of the tools that may run outside a step here, such as those that run an agent whose own calls are
steps."""
is_in_run_graph: ContextVar[bool] = ContextVar("osprotocol_langgraph_is_in_run_graph", default=False)
"""Whether `run_graph` is executing the current graph, whose nodes then are steps."""


class _WarningHandler(BaseCallbackHandler):
    """The callback handler that logs the warnings."""

    run_inline = True

    @property
    def ignore_chain(self) -> bool:
        """Whether LangChain skips `on_chain_start`. Only graphs in `ctx.host` without `run_graph` are of interest."""
        return not is_hosted() or is_in_run_graph.get()

    def on_chain_start(self, serialized: Any, inputs: Any, **kwargs: Any) -> None:
        if _is_hand_built(kwargs.get("metadata") or {}):
            warn(
                "the nodes of a graph in ctx.host are not durable, so each replay repeats them; "
                "write 'await run_graph(ctx, graph, input)' instead, behind ctx.patched() while runs are unfinished"
            )

    def on_chat_model_start(self, serialized: Any, messages: Any, **kwargs: Any) -> None:
        if STORED_RESPONSE_KEY not in (kwargs.get("metadata") or {}):
            _warn("a model", "add Durable to the middleware of its agent, or use durable_model(model)")

    def on_llm_start(self, serialized: Any, prompts: Any, **kwargs: Any) -> None:
        _warn("a text model", "call it in a step")

    def on_retriever_start(self, serialized: Any, query: str, **kwargs: Any) -> None:
        _warn("a retriever", "call it in a step or a tool")

    def on_tool_start(self, serialized: dict[str, Any], input_str: str, **kwargs: Any) -> None:
        if serialized["name"] not in effectless_tools.get():
            _warn(f"the tool {serialized['name']!r}", "use create_agent with Durable, run_graph, or a step")


def _is_hand_built(metadata: dict[str, Any]) -> bool:
    """Return whether a callback's metadata comes from a graph that is not a LangChain agent.

    A plain graph has ``langgraph`` as its ``ls_integration``, and an agent has the name of its own library. A graph
    that an agent calls inherits the agent's value, so it is recognized by a node name that agents do not use. A wrong
    guess only adds or omits a warning.
    """
    node = metadata.get("langgraph_node")
    is_foreign_node = node is not None and not _AGENT_NODE_NAME.fullmatch(node)
    return metadata.get("ls_integration") == "langgraph" or is_foreign_node


def watch_embeddings(base: type[Any] = Embeddings) -> None:
    """Patch all loaded subclasses of `base`, so that embedding a query outside a step causes a warning.

    This detects searches in vector stores. Neither vector stores nor embedding models have callbacks.
    """
    for subclass in base.__subclasses__():
        watch_embeddings(subclass)
        for name in ("embed_query", "aembed_query"):
            if inspect.isfunction(vars(subclass).get(name)):
                warn_of_calls(subclass, name, _NOT_DURABLE.format("an embedding model", "search in a step or a tool"))


def _warn(callee: str, advice: str) -> None:
    warn(_NOT_DURABLE.format(callee, advice))


# LangChain adds the handler in a registered variable to every call. This variable always has its default.
register_configure_hook(ContextVar("osprotocol_langchain_watcher", default=_WarningHandler()), inheritable=False)  # noqa: B039
