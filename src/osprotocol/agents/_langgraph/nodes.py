"""Makes a copy of a LangGraph graph in which every node, conditional edge and ``@task`` runs as a step.

`run_graph` calls `GraphRewriter.rewrite` and runs the copy, so the user's graph stays unchanged. LangGraph still does
the scheduling, and `NodeStep` in `steps.py` executes or replays each piece of user code.

In a compiled graph, a node's ``bound`` is the runnable with the user's code, and its ``writers`` run afterward to apply
the update and follow the edges. An *entrypoint* is a graph of LangGraph's functional API: one function that calls
tasks. *Hosted code* runs in `ctx.host` outside any step, so a replay executes it again. A *location* is a string that
identifies one invocation of a node in every pass (`location_of` in `steps.py`).
"""

import asyncio
import copy
from collections.abc import Callable, Iterator, Mapping, Sequence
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
from osprotocol.agents._langgraph.config import CALL, checked_configurable, intercepting_graphs, overriding_config
from osprotocol.agents._langgraph.durable_agents import agent_of, tool_node_of
from osprotocol.agents._langgraph.functions import function_of
from osprotocol.agents._langgraph.handover import AgentTools
from osprotocol.agents._langgraph.retries import without_delays
from osprotocol.agents._langgraph.savers import is_on_loop
from osprotocol.agents._langgraph.sending import GraphTranscript
from osprotocol.agents._langgraph.state import message_keys, with_input_ids
from osprotocol.agents._langgraph.steps import (
    GraphRun,
    Invoke,
    NodeStep,
    NodeStepSpec,
    as_async,
    location_of,
    parent_location,
)
from osprotocol.agents._langgraph.store import StepStore
from osprotocol.agents._langgraph.tools import node_tools
from osprotocol.agents._langgraph.values import GraphCodec
from osprotocol.agents._limit_keys import UserCall
from osprotocol.errors import WorkflowDefinitionError

Graph: TypeAlias = "Pregel[Any, Any, Any, Any]"


def _is_entrypoint(graph: Graph) -> bool:
    """Return whether a graph was made by ``@entrypoint``, which only its channels reveal."""
    return (graph.input_channels, graph.output_channels) == (START, END)


require_internal(_is_entrypoint(entrypoint()(lambda _: None)), "langgraph", "the channels of an entrypoint")


class _Async(Runnable[Any, Any]):
    """A runnable that calls an async function, and that callbacks and traces do not see.

    If the node that it replaces is a subgraph, `subgraph` is the copy of that graph, for `stopping.py` to read.
    """

    def __init__(self, invoke: Invoke, subgraph: Graph | None = None) -> None:
        self._invoke, self.subgraph = invoke, subgraph

    def invoke(self, input: Any, config: RunnableConfig | None = None, **kwargs: Any) -> Any:
        raise WorkflowDefinitionError("run_graph", "has made this copy of a graph, which only it can run")

    async def ainvoke(self, input: Any, config: RunnableConfig | None = None, **kwargs: Any) -> Any:
        return await self._invoke(input, config or {})


def _with_records(node: Any) -> Any:
    """Return a runnable in which each `ToolNode` that receives the node's input records the results of its calls.

    If the node runs again, it then skips the finished calls. `node_tools` (`tools.py`) is the context variable in which
    the running step provides the recorder. This looks inside bindings, fallbacks and the first element of a sequence,
    as in ``tools.with_fallbacks([...])``.
    """
    if isinstance(node, ToolNode):
        return _Async(lambda state, config: node_tools.get().invoke(node, state, config))
    if isinstance(node, RunnableBindingBase | RunnableWithFallbacks | RunnableSequence):
        inner_fields = ("bound", "runnable", "fallbacks", "first")
        # Iterating over a pydantic model yields the names and values of its fields.
        parts = {name: _with_records(part) for name, part in node if name in inner_fields}
        return node.model_copy(update=parts)
    return list(map(_with_records, node)) if isinstance(node, list | tuple) else node


