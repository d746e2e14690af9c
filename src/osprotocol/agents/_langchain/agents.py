"""Observes one call of a LangChain agent, its *turn*, from outside all of its middleware.

`Durable` is the innermost middleware, so it sees neither the tool calls that other middleware blocks nor the messages
that it changes. Both matter: a replay must block the same calls, and the run's stream must show the conversation as
middleware has left it. So `graphs.py` gets a copy of the agent from `with_turn`, and runs it inside `AgentTurn.ending`.
Each node of the copy goes through `AgentTurn.run_node`, and each tool call through `AgentTurn.call_tool`.

An agent from ``create_agent`` is a graph with the nodes ``model`` and ``tools``, and a node for each hook of a
middleware, such as ``NAME.after_model``. The *transcript* (`_langgraph/sending.py`) is what the run's stream shows of
the conversation. It holds tool results back until middleware can no longer change them. A *sender* updates the
transcript for one execution of a node.
"""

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

from osprotocol.agents._calls import CallRecord, ResponseCalls
from osprotocol.agents._hosted import is_hosted, setting, step_name, warn
from osprotocol.agents._internals import require_internal
from osprotocol.agents._langchain.guards import ToolGuards, rejection_message, tool_guards
from osprotocol.agents._langchain.warnings import watch_embeddings
from osprotocol.agents._langgraph.answers import matching_nodes, without_matching
from osprotocol.agents._langgraph.keys import current_requested_call
from osprotocol.agents._langgraph.scratch import ScratchSaver
from osprotocol.agents._langgraph.sending import GraphTranscript, NodeSender, call_of, messages_in, node_sender, sender
from osprotocol.agents._langgraph.state import digest_of
from osprotocol.agents._langgraph.stopping import note_result
from osprotocol.agents._langgraph.values import GraphCodec
from osprotocol.agents._streaming import Stream
from osprotocol.errors import InvalidValueError

_TURN_ATTRIBUTE = "_osprotocol_turn"
"""The attribute in which the copy of an agent keeps its `AgentTurn`."""


