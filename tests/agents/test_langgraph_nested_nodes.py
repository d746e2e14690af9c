"""The graphs that a sync node or tool calls, once nothing waits for its thread."""

import asyncio
import threading
from contextlib import suppress
from contextvars import copy_context
from typing import TypedDict

import pytest
from langchain.agents import create_agent
from langchain_core.runnables import RunnableLambda
from langgraph.func import entrypoint, task
from langgraph.graph import START, StateGraph
from langgraph.types import RetryPolicy

from osprotocol import testing, workflow
from osprotocol.agents.langchain import Durable
from osprotocol.agents.langgraph import run_graph
from tests.agents.langgraph_nodes import GO, errors_as_text, in_turns, paying
from tests.patience import PATIENCE_S

pytestmark = pytest.mark.agents


class Draft(TypedDict, total=False):
    text: str


def graph_of(*nodes, **options):
    builder = StateGraph(Draft)
    previous = START
    for node in nodes:
        builder.add_node(node.__name__, node, **options).add_edge(previous, node.__name__)
        previous = node.__name__
    return builder.compile()


def flow_of(node, **options):
    @workflow(name="nested-nodes", **options)
    async def flow(ctx) -> None:
        await run_graph(ctx, graph_of(node), {"text": ""})

    return flow


class Editor:
    """A graph whose first node lasts until the run has ended."""

    def __init__(self):
        self.nodes = []
        self.begun, self.released, self.ended = threading.Event(), threading.Event(), threading.Event()
        self.graph = graph_of(self.revise, self.publish)

    def revise(self, state):
        self.nodes.append("revise")
        self.begun.set()
        self.released.wait(PATIENCE_S)

    def publish(self, state):
        self.nodes.append("publish")

    def caller(self, call):
        def edit(state: Draft | None = None) -> None:
            """Edit."""
            try:
                call(self)
            finally:
                self.ended.set()

        return edit

    async def nodes_after(self, flow, stop):
        async with testing.connect() as client:
            execution = await flow.start()
            assert await asyncio.to_thread(self.begun.wait, PATIENCE_S)
            if stop == "cancel":
                await execution.cancel()
            elif stop == "timeout":
                await client.clock.advance(5)
            await execution.wait()
            self.released.set()
            assert await asyncio.to_thread(self.ended.wait, PATIENCE_S)
        return self.nodes


@pytest.fixture
def editor():
    return Editor()


def invokes(editor):
    editor.graph.invoke({"text": ""})


def streams(editor):
    list(editor.graph.stream({"text": ""}))


def has_its_own_loop(editor):
    asyncio.run(editor.graph.ainvoke({"text": ""}))


def has_its_own_config(editor):
    editor.graph.invoke({"text": ""}, {"callbacks": [], "configurable": {"thread_id": "own"}})


def ignores_errors(editor):
    for _ in range(3):
        with suppress(Exception):
            invokes(editor)


def has_retries(editor):
    def fail(state):
        editor.revise(state)
        raise ConnectionError

    graph_of(fail, retry_policy=RetryPolicy(initial_interval=0, jitter=False)).invoke({"text": ""})


def calls_tasks(editor):
    @task
    def call(name):
        getattr(editor, name)({})

    @entrypoint()
    def both(_):
        call("revise").result()
        call("publish").result()

    both.invoke("")


@pytest.mark.parametrize(
    "call", [invokes, streams, has_its_own_loop, has_its_own_config, ignores_errors, has_retries, calls_tasks]
)
async def test_a_sync_node_begins_no_further_node_after_a_cancel(editor, call):
    assert await editor.nodes_after(flow_of(editor.caller(call)), "cancel") == ["revise"]


async def test_a_sync_node_begins_no_further_node_after_the_timeout_of_its_run(editor):
    assert await editor.nodes_after(flow_of(editor.caller(invokes), timeout=5), "timeout") == ["revise"]


@pytest.mark.parametrize("is_hosted", [False, True], ids=["run_graph", "ctx.host"])
async def test_a_sync_tool_begins_no_further_node_after_its_timeout(editor, is_hosted):
    def pay() -> None:
        """Pay."""
        editor.caller(invokes)()

    middleware = [errors_as_text, Durable(tools={"pay": {"timeout": 5}})]

    @workflow(name="nested-nodes.hosted")
    async def hosted(ctx) -> None:
        await ctx.host(create_agent(in_turns(("pay", {})), [pay], middleware=middleware).ainvoke(GO))

    assert await editor.nodes_after(hosted if is_hosted else paying(pay, *middleware), "timeout") == ["revise"]


async def test_a_sync_node_can_still_clean_up_with_a_chain(editor):
    def cleans_up(editor):
        try:
            invokes(editor)
        finally:
            RunnableLambda(editor.nodes.append).invoke("clean up")

    assert await editor.nodes_after(flow_of(editor.caller(cleans_up)), "cancel") == ["revise", "clean up"]


async def test_an_async_node_can_still_clean_up_with_a_graph(editor):
    async def edit(state):
        try:
            editor.begun.set()
            await asyncio.Event().wait()
        finally:
            await asyncio.to_thread(graph_of(editor.publish).invoke, state)
            editor.ended.set()

    assert await editor.nodes_after(flow_of(edit), "cancel") == ["publish"]


async def test_a_graph_that_an_async_node_shields_still_runs_to_its_end(editor):
    async def edit(state):
        editing = asyncio.create_task(editor.graph.ainvoke(state))
        editing.add_done_callback(lambda _: editor.ended.set())
        await asyncio.shield(editing)

    assert await editor.nodes_after(flow_of(edit), "cancel") == ["revise", "publish"]


async def test_a_thread_that_a_finished_node_has_started_still_runs_its_graph(editor):
    def edit(state):
        threading.Thread(target=copy_context().run, args=(editor.caller(invokes),)).start()

    assert await editor.nodes_after(flow_of(edit), None) == ["revise", "publish"]
