"""Decisions about several calls of one tool, under a policy function that a deploy changes."""

import json

import agents
import pydantic_ai
import pytest
from langchain.agents import create_agent
from langchain_openai import ChatOpenAI

from osprotocol import Context, testing, workflow
from osprotocol.agents import Allow, Ask, Deny
from osprotocol.agents import langchain as for_langchain
from osprotocol.agents import pydantic_ai as for_pydantic_ai
from osprotocol.agents.openai import run_agent
from tests.agents.decisions import (
    provider,  # noqa: F401 - a fixture
    question_of,
)
from tests.agents.suite import Call, in_turn

pytestmark = pytest.mark.agents
AMOUNTS = (5, 5000, 200, 300)


def by_amount(tool, arguments):
    return Allow() if arguments["amount"] < 100 else Ask() if arguments["amount"] < 1000 else Deny("Never.")


async def with_openai(ctx, policy, pay):
    await run_agent(ctx, agents.Agent("clerk", model="m", tools=[agents.function_tool(pay)]), "Go.", policy=policy)


async def with_langchain(ctx, policy, pay):
    agent = create_agent(ChatOpenAI(model="m"), [pay], middleware=[for_langchain.Durable(policy)])
    await agent.ainvoke({"messages": ["Go."]})


def pydantic_agent(policy, pay):
    return pydantic_ai.Agent("openai:m", name="clerk", tools=[pay], capabilities=[for_pydantic_ai.Durable(policy)])


async def with_pydantic_ai(ctx, policy, pay):
    async with pydantic_agent(policy, pay) as agent:
        await agent.run("Go.")


async def with_iter(ctx, policy, pay):
    async with pydantic_agent(policy, pay) as agent, agent.iter("Go.") as nodes:
        async for _ in nodes:
            pass


async def with_run_stream(ctx, policy, pay):
    async with pydantic_agent(policy, pay) as agent, agent.run_stream("Go.") as stream:
        await stream.get_output()


@pytest.mark.parametrize("later", [{"*": Allow()}, {"*": Ask(message="New?")}], ids=["looser", "stricter"])
@pytest.mark.parametrize("order", ["at once", "in turn with one id"])
@pytest.mark.parametrize("adapter", [with_openai, with_langchain, with_pydantic_ai, with_iter, with_run_stream])
async def test_each_call_keeps_its_own_decision(adapter, order, later, provider):  # noqa: F811
    if adapter is with_openai:
        order = order.removesuffix(" with one id")  # the SDK rejects a repeated id
    calls = [Call("pay", json.dumps({"amount": one}), "same" if "id" in order else None) for one in AMOUNTS]
    provider.script, policies, paid = in_turn(*([calls] if order == "at once" else calls)), [by_amount], []

    async def pay(amount: int) -> dict:
        """Pay."""
        paid.append(amount)
        return {"ok": True}

    @workflow(name="mixed-decisions")
    async def flow(ctx: Context) -> None:
        await ctx.host(adapter(ctx, policies[-1], pay))

    async with testing.connect(always_park=True):
        execution = await flow.start()
        while (request := await question_of(execution)) is not None:
            assert request.prompt == "Allow pay?"
            if request.payload["arguments"] == {"amount": 200}:
                await request.approve(value={"tool": "pay", "arguments": {"amount": 150}}, by="ann")
            else:
                policies.append(later)
                await request.reject("Fraud.", by="ann")
        await execution.result
    told = json.dumps(provider.prompts[-1].body)
    assert paid == [5, 150]
    assert [told.count(one) for one in ("Never.", "to {'amount': 150}", "not executed. Reason: Fraud.")] == [1, 1, 1]
