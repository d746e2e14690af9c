"""A call of a `ToolNode` that has finished does not run again with its node."""

import asyncio
from itertools import count
from typing import Annotated

import pytest
from langchain.agents import create_agent
from langchain.agents.middleware import ToolRetryMiddleware
from langchain_core.messages import AIMessage, ToolMessage
from langchain_core.runnables import RunnableLambda
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.func import task
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.graph.ui import push_ui_message, ui_message_reducer
from langgraph.prebuilt import ToolNode, ToolRuntime
from langgraph.store.memory import InMemoryStore
from langgraph.types import Command, RetryPolicy, interrupt

from osprotocol import current_step, testing, workflow
from osprotocol.agents._hosted import INTERRUPTED
from osprotocol.agents.langgraph import run_graph
from osprotocol.errors import RunFailedError
from tests.agents.decisions import question_of
from tests.agents.langchain_model import Scripted, calls
from tests.agents.langgraph_flows import end_threads_before_they_are_awaited, finish, flow_of, yes
from tests.agents.suite.langgraph_programs import THREAD, Log, chain

pytestmark = pytest.mark.agents
EVENTS = ["interrupt", "kill", "retry", "policy"]


class Shop(MessagesState):
    cart: list
    ui: Annotated[list, ui_message_reducer]


def given(*orders, id="{}"):
    asked = [(id and id.format(at), "pay", {"order": order}) for at, order in enumerate(orders)]
    return {"messages": [calls(*asked)], "cart": []}


def results_in(state):
    return [one.content for one in state["messages"] if isinstance(one, ToolMessage)]


async def until_a_result_is_stored(execution):
    async for event in execution.events():
        if event.type == "patch.taken" and "order" in str(event.data):
            return


class Trouble:
    """Makes a node run again. One of its calls awaits `strike`."""

    def __init__(self, event):
        self.event, self.has_struck = event, asyncio.Event()

    async def strike(self):
        if self.event == "interrupt":
            interrupt("Sure?")
        elif not self.has_struck.is_set():
            self.has_struck.set()
            await asyncio.Event().wait() if self.event == "kill" else None
            raise ConnectionError

    async def run(self, node, *orders):
        """Returns the state, the context and the store of the last pass."""
        policy, ends = RetryPolicy(initial_interval=100) if self.event == "policy" else None, []
        builder = StateGraph(Shop).add_node("tools", node, retry_policy=policy).add_edge(START, "tools")

        @workflow(name="troubled")
        async def flow(ctx):
            context, store = {"total": 0}, InMemoryStore()
            state = await run_graph(ctx, builder.compile(store=store), given(*orders), context=context)
            await ctx.wait_for_input("Replay?", bool)
            ends.append((state, context, store))

        async with testing.connect(always_park=True) as client:
            execution = await flow.start()
            if self.event == "kill":
                await self.has_struck.wait()
                await until_a_result_is_stored(execution)
                await client.crash()
                async with testing.connect(beside=client, always_park=True) as second:
                    await (await second.get(execution.id)).attend(yes)
            else:
                await execution.attend(yes)
                await (await execution.retry() if self.event == "retry" else execution).attend(yes)
        return ends[-1]


SHAPES = {
    "node": lambda node: node,
    "subgraph": lambda node: chain(Shop, node),
    "fallback": lambda node: node.with_fallbacks([RunnableLambda(len)], exceptions_to_handle=(KeyError,)),
    "config": lambda node: node.with_config(tags=["a"]),
    "pipe": lambda node: node | (lambda update: update),
}


@pytest.mark.parametrize(("shape", "id"), [*((one, "{}") for one in SHAPES), ("node", "same"), ("node", "")])
async def test_each_approved_call_pays_once_with_its_own_key(shape, id):
    paid = []

    def pay(order: int) -> None:
        """Pay."""
        interrupt("Sure?")
        paid.append((order, current_step().idempotency_key))

    logs = await finish(flow_of(chain(Shop, ("tools", SHAPES[shape](ToolNode([pay])))), given(7, 7, 8, id=id)))
    assert (sorted(order for order, _ in paid), len({key for _, key in paid}), logs) == ([7, 7, 8], 3, [])


async def test_a_call_pays_once_if_its_thread_ends_before_the_loop_awaits_it():
    paid = []

    def pay(order: int) -> None:
        """Pay."""
        interrupt("Sure?")
        paid.append(order)

    end_threads_before_they_are_awaited()
    logs = await finish(flow_of(chain(Shop, ToolNode([pay])), given(7, 8)))
    assert (paid, logs) == ([7, 8], [])


@pytest.mark.parametrize("event", EVENTS)
async def test_of_two_equal_calls_only_the_unfinished_one_runs_again_with_its_key(event):
    trouble, keys = Trouble(event), {"0": [], "1": []}

    async def pay(order: int, runtime: ToolRuntime[dict]) -> None:
        """Pay."""
        keys[runtime.tool_call_id].append(current_step().idempotency_key)
        if runtime.tool_call_id == "1":
            await trouble.strike()

    await trouble.run(ToolNode([pay]), 7, 7)
    (finished,), (first, second) = keys.values()
    assert finished != first == second


@pytest.mark.parametrize("event", EVENTS)
async def test_what_a_skipped_call_did_is_there_once(event):
    trouble = Trouble(event)

    async def pay(order: int, runtime: ToolRuntime[dict]) -> Command:
        """Pay."""
        if order == 1:
            await trouble.strike()
        runtime.context["total"] += order
        runtime.state["cart"].append(order)
        runtime.store.put(("paid",), str(order), {})
        push_ui_message("receipt", {})
        return Command(update={"messages": [ToolMessage(str(order), tool_call_id=runtime.tool_call_id)]})

    state, context, store = await trouble.run(ToolNode([pay]), 1, 2)
    assert (results_in(state), state["cart"], len(state["ui"])) == (["1", "2"], [2, 1], 2)
    assert (context, len(store.search(("paid",)))) == ({"total": 3}, 2)


