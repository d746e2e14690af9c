"""A turn that is stopped keeps what it has done, and the next turn can start from that."""

import asyncio
from unittest import mock

import agents
import pydantic_ai
import pytest
from deepagents import create_deep_agent
from langchain.agents import create_agent
from langchain.agents.middleware import wrap_model_call
from langchain_openai import ChatOpenAI
from langgraph.checkpoint.memory import InMemorySaver

from osprotocol import Context, RunStatus, testing, workflow
from osprotocol.agents import Allow, Ask, langchain, langgraph, openai
from osprotocol.agents.pydantic_ai import Durable
from osprotocol.workflow import known_workflows
from tests.agents.suite.provider import Provider
from tests.agents.suite.scripts import call

pytestmark = pytest.mark.agents

THREAD = {"configurable": {"thread_id": "chat"}}
POLICY = {"send": Ask(), "*": Allow()}
KEPT = ["interrupted, outcome unknown", "paid"]


def with_langchain(tools, create=create_agent):
    model = ChatOpenAI(model="gpt-4.1")
    agent = create(model, tools, middleware=[langchain.Durable(POLICY)], checkpointer=InMemorySaver())
    return lambda ctx, text: ctx.host(agent.ainvoke({"messages": [("user", text)]}, THREAD))


def with_deep_agents(tools):
    return with_langchain(tools, create_deep_agent)


def with_langgraph(tools):
    graph = create_agent(ChatOpenAI(model="gpt-4.1"), tools, checkpointer=InMemorySaver())
    return lambda ctx, text: langgraph.run_graph(ctx, graph, {"messages": [("user", text)]}, THREAD)


def with_openai(tools, run=openai.run_agent):
    tools = [agents.function_tool(one, needs_approval=one.__name__ == "send") for one in tools]
    agent, session = agents.Agent("clerk", model="gpt-4.1", tools=tools), agents.SQLiteSession("chat")
    return lambda ctx, text: run(ctx, agent, text, session=session)


def with_openai_streamed(tools):
    async def read(*args, **options):
        async for _ in openai.run_streamed(*args, **options).stream_events():
            pass

    return with_openai(tools, lambda ctx, *args, **options: ctx.host(read(ctx, *args, **options)))


def with_pydantic_ai(tools):
    agent, history = pydantic_ai.Agent("openai:gpt-4.1", name="clerk", tools=tools, capabilities=[Durable(POLICY)]), []

    async def turn(text):
        try:
            await agent.run(text, message_history=history if text == "next" else [])
        except asyncio.CancelledError as error:
            history[:] = pydantic_ai.exceptions.RunCancelled.from_cancellation(error).all_messages()
            raise

    return lambda ctx, text: ctx.host(turn(text))


ASKING = [with_langchain, with_deep_agents, with_openai, with_openai_streamed, with_pydantic_ai]


class Chat:
    """In the first turn, the model calls the tools of `rounds`."""

    def __init__(self, provider):
        self.provider, self.payments, self.searching = provider, 0, asyncio.Event()

    async def begin(self, framework, *rounds, races=False):
        async def refund() -> str:
            """Pay back."""
            self.payments += 1
            return "paid"

        async def search() -> str:
            """Never ends."""
            self.searching.set()
            await asyncio.Event().wait()

        async def send() -> str:
            """Needs an approval."""
            return "sent"

        def script(prompt):
            return (
                [call(name) for name in rounds[prompt.turn]]
                if prompt.users[-1] == "first" and rounds[prompt.turn :]
                else "Done."
            )

        @workflow(name="stopped-turn")
        async def flow(ctx: Context, text: str) -> None:
            await (ctx.first(turn(ctx, text), ctx.wait_for_message("stop")) if races else turn(ctx, text))
            await ctx.sleep(1)

        self.flow, self.provider.script, turn = flow, script, framework([refund, search, send])
        return await flow.start("first")

    async def results_in_next_turn(self):
        await (await self.flow.start("next")).result
        return sorted(self.provider.prompts[-1].results)


@pytest.fixture
def chat():
    with (
        Provider() as provider,
        mock.patch.dict("os.environ", provider.environment),
        mock.patch.dict(known_workflows()),
    ):
        agents.set_tracing_disabled(True)
        yield Chat(provider)


async def until(execution, is_wanted):
    async for event in execution.events():
        if is_wanted(event):
            return
    await execution.result
    raise AssertionError("the run has ended before")


async def until_asked(execution):
    await until(execution, lambda event: (event.type, event.name) == ("request.opened", "approval"))
    await until(execution, lambda event: event.type == "run.parked")


@pytest.mark.parametrize("rounds", [[["refund"], ["search"]], [["search", "refund"]]], ids=["in turn", "side by side"])
@pytest.mark.parametrize("framework", [*ASKING, with_langgraph])
async def test_a_cancel_during_a_tool_keeps_the_payment(chat, framework, rounds):
    async with testing.connect():
        execution = await chat.begin(framework, *rounds)
        await until(execution, lambda event: event.type == "step.completed" and "paid" in str(event.data))
        await chat.searching.wait()
        await execution.cancel()
        assert await execution.wait() is RunStatus.CANCELLED
        assert await chat.results_in_next_turn() == KEPT


@pytest.mark.parametrize("races", [False, True], ids=["cancel", "race"])
@pytest.mark.parametrize("framework", ASKING)
async def test_a_stop_during_an_approval_keeps_the_payment(chat, framework, races):
    async with testing.connect(always_park=True):
        execution = await chat.begin(framework, ["send", "refund"], races=races)
        await until_asked(execution)
        await (execution.send("stop") if races else execution.cancel())
        assert await execution.wait() is (RunStatus.COMPLETED if races else RunStatus.CANCELLED)
        assert await chat.results_in_next_turn() == KEPT


@pytest.mark.parametrize("framework", [with_langchain, with_openai])
async def test_a_cancelled_turn_can_be_retried(chat, framework):
    async with testing.connect(always_park=True):
        execution = await chat.begin(framework, ["send", "refund"])
        await until_asked(execution)
        await execution.cancel()
        await execution.wait()
        retry = await execution.retry()
        await until_asked(retry)
        await retry.approve(by="ann")
        await retry.result
        assert (await chat.results_in_next_turn(), chat.payments) == (["paid", "sent"], 1)


async def test_a_call_is_kept_if_the_cancel_overtakes_the_response_in_a_replay(chat):
    @wrap_model_call
    async def lag(request, handler):
        response = await handler(request)
        for _ in range(200):
            await asyncio.sleep(0)
        return response

    def create(model, tools, middleware, **options):
        return create_agent(model, tools, middleware=[lag, *middleware], **options)

    async with testing.connect() as first:
        execution = await chat.begin(lambda tools: with_langchain(tools, create), ["refund"], ["search"])
        await chat.searching.wait()
        await first.crash()
        async with testing.connect(beside=first, worker=False) as other:
            await (await other.get(execution.id)).cancel()
        async with testing.connect(beside=first) as second:
            await (await second.get(execution.id)).wait()
            assert await chat.results_in_next_turn() == KEPT
