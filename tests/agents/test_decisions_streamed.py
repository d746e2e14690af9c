"""With ``stream="events"``, all adapters send the same parts, once each, although the run is replayed."""

import agents
import pytest
from langgraph.func import task
from langgraph.graph import START, StateGraph
from langgraph.types import RetryPolicy, interrupt

from osprotocol import Context, current_step, testing, workflow
from osprotocol.agents.langgraph import run_graph
from osprotocol.agents.openai import run_streamed
from tests.agents import decisions_program as program
from tests.agents.decisions import LAST, Model
from tests.agents.suite.provider import Provider
from tests.conformance.scenarios.stream import read

pytestmark = pytest.mark.agents


async def with_run_streamed(ctx):
    agent = agents.Agent("clerk", model="first", tools=[*map(agents.function_tool, program.code.tools)])
    async for _ in run_streamed(ctx, agent, "Go.", policy=program.code.policy).stream_events():
        pass


ADAPTERS = {name: run for name, run in program.ADAPTERS.items() if name != "plain"}
ADAPTERS["run_streamed"] = lambda ctx: ctx.host(with_run_streamed(ctx))


@workflow(name="streaming-clerk", keep_stream=True)
async def clerk(ctx: Context, adapter: str) -> None:
    await ADAPTERS[adapter](ctx)
    await ctx.wait_for_approval(LAST)


@pytest.fixture(autouse=True)
def _provider(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(program, "code", program.Code(options={"stream": "events"}))
    with Provider(Model()) as provider:
        for name, value in provider.environment.items():
            monkeypatch.setenv(name, value)
        yield


async def answer_when_parked(execution, decision="approve"):
    """Each answer leads to a replay, by code that streams."""
    async for event in execution.events():
        for request in (await execution.refresh()).requests if event.type == "run.parked" else ():
            assert request.kind != "attention", request.prompt
            program.code.options = {"stream": "events"}
            await (request.approve() if request.prompt == LAST else program.answer(request, decision))
    await execution.result


@pytest.mark.parametrize(("decision", "told"), [("approve", "done"), ("reject", "Paid in full.")])
@pytest.mark.parametrize("adapter", ADAPTERS)
async def test_a_call_precedes_its_request_and_its_result_follows(adapter, decision, told):
    async with testing.connect(always_park=True):
        execution = await clerk.start(adapter)
        await answer_when_parked(execution, decision)
        items = await read(execution)
    assert "".join(one.data for one in items if isinstance(one.data, str)) == "Bye."
    data = [one.data if one.kind == "part" else {"type": one.kind} for one in items if isinstance(one.data, dict)]
    looked_up = [one for one in data if one.get("tool", "").endswith("look_up")]
    assert [one.get("arguments") or one["result"] for one in looked_up] == [{"order": 7}, "lost"]
    call, _, _, result, *_ = rest = [one for one in data if one not in looked_up]
    assert " ".join(one["type"] for one in rest) == "tool_call request outcome tool_result request outcome end"
    assert (call["arguments"], call["id"], call["tool"]) == ({"amount": 300}, result["id"], result["tool"])
    assert told in result["result"]


@pytest.mark.parametrize("adapter", ["openai", "pydantic-ai", "langchain", "langgraph"])
async def test_a_deploy_may_turn_streaming_on_while_a_run_waits(adapter):
    program.code.options = {}
    async with testing.connect(always_park=True):
        execution = await clerk.start(adapter)
        await answer_when_parked(execution)
        assert "".join(one.data for one in await read(execution) if isinstance(one.data, str)) == "Bye."


@pytest.mark.parametrize("cancels", [True, False], ids=["cancel", "break"])
async def test_a_streamed_run_that_the_code_leaves_early_is_replayed(cancels):
    async def leave(ctx):
        agent = agents.Agent("clerk", model="first", tools=[*map(agents.function_tool, program.code.tools)])
        result = run_streamed(ctx, agent, "Go.", policy={"*": program.ASK})
        async for event in result.stream_events():
            if event.type == "raw_response_event":
                if not cancels:
                    break
                result.cancel()
        return result.final_output

    @workflow(name="leaving-clerk")
    async def flow(ctx: Context) -> None:
        await ctx.wait_for_approval(LAST, payload=await ctx.host(leave(ctx)))

    async with testing.connect(always_park=True):
        await answer_when_parked(await flow.start())


@pytest.mark.parametrize("parks", [False, True], ids=["warm", "replayed"])
@pytest.mark.parametrize(("cause", "shown"), [("interrupt", 2), ("error", 2), ("task", 1)])
async def test_a_node_that_runs_again_discards_the_parts_that_it_repeats(cause, shown, parks):
    passes = []

    async def write():
        passes.append(None)
        current_step().send(len(passes))

    async def node(state):
        await (task(write)() if cause == "task" else write())
        if cause != "error":
            interrupt("Good?")
        elif len(passes) == 1:
            raise ConnectionError

    graph = StateGraph(dict).add_node(node, retry_policy=RetryPolicy()).add_edge(START, "node").compile()

    @workflow(name=f"repeating-node-{cause}-{parks}", keep_stream=True)
    async def flow(ctx: Context) -> None:
        await run_graph(ctx, graph, {}, stream=True)

    async with testing.connect(always_park=parks):
        execution, part_by_key = await flow.start(), {}
        await execution.attend(lambda request: request.respond("yes"))
        for item in await read(execution):
            if item.kind == "part":
                part_by_key[item.key] = item.data
            elif item.kind == "discard":
                del part_by_key[item.data["key"]]
    assert list(part_by_key.values()) == [shown]
