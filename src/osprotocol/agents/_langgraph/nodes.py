"""A copy of a graph in which the nodes, the conditional edges and the tasks are steps."""

from __future__ import annotations

import asyncio
import copy
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import replace
from functools import partial, wraps
from itertools import count
from typing import Any, TypeAlias

from langchain_core.runnables import Runnable, RunnableConfig, RunnableSequence, RunnableWithFallbacks
from langchain_core.runnables.base import RunnableBindingBase
from langgraph.cache.base import BaseCache
from langgraph.config import get_config
from langgraph.constants import END, START
from langgraph.func import entrypoint
from langgraph.prebuilt import ToolNode
from langgraph.pregel import Pregel

from osprotocol.agents._hosted import StepSettings, as_step, is_hosted, is_replaying, setting, warn
from osprotocol.agents._internals import require_internal
from osprotocol.agents._langgraph.answers import Answers
from osprotocol.agents._langgraph.config import CALL, intercepting, options_of, using
from osprotocol.agents._langgraph.durable_agents import agent_of, tool_node_of
from osprotocol.agents._langgraph.functions import function_of
from osprotocol.agents._langgraph.handover import AgentTools
from osprotocol.agents._langgraph.retries import without_delays
from osprotocol.agents._langgraph.savers import is_on
from osprotocol.agents._langgraph.sending import GraphTranscript
from osprotocol.agents._langgraph.state import message_keys, with_input_ids
from osprotocol.agents._langgraph.steps import GraphRun, Invoke, NodeStep, above, as_async, place_of
from osprotocol.agents._langgraph.store import StepStore
from osprotocol.agents._langgraph.tools import node_tools
from osprotocol.agents._langgraph.values import GraphValues
from osprotocol.agents._limit_keys import UserCall
from osprotocol.errors import WorkflowDefinitionError

Graph: TypeAlias = "Pregel[Any, Any, Any, Any]"


def _is_entrypoint(graph: Graph) -> bool:
    return (graph.input_channels, graph.output_channels) == (START, END)


require_internal(_is_entrypoint(entrypoint()(lambda _: None)), "langgraph", "the channels of an entrypoint")


class _Async(Runnable[Any, Any]):
    """A runnable that callbacks and traces do not see. It has a `subgraph` if it is nothing but that."""

    def __init__(self, invoke: Invoke, subgraph: Graph | None = None) -> None:
        self._invoke, self.subgraph = invoke, subgraph

    def invoke(self, input: Any, config: RunnableConfig | None = None, **kwargs: Any) -> Any:
        raise WorkflowDefinitionError("run_graph", "has made this copy of a graph, which only it can run")

    async def ainvoke(self, input: Any, config: RunnableConfig | None = None, **kwargs: Any) -> Any:
        return await self._invoke(input, config or {})


def _with_records(node: Any) -> Any:
    """A node in which each `ToolNode` that receives its input records its calls."""
    if isinstance(node, ToolNode):
        return _Async(lambda state, config: node_tools.get().invoke(node, state, config))
    if isinstance(node, RunnableBindingBase | RunnableWithFallbacks | RunnableSequence):
        parts = {name: _with_records(one) for name, one in node if name in ("bound", "runnable", "fallbacks", "first")}
        return node.model_copy(update=parts)
    return list(map(_with_records, node)) if isinstance(node, list | tuple) else node