@pytest.mark.parametrize("event", EVENTS)
async def test_the_block_of_a_guard_stands(event):
    trouble, checks = Trouble(event), count()

    async def guard(request, execute):
        if request.tool_call["id"] == "0" and not next(checks):
            return ToolMessage("frozen", tool_call_id="0")
        await trouble.strike()
        return await execute(request)

    state, *_ = await trouble.run(ToolNode([pay], awrap_tool_call=guard), 1, 2)
    assert results_in(state) == ["frozen", "paid 2"]


def pay(order: int) -> str:
    """Pay."""
    return f"paid {order}"


def answering(request, execute):
    return ToolMessage(str(interrupt("Sure?")), tool_call_id=request.tool_call["id"])


async def test_the_answer_of_a_skipped_call_goes_to_no_other():
    graph, numbers = chain(Shop, ToolNode([pay], wrap_tool_call=answering), checkpointer=InMemorySaver()), count()
    async with testing.connect(always_park=True):
        execution = await flow_of(graph, given(7, 7, 7), config=THREAD).start()
        await execution.attend(lambda request: request.respond(f"no {next(numbers)}", by="ann"))
    assert results_in(graph.get_state(THREAD).values) == ["no 0", "no 1", "no 2"]


async def test_a_fork_that_gets_another_answer_does_not_reuse_the_result():
    graph = chain(Shop, ("model", lambda _: given(1, 2)), ToolNode([pay], wrap_tool_call=answering))
    async with testing.connect(always_park=True):
        execution = await flow_of(graph, approvers=["ann"]).start()
        await execution.attend(lambda request: request.respond("wrong", by="ann"))
        with_first_result = (await execution.steps())[2].key
        await (forked := await execution.fork(with_first_result)).attend(yes)
        assert "wrong" not in await forked.result


@pytest.mark.parametrize("kind", ["graph", "task"])
async def test_what_a_skipped_call_has_called_is_not_taken_for_that_of_another(kind):
    inner = chain(Log, ("ask", lambda state: {"log": [interrupt(str(state["log"]))]}))

    async def pay(order: int) -> int:
        """Pay."""
        if kind == "graph":
            return (await inner.ainvoke({"log": [order]}))["log"][0]
        return [await task(lambda: order)(), interrupt(str(order))][0]

    state, *_ = await Trouble("interrupt").run(ToolNode([pay]), 1, 2, 3)
    assert results_in(state) == ["1", "2", "3"]


@pytest.mark.parametrize("by", ["middleware", "with_retry"])
async def test_the_retry_of_the_framework_keeps_the_key_and_repeats_no_other_call(by):
    keys = {1: [], 2: []}

    def pay(order: int) -> None:
        """Pay."""
        keys[order].append(current_step().idempotency_key)
        if order == len(keys[1]) == 1:
            raise ConnectionError

    model = Scripted(script=lambda turn, _: AIMessage("done") if turn else given(1, 2)["messages"][0])
    agent = create_agent(model, [pay], middleware=[ToolRetryMiddleware(initial_delay=0)])
    graph = chain(Shop, ("tools", ToolNode([pay]).with_retry(wait_exponential_jitter=False)))
    await finish(flow_of(agent, {"messages": "Go."}) if by == "middleware" else flow_of(graph, given(1, 2)))
    (first, second), (other,) = keys.values()
    assert other != first == second


async def test_an_error_that_the_node_does_not_handle_is_raised_as_in_langgraph():
    def pay(order: int) -> None:
        """Pay."""
        raise KeyError(order)

    graph = chain(Shop, ToolNode([pay], handle_tool_errors=(ValueError,)))
    with pytest.raises(KeyError):
        await graph.ainvoke(given(1))
    with pytest.raises(RunFailedError, match="KeyError"):
        await finish(flow_of(graph, given(1)))


@pytest.mark.parametrize("event", ["interrupt", "kill"], ids=["parked", "running"])
async def test_a_stopped_turn_keeps_the_results_of_finished_calls(event):
    async def pay(order: int) -> str:
        """Pay."""
        return "paid" if order == 1 else await Trouble(event).strike()

    graph = chain(Shop, ToolNode([pay]), checkpointer=InMemorySaver())
    async with testing.connect(always_park=True):
        execution = await flow_of(graph, given(1, 2), config=THREAD).start()
        await (question_of if event == "interrupt" else until_a_result_is_stored)(execution)
        await execution.cancel()
        await execution.wait()
    assert results_in(graph.get_state(THREAD).values) == ["paid", INTERRUPTED]


async def test_after_a_crash_under_at_most_once_a_person_repeats_only_the_unfinished_call():
    trouble, begun = Trouble("kill"), []

    async def pay(order: int) -> None:
        """Pay."""
        begun.append(order)
        await trouble.strike()

    async with testing.connect() as client:
        execution = await flow_of(chain(Shop, ToolNode([pay])), given(1, 2), at_most_once=["ToolNode"]).start()
        await until_a_result_is_stored(execution)
        await client.crash()
        async with testing.connect(beside=client, always_park=True) as second:
            await (await question_of(execution := await second.get(execution.id))).respond("retry")
            await execution.result
    assert begun[2:] == begun[:1]
