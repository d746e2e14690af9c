"""`stream=True` keeps the budget, with a server that streams usage only on request."""

import agents
import pydantic_ai
import pytest
from langchain.agents import create_agent
from langchain_core.caches import InMemoryCache
from langchain_openai import ChatOpenAI
from openai import AsyncOpenAI

from osprotocol import Budget, testing, workflow
from osprotocol.agents import pydantic_ai as for_pydantic_ai
from osprotocol.agents.langchain import Durable, durable_model
from osprotocol.agents.langgraph import run_graph
from osprotocol.agents.openai import run_agent, run_streamed
from tests.agents import decisions_program
from tests.agents.decisions import model as model
from tests.agents.decisions import provider as provider
from tests.agents.suite import apis, call, in_turn
from tests.agents.suite.langgraph_programs import Log, chain
from tests.agents.suite.scripts import Broken, Failure

pytestmark = pytest.mark.agents

TWO_RESPONSES = 2 * (apis.INPUT_TOKENS + apis.OUTPUT_TOKENS)
ROOMY = Budget(tokens=10**6)
SCRIPT = in_turn(call("look"), "It is lost.")
OWN = {"stream_options": {"other": True}}


@pytest.fixture(autouse=True)
def server(provider, monkeypatch):
    api = apis.API_BY_PATH["/v1/chat/completions"]

    def events(response, all_events=api.events):
        is_asked = provider.prompts[-1].body.get("stream_options", {}).get("include_usage")
        return [event for event in all_events(response) if event["choices"] or is_asked]

    monkeypatch.setattr(api, "events", events)
    provider.script, provider.prompts = SCRIPT, []
    return provider


async def look() -> str:
    """Look for the order."""
    return "lost"


async def with_openai(ctx, stream=True, run=run_agent, **settings):
    async with AsyncOpenAI() as client:
        chat, given = agents.OpenAIChatCompletionsModel("gpt-4.1", client), agents.ModelSettings(**settings)
        agent = agents.Agent("a", model=chat, tools=[agents.function_tool(look)], model_settings=given)
        await run(ctx, agent, "Go.", stream=stream)
    assert given == agents.ModelSettings(**settings)


async def with_run_streamed(ctx):
    async def read(*args, **options):
        return [event async for event in run_streamed(*args, **options).stream_events()]

    await with_openai(ctx, run=read)


async def with_langchain(ctx, stream=True, **settings):
    chat = ChatOpenAI(model="gpt-4.1", **settings)
    await create_agent(chat, [look], middleware=[Durable(stream=stream)]).ainvoke({"messages": ["Go."]})
    assert chat.stream_usage is settings.get("stream_usage")


async def with_graph(ctx, stream=True, wrap=lambda chat: chat, **settings):
    def node(state):
        wrap(ChatOpenAI(model="gpt-4.1", **settings)).invoke("Go.")

    await run_graph(ctx, chain(Log, ("a", node), ("b", node)), {}, stream=stream)


async def with_async_graph(ctx):
    await run_graph(ctx, create_agent(ChatOpenAI(model="gpt-4.1"), [look]), {"messages": ["Go."]}, stream=True)


async def with_durable_model(ctx):
    await with_graph(ctx, wrap=durable_model)


async def with_pydantic_ai(ctx, stream=True):
    durable = for_pydantic_ai.Durable(stream=stream)
    async with pydantic_ai.Agent("openai-chat:gpt-4.1", name="a", tools=[look], capabilities=[durable]) as agent:
        await agent.run("Go.")


ASKING = [with_openai, with_run_streamed, with_langchain, with_durable_model]


async def outcome(code, budget=ROOMY, **options):
    """The status of a run that inherits the budget, its tokens, and its warnings about usage."""
    ids = []

    @workflow(name="usage-child")
    async def child(ctx):
        ids.append(ctx.id)
        await ctx.host(code(ctx, **options))

    @workflow(name="usage-parent", budget=budget)
    async def parent(ctx):
        await ctx.run(child)

    async with testing.connect(autojump=False) as client:
        status = await (await parent.start()).wait()
        execution = await client.get(ids[0])
        warnings = [
            line.message for line in await execution.read_logs() if "usage" in line.message and "budget" in line.message
        ]
        spending = execution.snapshot.spending
        return status, spending.tokens if spending else 0, warnings


def sent(server, field):
    return [prompt.body.get(field) for prompt in server.prompts]


def rejecting(failure):
    return lambda prompt: failure if "stream_options" in prompt.body else SCRIPT(prompt)


