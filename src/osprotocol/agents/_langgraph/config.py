"""Reads and overrides the config of a LangGraph task, and intercepts the graphs that a task calls.

A *task* is LangGraph's term for one execution of a node or of a ``@task`` function. LangGraph keeps a task's internals
under private keys of ``config["configurable"]``, and has no hook for a call of a graph. This module names those keys,
checks that the installed version has them, and patches the methods of `Pregel`, the class of all compiled graphs.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from contextvars import ContextVar
from functools import cache, wraps
from typing import Any

from langchain_core.runnables import RunnableConfig
from langchain_core.runnables.config import var_child_runnable_config
from langgraph.pregel import Pregel

from osprotocol.agents._hosted import setting
from osprotocol.agents._internals import require_internal

CALL, SEND = "__pregel_call", "__pregel_send"
"""The keys of LangGraph's functions that schedule a ``@task`` and that write to the graph's state, in that order."""
SCRATCHPAD = "__pregel_scratchpad"
"""The key of a task's scratchpad, which holds the answers to its interrupts and counts interrupts and subgraphs."""
_METADATA_KEYS = "langgraph_step", "langgraph_node", "langgraph_path", "langgraph_checkpoint_ns"
_interceptor: ContextVar[Callable[..., Any] | None] = ContextVar("osprotocol_langgraph_around", default=None)
_observer: ContextVar[Callable[[Pregel], None] | None] = ContextVar("osprotocol_langgraph_notice", default=None)


def checked_configurable(config: RunnableConfig) -> dict[str, Any]:
    """Return a task's ``configurable`` dict, after checking that LangGraph has the internals that the adapter uses."""
    options: dict[str, Any] = config["configurable"]
    for key in (CALL, SEND, SCRATCHPAD, *_METADATA_KEYS):
        require_internal(key in options or key in config["metadata"], "langgraph", f"{key} in the config of a task")
    for name in ("resume", "interrupt_counter", "subgraph_counter", "get_null_resume"):
        require_internal(hasattr(options[SCRATCHPAD], name), "langgraph", f"{name} in the scratchpad of a task")
    return options


def user_configurable(config: RunnableConfig) -> dict[str, Any]:
    """Return the entries that the user has put into ``configurable``, without those that LangGraph adds."""
    return {key: value for key, value in config["configurable"].items() if not key.startswith(("__", "checkpoint_"))}


def state_writes(writes: Sequence[tuple[str, Any]]) -> list[tuple[str, Any]]:
    """Return those of a task's ``(channel, value)`` writes that change the user's state.

    LangGraph's internal channels, such as that of the answers to interrupts, begin with two underscores. Their values
    are valid in one pass only, so they must not be recorded.
    """
    return [write for write in writes if not write[0].startswith("__")]


@contextmanager
def overriding_config(config: RunnableConfig, changes: dict[str, Any]) -> Iterator[RunnableConfig]:
    """Yield a copy of a config with `changes` merged into ``configurable``, and make it current in the block.

    Functions such as ``interrupt()`` and ``get_runtime()`` read the current config from a context variable of
    LangChain.
    """
    changed_config: RunnableConfig = {**config, "configurable": {**config["configurable"], **changes}}
    with setting(var_child_runnable_config, changed_config):
        yield changed_config


def intercepting_graphs(interceptor: Callable[..., Any]) -> AbstractContextManager[None]:
    """Replace each call of a graph in the block with ``interceptor(method_name, method, graph, *args, **options)``.

    `method` is the unpatched, unbound ``astream``, ``invoke`` or ``stream``. An ``ainvoke`` arrives as ``astream``,
    which it calls. In nested blocks, only the innermost interceptor applies.
    """
    _patch_graph_methods()
    return setting(_interceptor, interceptor)


def observing_graphs(observer: Callable[[Pregel], None]) -> AbstractContextManager[None]:
    """Pass each graph that is called in the block to `observer` first. The observer may raise to prevent the call."""
    _patch_graph_methods()
    return setting(_observer, observer)


@cache
def _patch_graph_methods() -> None:
    """Patch the methods of `Pregel`, once per process. Outside the blocks above, they behave as before."""
    for name in ("astream", "invoke", "stream"):
        _patch_method(name)


def _patch_method(name: str) -> None:
    method = getattr(Pregel, name)

    @wraps(method)
    def call(*args: Any, **options: Any) -> Any:
        if (observer := _observer.get()) is not None:
            # The first argument is the graph itself.
            observer(args[0])
        if (interceptor := _interceptor.get()) is not None:
            return interceptor(name, method, *args, **options)
        return method(*args, **options)

    setattr(Pregel, name, call)
