"""The limit of a tool, a model or a node holds across runs. Where it cannot, the run fails with a clear error."""

import asyncio
from typing import TypedDict

import agents
import pydantic_ai
import pytest
from langchain.agents.middleware import ToolRetryMiddleware
from langchain.tools import ToolRuntime
from langgraph import func
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.prebuilt import ToolNode
from pydantic import BaseModel

from osprotocol import Context, Limit, RetryLater, step, task, testing, workflow
from osprotocol.agents import Ask, Deny
from osprotocol.agents.langgraph import run_graph
from tests.agents import langchain_model
from tests.agents import limits_program as program
from tests.agents.limits_program import ADAPTERS, QUESTION, flow_of, serving
from tests.agents.parallel_program import until_event

pytestmark = pytest.mark.agents

HOUR = 3_600
HOURLY = Limit(starts=1, per=HOUR)
ANN, BOB = ("buy", {"tenant": "ann"}), ("buy", {"tenant": "bob"})
everywhere = pytest.mark.parametrize("always_park", [False, True], ids=["in-memory", "parked"])


@pytest.fixture(params=ADAPTERS)
def ask(request):
    return ADAPTERS[request.param]


def hourly(key):
    return {"buy": {"limit": Limit(starts=1, per=HOUR, key=key)}}


async def results_of(flow, *inputs):
    """Execute runs one after another."""
    return [await (await flow.start(given)).result for given in inputs]


async def error_of(flow, given):
    run = await flow.start(given)
    assert await run.wait() == "failed"
    return run.snapshot.error.message


# ---------------------------------------------------------------------- tools


@everywhere
async def test_the_rate_of_a_tool_holds_across_runs_and_parallel_calls(ask, always_park):
    async with serving(always_park=always_park) as carrier:
        flow = flow_of(ask, [carrier.tool()], tools={"buy": {"limit": HOURLY}})
        runs = [await flow.start([ANN, BOB]) for _ in range(2)]
        assert [await run.result for run in runs] == ["bought|bought"] * 2
        assert carrier.seconds == [0, HOUR, 2 * HOUR, 3 * HOUR]


async def test_parallel_calls_share_the_slots_of_their_tool(ask):
    async def buy(tenant: str) -> str:
        """Buy a label."""
        executing.append(tenant)
        for _ in range(50):
            await asyncio.sleep(0)
        return str(len(executing)) + executing.pop()

    executing = []
    async with serving():
        flow = flow_of(ask, [buy], tools={"*": {"limit": Limit(1)}})
        assert await results_of(flow, [ANN, BOB]) == ["1ann|1bob"]


@pytest.mark.parametrize("is_sync", [False, True], ids=["async", "sync"])
async def test_a_step_as_a_tool_keeps_its_limit(ask, is_sync):
    def buy(tenant: str) -> str:
        """Buy a label."""
        return carrier.buy()

    async with serving() as carrier:
        tool = step(limit=HOURLY)(buy if is_sync else carrier.tool())
        await results_of(flow_of(ask, [tool]), [ANN], [BOB])
        assert carrier.seconds == [0, HOUR]


async def test_a_method_as_a_tool_keeps_its_limit(ask):
    class Shop:
        @step(limit=Limit(starts=1, per=HOUR, key=lambda tenant: tenant))
        async def buy(self, tenant: str) -> str:
            """Buy a label."""
            return carrier.buy()

    async with serving() as carrier:
        await results_of(flow_of(ask, [Shop().buy]), [ANN], [BOB], [ANN])
        assert carrier.seconds == [0, 0, HOUR]


async def test_a_step_as_a_tool_shares_its_limit_with_workflows(ask):
    @workflow(name="limits.plain")
    async def plain(ctx: Context) -> str:
        return await ctx.step(tool, "ann")

    async with serving() as carrier:
        tool = step(name="label", limit=Limit(starts=1, per=HOUR, key=lambda tenant, order: (tenant, order)))(
            carrier.tool()
        )
        await (await plain.start()).result
        await results_of(flow_of(ask, [tool]), [ANN])
        assert carrier.seconds == [0, HOUR]