class GraphRewriter:
    """Copies a graph and its subgraphs, and collects facts about them for `run_graph`.

    Attributes:
        step_names: the step names of the nodes and edges copied so far. Tasks are missing, since their names are only
            known when they are called.
        has_entrypoint: whether any of the graphs is an entrypoint.
        has_breakpoints: whether any of the graphs is compiled to stop before or after a node.
    """

    def __init__(self, run: GraphRun) -> None:
        self._run = run
        self.step_names: set[str] = set()
        self.has_entrypoint = self.has_breakpoints = False

    def rewrite(self, graph: Graph, prefix: str = "", outer_keys: frozenset[str] = frozenset()) -> Graph:
        """Return the durable copy of a graph.

        Args:
            graph: the user's graph.
            prefix: the start of its step names, such as ``research.`` for a subgraph in the node ``research``.
            outer_keys: the state keys that hold messages in the enclosing graphs.
        """
        self.has_breakpoints |= bool(graph.interrupt_before_nodes or graph.interrupt_after_nodes)
        message_state_keys = outer_keys | message_keys(graph)
        nodes = {name: self._rewrite_node(graph, name, prefix, message_state_keys) for name in graph.nodes}
        # Wrap the store and the cache, if the graph has them, so that a replay reads what the first pass read.
        store = graph.store and StepStore(graph.store)
        cache = graph.cache and _StepCache(graph.cache)
        return graph.copy({"nodes": nodes, "store": store, "cache": cache})

    def _rewrite_node(self, graph: Graph, name: str, prefix: str, message_state_keys: frozenset[str]) -> Any:
        """Return a copy of the node `name` whose code and conditional edges run as steps."""
        node = graph.nodes[name]
        full_name = prefix + name
        edge_numbers = count(1)
        writers = [self._rewrite_edge(writer, full_name, edge_numbers, message_state_keys) for writer in node.writers]
        changes: dict[str, Any] = {"writers": writers}
        # LangGraph's start node has edges, but no code of the user's.
        if name == START:
            return node.copy(changes)
        if isinstance(node.bound, Pregel):
            subgraph = self.rewrite(node.bound, f"{full_name}.", message_state_keys)
            changes["bound"] = _Async(partial(_run_subgraph, subgraph), subgraph)
            changes["subgraphs"] = [subgraph]
        elif _is_entrypoint(graph):
            self.has_entrypoint = True
            changes["bound"] = _Async(partial(self._run_entrypoint, node.bound, prefix))
        else:
            self.step_names.add(full_name)
            # The durable delay (`retries.py`) is waited out inside the next try, so it would count toward the node's
            # timeout. A node with a timeout therefore keeps LangGraph's own delays.
            policies = () if node.timeout else (node.retry_policy or graph.retry_policy)
            if policies:
                # LangGraph still decides about retries, but retries at once; `NodeStep` waits out the delay.
                changes["retry_policy"] = without_delays(policies)
            definition = NodeStepSpec(full_name, policies, message_state_keys)
            changes["bound"] = _Async(self._node_invoker(graph, name, prefix, definition))
        return node.copy(changes)

    def _node_invoker(self, graph: Graph, name: str, prefix: str, definition: NodeStepSpec) -> Invoke:
        """Return the function that LangGraph is to call in place of the ordinary node `name`.

        If the graph is a LangChain agent with the middleware `Durable` (`agents/langchain.py`), that middleware's step
        options apply to its model and tool nodes.
        """
        node = graph.nodes[name].bound
        agent = agent_of(graph)
        if isinstance(node, ToolNode):
            definition = replace(definition, tools=node)
            if agent is not None:
                # `AgentTools` (`handover.py`) runs each call as a step, or outside one if it needs an approval.
                return AgentTools(
                    run=self._run,
                    name=definition.name,
                    agent=agent,
                    node=node,
                    as_step=partial(self._run_tool_step, definition),
                    with_subagents=partial(self._with_subagents, prefix),
                ).invoke
        elif agent is not None and name == "model":
            definition = replace(definition, settings=agent.model)
        invoke = _with_records(node).ainvoke
        return partial(self._run_step, replace(definition, function=function_of(node)), invoke)

    def _with_subagents(self, prefix: str, tool: str) -> AbstractContextManager[None]:
        """Return a context in which the graphs that a handed-over tool calls run as durable copies.

        Such a tool runs outside its node's step; see `handover.py`. The steps of the graphs are named after the tool,
        and they send nothing to the stream. If the agent's ``tools`` node is at most once, so is that of the subagent.
        """
        loop = asyncio.get_running_loop()
        inner_prefix = f"{prefix}{tool}."
        at_most_once = frozenset([f"{inner_prefix}tools"] if f"{prefix}tools" in self._run.at_most_once else [])
        silent_rewriter = GraphRewriter(replace(self._run, at_most_once=at_most_once, transcript=GraphTranscript()))

        def call(method_name: str, method: Callable[..., Any], graph: Graph, /, *args: Any, **options: Any) -> Any:
            makes_own_steps = agent_of(graph) is not None and "tools" in graph.nodes and tool_node_of(graph) is None
            # A subagent with its own conversation thread has come through `_langchain/graphs.py`, which has wrapped its
            # nodes, so that `tool_node_of` finds none. It makes steps like any agent in `ctx.host`.
            if makes_own_steps:
                return method(graph, *args, **options)
            return silent_rewriter._call_graph(loop, inner_prefix, method_name, method, graph, *args, **options)

        return intercepting_graphs(call)

    def _rewrite_edge(
        self, writer: Any, source: str, edge_numbers: Iterator[int], message_state_keys: frozenset[str]
    ) -> Any:
        """Return a copy of a conditional edge's writer whose routing function is a step; other writers are unchanged.

        The steps are named ``<source>.route``, ``<source>.route2`` and so on. `edge_numbers` counts the conditional
        edges of the source node.
        """
        # The `afunc` of an ordinary writer is its own method. That of a conditional edge is a method of LangGraph's
        # branch, a named tuple whose `path` is the user's routing function.
        route: Any = getattr(writer, "afunc", None)
        branch: Any = getattr(route, "__self__", None)
        if route is not None and branch is writer:
            return writer
        path: Any = getattr(branch, "path", None)
        require_internal(isinstance(branch, tuple) and isinstance(path, Runnable), "langgraph", "the path of an edge")
        number = next(edge_numbers)  # Edges are numbered, because a deploy may rename the routing function.
        # An edge from the graph's start has no source in its name, as in ``route`` or ``research.route``.
        name = f"{source}.route{number if number > 1 else ''}".replace(f"{START}.", "")
        self.step_names.add(name)
        definition = NodeStepSpec(name, policies=None, message_keys=message_state_keys, function=function_of(path))
        in_step = _Async(partial(self._run_step, definition, path.ainvoke))
        writer_copy = copy.copy(writer)
        # Take the same method from a copy of the branch whose routing function is the step.
        writer_copy.afunc = getattr(branch._replace(path=in_step), route.__name__)
        return writer_copy

    async def _run_step(self, definition: NodeStepSpec, invoke: Invoke, state: Any, config: RunnableConfig) -> Any:
        """Execute or replay ``invoke(state, config)`` as a step, and return its result."""
        step = NodeStep(self._run, definition, invoke, state, config)
        return await step.result(UserCall(definition.name, definition.function, (state,)))

    async def _run_tool_step(
        self,
        definition: NodeStepSpec,
        invoke: Invoke,
        state: Any,
        config: RunnableConfig,
        settings: StepSettings | None = None,
    ) -> Any:
        """Run a step for `AgentTools`, which chooses the options for each call, because they depend on the tool."""
        return await self._run_step(replace(definition, settings=settings or {}), invoke, state, config)

    async def _run_entrypoint(
        self, bound: Runnable[Any, Any], prefix: str, entrypoint_input: Any, config: RunnableConfig
    ) -> Any:
        """Run the function of an entrypoint as hosted code, and make a step of each ``@task`` that it calls.

        The function itself is not a step. A replay executes it again, just as LangGraph does after an interrupt.
        """
        schedule = checked_configurable(config)[CALL]

        # LangGraph calls this in place of `schedule` whenever the entrypoint calls a task.
        def call(function: Any, arguments: Any, *, retry_policy: Any = None, **options: Any) -> Any:
            name = prefix + getattr(function, "__name__", type(function).__name__)
            policies = () if options.get("timeout") else (retry_policy or ())  # As for a node; see `_rewrite_node`.

            @wraps(function)
            async def task(*args: Any, **kwargs: Any) -> Any:
                argument_by_name = {**{str(index): argument for index, argument in enumerate(args)}, **kwargs}
                invoke: Invoke = lambda *_: as_async(function)(*args, **kwargs)  # noqa: E731
                definition = NodeStepSpec(name, policies, function=function)
                # The arguments take the place of a node's state.
                step = NodeStep(self._run, definition, invoke, argument_by_name, get_config())
                return await step.result(UserCall(name, function, args, kwargs))

            # Without policies to take over, LangGraph gets the task's own, and waits out their delays itself.
            return schedule(task, arguments, retry_policy=without_delays(policies) or retry_policy, **options)

        with (
            # The tasks are located below this node, and are scheduled through `call`.
            setting(parent_location, location_of(config)),
            overriding_config(config, {CALL: call}) as config_with_steps,
            # Each ``interrupt()`` gets only the answer to its own question.
            Answers(config_with_steps).matching() as task_config,
            intercepting_graphs(partial(self._call_graph, asyncio.get_running_loop(), prefix)),
        ):
            return await bound.ainvoke(entrypoint_input, task_config)

    def _call_graph(
        self,
        loop: Any,
        prefix: str,
        method_name: str,
        method: Callable[..., Any],
        graph: Graph,
        /,
        *args: Any,
        **options: Any,
    ) -> Any:
        """Run the durable copy of a graph that an entrypoint or a subagent's tool calls.

        `intercepting_graphs` (`config.py`) calls this in place of the graph's `method`. A graph runs unchanged inside a
        step, or if it already is a copy. A synchronous call can be durable only if it is an ``invoke`` in a worker
        thread, which may block while the copy runs on the event loop.
        """
        if is_hosted() and not _is_rewritten(graph):
            if method_name == "astream":  # LangGraph's `ainvoke` calls this method too.
                return method(self.rewrite(graph, prefix), *args, **options)
            if method_name == "invoke" and not is_on_loop(loop):
                coroutine = self.rewrite(graph, prefix).ainvoke(*args, **options)
                return asyncio.run_coroutine_threadsafe(coroutine, loop).result()
            warn("an entrypoint calls a graph in a way that is not durable; use ainvoke or astream, or a task")
        return method(graph, *args, **options)