class Rewriter:
    """Copies a graph and its subgraphs.

    Attributes:
        names: of the steps that it knows of. Those of tasks are known when they are called.
        has_entrypoint: a part uses the functional API.
        has_breakpoints: a graph stops before or after a node.
    """

    def __init__(self, run: GraphRun) -> None:
        self._run = run
        self.names: set[str] = set()
        self.has_entrypoint = self.has_breakpoints = False

    def graph(self, graph: Graph, prefix: str = "", outer_keys: frozenset[str] = frozenset()) -> Graph:
        """The copy. The names of its steps begin with `prefix`."""
        self.has_breakpoints |= bool(graph.interrupt_before_nodes or graph.interrupt_after_nodes)
        keys = outer_keys | message_keys(graph)
        nodes = {name: self._node(graph, name, prefix, keys) for name in graph.nodes}
        store, cached = graph.store and StepStore(graph.store), graph.cache and _StepCache(graph.cache)
        return graph.copy({"nodes": nodes, "store": store, "cache": cached})

    def _node(self, graph: Graph, name: str, prefix: str, keys: frozenset[str]) -> Any:
        node, whole = graph.nodes[name], prefix + name
        numbers = count(1)
        changes: dict[str, Any] = {"writers": [self._edge(one, whole, numbers, keys) for one in node.writers]}
        invoke: Invoke
        if name == START:
            return node.copy(changes)
        if isinstance(node.bound, Pregel):
            inner = self.graph(node.bound, f"{whole}.", keys)
            return node.copy({**changes, "bound": _Async(partial(_nested, inner), inner), "subgraphs": [inner]})
        if _is_entrypoint(graph):
            self.has_entrypoint = True
            invoke = partial(self._entrypoint, node.bound, prefix)
        else:
            self.names.add(whole)
            # The timeout of a try would include a delay that is waited out in it.
            policies = () if node.timeout else node.retry_policy or graph.retry_policy
            changes |= {"retry_policy": without_delays(policies)} if policies else {}
            invoke = self._in_steps(graph, name, prefix, partial(self._step, whole, keys, policies))
        return node.copy({**changes, "bound": _Async(invoke)})

    def _in_steps(self, graph: Graph, name: str, prefix: str, step: Callable[..., Awaitable[Any]]) -> Invoke:
        """A plain node. In an agent, the options of its `Durable` apply."""
        node, agent = graph.nodes[name].bound, agent_of(graph)
        if isinstance(node, ToolNode):
            step = partial(step, tools=node)
            if agent is not None:
                return AgentTools(
                    self._run, prefix + name, agent, node, step, partial(self._with_subagents, prefix)
                ).invoke
        elif agent is not None and name == "model":
            step = partial(step, settings=agent.model)
        return partial(step, _with_records(node).ainvoke, function=function_of(node))

    def _with_subagents(self, prefix: str, tool: str) -> AbstractContextManager[None]:
        loop, inner = asyncio.get_running_loop(), f"{prefix}{tool}."
        at_most_once = frozenset([f"{inner}tools"] if f"{prefix}tools" in self._run.at_most_once else [])
        silent = Rewriter(replace(self._run, at_most_once=at_most_once, transcript=GraphTranscript()))

        def call(name: str, method: Callable[..., Any], graph: Graph, /, *args: Any, **options: Any) -> Any:
            makes_own_steps = agent_of(graph) is not None and "tools" in graph.nodes and tool_node_of(graph) is None
            if makes_own_steps:  # it has a thread of its own, and runs as in `ctx.host`
                return method(graph, *args, **options)
            return silent._call_graph(loop, inner, name, method, graph, *args, **options)

        return intercepting(call)

    def _edge(self, writer: Any, source: str, numbers: Iterator[int], keys: frozenset[str]) -> Any:
        """A writer of a node. That of a conditional edge calls a method of a tuple that has the user's function."""
        route: Any = getattr(writer, "afunc", None)
        branch: Any = getattr(route, "__self__", None)
        if route is not None and branch is writer:
            return writer
        path: Any = getattr(branch, "path", None)
        require_internal(isinstance(branch, tuple) and isinstance(path, Runnable), "langgraph", "the path of an edge")
        number = next(numbers)  # not the name of its function, which a deploy may change
        name = f"{source}.route{number if number > 1 else ''}".replace(f"{START}.", "")
        self.names.add(name)
        in_step = _Async(partial(self._step, name, keys, None, path.ainvoke, function=function_of(path)))
        made = copy.copy(writer)
        made.afunc = getattr(branch._replace(path=in_step), route.__name__)
        return made

    async def _step(
        self,
        name: str,
        keys: frozenset[str],
        policies: Any,
        invoke: Invoke,
        state: Any,
        config: RunnableConfig,
        settings: StepSettings | None = None,
        tools: ToolNode | None = None,
        function: Callable[..., Any] | None = None,
    ) -> Any:
        step = NodeStep(self._run, name, invoke, state, config, keys)
        return await step.result(policies, settings or {}, tools, UserCall(name, function, (state,)))

    async def _entrypoint(self, bound: Runnable[Any, Any], prefix: str, given: Any, config: RunnableConfig) -> Any:
        """Its own code is replayed, as LangGraph does it after an interrupt."""
        schedule = options_of(config)[CALL]

        def call(function: Any, arguments: Any, *, retry_policy: Any = None, **options: Any) -> Any:
            name = prefix + getattr(function, "__name__", type(function).__name__)
            policies = () if options.get("timeout") else retry_policy or ()

            @wraps(function)
            async def task(*args: Any, **kwargs: Any) -> Any:
                named = {**{str(at): one for at, one in enumerate(args)}, **kwargs}
                invoke: Invoke = lambda *_: as_async(function)(*args, **kwargs)  # noqa: E731
                step = NodeStep(self._run, name, invoke, named, get_config(), frozenset())
                return await step.result(policies, {}, None, UserCall(name, function, args, kwargs))

            return schedule(task, arguments, retry_policy=without_delays(policies) or retry_policy, **options)

        with (
            setting(above, place_of(config)),
            using(config, {CALL: call}) as calling,
            Answers(calling).matching() as own,
            intercepting(partial(self._call_graph, asyncio.get_running_loop(), prefix)),
        ):
            return await bound.ainvoke(given, own)

    def _call_graph(
        self, loop: Any, prefix: str, name: str, method: Callable[..., Any], graph: Graph, /, *args: Any, **options: Any
    ) -> Any:
        """Let a graph that an entrypoint's own code or an agent's tool calls run as its copy."""
        if is_hosted() and not any(isinstance(node.bound, _Async) for node in graph.nodes.values()):
            if name == "astream":
                return method(self.graph(graph, prefix), *args, **options)
            if name == "invoke" and not is_on(loop):
                called = self.graph(graph, prefix).ainvoke(*args, **options)
                return asyncio.run_coroutine_threadsafe(called, loop).result()
            warn("an entrypoint calls a graph in a way that is not durable; use ainvoke or astream, or a task")
        return method(graph, *args, **options)


