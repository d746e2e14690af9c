"""Agents whose tools a later release treats more strictly. They share the model of `clerks`."""

import asyncio
from collections import defaultdict

import agents
import pydantic_ai
from langchain.agents import create_agent
from langchain_openai import ChatOpenAI

from osprotocol import Budget, Context, Limit, step, workflow
from osprotocol.agents import Allow, Ask
from osprotocol.agents import langchain as for_langchain
from osprotocol.agents import pydantic_ai as for_pydantic_ai
from osprotocol.agents.openai import run_agent

from ..bank import has_paid, transfer
from ..fifth_release.watching import journaled
from ..fourth_release import clerks
from ..fourth_release.stops import LAST, asking, continued
from ..scenario import PHASE, SCENARIOS, ended, outcome, scenario, until
from ..sixth_release import siblings  # noqa: F401 - it registers the scenarios that are deleted here
from .verdicts import attended

# These need a release in which a tool's error cuts off the other tools.
for _name in [name for name in SCENARIOS if ": failed beside " in name]:
    del SCENARIOS[_name]

HAS_RAISED = defaultdict(asyncio.Event)


async def with_openai(ctx, name, tools, policy=None):
    tools = [agents.function_tool(one, failure_error_function=None) for one in tools]
    agent = agents.Agent("clerk", model="scripted", tools=tools)
    return (await run_agent(ctx, agent, name, policy=policy)).final_output


async def with_pydantic_ai(ctx, name, tools, policy=None):
    durable = for_pydantic_ai.Durable(policy)
    agent = pydantic_ai.Agent("openai:scripted", name="clerk", tools=tools, capabilities=[durable])
    return (await ctx.host(agent.run(name))).output


async def with_langchain(ctx, name, tools, policy=None):
    agent = create_agent(ChatOpenAI(model="scripted"), tools, middleware=[for_langchain.Durable(policy)])
    return (await ctx.host(agent.ainvoke({"messages": [name]})))["messages"][-1].text


ADAPTERS = {"openai": with_openai, "pydantic-ai": with_pydantic_ai, "langchain": with_langchain}


def adapter_of(name):
    return ADAPTERS[name.partition(":")[0]]


def tools_that_outlast_an_error(name):
    async def look_up(order: str, item: int) -> str:
        """Look up an item of an order."""
        while PHASE == "before" and not has_paid(*(f"{order}, refund {number}" for number in (1, 2, 3))):  # noqa: ASYNC110
            await asyncio.sleep(0.02)
        HAS_RAISED[order].set()
        return await transfer(f"{order}, look up {item}", "failed")

    async def refund(order: str, item: int) -> str:
        """Pay an item back."""
        paid = await transfer(f"{order}, refund {item}", "in flight" if name.startswith("openai") else None)
        if PHASE == "before":
            await HAS_RAISED[order].wait()
            await asyncio.sleep(0.2)
        return paid

    return [look_up, refund]


@workflow
async def error_beside_other_tools(ctx: Context, name: str):
    """LangChain and Pydantic AI have waited for the refunds. OpenAI has cut them off, so they run again."""
    return await adapter_of(name)(ctx, name, tools_that_outlast_an_error(name))


@workflow
async def step_as_a_tool(ctx: Context, name: str):
    """0.6.0 honours the options of such a step only beside a limit."""
    limit = Limit(1, name=name) if "limit" in name else None

    @step(at_most_once=True, limit=limit)
    async def refund(order: str, item: int) -> str:
        """Pay an item back."""
        return await transfer(f"{order}, refund {item}", "in flight" if item == clerks.LAST else None)

    return await adapter_of(name)(ctx, name, [clerks.look_up, refund])


@workflow
async def past_a_misspelled_rule(ctx: Context, name: str):
    """The calls have ended by the upgrade, so nobody is asked and none is repeated."""
    answer = await adapter_of(name)(ctx, name, clerks.TOOLS, {"refunds": Ask(), "*": Allow()})
    _ = await ctx.wait_for_approval(LAST)
    return answer


@workflow(budget=Budget(usd=1))
async def past_an_unknown_price(ctx: Context, name: str):
    answer = await adapter_of(name)(ctx, name, clerks.TOOLS)
    _ = await ctx.wait_for_approval(LAST)
    return answer


def _register(name, flow, reach):
    async def finish(client, run):
        return await outcome(client, await attended(await continued(run), name, lambda done: False))

    @scenario(finish, name)
    async def prepare(client):
        return await reach(await flow.start(name), name)


async def in_the_last_refund(run, name):
    return await journaled(await until(run, lambda _: has_paid(f"{name}, refund {clerks.LAST}")), "steps.running")


for _adapter in ADAPTERS:
    _register(
        f"{_adapter}: failed after its siblings among several calls",
        error_beside_other_tools,
        lambda run, _: ended(run),
    )
    _register(f"{_adapter}: waiting past a misspelled rule", past_a_misspelled_rule, lambda run, _: asking(run, LAST))
_register("pydantic-ai: waiting past an unknown price", past_an_unknown_price, lambda run, _: asking(run, LAST))
for _adapter in ("pydantic-ai", "langchain"):
    _register(f"{_adapter}: in flight in a step", step_as_a_tool, in_the_last_refund)
_register("pydantic-ai: in flight in a step with a limit", step_as_a_tool, in_the_last_refund)
