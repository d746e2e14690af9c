"""A release begins runs whose agent is a node with a timeout for its model, and today's code finishes them."""

import asyncio
import sys
from pathlib import Path

from langchain.agents import create_agent
from langchain_core.language_models import FakeListChatModel
from langgraph.graph import START, MessagesState, StateGraph

from osprotocol import connect, workflow
from osprotocol.agents.langchain import Durable
from osprotocol.agents.langgraph import run_graph
from osprotocol.errors import StepTimedOutError

IS_OLD = sys.argv[1] == "begin"


class Model(FakeListChatModel):
    async def _agenerate(self, messages, *arguments, **options):
        if IS_OLD and messages[0].text != "answers":
            await asyncio.Event().wait()
        assert IS_OLD or messages[0].text == "fails", "a stored step runs again"
        return self._generate(messages)


def graph_of(timeout_s):
    clerk = create_agent(Model(responses=["answered"]), [], middleware=[Durable(model={"timeout": timeout_s})])
    return StateGraph(MessagesState).add_node("clerk", clerk).add_edge(START, "clerk").compile()


@workflow
async def flow(ctx, name: str) -> str:
    graph = graph_of(0.05 if IS_OLD and name != "answers" else 600)
    try:
        outcome = (await run_graph(ctx, graph, {"messages": [("user", name)]}))["messages"][-1].text
    except StepTimedOutError as error:
        if name == "fails":
            raise
        outcome = f"{error.step} timed out"
    await ctx.wait_for_approval(outcome)
    return f"{name}: {outcome}"


async def begin(name):
    execution = await flow.start(name)
    async for event in execution.events():
        if event.type == "request.opened":
            break
    return execution.id


async def main():
    async with connect("runs.db") as client:
        if IS_OLD:
            Path("ids").write_text(" ".join([await begin(name) for name in ("answers", "catches", "fails")]))
            return
        for id in Path("ids").read_text().split():
            execution = await client.get(id)
            execution = await execution.retry() if execution.status == "failed" else execution
            await execution.attend(lambda request: request.approve(by="ann"))
            sys.stdout.write(f"{await execution.result}\n")


asyncio.run(main())