@pytest.mark.parametrize("code", [*ASKING, with_pydantic_ai])
async def test_a_streamed_response_counts(code, server):
    assert await outcome(code) == ("completed", TWO_RESPONSES, [])
    assert all(sent(server, "stream"))


@pytest.mark.parametrize("code", [with_graph, with_async_graph])
async def test_the_model_of_a_node_does_not_stream_at_the_cost_of_the_budget(code):
    status, tokens, [warning] = await outcome(code)
    assert (status, tokens) == ("completed", TWO_RESPONSES)
    assert "stream_usage=True" in warning


async def test_a_graph_that_a_tool_calls_counts_although_it_is_silent():
    async def look() -> str:
        """Ask another graph."""
        await chain(Log, ("a", lambda _: ChatOpenAI(model="gpt-4.1").invoke("Go.") and None)).ainvoke({})
        return "lost"

    graph = create_agent(ChatOpenAI(model="gpt-4.1", stream_usage=True), [look])
    _, tokens, _ = await outcome(lambda ctx: run_graph(ctx, graph, {"messages": ["Go."]}, stream=True))
    assert tokens > TWO_RESPONSES


@pytest.mark.parametrize("options", [{"budget": None}, {"stream_usage": True}, {"use_responses_api": True}])
async def test_otherwise_it_streams(options, server):
    status, _, warnings = await outcome(with_graph, **options)
    assert (status, warnings, sent(server, "stream")) == ("completed", [], [True, True])


@pytest.mark.parametrize(
    ("code", "options"),
    [
        (with_openai, {"include_usage": False}),
        (with_openai, {"extra_body": OWN}),
        (with_openai, {"extra_args": OWN}),
        (with_langchain, {"stream_usage": False}),
        (with_langchain, {"model_kwargs": OWN}),
        (with_graph, {"stream_usage": False}),
    ],
)
async def test_a_user_who_declines_usage_is_warned_once(code, options):
    status, tokens, [warning] = await outcome(code, **options)
    assert (status, tokens) == ("completed", 0)
    assert "'gpt-4.1' has no usage" in warning


@pytest.mark.parametrize(("failure", "requests"), [(Failure(400, message="No stream_options."), 3), (Failure(422), 4)])
@pytest.mark.parametrize("code", ASKING)
async def test_a_server_that_rejects_the_option_still_works(code, failure, requests, server):
    server.script = rejecting(failure)
    status, _, warnings = await outcome(code)
    assert (status, len(warnings), len(server.prompts)) == ("completed", 1, requests)


async def test_pydantic_ai_asks_such_a_server_without_streaming(server):
    server.script = rejecting(Failure(400, message="No stream_options."))
    assert (await outcome(with_pydantic_ai))[:2] == ("completed", TWO_RESPONSES)


@pytest.mark.parametrize(("failure", "requests"), [(Failure(400), 2), (Failure(401), 1), (Broken("It is"), 1)])
@pytest.mark.parametrize("code", [with_openai, with_langchain, with_durable_model])
async def test_other_errors_are_raised(code, failure, requests, server):
    server.script = lambda _: failure
    assert ((await outcome(code))[0], len(server.prompts)) == ("failed", requests)


@pytest.fixture
def _no_usage(monkeypatch):
    api = apis.API_BY_PATH["/v1/chat/completions"]
    monkeypatch.setattr(api, "response", lambda *args, full=api.response: full(*args) | {"usage": None})


@pytest.mark.usefixtures("_no_usage")
@pytest.mark.parametrize("budget", [ROOMY, Budget(usd=1), None])
@pytest.mark.parametrize("code", [with_openai, with_langchain, with_graph, with_pydantic_ai])
async def test_only_a_run_with_a_budget_warns_of_a_response_without_usage(code, budget):
    status, _, warnings = await outcome(code, budget, stream=False)
    assert (status, len(warnings)) == ("completed", budget is not None)


@pytest.mark.usefixtures("_no_usage")
async def test_such_a_response_can_come_from_a_cache():
    assert (await outcome(with_graph, stream=False, cache=InMemoryCache()))[0] == "completed"


@pytest.mark.parametrize("tokens", [0, 5])
async def test_claude_warns_only_without_usage(tokens, model, monkeypatch):
    monkeypatch.setattr(apis, "INPUT_TOKENS", tokens)
    monkeypatch.setattr(apis, "OUTPUT_TOKENS", tokens)
    decisions_program.code.policy = None
    status, _, warnings = await outcome(decisions_program.with_claude)
    assert (status, len(warnings)) == ("completed", not tokens)
