"""Graphs of LangGraph, one for each feature of its documentation."""

import asyncio
import json
import operator
import random
from dataclasses import dataclass, field
from datetime import date
from decimal import Decimal
from pathlib import Path
from threading import Lock
from typing import Annotated, Any, Literal, TypedDict

from langchain.agents import create_agent
from langchain.agents.middleware import HumanInTheLoopMiddleware
from langchain_core.messages import AIMessage, HumanMessage, RemoveMessage
from langchain_core.tools import tool
from langchain_openai import ChatOpenAI
from langgraph.cache.memory import InMemoryCache
from langgraph.channels import DeltaChannel
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.checkpoint.sqlite.aio import AsyncSqliteSaver
from langgraph.errors import GraphRecursionError, NodeError
from langgraph.func import entrypoint, task
from langgraph.graph import END, START, MessagesState, StateGraph
from langgraph.graph.ui import push_ui_message, ui_message_reducer
from langgraph.managed import RemainingSteps
from langgraph.prebuilt import ToolNode, tools_condition
from langgraph.runtime import Runtime
from langgraph.store.memory import InMemoryStore
from langgraph.types import CachePolicy, Command, Overwrite, RetryPolicy, Send, interrupt
from pydantic import BaseModel

from osprotocol.agents.langgraph import run_graph
from tests.agents.suite import Reject, Suite, call, effect, in_turn

suite = Suite(__name__, page="langgraph.md", asks=())
THREAD = {"configurable": {"thread_id": "1"}}


class Log(TypedDict, total=False):
    log: Annotated[list, operator.add]


def model(**options):
    return ChatOpenAI(model="gpt-4o", **options)


def echo(prompt):
    return f"About {prompt.users[-1]}"


def answers(question):
    return True if question.kind == "approval" else f"answer to {question.prompt}"


def noting(name):
    return lambda state: {"log": [effect(name)]}


def chain(state, *nodes, **options):
    builder = StateGraph(state).add_sequence(nodes)
    return builder.add_edge(START, next(iter(builder.nodes))).compile(**options)


def texts(state):
    return [(one.type, one.text) for one in state["messages"]]


async def invoke(run, graph, given, config=None, **options):
    """With LangGraph alone, a graph without interrupts runs as it is."""
    if run.ctx is not None:
        return await run_graph(run.ctx, graph, given, config, **options)
    return await graph.ainvoke(given, config, **options)


async def attend(run, graph, given, config=None, **options):
    """With LangGraph alone, one with interrupts needs a checkpointer and a loop that resumes it."""
    if run.ctx is not None:
        return await run_graph(run.ctx, graph, given, config, **options)
    graph, config = graph.copy({"checkpointer": graph.checkpointer or InMemorySaver()}), config or THREAD
    while True:
        output = await graph.ainvoke(given, config, **options)
        if not isinstance(output, dict) or "__interrupt__" not in output:
            return output
        prompts = {one.id: one.value for one in output["__interrupt__"]}
        given = Command(resume={id: reply(run, value) for id, value in prompts.items()})


def reply(run, value):
    if isinstance(value, dict) and "action_requests" in value:
        return {"decisions": [{"type": "approve"} for _ in value["action_requests"]]}
    return run.reply(value if isinstance(value, str) else json.dumps(value, separators=(",", ":")))


@tool
def pay(to: str) -> str:
    """Pay somebody."""
    return effect(f"paid {to}")


def tool_loop(tools):
    def agent(state):
        return {"messages": [model().bind_tools(tools).invoke(state["messages"])]}

    builder = StateGraph(MessagesState).add_node(agent).add_node("tools", ToolNode(tools))
    return builder.add_edge(START, "agent").add_conditional_edges("agent", tools_condition).add_edge("tools", "agent")


@suite.program("Sync and async nodes, `ToolNode`", in_turn(call("pay", to="ann"), call("pay", to="bob")))
async def tools_in_a_loop(run):
    return texts(await invoke(run, tool_loop([pay]).compile(), {"messages": [("user", "Pay.")]}))


@suite.program("Sync and async nodes, `ToolNode`", echo)
async def prompt_chain(run):
    async def draft(state):
        return {"log": [(await model().ainvoke("cats")).text]}

    def polish(state):
        return {"log": [model().invoke(state["log"][-1]).text]}

    return await invoke(run, chain(Log, draft, polish), {})


