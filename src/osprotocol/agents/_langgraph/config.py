"""The config of a task, and the graphs that it calls. LangGraph has no public names or hooks for these."""

from __future__ import annotations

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
"""The functions that schedule a task and write to the state."""
SCRATCHPAD = "__pregel_scratchpad"
_METADATA = "langgraph_step", "langgraph_node", "langgraph_path", "langgraph_checkpoint_ns"
_around: ContextVar[Callable[..., Any] | None] = ContextVar("osprotocol_langgraph_around", default=None)
_notice: ContextVar[Callable[[Pregel], None] | None] = ContextVar("osprotocol_langgraph_notice", default=None)


def options_of(config: RunnableConfig) -> dict[str, Any]:
    """The ``configurable`` of a task, after a check that its config has what we use."""
    options: dict[str, Any] = config["configurable"]
    for key in (CALL, SEND, SCRATCHPAD, *_METADATA):
        require_internal(key in options or key in config["metadata"], "langgraph", f"{key} in the config of a task")
    for name in ("resume", "interrupt_counter", "subgraph_counter", "get_null_resume"):
        require_internal(hasattr(options[SCRATCHPAD], name), "langgraph", f"{name} in the scratchpad of a task")
    return options


def own_options(config: RunnableConfig) -> dict[str, Any]:
    """What the user has put into ``configurable``."""
    return {key: one for key, one in config["configurable"].items() if not key.startswith(("__", "checkpoint_"))}


def own_writes(writes: Sequence[tuple[str, Any]]) -> list[tuple[str, Any]]:
    """The writes to the state. LangGraph's own channels, such as the answers to interrupts, belong to one pass."""
    return [write for write in writes if not write[0].startswith("__")]


@contextmanager
def using(config: RunnableConfig, changes: dict[str, Any]) -> Iterator[RunnableConfig]:
    """Another config for the code in the block."""
    own: RunnableConfig = {**config, "configurable": {**config["configurable"], **changes}}
    with setting(var_child_runnable_config, own):
        yield own


def intercepting(around: Callable[..., Any]) -> AbstractContextManager[None]:
    """In the block, calls of graphs go to a function, with the method's name, the method and its arguments."""
    _intercept_calls()
    return setting(_around, around)


def observing(notice: Callable[[Pregel], None]) -> AbstractContextManager[None]:
    """In the block, a function sees each graph that is called, before it begins."""
    _intercept_calls()
    return setting(_notice, notice)


@cache
def _intercept_calls() -> None:
    for name in ("astream", "invoke", "stream"):
        _intercept(name)


def _intercept(name: str) -> None:
    @wraps(method := getattr(Pregel, name))
    def call(*args: Any, **options: Any) -> Any:
        if (notice := _notice.get()) is not None:
            notice(args[0])
        return method(*args, **options) if (around := _around.get()) is None else around(name, method, *args, **options)

    setattr(Pregel, name, call)
