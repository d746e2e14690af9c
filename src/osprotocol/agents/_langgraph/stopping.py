"""Keeps the turn of a graph that was cancelled, in a form from which the next turn can start."""

from __future__ import annotations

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
    results = {key: found for key in keys if (found := await _unwritten(graph, state, key, thread))}
    if results or any(isinstance(task.result, dict) and keys & task.result.keys() for task in state.tasks):
        # New input would discard what the finished tasks have written, unless it is part of a checkpoint.
        config = await graph.aupdate_state(thread.latest, None, as_node=END)
        if results:
            await thread.aput_writes(config, list(results.items()), _NO_TASK)
            await graph.aupdate_state(thread.latest, None, as_node=END)
    await thread.save(is_stopped=True)


async def _unwritten(graph: Pregel[Any, Any, Any, Any], state: StateSnapshot, key: str, thread: Thread) -> list[Any]:
    """Return the messages that close the conversation under a key: those of unfinished subgraphs, or tool results."""
    if of_subgraphs := await _of_subgraphs(graph, state, key, thread):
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


async def _of_subgraphs(graph: Pregel[Any, Any, Any, Any], state: StateSnapshot, key: str, thread: Thread) -> list[Any]:
    """Return what unfinished subgraphs of `run_graph`, such as agents, would have added to the conversation so far."""
    written, added = _ids_in(state.values.get(key, ())), []
    for task in state.tasks:
        subgraph = getattr(graph.nodes[task.name].bound, "subgraph", None) if task.state else None
        if task.result or subgraph is None or subgraph.checkpointer is False:
            continue
        if key in message_keys(subgraph) and key in subgraph.output_channels:
            place = {**task.state["configurable"], CONFIG_KEY_CHECKPOINTER: thread.in_memory}
            inner = await subgraph.aget_state({"configurable": place})
            added += [message for message in inner.values.get(key, ()) if getattr(message, "id", None) not in written]
            added += await _unwritten(subgraph, inner, key, thread)
    return added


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