@suite.program("Conditional edges, also with a model or chance", echo, expected=True)
async def routing(run):
    def route(state):
        model().invoke("Which way?")
        Path("way").write_text(way := random.choice("ab") if not Path("way").exists() else "neither")
        return way

    builder = StateGraph(Log).add_node("a", lambda _: {"log": ["a"]}).add_node("b", lambda _: {"log": ["b"]})
    state = await invoke(run, builder.add_conditional_edges(START, route).compile(), {})
    return state["log"] == [Path("way").read_text()]


@suite.program("Parallel branches, deferred nodes", echo, parallel=True)
async def branches(run):
    builder = StateGraph(Log).add_node("last", noting("last"), defer=True).add_node("longer", noting("longer"))
    for name in "abc":
        builder.add_node(name, lambda _, name=name: {"log": [model().invoke(name).text]}).add_edge(START, name)
    return await invoke(
        run, builder.add_edge("a", "longer").add_edge("longer", "last").add_edge("b", "last").compile(), {}
    )


@suite.program("`Send`", echo, parallel=True)
async def map_reduce(run):
    async def write(topic):
        return {"log": [(await model().ainvoke(topic["topic"])).text]}

    builder = StateGraph(Log).add_node(write).add_node("count", lambda state: {"log": [len(state["log"])]})
    builder.add_conditional_edges(START, lambda _: [Send("write", {"topic": one}) for one in "abca"])
    return await invoke(run, builder.add_edge("write", "count").compile(), {})


@suite.program("`Command`, loops, `RemainingSteps`, the recursion limit")
async def loops(run):
    class State(Log):
        remaining: RemainingSteps

    def again(state: State) -> Command[Literal["again", "__end__"]]:
        return Command(
            update={"log": [effect(f"{state['remaining']} left")]}, goto="again" if state["remaining"] > 2 else END
        )

    endless = StateGraph(Log).add_node("a", noting("a")).add_edge(START, "a").add_edge("a", "a").compile()
    try:
        await invoke(run, endless, {}, {"recursion_limit": 2})
    except GraphRecursionError:
        return await invoke(run, chain(State, again), {}, {"recursion_limit": 5})


class Order(BaseModel):
    due: date | None = None
    total: Decimal = Decimal(0)
    tags: Annotated[list[str], operator.add] = []


@suite.program("Typed states, input and output schemas, `Overwrite`")
async def typed_state(run):
    def price(order: Order):
        order.due, order.total = date(2026, 1, 2), Decimal("1.50")
        effect("priced")
        return order

    def tag(order: Order):
        return {"tags": Overwrite([effect(f"{order.due:%A} {order.total!r}")])}

    class Output(TypedDict):
        total: Decimal
        tags: list[str]

    builder = StateGraph(Order, output_schema=Output).add_sequence([price, tag]).add_edge(START, "price")
    return await invoke(run, builder.compile(), Order(tags=["new"]), version="v2")


@dataclass
class Shop:
    sold: list = field(default_factory=list)


@suite.program("Changes to the state and the context in place; clients in the state", answer=answers)
async def changes_in_place(run):
    class State(TypedDict):
        cart: list
        lock: Any

    def add(state, runtime: Runtime[Shop]):
        state["cart"].append(effect("added"))
        runtime.context.sold.append("one")
        return state

    def count(state, runtime: Runtime[Shop]):
        with state["lock"]:
            state["cart"].append(effect(f"{len(state['cart'])} {runtime.context.sold}"))

    shop = Shop()
    state = await invoke(run, chain(State, add, count), {"cart": [], "lock": Lock()}, context=shop)
    return state["cart"], shop


@suite.program("Messages that later nodes edit or remove")
async def message_ids(run):
    def add(state):
        return {"messages": [("ai", effect("first")), {"role": "ai", "content": "second"}, AIMessage("third")]}

    def edit(state):
        given, first, second, third = state["messages"]
        removed = [RemoveMessage(id=one.id) for one in (given, second)]
        return {"messages": [*removed, AIMessage(effect("edited"), id=first.id), third]}

    return texts(await invoke(run, chain(MessagesState, add, edit), {"messages": [HumanMessage("Hello")]}))


@suite.program("`interrupt()`: once, repeatedly, in a loop", answer=answers)
async def interrupts(run):
    def form(state):
        effect("asking")
        name = interrupt("Name?")
        return {"log": [name, interrupt({"confirm": name})]}

    def again(state):
        return Command(update={"log": [interrupt("More?")]}, goto="again" if len(state["log"]) < 3 else END)

    return await attend(run, chain(Log, form, again), {})


@suite.program("`interrupt()` in parallel nodes", answer=answers, parallel=True)
async def parallel_interrupts(run):
    builder = StateGraph(Log).add_node("ask", lambda item: {"log": [(item, interrupt(f"{item}?"))]})
    builder.add_node("other", noting("other")).add_edge(START, "other")
    builder.add_conditional_edges(START, lambda _: [Send("ask", one) for one in "abc"])
    state = await attend(run, builder.compile(), {})
    return json.dumps(state)


