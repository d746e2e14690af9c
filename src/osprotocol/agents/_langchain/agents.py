"""`Turn`: one call of an agent, as it looks from outside all of its middleware.

`Durable` is the innermost middleware, so it sees neither what a guard blocks nor what a filter changes. The call
therefore runs on a copy of the graph whose nodes and tool calls are wrapped.
"""

from __future__ import annotations

import asyncio
import copy
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from functools import partial
from types import MethodType
from typing import Any

from langchain_core.messages import AIMessage, ToolMessage
from langchain_core.runnables import Runnable
from langgraph.constants import START
from langgraph.errors import GraphBubbleUp
from langgraph.prebuilt import ToolNode
from langgraph.pregel import Pregel

from osprotocol.agents._calls import CallRecord, Response
from osprotocol.agents._hosted import is_hosted, setting, step_name, warn
from osprotocol.agents._internals import require_internal
from osprotocol.agents._langchain.guards import ToolGuards, refusal, tool_guards
from osprotocol.agents._langchain.warnings import watch_embeddings
from osprotocol.agents._langgraph.answers import matching_nodes, unmatched
from osprotocol.agents._langgraph.keys import model_call
from osprotocol.agents._langgraph.scratch import Scratch
from osprotocol.agents._langgraph.sending import GraphTranscript, Sender, call_of, messages_in, node_sender, sender
from osprotocol.agents._langgraph.state import digest_of
from osprotocol.agents._langgraph.stopping import note_result
from osprotocol.agents._langgraph.values import GraphValues
from osprotocol.agents._streaming import Stream
from osprotocol.errors import InvalidValueError

_TURN = "_osprotocol_turn"


class Turn:
    """What the nodes of one call share.

    Attributes:
        durable: the agent's `Durable`, once that has been called.
        is_resumed: whether it goes on after an interrupt. Otherwise another call does.
    """

    def __init__(self, content: Any, *, is_resumed: bool) -> None:
        outer = sender.get()
        self._is_in_node = outer is not None and outer.is_step and model_call.get() is None
        self.transcript = outer.transcript if outer is not None and self._is_in_node else GraphTranscript()
        self._unsettled: list[Callable[[], None]] = []
        self.durable: Any = None
        self.is_resumed, self._is_interrupted = is_resumed, False
        self._content, self._calls, self._has_asked = content, Response(), False

    def join(self, durable: Any, stream: Stream) -> None:
        """Note the agent's `Durable`, and what it streams. In a resumed call, nodes run before that is known."""
        self.durable, self.transcript.stream = durable, self.transcript.stream or stream
        while stream and self._unsettled:
            self._unsettled.pop(0)()

    @contextmanager
    def ending(self) -> Iterator[None]:
        """Around the graph: send the results with which it ends."""
        self._is_interrupted = False
        try:
            yield
        except BaseException:
            self.transcript.stop()
            raise
        if not (self._is_interrupted and self.is_resumed):
            self.transcript.flush()

    async def run_node(self, name: str, invoke: Callable[[], Awaitable[Any]], state: Any, config: Any) -> Any:
        """Run a node, and take in what it returns."""
        transcript, metadata = self.transcript, config["metadata"]
        own = Sender(
            transcript,
            state if transcript.stream or self.durable is None or name == "model" else None,
            is_step=self._is_in_node,
        )
        transcript.agent = metadata.get("lc_agent_name") or ""
        try:
            with (
                setting(current_turn, self),
                setting(tool_guards, None),
                setting(node_sender, own),
                setting(sender, own if own.is_step else None),
            ):
                update = await invoke()
        except GraphBubbleUp:
            self._has_asked = self._is_interrupted = True
            raise
        except Exception:
            own.withdraw(with_last=name.endswith((".after_model", ".after_agent")))
            if name != "tools":  # a filter may have rejected them
                transcript.skip_results()
            raise
        if transcript.stream or (self.durable is None and name.endswith(".after_model")):
            key = digest_of([self._content, metadata["langgraph_step"], [*messages_in(update)][-1:]])
            self._unsettled.append(partial(own.settle, update, (step_name(name), key)))
            self.join(self.durable, transcript.stream)
        if name == "model" and self.durable is not None:
            for answer in [one for one in messages_in(update) if isinstance(one, AIMessage)][-1:]:
                self._calls, self._has_asked = Response(answer.id, map(call_of, answer.tool_calls)), False
        elif name.endswith(".before_agent") and isinstance(update, dict) and is_hosted():
            self._check_unchanged(name, {key: one for key, one in update.items() if key != "messages"}, config)
        return update

    def _check_unchanged(self, name: str, loaded: dict[str, Any], config: Any) -> None:
        """Warn if middleware loads other data than in the first pass. It may be secret, so only a digest is stored."""
        with suppress(InvalidValueError):
            digest = digest_of(GraphValues().dump(loaded))
            record = CallRecord.in_code(self._content, config["configurable"].get("thread_id"), name, None)
            if loaded and not record.fields:
                record.update_after_replay(digest=digest)
            elif record.fields.get("digest", digest) != digest:
                advice = "keep that data in the agent's state or store, or read it in a step"
                warn(f"{name} has read other data on replay, so the agent goes on with that; {advice}")

    async def call_tool(self, middleware: Any, request: Any, execute: Any) -> Any:
        """Pass a call through the middleware."""
        if not is_hosted():
            return await middleware(request, execute)
        call = call_of(request.tool_call)
        record = self._calls.take(call)
        if not self._has_asked:  # the journal has what people have decided
            self._calls.block_all_but(map(call_of, _pending(request.state["messages"])))
        if record.fields.keys() == {"blocked"}:
            return refusal(request, record.fields["blocked"])
        guards = ToolGuards(record, request, execute, self.durable)
        try:
            result = await self._calls.parallel.run(partial(guards.pass_through, middleware), record, guards.jumps)
        except asyncio.CancelledError:
            result = note_result(request.runtime.config, guards.latest)
            self.transcript.note_finished(result if guards.has_ended else None)
            raise
        except GraphBubbleUp:
            self._calls.put_back(call, record)
            raise
        self.transcript.note_finished(result)
        return note_result(request.runtime.config, result)


