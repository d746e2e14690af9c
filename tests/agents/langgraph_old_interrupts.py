"""Executes a run that asks twice, until it waits or ends. Any release can continue it."""

import asyncio

from langgraph.graph import START, MessagesState, StateGraph
from langgraph.types import interrupt

from osprotocol import connect, workflow
from osprotocol.agents.langgraph import run_graph


def pay(state):
    print(interrupt("Pay?"), interrupt({"sure": "?"}, response_schema=bool))  # noqa: T201


graph = StateGraph(MessagesState).add_node(pay).add_edge(START, "pay").compile()


@workflow(name="old-interrupts")
async def flow(ctx):
    await run_graph(ctx, graph, {"messages": []})


async def main():
    async with connect("runs.db"):
        run = await flow.with_options(key="only").start()
        while not (run.requests or run.status.is_final):
            await asyncio.sleep(0.01)
            await run.refresh()


asyncio.run(main())
