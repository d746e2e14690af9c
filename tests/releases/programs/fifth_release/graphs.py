"""Hand-built graphs of LangGraph. They share the database, the tools and the model of `clerks`."""

from typing import TypedDict

from langchain.agents import create_agent
from langchain_openai import ChatOpenAI
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.types import interrupt

from osprotocol import Context, workflow
from osprotocol.agents import Allow, Ask
from osprotocol.agents.langchain import Durable
from osprotocol.agents.langgraph import run_graph

from ..bank import has_paid, transfer
from ..fourth_release import clerks
from ..fourth_release.stops import ALL_STOPS, asking, at_each_stop, stop_here, stop_of, to_the_end
from ..scenario import asked, outcome, scenario, until
from .refunds import cancelled_at_its_request, refunding_on_cancel


def in_sequence(state, *nodes):
    return StateGraph(state).add_sequence(nodes).add_edge(START, nodes[0].__name__).compile()


class Purchase(TypedDict):
    name: str
    notes: list[str]


async def wrap(state):
    return {"notes": [f"wrapping: {interrupt('Which wrapping?')!r}"]}


async def buy(state):
    paid = await transfer(state["name"]) if interrupt("Buy?") else "declined"
    return {"notes": [*state["notes"], paid]}


@workflow
async def purchase(ctx: Context, name: str):
    async with refunding_on_cancel(ctx, name):
        return (await run_graph(ctx, in_sequence(Purchase, wrap, buy), {"name": name}))["notes"]


def _register_purchase(name, decision):
    async def finish(client, run):
        kind = run.requests[0].kind
        await run.respond(decision, by="ann")
        return [kind, await outcome(client, run)]

    @scenario(finish, name)
    async def prepare(client):
        run = await asked(await purchase.start(name))
        await run.respond("no", by="ann")  # a stored text stays a text
        return await asking(run, "Buy?")


_register_purchase("interrupt: waiting for true", True)
_register_purchase("interrupt: waiting for false", False)
cancelled_at_its_request(purchase, "interrupt: cancelling")


class Notebook(MessagesState):
    name: str
    notes: list[str]


async def scribble(state):
    state["notes"].append(await transfer(f"{state['name']} note"))
    state["messages"][0].content = "corrected"
    state["messages"][0].additional_kwargs["seen"] = ["ann"]


async def pay(state):
    return {"messages": [await transfer(state["name"], stop_of(state["name"]))]}


async def agree(client, run):
    if run.requests:
        await run.respond(True, by="ann")
        return await outcome(client, run)
    return await to_the_end(client, run)


@at_each_stop(stops=ALL_STOPS)
@workflow
async def state_changed_in_place(ctx: Context, name: str):
    state = await run_graph(
        ctx, in_sequence(Notebook, scribble, pay), {"name": name, "notes": [], "messages": ["draft"]}
    )
    if stop_of(name) == "waiting":
        await stop_here(ctx, f"receipt of {name}")
    return [state["notes"], [[message.text, message.additional_kwargs] for message in state["messages"]]]


def agent_with(policy):
    return create_agent(ChatOpenAI(model="scripted"), clerks.TOOLS, middleware=[Durable(policy)])


async def open_ticket(state):
    await transfer(f"{state['messages'][0].text} ticket")


async def close_ticket(state):
    name = state["messages"][0].text
    if stop_of(name) == "waiting":
        interrupt("Close?")
    await transfer(f"{name} mail")


@workflow
async def agent_as_a_node(ctx: Context, name: str):
    graph = in_sequence(MessagesState, open_ticket, ("clerk", agent_with({"*": Allow()})), close_ticket)
    return (await run_graph(ctx, graph, {"messages": [name]}))["messages"][-1].text


def _register_node(stop, status):
    name = f"agent-node: {stop}"

    @scenario(agree, name)
    async def prepare(client):
        run = await agent_as_a_node.start(name)
        await until(run, lambda _: has_paid(f"{name}, refund {clerks.LAST}"))
        return await until(run, lambda run: run.status == status)


_register_node("waiting", "awaiting")
_register_node("failed in a tool", "failed")
_register_node("failed in the model", "failed")
_register_node("in flight", "in-progress")


async def greet(state):
    """Has no effect, since each replay of a hosted graph repeats it."""


@workflow
async def hosted_graph(ctx: Context, name: str):
    graph = in_sequence(MessagesState, greet, ("clerk", agent_with(clerks.POLICY)))
    return (await ctx.host(graph.ainvoke({"messages": [name]})))["messages"][-1].text


@scenario(clerks.finish, "hosted-graph: waiting")
async def hosted(client):
    return await asked(await hosted_graph.start("hosted-graph: waiting"))


@at_each_stop()
@workflow
async def pattern(ctx: Context, name: str):
    """0.4.0 ignored the pattern. The calls have ended by the upgrade, so nobody is asked and none is repeated."""
    state = await ctx.host(agent_with({"ref*": Ask(), "*": Allow()}).ainvoke({"messages": [name]}))
    return [state["messages"][-1].text, await stop_here(ctx, name)]