async def test_a_step_without_a_limit_stays_a_plain_function(ask):
    async with serving() as carrier:
        carrier.errors = [ConnectionError()]
        await (await flow_of(ask, [step(retry=3)(carrier.tool())]).start([ANN])).wait()
        assert carrier.seconds == [0]


async def test_the_default_name_is_that_of_the_tool(ask):
    async with serving(autojump=False) as carrier:
        await flow_of(ask, [carrier.tool()], tools={"*": {"limit": HOURLY}}).start([ANN, BOB])
        queued = await anext(event async for event in carrier.client.events() if event.type == "step.queued")
        assert queued.data["limit"] == "buy"


@pytest.mark.parametrize(
    "key",
    [
        lambda tenant, order: (tenant, order),
        lambda who, number: (who, number),
        lambda tenant: tenant,
        lambda tenant, *_: tenant,
        lambda **given: (given["tenant"], given["order"]),
    ],
    ids=["names", "positions", "some", "variadic", "keywords"],
)
async def test_the_key_gets_the_arguments_of_the_tool(ask, key):
    async with serving() as carrier:
        again = ("buy", {"order": "7", "tenant": "ann"})
        await results_of(flow_of(ask, [carrier.tool()], tools=hourly(key)), [ANN], [BOB], [again])
        assert carrier.seconds == [0, 0, HOUR]


class Order(BaseModel):
    tenant: str


async def test_the_key_gets_validated_arguments(ask):
    async def buy(order: Order, copies: int) -> str:
        """Buy a label."""
        return carrier.buy()

    async with serving() as carrier:
        calls = [[("buy", {"order": {"tenant": name}, "copies": 1})] for name in ("ann", "bob", "ann")]
        await results_of(flow_of(ask, [buy], tools=hourly(lambda order, copies: order.tenant)), *calls)
        assert carrier.seconds == [0, 0, HOUR]


@pytest.mark.parametrize("key", [lambda _, who: who, lambda who: who], ids=["with", "without"])
@pytest.mark.parametrize(
    ("adapter", "context_type"),
    [("pydantic-ai", pydantic_ai.RunContext), ("openai", agents.RunContextWrapper), ("langchain", ToolRuntime)],
)
async def test_the_key_may_take_the_context_of_the_tool(adapter, context_type, key):
    async def buy(context: context_type, tenant: str) -> str:
        """Buy a label."""
        return carrier.buy()

    async with serving() as carrier:
        await results_of(flow_of(ADAPTERS[adapter], [buy], tools=hourly(key)), [ANN], [BOB], [ANN])
        assert carrier.seconds == [0, 0, HOUR]


async def test_the_model_may_correct_a_call_that_lacks_its_key(ask):
    async with serving() as carrier:
        flow = flow_of(ask, [carrier.tool()], tools=hourly(lambda tenant, order: tenant))
        assert await (await flow.start([("buy", {})])).wait() == "completed"


async def test_a_key_that_raises_fails_the_run(ask):
    async with serving() as carrier:
        flow = flow_of(ask, [carrier.tool()], tools=hourly(lambda tenant, order: tenant.name))
        assert "the key of its limit failed with AttributeError" in await error_of(flow, [ANN])


async def test_a_limit_must_be_a_limit(ask):
    async with serving() as carrier:
        flow = flow_of(ask, [carrier.tool()], tools={"buy": {"limit": 5}})
        assert "must be a Limit" in await error_of(flow, [ANN])


async def test_a_denied_call_does_not_count(ask):
    async with serving() as carrier:
        options = {"tools": {"buy": {"limit": HOURLY}}}
        await results_of(flow_of(ask, [carrier.tool()], policy={"buy": Deny("No.")}, **options), [ANN])
        await results_of(flow_of(ask, [carrier.tool()], **options), [ANN])
        assert carrier.seconds == [0]


