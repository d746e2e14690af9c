"""A release begins runs whose agent is a node and stops at its second payment, and today's code finishes them."""

import asyncio
import sys
from pathlib import Path

from langchain.agents import create_agent
from langchain_core.language_models import FakeMessagesListChatModel
from langchain_core.messages import AIMessage
from langchain_core.outputs import ChatGeneration, ChatResult
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.types import interrupt

from osprotocol import connect, current_step, workflow
from osprotocol.agents import Allow, Ask
from osprotocol.agents.langchain import Durable
from osprotocol.agents.langgraph import run_graph

IS_OLD = sys.argv[1] == "begin"


class Model(FakeMessagesListChatModel):
    def bind_tools(self, tools, **options):
        return self

    def _generate(self, messages, *arguments, **options):
        turn = len(messages) // 2
        call = {"id": str(turn), "name": "pay", "args": {"what": f"{messages[0].text} {turn}"}}
        return ChatResult(generations=[ChatGeneration(message=AIMessage("", tool_calls=[call] if turn < 3 else []))])


def pay(what: str) -> None:
    """Pay."""
    with Path("bank").open("a") as bank:
        print(current_step().idempotency_key, what, file=bank)
    if what == "waits 1":
        interrupt("Continue?")
    if what == "fails 1" and IS_OLD:
        raise ConnectionError


durable = Durable(lambda _, arguments: Ask() if arguments["what"] == "asks 1" else Allow())
clerk = create_agent(Model(responses=[]), [pay], middleware=[durable])
graph = StateGraph(MessagesState).add_node("clerk", clerk).add_edge(START, "clerk").compile()


@workflow
async def flow(ctx, name: str) -> None:
    await run_graph(ctx, graph, {"messages": [("user", name)]})


async def begin(name):
    execution = await flow.start(name)
    async for event in execution.events():
        if event.type == "request.opened":
            break
    return execution.id


async def main():
    async with connect("runs.db") as client:
        if IS_OLD:
            Path("ids").write_text(" ".join([await begin(name) for name in ("asks", "fails", "waits")]))
            return
        for id in Path("ids").read_text().split():
            execution = await client.get(id)
            execution = await execution.retry() if execution.status == "failed" else execution
            await execution.attend(lambda request: request.approve(by="ann"))
            await execution.result


asyncio.run(main())
