"""Keeps the turn of a graph that was cancelled, in a form from which the next turn can start."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from langchain_core.messages import AIMessage, ToolMessage
from langgraph.constants import CONFIG_KEY_CHECKPOINTER, END
from langgraph.pregel import Pregel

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
    returned = (one for task in state.tasks for one in messages_in(thread.results.get(task.id)))
    noted = [one for one in returned if isinstance(one, AIMessage | ToolMessage)]
    known = {one.tool_call_id: one for one in noted if isinstance(one, ToolMessage)}
    results = {key: found for key in keys if (found := _missing_results(state.values.get(key, ()), known))}
    if not results and keys == {"messages"} and (unknown := _missing_results(noted[-1:], {})):
        # In a replay, the cancel can overtake a response whose tools had begun before the crash.
        is_written = any(getattr(one, "id", None) == noted[-1].id for one in state.values.get("messages", ()))
        results = {} if is_written else {"messages": [noted[-1], *unknown]}
    if results or any(isinstance(task.result, dict) and keys & task.result.keys() for task in state.tasks):
        # New input would discard what the finished tasks have written, unless it is part of a checkpoint.
        config = await graph.aupdate_state(thread.latest, None, as_node=END)
        if results:
            await thread.aput_writes(config, list(results.items()), _NO_TASK)
            await graph.aupdate_state(thread.latest, None, as_node=END)
    await thread.save(is_stopped=True)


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