async def _nested(graph: Graph, state: Any, config: RunnableConfig) -> Any:
    with setting(above, place := place_of(config)):
        return await graph.ainvoke(with_input_ids(state, message_keys(graph), place), config)


class _StepCache(BaseCache[Any]):
    """A replay finds in the cache what the first pass found there. So it asks for the same steps."""

    def __init__(self, cache: BaseCache[Any]) -> None:
        super().__init__(serde=cache.serde)
        self._cache = cache

    async def aget(self, keys: Sequence[Any]) -> dict[Any, Any]:
        async def read() -> list[Any]:
            found = await self._cache.aget(keys)
            return [list(found[key]) if key in found else None for key in keys]

        if not is_hosted():
            return await self._cache.aget(keys)
        call = [above.get(), [key[0][-1] for key in keys]]
        values = await as_step("cache.read", call, read, codec=GraphValues(), raises=(Exception,), content=keys)
        return {key: value for key, value in zip(keys, values, strict=True) if value is not None}

    async def aset(self, pairs: Mapping[Any, Any]) -> None:
        if not is_replaying():
            await asyncio.shield(self._cache.aset(pairs))

    async def aclear(self, namespaces: Sequence[Any] | None = None) -> None:
        await self._cache.aclear(namespaces)

    def get(self, keys: Sequence[Any]) -> dict[Any, Any]:
        return self._cache.get(keys)

    def set(self, pairs: Mapping[Any, Any]) -> None:
        self._cache.set(pairs)

    def clear(self, namespaces: Sequence[Any] | None = None) -> None:
        self._cache.clear(namespaces)
