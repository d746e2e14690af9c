"""A clerk in each agent adapter. It needs the frameworks, and has a database of its own.

The prompt is the name of the scenario. The model, which `tests.releases.agent_runs` scripts, looks up an order, refunds
three items, and repeats what the tools gave. People approve the first and third refund, and reject the second.
"""

import os

import agents
import claude_agent_sdk as claude
import pydantic_ai
from langchain.agents import create_agent
from langchain_core.messages import ToolMessage
from langchain_openai import ChatOpenAI
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.prebuilt import ToolNode, tools_condition
from langgraph.types import interrupt

from osprotocol import Context, workflow
from osprotocol.agents import Allow, Ask
from osprotocol.agents import langchain as for_langchain
from osprotocol.agents import pydantic_ai as for_pydantic_ai
from osprotocol.agents.claude import run_claude
from osprotocol.agents.langgraph import run_graph
from osprotocol.agents.openai import run_agent

from ..bank import has_paid, transfer
from ..scenario import outcome, scenario, until

POLICY = {"look_up": Allow(), "refund": Ask()}
REJECTED, LAST = 2, 3
STOP_OF_THE_LAST_REFUND = {"failed in a tool": "failed", "in flight": "in flight"}


async def look_up(order: str, item: int) -> str:
    """Look up an item of an order."""
    return await transfer(f"{order}, look up {item}")


async def refund(order: str, item: int) -> str:
    """Pay an item back."""
    stop = STOP_OF_THE_LAST_REFUND.get(order.rpartition(": ")[2]) if item == LAST else None
    return await transfer(f"{order}, refund {item}", stop)


TOOLS = [look_up, refund]


async def with_openai(ctx, name):
    tools = [agents.function_tool(one, failure_error_function=None) for one in TOOLS]
    agent = agents.Agent("clerk", model="scripted", tools=tools)
    return (await run_agent(ctx, agent, name, policy=POLICY, stream="events")).final_output


async def with_pydantic_ai(ctx, name):
    durable = for_pydantic_ai.Durable(POLICY, stream="events")
    agent = pydantic_ai.Agent("openai:scripted", name="clerk", tools=TOOLS, capabilities=[durable])
    return (await ctx.host(agent.run(name))).output


async def with_langchain(ctx, name):
    durable = for_langchain.Durable(POLICY, stream="events")
    agent = create_agent(ChatOpenAI(model="scripted"), TOOLS, middleware=[durable])
    return (await ctx.host(agent.ainvoke({"messages": [name]})))["messages"][-1].text


async def with_langgraph(ctx, name):
    async def review(request, execute):
        call = request.tool_call
        if call["name"] == "refund" and not interrupt(str(call["args"]["item"])):
            return ToolMessage("Paid in full.", tool_call_id=call["id"])
        return await execute(request)

    async def model(state):
        return {"messages": await ChatOpenAI(model="scripted").ainvoke(state["messages"])}

    graph = StateGraph(MessagesState).add_node(model).add_node("tools", ToolNode(TOOLS, awrap_tool_call=review))
    graph.add_edge(START, "model").add_conditional_edges("model", tools_condition).add_edge("tools", "model")
    return (await run_graph(ctx, graph.compile(), {"messages": [name]}, stream="events"))["messages"][-1].text


async def with_claude(ctx, name):
    def as_tool(function):
        async def run(arguments):
            return {"content": [{"type": "text", "text": await function(**arguments)}]}

        return claude.tool(function.__name__, function.__doc__, {"order": str, "item": int})(run)

    options = claude.ClaudeAgentOptions(
        model="scripted",
        cwd="/",  # a session stores it, and every machine has this one
        tools=[],
        system_prompt="You are a clerk.",
        setting_sources=[],
        mcp_servers={"shop": claude.create_sdk_mcp_server("shop", tools=[*map(as_tool, TOOLS)])},
        env={"CLAUDE_CONFIG_DIR": os.environ["CLAUDE_CONFIG_DIR"]},
    )
    policy = {f"mcp__shop__{tool}": rule for tool, rule in POLICY.items()}
    return (await run_claude(ctx, name, options, policy=policy, stream="events")).result


ADAPTERS = {
    "openai": with_openai,
    "pydantic-ai": with_pydantic_ai,
    "langchain": with_langchain,
    "langgraph": with_langgraph,
    "claude": with_claude,
}


@workflow(keep_stream=True)
async def clerk(ctx: Context, name: str):
    return await ADAPTERS[name.partition(":")[0]](ctx, name)


def item_of(request):
    return int(request.prompt) if request.kind == "input" else request.payload["arguments"]["item"]


async def decide(run, request):
    if request.kind == "input":
        await run.respond(item_of(request) != REJECTED, request_id=request.id, by="ann")
    elif item_of(request) == REJECTED:
        await run.reject("Paid in full.", request_id=request.id, by="ann")
    else:
        await run.approve(request_id=request.id, by="ann")


async def finish(client, run):
    """What people are asked, and the result."""
    run, asked = await run.retry() if run.status == "failed" else run, []
    while (await until(run, lambda run: run.requests or run.status.is_final)).requests:
        request = run.requests[0]
        if request.kind != "attention":
            asked.append(item_of(request))
            await decide(run, request)
        elif request.payload["reason"] == "interrupted":
            asked.append("interrupted")
            await run.respond("retry", request_id=request.id, by="ann")
        else:
            break
    return [asked, await outcome(client, run)]


def _register(adapter, stop):
    name = f"{adapter}: {stop}"

    @scenario(finish, name)
    async def prepare(client):
        run = await clerk.start(name)
        for item in range(1, LAST + 1):
            await until(run, lambda run, item=item: item in map(item_of, run.requests) or run.status.is_final)
            assert run.requests, run.snapshot.error
            if item == LAST and stop.startswith("waiting"):
                return await until(run, lambda run: run.status == "awaiting")
            await decide(run, next(one for one in run.requests if item_of(one) == item))
        await until(run, lambda _: has_paid(f"{name}, refund {LAST}"))
        return await until(run, lambda run: stop == "in flight" or run.status == "failed")


for _adapter in ADAPTERS:
    for _stop in ("waiting", "failed in the model", "in flight"):
        _register(_adapter, _stop)
    if _adapter != "claude":  # it defers one call at a time, and tells its model of a tool's error
        for _stop in ("waiting among several calls", "failed in a tool"):
            _register(_adapter, _stop)
