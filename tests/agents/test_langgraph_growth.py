"""A long conversation in `run_graph`: the work of a turn, the memory of checkpoints, and changes to old messages."""

import operator
from typing import Annotated, TypedDict

import pytest
from langchain_core.messages import AIMessage, BaseMessage
from langgraph.channels import DeltaChannel
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.graph import END, START, MessagesState, StateGraph
from langgraph.types import interrupt

from osprotocol._values.state import snapshots
from osprotocol.agents._langgraph.scratch import ScratchSaver
from tests.agents.langgraph_flows import finish, flow_of

pytestmark = pytest.mark.agents
THREAD = {"configurable": {"thread_id": "1"}}


def loop(node, length, state=MessagesState, **options):
    builder = StateGraph(state).add_node("talk", node).add_edge(START, "talk")
    builder.add_conditional_edges("talk", lambda now: "talk" if len(now["messages"]) < length else END)
    return builder.compile(**options)


async def talk(state):
    return {"messages": [AIMessage("Hello.")]}


async def test_each_message_is_read_once(monkeypatch):
    read, holders = snapshots.copy_shallowly, []
    monkeypatch.setattr(snapshots, "copy_shallowly", lambda value, **how: holders.append(value) or read(value, **how))
    await finish(flow_of(loop(talk, 20), {"messages": []}))
    assert sum(isinstance(holder, BaseMessage) for holder in holders) == 19  # no node gets the last one


@pytest.mark.parametrize("node", [talk, loop(talk, 0)], ids=["node", "subgraph"])
async def test_the_checkpoints_hold_the_conversation_once(node):
    await loop(node, 20, checkpointer=(scratch := ScratchSaver())).ainvoke({"messages": []}, THREAD, durability="sync")
    assert repr([scratch.blobs, scratch.writes]).count("Hello.") == 20


@pytest.mark.parametrize("saver", [None, InMemorySaver()], ids=["alone", "with a checkpointer"])
async def test_changes_deep_in_old_messages_survive_an_interrupt_and_a_replay(saver):
    seen = []

    async def edit(state):
        messages = state["messages"]
        if len(messages) == 45:
            interrupt("Go on?")
            seen.append(messages[3].tool_calls[0]["args"]["turns"][:])
        messages[3].tool_calls[0]["args"]["turns"].append(len(messages))
        return await talk(state)

    async def begin(state):
        return {
            "messages": [
                AIMessage("", tool_calls=[{"id": "a", "name": "note", "args": {"turns": []}}]) for _ in range(40)
            ]
        }

    async def node(state):
        return await (edit if state["messages"] else begin)(state)

    await finish(flow_of(loop(node, 46, checkpointer=saver), {"messages": []}, config=THREAD, durability="sync"))
    assert seen == [[40, 41, 42, 43, 44]]


@pytest.mark.parametrize("channel", [operator.add, DeltaChannel(lambda old, new: sum(new, old), snapshot_frequency=4)])
async def test_a_channel_is_whole_after_old_checkpoints_were_dropped(channel):
    seen = []

    async def count(state):
        if len(state["messages"]) % 3 == 2:
            interrupt("Go on?")
        seen[:] = state["messages"]
        return {"messages": [len(seen)]}

    state = TypedDict("state", {"messages": Annotated[list, channel]})  # noqa: UP013 - its type is a parameter
    await finish(flow_of(loop(count, 12, state), {"messages": []}))
    assert seen == list(range(11))
