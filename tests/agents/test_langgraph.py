"""What `run_graph` adds to a graph: steps, budgets, and what happens after crashes and failures."""

import asyncio
import operator
from typing import Annotated, TypedDict

import pytest
from langchain_core.messages import AIMessage
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.types import RetryPolicy, interrupt

from osprotocol import Budget, RunStatus, testing, workflow
from osprotocol.agents.langgraph import run_graph
from osprotocol.errors import RunFailedError
from tests.agents.langchain_model import Scripted
from tests.agents.langgraph_flows import flow_of, says
from tests.agents.pages import blocks_in, check_block
from tests.agents.suite.langgraph_programs import THREAD, Log, chain

pytestmark = pytest.mark.agents


async def names_of(execution):
    return [step.name for step in await execution.steps()]


async def test_steps_are_named_after_nodes_edges_and_subgraphs():
    def choose(state):
        return "inner"

    builder = StateGraph(Log).add_node("first", says("a")).add_node("inner", chain(Log, ("deep", says("b"))))
    graph = builder.add_edge(START, "first").add_conditional_edges("first", choose).compile()
    async with testing.connect():
        execution = await flow_of(graph).start()
        await execution.result
        assert await names_of(execution) == ["first", "first.route", "inner.deep"]


async def test_the_graph_stays_as_it_is():
    graph = StateGraph(Log).add_node("a", says("a")).add_conditional_edges(START, lambda _: "a").compile()

    def parts():
        return graph.checkpointer, [
            (node.bound, [vars(one).copy() for one in node.writers]) for node in graph.nodes.values()
        ]

    before = parts()
    async with testing.connect():
        await (await flow_of(graph).start()).result
    assert parts() == before
    assert graph.invoke({}) == {"log": ["a"]}


async def test_a_budget_in_dollars_stops_the_graph_between_nodes():
    asked = []

    def answer(turn, messages):
        asked.append(turn)
        usage = {"input_tokens": 100_000, "output_tokens": 0, "total_tokens": 100_000}
        return AIMessage("more", usage_metadata=usage, response_metadata={"model_name": "gpt-4o"})

    def think(state):
        return {"messages": Scripted(script=answer).invoke(state["messages"])}

    graph = StateGraph(MessagesState).add_node(think).add_edge(START, "think").add_edge("think", "think").compile()
    async with testing.connect():
        execution = await flow_of(graph, {"messages": "Go."}, Budget(usd=0.4)).start()
        async for event in execution.events():
            if event.type == "request.opened":
                break
        await execution.refresh()
        assert asked == [0, 1]
        assert "$0.50" in execution.requests[0].prompt


async def test_a_person_decides_about_an_interrupted_node_that_runs_at_most_once():
    has_begun = asyncio.Event()

    async def pay(state):
        has_begun.set()
        await asyncio.Event().wait()

    async with testing.connect() as client:
        execution = await flow_of(chain(Log, pay), at_most_once=["pay"]).start()
        await has_begun.wait()
        await client.crash()
        async with testing.connect(beside=client) as second:
            execution = await second.get(execution.id)
            await execution.attend(lambda request: request.respond({"action": "skip", "value": {"log": ["paid"]}}))
            assert await execution.result == "{'log': ['paid']}"


@pytest.mark.parametrize(
    ("graph", "options", "problem"),
    [
        (StateGraph(Log), {}, "call compile"),
        (chain(Log, ("pay", says("a"))), {"at_most_once": ["pey"]}, "names 'pey', but the steps of the graph are pay"),
    ],
    ids=["not compiled", "unknown step"],
)
async def test_what_cannot_have_its_effect_is_rejected(graph, options, problem):
    async with testing.connect():
        with pytest.raises(RunFailedError, match=problem):
            await (await flow_of(graph, **options).start()).result


@pytest.mark.parametrize("has_checkpointer", [False, True])
async def test_a_retry_of_the_run_continues_at_the_node_that_failed(has_checkpointer):
    calls = []

    def node(name):
        def run(state):
            calls.append(name)
            if calls == ["a", "b"]:
                raise ValueError("not yet")
            return {"log": [name]}

        return name, run

    graph = chain(Log, node("a"), ("ask", lambda _: {"log": [interrupt("Sure?")]}), node("b"))
    graph.checkpointer = InMemorySaver() if has_checkpointer else None
    async with testing.connect():
        execution = await flow_of(graph, config=THREAD).start()
        await execution.attend(lambda request: request.respond("yes", by="ann"))
        assert execution.status is RunStatus.FAILED
        assert await (await execution.retry()).result == "{'log': ['a', 'yes', 'b']}"
    assert calls == ["a", "b", "b"]
    assert not has_checkpointer or graph.get_state(THREAD).values == {"log": ["a", "yes", "b"]}


async def test_the_delays_of_a_retry_policy_are_sleeps_of_the_run():
    times = []

    def flaky(state):
        times.append(client.clock.now())
        if len(times) < 3:
            raise ConnectionError

    policy = RetryPolicy(initial_interval=100, backoff_factor=3, max_interval=1_000, jitter=False)
    graph = StateGraph(Log).add_node(flaky, retry_policy=policy).add_edge(START, "flaky").compile()
    async with testing.connect(always_park=True) as client:
        await (await flow_of(graph).start()).result
    assert [(one - times[0]) / 1e6 for one in times] == [0, 100, 400]


async def test_a_retry_of_the_run_follows_a_retry_policy_that_gave_up():
    calls = []

    def flaky(state):
        calls.append(1)
        if len(calls) < 3:
            raise ConnectionError

    graph = StateGraph(Log).add_node(flaky, retry_policy=RetryPolicy(max_attempts=2)).add_edge(START, "flaky").compile()
    async with testing.connect():
        execution = await flow_of(graph).start()
        with pytest.raises(RunFailedError):
            await execution.result
        await (await execution.retry()).result
    assert len(calls) == 3


async def test_graphs_side_by_side_keep_their_own_results():
    class State(TypedDict):
        name: str
        log: Annotated[list, operator.add]

    graph, passes = chain(State, ("greet", lambda state: {"log": [state["name"]]})), []

    @workflow(name="graphs")
    async def flow(ctx):
        async def both():
            passes.append(["a", "b"][:: -1 if passes else 1])
            return await asyncio.gather(*(run_graph(ctx, graph, {"name": name}) for name in passes[-1]))

        states = await ctx.host(both())
        await ctx.sleep(60)
        return {state["name"]: state["log"] for state in states}

    async with testing.connect(always_park=True):
        assert await (await flow.start()).result == {"a": ["a"], "b": ["b"]}


async def test_a_node_that_hands_on_the_conversation_stores_only_what_is_new():
    def add(state):
        return {"messages": [*state["messages"], AIMessage("new")]}

    async with testing.connect():
        execution = await flow_of(chain(MessagesState, add), {"messages": "an earlier message"}).start()
        await execution.result
        assert "an earlier message" not in str((await execution.steps())[0].result)


@pytest.mark.parametrize("block", blocks_in("langgraph.md"), ids=str)
def test_the_page_runs_and_prints_what_is_shown(block, tmp_path):
    check_block(block, tmp_path)