class AgentTurn:
    """The state that the nodes of one call of an agent share.

    Args:
        content: a summary of the call's input, which distinguishes it from other calls.
        is_resumed: whether an interrupt will be followed by more of this same turn. Otherwise, an interrupt ends the
            turn, and the user's code makes a new call.

    Attributes:
        durable: the agent's `Durable`; None until that has been called, or if the agent has none.
        transcript: what the stream shows of this call.
        _is_in_node: whether the agent runs inside the step of a node of `run_graph`, and shares that node's transcript.
        _postponed_updates: the updates of the transcript that are postponed until it is known whether the agent
            streams.
        _calls: the records of the tool calls in the model's latest response.
        _is_interrupted: whether a node was interrupted in the current execution of the graph.
        _has_asked: whether a node was interrupted since that response, to ask people.
    """

    def __init__(self, content: Any, *, is_resumed: bool) -> None:
        outer_sender = sender.get()
        # An agent that runs inside a tool call of the node gets a transcript of its own.
        self._is_in_node = outer_sender is not None and outer_sender.is_step and current_requested_call.get() is None
        self.transcript = (
            outer_sender.transcript if outer_sender is not None and self._is_in_node else GraphTranscript()
        )
        self._postponed_updates: list[Callable[[], None]] = []
        self.durable: Any = None
        self.is_resumed = is_resumed
        self._is_interrupted = False
        self._content = content
        self._calls = ResponseCalls()
        self._has_asked = False

    def register_durable(self, durable: Any, stream: Stream) -> None:
        """Register the agent's `Durable` and its option `stream`, and apply the postponed updates if it streams.

        `Durable` calls this whenever it runs. In a resumed call, other nodes may run before that.
        """
        self.durable = durable
        self.transcript.stream = self.transcript.stream or stream
        if stream:
            self._apply_postponed_updates()

    def _apply_postponed_updates(self) -> None:
        while self._postponed_updates:
            update_transcript = self._postponed_updates.pop(0)
            update_transcript()

    @contextmanager
    def ending(self) -> Iterator[None]:
        """Wrap an execution of the graph, and send the held-back tool results at its end.

        They stay held back if the graph was interrupted and this turn will continue.
        """
        self._is_interrupted = False
        try:
            yield
        except BaseException:
            # This also sends the results of finished calls whose node has not returned.
            self.transcript.stop()
            raise
        if not (self._is_interrupted and self.is_resumed):
            self.transcript.flush()

    async def run_node(self, name: str, invoke: Callable[[], Awaitable[Any]], state: Any, config: Any) -> Any:
        """Run a node by awaiting `invoke`, update the transcript and the call records, and return the node's update."""
        transcript = self.transcript
        metadata = config["metadata"]
        # A sender scans the state for its messages, so pass the state only if the agent may stream.
        may_stream = transcript.stream or self.durable is None or name == "model"
        this_sender = NodeSender(transcript, state if may_stream else None, is_step=self._is_in_node)
        transcript.agent = metadata.get("lc_agent_name") or ""
        try:
            with (
                setting(current_turn, self),
                # An agent that runs inside a tool must not inherit the guards of that tool call.
                setting(tool_guards, None),
                # `node_sender` hears only models that are set to stream, and `sender` hears all models.
                setting(node_sender, this_sender),
                setting(sender, this_sender if this_sender.is_step else None),
            ):
                update = await invoke()
        # LangGraph raises this for control flow, such as an interrupt.
        except GraphBubbleUp:
            self._has_asked = self._is_interrupted = True
            raise
        except Exception:
            # A hook that fails after the model has rejected the last message, so withdraw that too.
            this_sender.withdraw(with_last=name.endswith((".after_model", ".after_agent")))
            if name != "tools":  # Middleware may have failed in order to reject the held-back results.
                transcript.skip_results()
            raise
        self._stream_update(name, update, this_sender, metadata)
        if name == "model" and self.durable is not None:
            self._note_response(update)
        elif name.endswith(".before_agent") and isinstance(update, dict) and is_hosted():
            self._check_unchanged(name, _without_messages(update), config)
        return update

    def _stream_update(self, name: str, update: Any, this_sender: NodeSender, metadata: dict[str, Any]) -> None:
        """Stream the update of the node `name`, or postpone that while it is unknown whether the agent streams."""
        # In a resumed call, such a hook may run before `Durable` has said whether the agent streams.
        is_early_hook = self.durable is None and name.endswith(".after_model")
        if self.transcript.stream or is_early_hook:
            # The key names the parts of a message that no step has streamed, such as one that middleware has written.
            key = digest_of([self._content, metadata["langgraph_step"], [*messages_in(update)][-1:]])
            # `settle` makes the stream match the messages in the node's update.
            self._postponed_updates.append(partial(this_sender.settle, update, (step_name(name), key)))
            if self.transcript.stream:
                self._apply_postponed_updates()

    def _note_response(self, update: Any) -> None:
        """Begin the records for the tool calls of the last response in an update of the node ``model``."""
        responses = [message for message in messages_in(update) if isinstance(message, AIMessage)]
        if responses:
            response = responses[-1]
            self._calls = ResponseCalls(response.id, map(call_of, response.tool_calls))
            self._has_asked = False

    def _check_unchanged(self, name: str, loaded: dict[str, Any], config: Any) -> None:
        """Warn if a ``before_agent`` hook has loaded other data into the state than in the first pass.

        The data may be secret, so only its digest is stored. Data that cannot be serialized is not checked.
        """
        with suppress(InvalidValueError):
            digest = digest_of(GraphCodec().dump(loaded))
            # This is not a tool call. The record only keeps the digest in the journal; None is its arguments.
            record = CallRecord.in_code(self._content, config["configurable"].get("thread_id"), name, None)
            if loaded and not record.fields:
                record.update_after_replay(digest=digest)
            elif record.fields.get("digest", digest) != digest:
                advice = "keep that data in the agent's state or store, or read it in a step"
                warn(f"{name} has read other data on replay, so the agent goes on with that; {advice}")

    async def call_tool(self, middleware: Any, request: Any, execute: Any) -> Any:
        """Pass a tool call through the agent's middleware, and return its result.

        This replaces the wrapper that ``ToolNode`` calls for each tool call. `middleware` is the original wrapper,
        which chains all middleware, and `execute` runs the tool itself.
        """
        if not is_hosted():
            return await middleware(request, execute)
        call = call_of(request.tool_call)
        record = self._calls.take(call)
        # Record which calls middleware has removed from the response. After an interrupt, people have decided that, and
        # the journal already has their answer.
        if not self._has_asked:
            self._calls.block_all_but(map(call_of, _pending_calls(request.state["messages"])))
        # Middleware removed this call in an earlier pass, so it must not run in this one either.
        if record.fields.keys() == {"blocked"}:
            return rejection_message(request, record.fields["blocked"])
        guards = ToolGuards(record, request, execute, self.durable)
        try:
            # If this call fails, `parallel` holds the error back until the running steps of the other calls have ended.
            result = await self._calls.parallel.run(
                partial(guards.pass_through, middleware), record, guards.control_flow_errors
            )
        except asyncio.CancelledError:
            # Keep any result so far for the saved conversation, but stream it only if middleware has accepted it.
            result = note_result(request.runtime.config, guards.latest_result)
            self.transcript.note_finished(result if guards.has_recorded_answer else None)
            raise
        except GraphBubbleUp:
            # After the interrupt, the call begins again and must find the same record.
            self._calls.put_back(call, record)
            raise
        self.transcript.note_finished(result)
        # The transcript, above, and the checkpointer keep the result in case the graph stops before the node returns.
        return note_result(request.runtime.config, result)