def _pending(messages: list[Any]) -> list[Any]:
    """The calls of the last response that have no result."""
    answered = set()
    for one in reversed(messages):
        if isinstance(one, AIMessage):
            return [call for call in one.tool_calls if call["id"] not in answered]
        if isinstance(one, ToolMessage):
            answered.add(one.tool_call_id)
    return []


current_turn: ContextVar[Turn | None] = ContextVar("osprotocol_langchain_turn", default=None)


class _Node(Runnable[Any, Any]):
    """Callbacks and traces do not see this wrapper."""

    def __init__(self, turn: Turn, name: str, node: Runnable[Any, Any]) -> None:
        self._turn, self._name, self._node = turn, name, node

    def invoke(self, input: Any, config: Any = None, **kwargs: Any) -> Any:
        return self._node.invoke(input, config, **kwargs)

    async def ainvoke(self, input: Any, config: Any = None, **kwargs: Any) -> Any:
        invoke = partial(self._node.ainvoke, input, config, **kwargs)
        return await self._turn.run_node(self._name, invoke, input, config)


def turn_of(graph: Pregel) -> Turn | None:
    """The turn for which `with_turn` has made a graph."""
    return vars(graph).get(_TURN)


def with_turn(graph: Pregel, content: Any) -> Pregel:
    """Return a copy of an agent for one call in a run; any other graph as it is. `content` is of its input."""
    tools = unmatched(graph.nodes["tools"].bound) if graph.nodes.keys() >= {"model", "tools"} else None
    if not isinstance(tools, ToolNode):
        return graph
    if _middleware_of(tools) is None:
        return graph
    made, turn = copy.copy(graph), Turn(content, is_resumed=isinstance(graph.checkpointer, Scratch))
    own = _through(turn, tools)
    made.nodes = {
        name: node.copy({"bound": _Node(turn, name, own if name == "tools" else unmatched(node.bound))})
        if name != START
        else node
        for name, node in graph.nodes.items()
    }
    if graph.nodes["tools"].bound is not tools:
        made.nodes = matching_nodes(made)
    vars(made)[_TURN] = turn
    watch_embeddings()
    return made


def with_guards(durable: Any, tools: ToolNode) -> ToolNode:
    """Return a copy of an agent's tools for one call that `run_graph` hands over. Its other nodes are steps."""
    turn = Turn(None, is_resumed=True)
    turn.join(durable, stream=False)
    return _through(turn, tools)


def _through(turn: Turn, tools: ToolNode) -> ToolNode:
    own = copy.copy(tools)
    own._awrap_tool_call = partial(turn.call_tool, _middleware_of(tools))
    own.afunc = MethodType(tools.afunc.__func__, own)
    return own


def _middleware_of(tools: ToolNode) -> Any:
    require_internal(hasattr(tools, "_awrap_tool_call"), "langgraph-prebuilt", "ToolNode._awrap_tool_call")
    return tools._awrap_tool_call