@suite.program("`interrupt()` in a tool", in_turn(call("send", to="ann")), answer=answers)
async def interrupt_in_a_tool(run):
    @tool
    def send(to: str) -> str:
        """Send a mail."""
        return effect(f"sent {interrupt(f'Text for {to}?')}")

    return texts(await attend(run, tool_loop([send]).compile(), {"messages": "Mail."}))


def until_the_second(question):
    return Reject("no") if question.prompt == "Continue with c?" else True


@suite.program("Breakpoints", answer=until_the_second, expected={"log": ["a", "b"]})
async def breakpoints(run):
    graph = chain(Log, *((name, noting(name)) for name in "abc"), interrupt_before=["b"], interrupt_after=["b"])
    if run.ctx is not None:
        return await run_graph(run.ctx, graph, {})
    graph = graph.copy({"checkpointer": InMemorySaver()})
    await graph.ainvoke({}, THREAD)
    return await graph.ainvoke(None, THREAD)


def asking_subgraph(**options):
    return chain(Log, ("before", noting("before")), ("ask", lambda _: {"log": [interrupt("Sure?")]}), **options)


@suite.program("Subgraphs as nodes", answer=answers, parallel=True)
async def subgraphs(run):
    middle = chain(Log, ("inner", asking_subgraph()), ("after", noting("after")))
    builder = StateGraph(Log).add_node("middle", middle)
    builder.add_conditional_edges(START, lambda _: [Send("middle", {"log": [one]}) for one in "ab"])
    return await attend(run, builder.compile(), {})


@suite.program("Subgraphs that the function of a node calls", answer=answers)
async def subgraphs_in_functions(run):
    inner = asking_subgraph()

    def blocking(state):
        return inner.invoke({})

    async def awaiting(state):
        return {"log": [interrupt("Begin?"), *(await inner.ainvoke({}))["log"]]}

    return await attend(run, chain(Log, blocking, awaiting), {})


@suite.program("`Command.PARENT`")
async def handoffs(run):
    def leaving(to):
        return chain(Log, ("leave", lambda _: Command(update={"log": [effect(to)]}, goto=to, graph=Command.PARENT)))

    builder = StateGraph(Log).add_node("a", leaving("b")).add_node("c", noting("end"))
    builder.add_node("b", lambda _: leaving("c").invoke({}))
    return await invoke(run, builder.add_edge(START, "a").compile(), {})


@suite.program("`create_agent` with `HumanInTheLoopMiddleware`", in_turn(call("pay", to="ann")), asks=["pay"])
async def agent_as_a_graph(run):
    agent = create_agent(model(), [pay], middleware=[HumanInTheLoopMiddleware({"pay": True})])
    return texts(await attend(run, agent, {"messages": "Pay."}))


def chat():
    def respond(state):
        return {"messages": model().invoke(state["messages"])}

    return StateGraph(MessagesState).add_node(respond).add_edge(START, "respond")


@suite.program("Checkpointers", echo)
async def memory_in_sqlite(run):
    async def turns(saver):
        for text in ("one", "two"):
            await invoke(run, graph := chat().compile(saver), {"messages": text}, THREAD)
            await run.wait()
        return graph

    async def talk():
        async with AsyncSqliteSaver.from_conn_string("threads.db") as saver:
            await turns(saver)
            return texts((await saver.aget(THREAD))["channel_values"]), len([one async for one in saver.alist(THREAD)])

    return await run.host(talk())


@suite.program("Checkpointers", answer=answers)
async def memory_with_interrupts(run):
    class State(TypedDict):
        log: Annotated[list, DeltaChannel(lambda old, writes: [*old, *(one for each in writes for one in each)])]

    remembering = chain(Log, ("count", lambda state: {"log": [len(state["log"])]}), checkpointer=True)

    def visit(state):
        return {"log": [effect(f"visits {remembering.invoke({})['log']}")]}

    graph = chain(State, visit, ("ask", lambda _: {"log": [interrupt("Again?")]}), checkpointer=InMemorySaver())
    return [await attend(run, graph, {"log": [turn]}, THREAD) for turn in range(2)]


@suite.program("Stores", answer=answers)
async def long_term_memory(run):
    def remember(state, runtime: Runtime):
        runtime.store.put(("likes",), "ann", {"food": effect("soup")})

    def recall(state, runtime: Runtime):
        return {"log": [interrupt("Now?"), runtime.store.get(("likes",), "ann").value]}

    return await attend(run, chain(Log, remember, recall, store=InMemoryStore()), {})