def _without_messages(update: dict[str, Any]) -> dict[str, Any]:
    """Return a copy of a node's update without its messages."""
    return {key: value for key, value in update.items() if key != "messages"}


def _pending_calls(messages: list[Any]) -> list[Any]:
    """Return the tool calls of the model's last response that have no result yet."""
    answered_ids = set()
    for message in reversed(messages):
        if isinstance(message, AIMessage):
            return [call for call in message.tool_calls if call["id"] not in answered_ids]
        if isinstance(message, ToolMessage):
            answered_ids.add(message.tool_call_id)
    return []


current_turn: ContextVar[AgentTurn | None] = ContextVar("osprotocol_langchain_turn", default=None)
"""The turn whose node is executing, or None."""


class _Node(Runnable[Any, Any]):
    """Runs a node through `AgentTurn.run_node` when it is awaited. Callbacks and traces do not see this wrapper."""

    def __init__(self, turn: AgentTurn, name: str, node: Runnable[Any, Any]) -> None:
        self._turn, self._name, self._node = turn, name, node

    def invoke(self, input: Any, config: Any = None, **kwargs: Any) -> Any:
        return self._node.invoke(input, config, **kwargs)

    async def ainvoke(self, input: Any, config: Any = None, **kwargs: Any) -> Any:
        invoke = partial(self._node.ainvoke, input, config, **kwargs)
        return await self._turn.run_node(self._name, invoke, input, config)


def turn_of(graph: Pregel) -> AgentTurn | None:
    """Return the turn of a graph that `with_turn` has made, or None for any other graph."""
    return vars(graph).get(_TURN_ATTRIBUTE)


def with_turn(graph: Pregel, content: Any) -> Pregel:
    """Return a copy of an agent whose nodes and tool calls go through a new `AgentTurn`.

    A graph is returned unchanged unless it looks like an agent with middleware around its tool calls. `content` is a
    summary of the call's input.
    """
    tools = without_matching(graph.nodes["tools"].bound) if graph.nodes.keys() >= {"model", "tools"} else None
    if not isinstance(tools, ToolNode):
        return graph
    if _middleware_of(tools) is None:
        return graph
    # A graph has a `ScratchSaver` if the user gave it no checkpointer. `graphs.py` then resumes it after an interrupt.
    turn = AgentTurn(content, is_resumed=isinstance(graph.checkpointer, ScratchSaver))
    wrapped_tools = _wrap_tool_node(turn, tools)
    copied = copy.copy(graph)
    copied.nodes = dict(graph.nodes)
    for name, node in graph.nodes.items():
        if name != START:
            runnable = wrapped_tools if name == "tools" else without_matching(node.bound)
            copied.nodes[name] = node.copy({"bound": _Node(turn, name, runnable)})
    # `without_matching` has removed the wrappers that match answers to interrupts, so put them back on the outside.
    if graph.nodes["tools"].bound is not tools:
        copied.nodes = matching_nodes(copied)
    vars(copied)[_TURN_ATTRIBUTE] = turn
    # Warn of searches in vector stores that are made outside a step.
    watch_embeddings()
    return copied


def with_guards(durable: Any, tools: ToolNode) -> ToolNode:
    """Return a copy of an agent's tool node for one call that `run_graph` hands over to `Durable`.

    The agent's other nodes are steps there, and need no wrapper. See `_langgraph/handover.py`.
    """
    # None: the input summary only serves `run_node`, which is not used here.
    turn = AgentTurn(None, is_resumed=True)
    turn.register_durable(durable, stream=False)
    return _wrap_tool_node(turn, tools)


def _wrap_tool_node(turn: AgentTurn, tools: ToolNode) -> ToolNode:
    """Return a copy of a tool node whose calls go through `AgentTurn.call_tool`."""
    copied = copy.copy(tools)
    copied._awrap_tool_call = partial(turn.call_tool, _middleware_of(tools))
    # `afunc` is a method that is still bound to the original node, so bind it to the copy.
    copied.afunc = MethodType(tools.afunc.__func__, copied)
    return copied


def _middleware_of(tools: ToolNode) -> Any:
    """Return the chain of middleware around a node's tool calls, or None if there is none."""
    require_internal(hasattr(tools, "_awrap_tool_call"), "langgraph-prebuilt", "ToolNode._awrap_tool_call")
    return tools._awrap_tool_call
