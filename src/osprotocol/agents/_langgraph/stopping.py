"""Keeps the turn of a graph that was cancelled, in a form from which the next turn can start."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any
from uuid import UUID

from langchain_core.messages import AIMessage, ToolMessage
from langgraph.constants import CONFIG_KEY_CHECKPOINTER, END
from langgraph.pregel import Pregel
from langgraph.types import StateSnapshot

from osprotocol._runtime.adapters import stopped_turn_name
from osprotocol.agents._hosted import INTERRUPTED, keeps_stopped_turn
from osprotocol.agents._langgraph.sending import messages_in
from osprotocol.agents._langgraph.state import message_keys
from osprotocol.agents._langgraph.threads import Thread

_NO_TASK = str(UUID(int=0))
"""The task under which LangGraph stores an update from outside. Unlike one `as_node`, it runs no edge."""


def note_result(config: Any, result: Any) -> Any:
    """Note what a model, a tool or a node has returned, and return it."""
    place = config["configurable"]
    if isinstance(thread := place.get(CONFIG_KEY_CHECKPOINTER), Thread):
        thread.results.setdefault(place["checkpoint_ns"].rpartition(":")[2], []).append(result)
    return result


async def save_stopped(graph: Pregel[Any, Any, Any, Any]) -> None:
    """Write the thread of a graph, if its checkpointer is a `Thread`."""
    thread, keys = graph.checkpointer, message_keys(graph)
    if not (isinstance(thread, Thread) and thread.latest):
        return
    if not keeps_stopped_turn(stopped_turn_name("thread.checkpoints"), thread.id):
        return
    state = await graph.aget_state(thread.latest)
    nested = await graph.copy({"checkpointer": thread.in_memory}).aget_state(thread.latest, subgraphs=True)
    results = {key: found for key in keys if (found := _unwritten(graph, nested, key, thread))}
    if results or any(isinstance(task.result, dict) and keys & task.result.keys() for task in state.tasks):
        # New input would discard what the finished tasks have written, unless it is part of a checkpoint.
        config = await graph.aupdate_state(thread.latest, None, as_node=END)
        if results:
            await thread.aput_writes(config, list(results.items()), _NO_TASK)
            await graph.aupdate_state(thread.latest, None, as_node=END)
    await thread.save(is_stopped=True)


def _unwritten(graph: Pregel[Any, Any, Any, Any], state: StateSnapshot, key: str, thread: Thread) -> list[Any]:
    """Return the messages that close the conversation under a key: those of unfinished subgraphs, or tool results."""
    if of_subgraphs := list(_of_subgraphs(graph, state, key, thread)):
        return of_subgraphs
    messages = state.values.get(key, ())
    returned = (message for task in state.tasks for message in messages_in(thread.results.get(task.id)))
    noted = [message for message in returned if isinstance(message, AIMessage | ToolMessage)]
    known = {message.tool_call_id: message for message in noted if isinstance(message, ToolMessage)}
    if results := _missing_results(messages, known):
        return results
    # In a replay, the cancel can overtake a response whose tools had begun before the crash.
    unknown = _missing_results(noted[-1:], {})
    is_overtaken = unknown and message_keys(graph) == {"messages"} and noted[-1].id not in _ids_in(messages)
    return [noted[-1], *unknown] if is_overtaken else []


def _of_subgraphs(graph: Pregel[Any, Any, Any, Any], state: StateSnapshot, key: str, thread: Thread) -> Iterator[Any]:
    """Yield what unfinished subgraphs, such as agents, would have added to the conversation so far."""
    written = _ids_in(state.values.get(key, ()))
    for task in state.tasks:
        if task.result or not isinstance(task.state, StateSnapshot):
            continue
        subgraph = graph.nodes[task.name].subgraphs[0]
        if isinstance(subgraph, Pregel) and key in message_keys(subgraph) and key in subgraph.output_channels:
            messages = task.state.values.get(key, ())
            yield from (message for message in messages if getattr(message, "id", None) not in written)
            yield from _unwritten(subgraph, task.state, key, thread)


def _ids_in(messages: Any) -> set[str | None]:
    return {getattr(message, "id", None) for message in messages}


def _missing_results(messages: Any, known: dict[str, ToolMessage]) -> list[AIMessage | ToolMessage]:
    """Return a result for each call that has none, if the messages end in a round of tool calls."""
    answered = set()
    for message in reversed(messages):
        if not isinstance(message, ToolMessage):
            calls = message.tool_calls if isinstance(message, AIMessage) else ()
            return [
                known.get(call["id"])
                or ToolMessage(INTERRUPTED, tool_call_id=call["id"], name=call["name"], status="error")
                for call in calls
                if call["id"] not in answered
            ]
        answered.add(message.tool_call_id)
    return []
