"""One agent in each framework. Its model makes some calls at once, and then repeats their results."""

from contextlib import asynccontextmanager

import agents
import pydantic_ai
from agents.testing import ModelStep, ScriptedModel, assistant_message, function_call
from langchain.agents import create_agent
from langchain_core.messages import AIMessage, ToolMessage
from pydantic_ai.messages import ModelResponse, TextPart, ToolCallPart
from pydantic_ai.models.function import FunctionModel

from osprotocol import Context, testing, workflow
from osprotocol.agents import langchain
from osprotocol.agents.langgraph import run_graph
from osprotocol.agents.openai import run_agent
from osprotocol.agents.pydantic_ai import Durable
from tests.agents import langchain_model
from tests.agents.openai_program import outputs

agents.set_tracing_disabled(True)
QUESTION = {"messages": [("user", "Go.")]}


def pydantic_agent(tools, calls, /, **options):
    def script(messages, info):
        if len(messages) == 1:
            return ModelResponse([ToolCallPart(*call, f"call-{at}") for at, call in enumerate(calls)])
        return ModelResponse([TextPart("|".join(str(part.content) for part in messages[-1].parts))])

    return pydantic_ai.Agent(FunctionModel(script), name="clerk", tools=tools, capabilities=[Durable(**options)])


def langchain_agent(tools, calls, /, middleware=(), **options):
    def script(turn, messages):
        if turn:
            return AIMessage("|".join(message.text for message in messages if isinstance(message, ToolMessage)))
        return langchain_model.calls(*((f"call-{at}", *call) for at, call in enumerate(calls)))

    model = langchain_model.Scripted(script=script)
    return create_agent(model, tools, middleware=[*middleware, langchain.Durable(**options)])


def openai_agent(tools, calls):
    def answer(request):
        if outputs(request):
            return [assistant_message("|".join(outputs(request)))]
        return [function_call(*call, call_id=f"call-{at}") for at, call in enumerate(calls)]

    tools = [tool if isinstance(tool, agents.FunctionTool) else agents.function_tool(tool) for tool in tools]
    return agents.Agent(name="clerk", model=ScriptedModel([ModelStep.respond(answer)] * 20), tools=tools)


async def ask_pydantic_ai(ctx, functions, calls, **options):
    return (await ctx.host(pydantic_agent(functions, calls, **options).run("Go."))).output


async def ask_langchain(ctx, functions, calls, **options):
    return (await ctx.host(langchain_agent(functions, calls, **options).ainvoke(QUESTION)))["messages"][-1].text


async def ask_langgraph(ctx, functions, calls, **options):
    return (await run_graph(ctx, langchain_agent(functions, calls, **options), QUESTION))["messages"][-1].text


async def ask_openai(ctx, functions, calls, **options):
    return (await run_agent(ctx, openai_agent(functions, calls), "Go.", **options)).final_output


ADAPTERS = {
    "pydantic-ai": ask_pydantic_ai,
    "openai": ask_openai,
    "langchain": ask_langchain,
    "langgraph": ask_langgraph,
}


def flow_of(ask, functions, **options):
    """Return a workflow that takes the calls of its model, each as a name and arguments."""

    @workflow(name="limits.agent")
    async def flow(ctx: Context, calls: list[tuple[str, dict]]) -> str:
        return str(await ask(ctx, functions, calls, **options))

    return flow


class Carrier:
    """Notes at which second of virtual time each label is bought. `errors` are raised by the next calls."""

    def __init__(self, client):
        self.client, self._began_at = client, client.clock.now()
        self.seconds, self.errors = [], []

    def buy(self):
        self.seconds.append((self.client.clock.now() - self._began_at) // 1_000_000)
        if self.errors:
            raise self.errors.pop(0)
        return "bought"

    def tool(self):
        async def buy(tenant: str, order: int = 7) -> str:
            """Buy a label."""
            return self.buy()

        return buy


@asynccontextmanager
async def serving(**options):
    async with testing.connect(**options) as client:
        yield Carrier(client)