def _is_rewritten(graph: Graph) -> bool:
    return any(isinstance(node.bound, _Async) for node in graph.nodes.values())


async def _run_subgraph(graph: Graph, state: Any, config: RunnableConfig) -> Any:
    """Run the copy of a subgraph as a node, so that its steps are located below that node."""
    location = location_of(config)
    with setting(parent_location, location):
        return await graph.ainvoke(with_input_ids(state, message_keys(graph), location), config)


class _StepCache(BaseCache[Any]):
    """Wraps a graph's node cache so that each read in hosted code is a step.

    LangGraph skips a node whose result is cached. A replay must see the same hits and misses as the first pass, or it
    would ask for different steps.
    """

    def __init__(self, cache: BaseCache[Any]) -> None:
        super().__init__(serde=cache.serde)
        self._cache = cache

    async def aget(self, keys: Sequence[Any]) -> dict[Any, Any]:
        async def read() -> list[Any]:
            cached_by_key = await self._cache.aget(keys)
            return [list(cached_by_key[key]) if key in cached_by_key else None for key in keys]

        if not is_hosted():
            return await self._cache.aget(keys)
        # A key is a pair of a namespace and a digest, and the namespace ends in the name of the node.
        call = [parent_location.get(), [namespace[-1] for namespace, _ in keys]]
        values = await as_step("cache.read", call, read, codec=GraphCodec(), raises=(Exception,), content=keys)
        return {key: value for key, value in zip(keys, values, strict=True) if value is not None}

    async def aset(self, pairs: Mapping[Any, Any]) -> None:
        if not is_replaying():  # The first pass has made this write already.
            await asyncio.shield(self._cache.aset(pairs))

    async def aclear(self, namespaces: Sequence[Any] | None = None) -> None:
        await self._cache.aclear(namespaces)

    def get(self, keys: Sequence[Any]) -> dict[Any, Any]:
        return self._cache.get(keys)

    def set(self, pairs: Mapping[Any, Any]) -> None:
        self._cache.set(pairs)

    def clear(self, namespaces: Sequence[Any] | None = None) -> None:
        self._cache.clear(namespaces)
