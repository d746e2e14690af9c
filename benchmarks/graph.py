"""LangGraph's plain tool loop in `run_graph`, and alone with its SQLite checkpointer. `make bench-agents` runs it.

A turn is one response and one tool result of 1 kB. Each measurement has a process of its own, and the contenders take
turns. Time is processor time; memory is how far the process's peak grows after a warm-up.
"""

import asyncio
import resource
import sys
import tempfile
from collections.abc import Awaitable, Callable
from concurrent.futures import ProcessPoolExecutor
from statistics import median
from time import process_time
from typing import Any
from uuid import uuid4

from langchain_core.messages import AIMessage
from langgraph.checkpoint.sqlite.aio import AsyncSqliteSaver
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.prebuilt import ToolNode, tools_condition
from suite import report

from osprotocol import Context, connect, workflow
from osprotocol.agents.langgraph import run_graph

FEW_TURNS, MANY_TURNS = 20, 200
ROUNDS = 5
ALONE, OURS, BOTH = "LangGraph with its SQLite checkpointer", "`run_graph`", "`run_graph` with that checkpointer"


class Conversation(MessagesState):
    turns: int


async def fetch(page: int) -> str:
    """Fetch a page."""
    return f"{page:04} " * 200


async def model(state: Conversation) -> dict[str, Any]:
    turn = len(state["messages"]) // 2
    calls = [{"name": "fetch", "args": {"page": turn}, "id": f"call{turn}"}] if turn < state["turns"] else []
    usage = {"input_tokens": 900, "output_tokens": 20, "total_tokens": 920}
    return {"messages": [AIMessage("", tool_calls=calls, usage_metadata=usage)]}


builder = StateGraph(Conversation).add_node(model).add_node("tools", ToolNode([fetch]))
builder.add_edge(START, "model").add_conditional_edges("model", tools_condition).add_edge("tools", "model")


def arguments(turns: int) -> tuple[dict[str, Any], dict[str, Any]]:
    config = {"configurable": {"thread_id": uuid4().hex}, "recursion_limit": 3 * turns + 10}
    return {"messages": [("user", "Read the book.")], "turns": turns}, config


def peak_mb() -> float:
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / (1e6 if sys.platform == "darwin" else 1e3)


async def cost_of(converse: Callable[[int], Awaitable[Any]], turns: int) -> tuple[float, float]:
    await converse(2)
    seconds, megabytes = process_time(), peak_mb()
    await converse(turns)
    return process_time() - seconds, peak_mb() - megabytes


async def measure_in(folder: str, contender: str, turns: int) -> tuple[float, float]:
    async with AsyncSqliteSaver.from_conn_string(f"{folder}/checkpoints.db") as saver:
        graph = builder.compile(checkpointer=None if contender == OURS else saver)
        if contender == ALONE:
            return await cost_of(lambda turns: graph.ainvoke(*arguments(turns)), turns)

        @workflow(name="conversation")
        async def conversation(ctx: Context, turns: int) -> None:
            await run_graph(ctx, graph, *arguments(turns))

        async def converse(turns: int) -> None:
            await (await conversation.start(turns)).result

        async with connect(f"{folder}/runs.db"):
            return await cost_of(converse, turns)


def measure(contender: str, turns: int) -> tuple[float, float]:
    """Return seconds and megabytes."""
    with tempfile.TemporaryDirectory() as folder:
        return asyncio.run(measure_in(folder, contender, turns))


def medians(turns: int) -> dict[str, list[float]]:
    """Seconds and megabytes, by contender."""
    samples: dict[str, list[tuple[float, float]]] = {ALONE: [], OURS: [], BOTH: []}
    with ProcessPoolExecutor(1, max_tasks_per_child=1) as pool:
        for contender in [*samples] * ROUNDS:
            samples[contender].append(pool.submit(measure, contender, turns).result())
    return {contender: [*map(median, zip(*found, strict=True))] for contender, found in samples.items()}


def table() -> str:
    """The table of docs/performance.md."""
    short, long = medians(FEW_TURNS), medians(MANY_TURNS)
    figures = {contender: [short[contender][0], *long[contender]] for contender in long}
    rows = []
    for contender, values in figures.items():
        pairs = zip(values, figures[ALONE], strict=True)
        cells = [report.marked(report.number(ours), ours, [theirs], more_is_better=False) for ours, theirs in pairs]
        rows.append([contender, *cells])
    return report.table(["", f"{FEW_TURNS} turns, s", f"{MANY_TURNS} turns, s", f"{MANY_TURNS} turns, MB"], rows)


if __name__ == "__main__":
    print(table())
