"""Saves the conversation of a cancelled graph in a form from which the next turn can start.

A *turn* is one call of the graph on a checkpointer's thread. A cancel may leave a model's tool calls without results,
and providers reject such a conversation. So `save_stopped` adds the results that are known, and an error result for
each other call, before it writes the thread.

LangGraph saves the result of a *task*, one invocation of a node, only after the task's edges have run. So the steps
report their results to `note_result` at once. `thread` is the call's `ThreadSaver` (`threads.py`), and a *state key*
names a list of messages in the graph's state.
"""

from typing import Any
from uuid import UUID

from langchain_core.messages import AIMessage, ToolMessage
from langgraph.constants import CONFIG_KEY_CHECKPOINTER, END
from langgraph.pregel import Pregel
from langgraph.types import StateSnapshot

from osprotocol._runtime.adapters import stopped_turn_name
from osprotocol.agents._hosted import INTERRUPTED, should_save_stopped_turn
from osprotocol.agents._langgraph.sending import messages_in
from osprotocol.agents._langgraph.state import message_keys
from osprotocol.agents._langgraph.threads import ThreadSaver

_NO_TASK = str(UUID(int=0))
"""The task id under which LangGraph stores an outside update. Unlike an update ``as_node``, it runs no edge."""


def note_result(config: Any, result: Any) -> Any:
    """Remember the result of a model, tool or node for its task, in case of a cancel, and return the result."""
    configurable = config["configurable"]
    if isinstance(thread := configurable.get(CONFIG_KEY_CHECKPOINTER), ThreadSaver):
        # A checkpoint namespace ends in ``:<task id>``.
        thread.results.setdefault(configurable["checkpoint_ns"].rpartition(":")[2], []).append(result)
    return result


async def save_stopped(graph: Pregel[Any, Any, Any, Any]) -> None:
    """Complete the conversation of a cancelled graph and write its thread, if the graph uses a `ThreadSaver`."""
    thread = graph.checkpointer
    state_keys = message_keys(graph)
    # Without a `latest_config`, the call has written nothing.
    if not (isinstance(thread, ThreadSaver) and thread.latest_config):
        return
    # Skip the save if the cancel only ends this pass, as in parking, or if the replayed pass went on without it.
    if not should_save_stopped_turn(stopped_turn_name("thread.checkpoints"), thread.id):
        return
    state = await graph.aget_state(thread.latest_config)
    messages_by_key = {
        state_key: messages
        for state_key in state_keys
        if (messages := await _closing_messages(graph, state, state_key, thread))
    }
    has_returned_messages = any(
        isinstance(task.result, dict) and state_keys & task.result.keys() for task in state.tasks
    )
    if messages_by_key or has_returned_messages:
        # New input would discard what the finished tasks have written, unless it is part of a checkpoint. An empty
        # update as `END` makes such a checkpoint.
        config = await graph.aupdate_state(thread.latest_config, None, as_node=END)
        if messages_by_key:
            # Append the closing messages as writes, and make a second checkpoint that includes them.
            await thread.aput_writes(config, list(messages_by_key.items()), _NO_TASK)
            await graph.aupdate_state(thread.latest_config, None, as_node=END)
    await thread.save(is_stopped=True)


async def _closing_messages(
    graph: Pregel[Any, Any, Any, Any], state: StateSnapshot, state_key: str, thread: ThreadSaver
) -> list[Any]:
    """Return the messages to append under a state key, so that every tool call has a result.

    These are the first of the following that exist: the messages of unfinished subgraphs, the missing results of the
    conversation's last tool calls, or a model's response that is not yet in the state, with error results.
    """
    if subgraph_messages := await _subgraph_messages(graph, state, state_key, thread):
        return subgraph_messages
    messages = state.values.get(state_key, ())
    returned = (message for task in state.tasks for message in messages_in(thread.results.get(task.id)))
    noted_messages = [message for message in returned if isinstance(message, AIMessage | ToolMessage)]
    result_by_call_id = {
        message.tool_call_id: message for message in noted_messages if isinstance(message, ToolMessage)
    }
    if results := _missing_results(messages, result_by_call_id):
        return results
    # In a replay, the cancel can arrive before a model's response is in the state, although its tools had begun before
    # the crash. Add that response with error results, but only if ``messages`` is the one key that it can belong to.
    if not noted_messages:
        return []
    response = noted_messages[-1]
    error_results = _missing_results([response], {})
    if error_results and message_keys(graph) == {"messages"} and response.id not in _ids_in(messages):
        return [response, *error_results]
    return []


async def _subgraph_messages(
    graph: Pregel[Any, Any, Any, Any], state: StateSnapshot, state_key: str, thread: ThreadSaver
) -> list[Any]:
    """Return the messages that unfinished subgraphs, such as agents, would have added to the conversation so far."""
    written_ids = _ids_in(state.values.get(state_key, ()))
    added = []
    for task in state.tasks:
        # Only the copies that `nodes.py` makes for `run_graph` have the attribute `subgraph`.
        subgraph = getattr(graph.nodes[task.name].bound, "subgraph", None) if task.state else None
        # Skip finished tasks, ordinary nodes, and subgraphs that were compiled to keep no checkpoints.
        if task.result or subgraph is None or subgraph.checkpointer is False:
            continue
        if state_key in message_keys(subgraph) and state_key in subgraph.output_channels:
            configurable = {**task.state["configurable"], CONFIG_KEY_CHECKPOINTER: thread.in_memory}
            subgraph_state = await subgraph.aget_state({"configurable": configurable})
            added += [
                message
                for message in subgraph_state.values.get(state_key, ())
                if getattr(message, "id", None) not in written_ids
            ]
            added += await _closing_messages(subgraph, subgraph_state, state_key, thread)
    return added


def _ids_in(messages: Any) -> set[str | None]:
    return {getattr(message, "id", None) for message in messages}


def _missing_results(messages: Any, result_by_call_id: dict[str, ToolMessage]) -> list[AIMessage | ToolMessage]:
    """Return a result for each unanswered tool call at the end of a conversation.

    A call that is not in `result_by_call_id` gets an error that says its outcome is unknown. The list is empty unless
    the messages end in tool calls, possibly followed by some of their results.
    """
    answered_ids = set()
    for message in reversed(messages):
        if not isinstance(message, ToolMessage):
            calls = message.tool_calls if isinstance(message, AIMessage) else ()
            return [
                result_by_call_id.get(call["id"])
                or ToolMessage(INTERRUPTED, tool_call_id=call["id"], name=call["name"], status="error")
                for call in calls
                if call["id"] not in answered_ids
            ]
        answered_ids.add(message.tool_call_id)
    return []