async def test_the_validator_of_a_tool_does_not_count():
    async with serving() as carrier:
        tool = pydantic_ai.Tool(carrier.tool(), args_validator=lambda ctx, tenant, order: None)
        await results_of(flow_of(program.ask_pydantic_ai, [tool], tools=hourly(lambda tenant: tenant)), [ANN])
        assert carrier.seconds == [0]


async def test_the_key_of_an_output_function_gets_its_arguments():
    async def ask(ctx, functions, calls, **options):
        agent = program.pydantic_agent([], calls, **options)
        return await ctx.host(agent.run("Go.", output_type=pydantic_ai.ToolOutput(*functions, name="buy")))

    async with serving() as carrier:
        await results_of(flow_of(ask, [carrier.tool()], tools=hourly(lambda tenant: tenant)), [ANN], [BOB], [ANN])
        assert carrier.seconds == [0, 0, HOUR]


async def test_the_key_of_a_tool_without_a_function_gets_what_its_schema_has():
    async def invoke(context, text):
        return carrier.buy()

    async with serving() as carrier:
        schema = {"type": "object", "properties": {"tenant": {"type": "string"}, "note": {"type": "string"}}}
        tool = agents.FunctionTool("buy", "Buy a label.", schema, invoke, strict_json_schema=False)
        flow = flow_of(program.ask_openai, [tool], tools=hourly(lambda tenant, note: (tenant, note)))
        await results_of(flow, [ANN], [BOB], [ANN])
        assert carrier.seconds == [0, 0, HOUR]


@everywhere
async def test_an_approved_call_counts_once(ask, always_park):
    people = testing.People(testing.Person("mia").approve(times=2))
    async with serving(people=people, always_park=always_park) as carrier:
        flow = flow_of(ask, [carrier.tool()], policy={"buy": Ask()}, tools={"buy": {"limit": HOURLY}})
        await results_of(flow, [ANN], [BOB])
        assert carrier.seconds == [0, HOUR]


async def test_verify_passes_an_agent_with_limits(ask):
    async def buy(tenant: str) -> str:
        """Buy a label."""
        return tenant

    flow = flow_of(ask, [buy], tools={"buy": {"limit": HOURLY}})
    assert await testing.Verifier(max_crashes=6).verify(flow, [ANN, BOB]) == "ann|bob"


@pytest.mark.parametrize("adapter", ["langchain", "langgraph"])
async def test_each_try_of_middleware_counts(adapter):
    async with serving() as carrier:
        carrier.errors = [ConnectionError()]
        middleware = [ToolRetryMiddleware(initial_delay=0, jitter=False)]
        flow = flow_of(ADAPTERS[adapter], [carrier.tool()], tools={"buy": {"limit": HOURLY}}, middleware=middleware)
        assert (await results_of(flow, [ANN]), carrier.seconds) == (["bought"], [0, HOUR])


# --------------------------------------------------------------------- pauses


@everywhere
async def test_a_tool_pauses_its_limit(ask, always_park):
    async with serving(always_park=always_park) as carrier:
        carrier.errors = [RetryLater(HOUR, pause_limit=True)]
        flow = flow_of(ask, [step(retry=1, limit=Limit(1))(carrier.tool())])
        assert (await results_of(flow, [ANN, BOB]), carrier.seconds) == (["bought|bought"], [0, HOUR, HOUR])


async def test_a_tool_without_retries_pauses_its_limit(ask):
    async with serving() as carrier:
        carrier.errors = [RetryLater(HOUR, pause_limit=True)]
        flow = flow_of(ask, [carrier.tool()], tools={"buy": {"limit": Limit(5)}})
        await (await flow.start([ANN])).wait()
        await results_of(flow, [BOB])
        assert carrier.seconds == [0, HOUR]


async def test_a_pause_without_a_limit_fails_the_run(ask):
    async with serving() as carrier:
        carrier.errors = [RetryLater(HOUR, pause_limit=True)]
        assert "has no limit to pause" in await error_of(flow_of(ask, [carrier.tool()]), [ANN])


