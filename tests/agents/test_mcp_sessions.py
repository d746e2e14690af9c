"""A run warns once if it has lost its session of an MCP server: with real clients, and a server in a process."""

import sys
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path

import agents
import pydantic_ai
import pytest
from agents.mcp import MCPServerStdio, MCPUtil
from langchain.agents import create_agent
from langchain_openai import ChatOpenAI
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.prebuilt import ToolNode, tools_condition
from langgraph.types import interrupt
from openai import AsyncOpenAI
from pydantic_ai.models.openai import OpenAIChatModel
from pydantic_ai.providers.openai import OpenAIProvider
from pydantic_ai.toolsets import DynamicToolset

from osprotocol import testing, workflow
from osprotocol.agents import Allow, Ask
from osprotocol.agents.claude import run_claude
from osprotocol.agents.langchain import Durable as DurableMiddleware
from osprotocol.agents.langgraph import run_graph
from osprotocol.agents.openai import run_agent
from osprotocol.agents.pydantic_ai import Durable
from tests.agents import claude_program, mcp_database_program
from tests.agents.claude_shop import _clean as _clean
from tests.agents.claude_shop import pay, shop, turn
from tests.agents.decisions import question_of
from tests.agents.suite import call, in_turn

pytestmark = [pytest.mark.agents, pytest.mark.filterwarnings("ignore:.*langchain.mcp.*beta")]

POLICY = {"clear": Ask(), "mcp__db__clear": Ask(), "*": Allow()}
CHOOSE, CLEAR = call("choose", name="trial"), call("clear")
GO = {"messages": [("user", "Go.")]}


@asynccontextmanager
async def claude(command, client):
    options = replace(claude_program.options(shop.api.url), mcp_servers={"db": command}, allowed_tools=["mcp__db"])
    yield lambda ctx: run_claude(ctx, "Go.", replace(options, tools=[]), policy=POLICY)


@asynccontextmanager
async def openai(command, client, *, prefetches=False):
    async with MCPServerStdio(command, name="db", client_session_timeout_seconds=None) as server:
        agent = agents.Agent("a", model=agents.OpenAIChatCompletionsModel("m", client))
        if prefetches:
            agent.tools = [MCPUtil.to_function_tool(tool, server, False) for tool in await server.list_tools()]
        else:
            agent.mcp_servers = [server]
        quiet = agents.RunConfig(tracing_disabled=True)
        yield lambda ctx: run_agent(ctx, agent, "Go.", policy=POLICY, run_config=quiet)


@asynccontextmanager
async def transport_of(command):
    from fastmcp.client.transports import StdioTransport

    transport = StdioTransport(**command, log_file=Path("server.log"))
    try:
        yield transport
    finally:
        await transport.close()


@asynccontextmanager
async def pydantic(command, client, *, is_dynamic=False):
    from pydantic_ai.mcp import MCPToolset

    async with transport_of(command) as transport:
        server = MCPToolset(transport, id="db")
        toolset = DynamicToolset(lambda _: server, id="db", per_run_step=False) if is_dynamic else server
        model = OpenAIChatModel("m", provider=OpenAIProvider(openai_client=client))
        agent = pydantic_ai.Agent(model, name="a", toolsets=[toolset], capabilities=[Durable(POLICY)])
        yield lambda ctx: ctx.host(agent.run("Go."))


def graph_of(model, tools):
    async def think(state):
        return {"messages": [await model.ainvoke(state["messages"])]}

    def ask(state):
        interrupt("Continue?")

    graph = StateGraph(MessagesState).add_sequence([("tools", ToolNode(tools)), ask, think])
    return graph.add_edge(START, "think").add_conditional_edges("think", tools_condition).compile()


@asynccontextmanager
async def langchain(command, client, *, is_graph=False):
    from langchain.mcp import MCPAdapter

    async with transport_of(command) as transport:
        tools = await MCPAdapter(transport).list_tools()
        model = ChatOpenAI(model="m", api_key="none", root_async_client=client, async_client=client.chat.completions)
        agent = create_agent(model, tools, middleware=[DurableMiddleware(POLICY)])
        yield lambda ctx: run_graph(ctx, graph_of(model, tools), GO) if is_graph else ctx.host(agent.ainvoke(GO))


CLIENTS = {
    "claude": claude,
    "openai": openai,
    "openai prefetched": partial(openai, prefetches=True),
    "pydantic-ai": pydantic,
    "pydantic-ai dynamic": partial(pydantic, is_dynamic=True),
    "langchain": langchain,
    "langgraph": partial(langchain, is_graph=True),
}


async def warnings_of(execution):
    await execution.result
    return [line.message for line in await execution.read_logs() if "new session of MCP server" in line.message]


async def outcome(name, *calls, reconnects=True, database="live"):
    """The databases that a run has cleared, and its warnings. The worker may connect anew during each wait."""
    if name.startswith(("pydantic", "lang")):
        pytest.importorskip("fastmcp", reason="`make setup-agents` installs fastmcp")
    prefix = "mcp__db__" if name == "claude" else ""
    shop.api.script = in_turn(*(replace(made, name=prefix + made.name) for made in calls))
    cleared = Path.cwd() / "cleared"
    command = {"command": sys.executable, "args": ["-IS", mcp_database_program.__file__, str(cleared), database]}
    connections = []

    @workflow(name="mcp-sessions")
    async def flow(ctx):
        await connections[-1](ctx)

    async with AsyncExitStack() as stack:
        client = await stack.enter_async_context(AsyncOpenAI(base_url=f"{shop.api.url}/v1", api_key="none"))
        connections.append(await stack.enter_async_context(CLIENTS[name](command, client)))
        await stack.enter_async_context(testing.connect(always_park=True))
        execution = await flow.start()
        while request := await question_of(execution):
            if reconnects:
                connections.append(await stack.enter_async_context(CLIENTS[name](command, client)))
            await (request.approve(by="ann") if request.kind == "approval" else request.respond("yes"))
        warnings = await warnings_of(execution)
    return cleared.read_text().split(), warnings


@pytest.mark.parametrize("name", CLIENTS)
async def test_a_run_that_loses_two_sessions_warns_once(name):
    cleared, (warning,) = await outcome(name, CHOOSE, CLEAR, CLEAR)
    assert cleared == ["live", "live"]
    assert "'db'" in warning


@pytest.mark.parametrize("name", ["openai", "openai prefetched", "pydantic-ai", "langchain", "langgraph"])
async def test_a_session_that_outlasts_the_replay_causes_no_warning(name):
    assert await outcome(name, CHOOSE, CLEAR, reconnects=False) == (["trial"], [])


@pytest.mark.parametrize("name", ["claude", "openai", "pydantic-ai", "langchain"])
async def test_a_server_that_was_not_used_before_causes_no_warning(name):
    assert await outcome(name, CLEAR, CHOOSE) == (["live"], [])


async def test_a_server_in_the_process_of_the_worker_causes_no_warning():
    shop.say(pay(1), pay(100))
    async with testing.connect(always_park=True):
        assert await warnings_of(await turn("Go.")) == []


@pytest.mark.parametrize("name", ["claude", "openai", "pydantic-ai"])
async def test_a_database_in_the_configuration_or_in_the_call_outlasts_the_session(name):
    cleared, _ = await outcome(name, call("clear", name="staging"), CLEAR, database="trial")
    assert cleared == ["staging", "trial"]
