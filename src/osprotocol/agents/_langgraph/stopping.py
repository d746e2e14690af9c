"""Keeps the turn of a graph that was cancelled, in a form from which the next turn can start."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any
from uuid import UUID

from langchain_core.messages import AIMessage, ToolMessage
from langgraph.constants import CONFIG_KEY_CHECKPOINTER, END
from langgraph.pregel import Pregel
from langgraph.types import Command

from osprotocol._runtime.replay import STOPPED_TURN
from osprotocol.agents._hosted import INTERRUPTED, keeps_stopped_turn
from osprotocol.agents._langgraph.state import message_keys
from osprotocol.agents._langgraph.threads import Thread

_NO_TASK = str(UUID(int=0))
"""The task under which LangGraph stores an update from outside. Unlike one `as_node`, it runs no edge."""


def note_result(config: Any, result: Any) -> Any:
    """Note what a tool or a node has returned, and return it."""
    place = config["configurable"]
    if isinstance(thread := place.get(CONFIG_KEY_CHECKPOINTER), Thread):
        thread.results.setdefault(place["checkpoint_ns"].rpartition(":")[2], []).append(result)
    return result


def _tool_messages(result: Any, depth: int = 4) -> Iterator[ToolMessage]:
    result = result.update if isinstance(result, Command) else result
    if isinstance(result, ToolMessage):
        yield result
    elif depth and isinstance(result, dict | list):
        for part in result.values() if isinstance(result, dict) else result:
            yield from _tool_messages(part, depth - 1)


async def save_stopped(graph: Pregel[Any, Any, Any, Any]) -> None:
    """Write the thread of a graph, if its checkpointer is a `Thread`."""
    thread, keys = graph.checkpointer, message_keys(graph)
    if not (isinstance(thread, Thread) and thread.latest):
        return
    if not keeps_stopped_turn(f"{STOPPED_TURN}thread.checkpoints", thread.id):
        return
    state = await graph.aget_state(thread.latest)
    known = {one.tool_call_id: one for task in state.tasks for one in _tool_messages(thread.results.get(task.id))}
    results = {key: found for key in keys if (found := _missing_results(state.values.get(key, ()), known))}
    if results or any(isinstance(task.result, dict) and keys & task.result.keys() for task in state.tasks):
        # New input would discard what the finished tasks have written, unless it is part of a checkpoint.
        config = await graph.aupdate_state(thread.latest, None, as_node=END)
        if results:
            await thread.aput_writes(config, list(results.items()), _NO_TASK)
            await graph.aupdate_state(thread.latest, None, as_node=END)
    await thread.save(prefix=STOPPED_TURN)


def _missing_results(messages: Any, known: dict[str, ToolMessage]) -> list[ToolMessage]:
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
