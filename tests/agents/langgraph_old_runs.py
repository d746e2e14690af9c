"""A release begins runs that stop after a payment, and today's code finishes them."""

import asyncio
import json
import os
import sys
from pathlib import Path

from langchain_core.tools import tool
from langgraph.graph import START, StateGraph
from langgraph.types import interrupt

from osprotocol import connect, current_step, workflow
from osprotocol.agents.langgraph import run_graph

IS_OLD = sys.argv[1] == "begin"
NAMES = [first + then for first in ("", "answered, ") for then in ("fails", "waits", "is killed")]
hanging, failed = asyncio.Queue(), set()


@tool
def pay(name: str, order: int) -> None:
    """Pay."""
    with Path("bank").open("a") as bank:
        print(json.dumps([current_step().idempotency_key, [name, order]]), file=bank)


async def first(state):
    name = state["name"]
    if name.startswith("answered"):
        interrupt("Begin?")
    pay.invoke({"name": name, "order": 1})
    if name.endswith("waits"):
        interrupt("Continue?")
    if IS_OLD and name.endswith("killed"):
        hanging.put_nowait(name)
        await asyncio.Event().wait()
    fail_once(name, "first")


def second(state):
    for order in (2, 3):
        pay.invoke({"name": state["name"], "order": order})
    fail_once(state["name"], "second")


def fail_once(*place):
    if place not in failed:
        failed.add(place)
        raise ConnectionError


graph = StateGraph(dict).add_sequence([first, second]).add_edge(START, "first").compile(interrupt_before=["first"])


@workflow
async def flow(ctx, name: str) -> None:
    await run_graph(ctx, graph, {"name": name})


async def answer(request):
    if IS_OLD and request.prompt == "Continue?":
        hanging.put_nowait(request)
        await asyncio.Event().wait()
    await (request.approve(by="ann") if request.kind == "approval" else request.respond(True, by="ann"))


async def main():
    async with connect("runs.db") as client:
        if IS_OLD:
            executions = [await flow.start(name) for name in NAMES]
            Path("ids").write_text(" ".join(one.id for one in executions))
            tasks = [asyncio.create_task(one.attend(answer)) for one in executions]
            for one in tasks:
                one.add_done_callback(hanging.put_nowait)
            for _ in tasks:
                await hanging.get()
            os._exit(0)
        for id in Path("ids").read_text().split():
            execution = await client.get(id)
            for _ in range(4):
                await execution.attend(answer)
                execution = await execution.retry() if execution.status == "failed" else execution
            await execution.result


asyncio.run(main())
