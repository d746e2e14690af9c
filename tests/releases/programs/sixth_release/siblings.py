"""Agents in which one tool raised beside running ones, and votes on an interrupt. They share the model of `clerks`.

The model calls one look-up and three refunds at once. The first refund ends before the look-up raises. 0.5.0 cuts off
the others, so a retry executes them again with their keys: also the sync one, which went on to finish.
"""

import asyncio
import threading
from collections import defaultdict
from contextlib import aclosing

import pydantic_ai
from langchain.agents import create_agent
from langchain_openai import ChatOpenAI

from osprotocol import Context, current_step, workflow
from osprotocol.agents import langchain as for_langchain
from osprotocol.agents import pydantic_ai as for_pydantic_ai

from ..bank import PAYMENTS, has_paid, transfer
from ..fifth_release.graphs import purchase
from ..fourth_release.stops import asking
from ..scenario import EFFECTS, PHASE, asked, effect, ended, outcome, scenario, until

FIRST_REFUND = 1
LOOK_UP_MAY_RAISE = defaultdict(asyncio.Event)
REFUNDS_MAY_END = defaultdict(threading.Event)


async def look_up(order: str, item: int) -> str:
    """Look up an item of an order."""
    if PHASE == "before":
        await LOOK_UP_MAY_RAISE[order].wait()
    return await transfer(f"{order}, look up {item}", "failed")


def async_refund():
    async def refund(order: str, item: int) -> str:
        """Pay an item back."""
        return await transfer(f"{order}, refund {item}", None if item == FIRST_REFUND else "in flight")

    return refund


def sync_refund():
    def refund(order: str, item: int) -> str:
        """Pay an item back."""
        name = f"{order}, refund {item}"
        PAYMENTS.append([name, current_step().idempotency_key])
        if PHASE == "before" and item != FIRST_REFUND:
            REFUNDS_MAY_END[order].wait()
        return effect(name)

    return refund


def tools_of(name):
    return [look_up, sync_refund() if "beside sync" in name else async_refund()]


@workflow
async def langchain_siblings(ctx: Context, name: str):
    agent = create_agent(ChatOpenAI(model="scripted"), tools_of(name), middleware=[for_langchain.Durable()])
    return (await ctx.host(agent.ainvoke({"messages": [name]})))["messages"][-1].text


@workflow
async def pydantic_ai_siblings(ctx: Context, name: str):
    durable = for_pydantic_ai.Durable()
    agent = pydantic_ai.Agent("openai:scripted", name="clerk", tools=tools_of(name), capabilities=[durable])
    return (await ctx.host(agent.run(name))).output


async def retried(client, run):
    return await outcome(client, await run.retry())


async def wait_for_the_first_refund(run):
    """Wait until the journal has two results: the model's and that refund's."""
    completed = 0
    async with aclosing(run.events()) as events:
        async for event in events:
            completed += event.type == "step.completed"
            if completed == 2:
                return


def _register(adapter, flow, kind):
    name = f"{adapter}: failed beside {kind} tools among several calls"
    refunds = [f"{name}, refund {item}" for item in (1, 2, 3)]

    @scenario(retried, name)
    async def prepare(client):
        run = await until(await flow.start(name), lambda _: has_paid(*refunds))
        await wait_for_the_first_refund(run)
        LOOK_UP_MAY_RAISE[name].set()
        await ended(run)
        REFUNDS_MAY_END[name].set()
        return await until(run, lambda _: kind == "async" or set(refunds) <= set(EFFECTS))


for _kind in ("async", "sync"):
    _register("langchain", langchain_siblings, _kind)
    _register("pydantic-ai", pydantic_ai_siblings, _kind)


def _register_vote(verb):
    """Register an interrupt that 0.5.0 has marked as one, so that a vote answers it with True or False."""
    name = f"interrupt: waiting for {verb}"

    async def finish(client, run):
        await getattr(run, verb)(by="ann")
        return await outcome(client, run)

    @scenario(finish, name)
    async def prepare(client):
        run = await asked(await purchase.start(name))
        await run.respond("paper", by="ann")
        return await asking(run, "Buy?")


_register_vote("approve")
_register_vote("reject")