# ------------------------------------------------------------ while a call waits


@everywhere
async def test_a_cancel_takes_a_waiting_call_out_of_the_queue(ask, always_park):
    async with serving(always_park=always_park, autojump=False) as carrier:
        run = await flow_of(ask, [carrier.tool()], tools={"buy": {"limit": HOURLY}}).start([ANN, BOB])
        await until_event(carrier.client, "run.parked" if always_park else "step.queued")
        await run.cancel()
        assert await run.wait() == "cancelled"
        assert carrier.client._engine.store.loop_reader.rows("step_limits_after", ("", 9)) == []


@everywhere
@pytest.mark.parametrize("adapter", ["pydantic-ai", "langchain"])
async def test_the_error_of_another_tool_does_not_wait_for_the_limit(adapter, always_park):
    async def look_up() -> str:
        """Look up the parcel."""
        if errors:
            raise errors.pop()
        return "found"

    errors = [ConnectionError("the carrier is down")]
    async with serving(always_park=always_park, autojump=False) as carrier:
        flow = flow_of(ADAPTERS[adapter], [carrier.tool(), look_up], tools={"buy": {"limit": HOURLY}})
        await results_of(flow, [ANN])
        run = await flow.start([BOB, ("look_up", {})])
        assert (await run.wait(), carrier.seconds) == ("failed", [0])
        retry = await run.retry()
        await carrier.client.clock.advance(HOUR)
        assert (await retry.result, carrier.seconds) == ("bought|found", [0, HOUR])


@everywhere
@pytest.mark.parametrize("adapter", ["openai", "langgraph"])
async def test_a_run_with_a_failed_and_a_waiting_tool_ends(adapter, always_park):
    async def look_up() -> str:
        """Look up the parcel."""
        raise ConnectionError("the carrier is down")

    tool = agents.function_tool(look_up, failure_error_function=None) if adapter == "openai" else look_up
    async with serving(always_park=always_park) as carrier:
        flow = flow_of(ADAPTERS[adapter], [carrier.tool(), tool], tools={"buy": {"limit": HOURLY}})
        await results_of(flow, [ANN])
        assert "the carrier is down" in await error_of(flow, [BOB, ("look_up", {})])


# ----------------------------------------------------------- models and nodes


@everywhere
async def test_the_rate_of_a_model_holds(ask, always_park):
    async with serving(always_park=always_park) as carrier:
        await results_of(flow_of(ask, [carrier.tool()], model={"limit": HOURLY}), [ANN], [BOB])
        assert carrier.seconds == [0, 2 * HOUR]


class State(TypedDict):
    tenant: str


def running(graph):
    @workflow(name="limits.graph")
    async def flow(ctx: Context, given: dict) -> None:
        await run_graph(ctx, graph, given)

    return flow


def graph_of(node, state=State):
    return StateGraph(state).add_node("ship", node).add_edge(START, "ship").compile()


TENANTS = {"tenant": "ann"}, {"tenant": "bob"}, {"tenant": "ann"}
BY_TENANT = Limit(starts=1, per=HOUR, key=lambda state: state["tenant"])


@everywhere
@pytest.mark.parametrize("is_sync", [False, True], ids=["async", "sync"])
async def test_a_step_as_a_node_keeps_its_limit(is_sync, always_park):
    def ship_in_thread(state: State) -> None:
        carrier.buy()

    async def ship(state: State) -> None:
        carrier.buy()

    async with serving(always_park=always_park) as carrier:
        await results_of(running(graph_of(step(limit=BY_TENANT)(ship_in_thread if is_sync else ship))), *TENANTS)
        assert carrier.seconds == [0, 0, HOUR]


async def test_a_node_pauses_its_limit():
    @step(retry=1, limit=Limit(1))
    async def ship(state: State) -> None:
        carrier.buy()

    async with serving() as carrier:
        carrier.errors = [RetryLater(HOUR, pause_limit=True)]
        runs = [await running(graph_of(ship)).start(given) for given in TENANTS]
        await asyncio.gather(*(run.wait() for run in runs))
        assert carrier.seconds == [0, HOUR, HOUR, HOUR]