class SoldOutError(Exception):
    pass


@suite.program("`RetryPolicy`, error handlers, exceptions", echo, client_retries=False)
async def errors(run):
    def flaky(state, runtime: Runtime):
        if runtime.execution_info.node_attempt < 2:
            raise ConnectionError(effect("dropped"))
        return {"log": [effect("connected")]}

    # LangGraph knows handled exceptions by their `id`, so alone it swallows one that has the address of a freed one.
    raised = []

    def order(state):
        raised.append(SoldOutError(effect("ordered"), 3))
        raise raised[-1]

    def handle(state, error: NodeError):
        return Command(update={"log": [repr(error.error)]}, goto="fatal")

    policy = RetryPolicy(initial_interval=0.01, jitter=False, retry_on=Exception)
    builder = StateGraph(Log).add_node(flaky, retry_policy=policy).add_node(order, error_handler=handle)
    builder.add_node("ask", lambda _: {"log": [model().invoke("stock").text]}, retry_policy=policy)
    builder.add_node("fatal", lambda state: order(effect(repr(state))))
    builder.add_edge(START, "flaky").add_edge("flaky", "ask").add_edge("ask", "order")
    try:
        return await invoke(run, builder.compile(), {})
    except SoldOutError as error:
        return error.args


@suite.program("Timeouts of nodes")
async def timeouts(run):
    async def hang(state):
        await asyncio.Event().wait()

    def handle(state, error: NodeError):
        return {"log": [effect(type(error.error).__name__)]}

    builder = StateGraph(Log).add_node(hang, timeout=0.05, error_handler=handle)
    return await invoke(run, builder.add_edge(START, "hang").compile(), {})


@suite.program("Node caching")
async def caching(run):
    builder = StateGraph(Log).add_node("costly", noting("costly"), cache_policy=CachePolicy())
    graph = builder.add_edge(START, "costly").compile(cache=InMemoryCache())
    return [await invoke(run, graph, {"log": []}) for _ in range(2)]


@suite.program("`push_ui_message`")
async def direct_writes(run):
    class State(TypedDict):
        ui: Annotated[list, ui_message_reducer]

    def show(state):
        push_ui_message("card", {"text": effect("shown")}, id="1")

    return [(one["name"], one["props"]) for one in (await invoke(run, chain(State, show), {"ui": []}))["ui"]]


@suite.program("The functional API", echo, answer=answers, parallel=True)
async def functional(run):
    @task
    def write(topic):
        return model().invoke(topic).text

    @task(retry_policy=RetryPolicy(initial_interval=0.01))
    async def review(text):
        return effect(interrupt(f"{text}?"))

    @entrypoint()
    async def essay(topics):
        texts = await asyncio.gather(*map(write, topics))
        return await review(texts[0]), interrupt("Publish?")

    @entrypoint(checkpointer=InMemorySaver())
    def counter(text, *, previous=None):
        return [*(previous or []), write(text).result()]

    await attend(run, counter, "one", THREAD)
    return await attend(run, essay, ["a", "b"]), await attend(run, counter, "two", THREAD)


@suite.program("Graphs and entrypoints that an entrypoint calls", answer=answers)
async def nested_entrypoints(run):
    reserve, ask = task(name="reserve")(lambda seat: effect(seat)), task(name="ask")(lambda text: interrupt(text))

    @entrypoint()
    def booking(seat):
        return [ask(reserve(seat).result()).result(), asking_subgraph().invoke({})]

    @entrypoint()
    async def trip(seats):
        return [await booking.ainvoke(seat) for seat in seats]

    return await attend(run, trip, ["1a", "2b"])


@suite.program("Tasks in a node", answer=answers)
async def tasks_in_a_node(run):
    @task
    def reserve(seat):
        return effect(f"reserved {seat}")

    def book(state):
        return {"log": [reserve(1).result(), interrupt("Pay?"), reserve(2).result()]}

    return await attend(run, chain(Log, book), {})


@suite.program("`interrupt()` in a task that a node calls", rejected="calls a task that uses interrupt()")
async def interrupt_in_a_task_of_a_node(run):
    ask = task(name="ask")(lambda: interrupt("Sure?"))
    return await attend(run, chain(Log, ("book", lambda _: {"log": [ask().result()]})), {})


@suite.program("Stream modes", rejected="must be 'values', since a replayed node streams nothing")
async def streaming(run):
    return await invoke(run, chain(Log, ("a", noting("a"))), {}, stream_mode="updates")