@everywhere
async def test_a_step_as_a_task_of_an_entrypoint_keeps_its_limit(always_park):
    @func.task
    @step(limit=BY_TENANT)
    async def ship(state: dict) -> None:
        carrier.buy()

    @func.entrypoint()
    async def main(given: dict) -> None:
        await ship(given)

    async with serving(always_park=always_park) as carrier:
        await results_of(running(main), *TENANTS)
        assert carrier.seconds == [0, 0, HOUR]


# ------------------------------------------------------ where no limit can apply


@pytest.mark.parametrize(
    "decorate", [step(limit=HOURLY), task(name="limits.label", step_limit=HOURLY)], ids=["step", "task"]
)
async def test_a_tool_cannot_call_a_limited_step_as_a_function(ask, decorate):
    async def buy(tenant: str) -> str:
        """Buy a label."""
        try:
            return await label(tenant)
        except Exception:  # noqa: BLE001 - as frameworks do
            return "sorry"

    async with serving() as carrier:
        label = decorate(carrier.tool())
        assert "its limit cannot apply" in await error_of(flow_of(ask, [buy]), [ANN])
        assert carrier.seconds == []


async def test_a_tool_can_wait_for_a_limited_task(ask):
    async def buy(tenant: str) -> str:
        """Buy a label."""
        return await (await label.start(tenant)).result

    async with serving() as carrier:
        label = task(name="limits.label", step_limit=Limit(1))(carrier.tool())
        assert await results_of(flow_of(ask, [buy]), [ANN, BOB]) == ["bought|bought"]


async def test_a_tool_cannot_have_two_limits(ask):
    async with serving() as carrier:
        flow = flow_of(ask, [step(limit=HOURLY)(carrier.tool())], tools={"*": {"limit": Limit(5, name="all")}})
        assert "which has the limit 'all'" in await error_of(flow, [ANN])


async def test_a_tool_node_cannot_call_a_limited_step():
    async with serving() as carrier:
        node = ToolNode([step(limit=HOURLY)(carrier.tool())], handle_tool_errors=True)
        given = {"messages": [langchain_model.calls(("1", *ANN)).model_dump()]}
        assert "its limit cannot apply" in await error_of(running(graph_of(node, MessagesState)), given)


@pytest.mark.parametrize(
    "options", [{"model": {"limit": HOURLY}}, {"tools": {"buy": {"limit": HOURLY}}}], ids=["model", "tool"]
)
@pytest.mark.parametrize("adapter", ["pydantic-ai", "langchain"])
async def test_an_agent_inside_a_step_cannot_have_limits(adapter, options):
    async def ask_in_step(ctx, functions, calls):
        async def talk() -> None:
            if adapter == "langchain":
                await program.langchain_agent(functions, calls, **options).ainvoke(QUESTION)
            else:
                await program.pydantic_agent(functions, calls, **options).run("Go.")

        await ctx.step(talk)

    async with serving() as carrier:
        assert "cannot apply inside step 'talk'" in await error_of(flow_of(ask_in_step, [carrier.tool()]), [ANN])


@pytest.mark.parametrize("adapter", ADAPTERS)
async def test_a_tool_that_is_not_a_step_cannot_have_a_limit(adapter):
    async with serving() as carrier:
        tool, options = carrier.tool(), {}
        if adapter == "pydantic-ai":
            tool = pydantic_ai.Tool(tool, durable=False)
        elif adapter == "openai":
            tool = program.openai_agent([], []).as_tool("buy", "Buy a label.")
        else:
            options = {"agents": ["buy"]}
        flow = flow_of(ADAPTERS[adapter], [tool], tools={"buy": {"limit": HOURLY}}, **options)
        assert "because it is not a step" in await error_of(flow, [ANN])
