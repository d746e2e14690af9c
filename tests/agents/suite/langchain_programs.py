"""Programs for the features of LangChain's agents and models, and of Deep Agents."""

import asyncio
from dataclasses import dataclass, field
from datetime import date
from decimal import Decimal
from typing import Any

import anthropic.resources  # noqa: F401 - once, instead of in each life
from deepagents import create_deep_agent
from deepagents.backends import StoreBackend
from deepagents.middleware.subagents import GENERAL_PURPOSE_SUBAGENT
from langchain.agents import AgentState, create_agent, middleware
from langchain.agents.structured_output import ToolStrategy
from langchain.tools import ToolRuntime
from langchain_anthropic import ChatAnthropic
from langchain_core.callbacks import adispatch_custom_event, get_usage_metadata_callback
from langchain_core.documents import Document
from langchain_core.messages import HumanMessage, RemoveMessage, ToolMessage
from langchain_core.tools import ToolException, tool
from langchain_openai import ChatOpenAI
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.checkpoint.sqlite.aio import AsyncSqliteSaver
from langgraph.config import get_stream_writer
from langgraph.store.memory import InMemoryStore
from langgraph.types import Command, interrupt
from pydantic import BaseModel

from osprotocol.agents import Allow, Ask
from osprotocol.agents.langchain import Durable, durable_model
from tests.agents.suite import Call, Edit, Failure, Prompt, Reject, Run, Suite, call, effect, in_turn

suite = Suite(__name__, page="langchain.md", client_retries=False)
THREAD = {"configurable": {"thread_id": "chat"}}
ASK_TO_PAY = {"pay": Ask(), "*": Allow()}
STOPPED = "stopped at an interrupt"


def chat(name: str = "gpt-4o", **options: Any) -> ChatOpenAI:
    return ChatOpenAI(model=name, **options)


def model_of(run: Run, name: str = "gpt-4o") -> Any:
    return chat(name) if run.ctx is None else durable_model(chat(name), **run.retry)


def durable(run: Run, policy: Any = None, **options: Any) -> list[Any]:
    return [] if run.ctx is None else [Durable(policy, model=run.retry, **options)]


def agent_of(run: Run, tools: Any = (), *before: Any, policy: Any = None, **options: Any) -> Any:
    return create_agent(chat(), tools, middleware=[*before, *durable(run, policy)], **options)


def deep_agent_of(run: Run, tools: Any = (), **options: Any) -> Any:
    own = durable(run, ASK_TO_PAY)
    subagents = [{**GENERAL_PURPOSE_SUBAGENT, "middleware": own}]
    return create_deep_agent(model_of(run), tools, middleware=own, subagents=subagents, **options)


def said(text: str = "Go.") -> dict[str, Any]:
    return {"messages": [("user", text)]}


def texts(state: Any) -> list[tuple[str, str]]:
    return [(one.type, str(one.text)) for one in state["messages"]]


async def ask(run: Run, agent: Any, text: str = "Go.", config: Any = None, **options: Any) -> list[tuple[str, str]]:
    return texts(await run.host(agent.ainvoke(said(text), config, **options)))


async def collect(stream: Any) -> list[Any]:
    return [one async for one in stream]


@tool
def look_up(order: int) -> str:
    """Look an order up."""
    return effect(f"order {order}")


@tool
async def pay(amount: int) -> str:
    """Pay."""
    return effect(f"paid {amount!r}")


LOOKS_UP = in_turn(call("look_up", order=7))


def echo(prompt: Prompt) -> str:
    return f"You said {' and '.join(prompt.users)}"


# ---------------------------------------------------------------------------------------------------- tools


@suite.program("Tools, also in parallel", in_turn([call("look_up", order=7), call("pay", amount=5)]), parallel=True)
async def tools(run):
    return await ask(run, agent_of(run, [look_up, pay], system_prompt="Help.", name="clerk"))


@suite.program(
    "Arguments that are broken, or need a conversion",
    in_turn(call("pay", amount="many"), call("pay", amount="5"), Call("pay", '{"amount')),
    asks=["pay"],
)
async def arguments(run):
    return await ask(run, agent_of(run, [pay], policy=ASK_TO_PAY))


@dataclass
class Cart:
    total: Decimal = Decimal(100)
    notes: list[str] = field(default_factory=list)


class Booking(AgentState):
    due: date
    seen: list[str]


@suite.program("Context and state", in_turn(call("discount"), call("pay")), asks=["pay"])
async def context_and_state(run):
    @tool
    def discount(runtime: ToolRuntime[Cart]) -> Command:
        """Give a discount."""
        runtime.context.total -= 40
        runtime.state["seen"].append("discount")
        found = ToolMessage(effect("lowered"), tool_call_id=runtime.tool_call_id, artifact=[Document("terms")])
        return Command(update={"due": date(2030, 1, 2), "messages": [found]})

    @tool("pay")
    def charge(runtime: ToolRuntime[Cart]) -> str:
        """Charge the total."""
        return effect(f"{runtime.context.total} by {runtime.state['due']!r} after {runtime.state['seen']}")

    cart, agent = Cart(), agent_of(run, [discount, charge], policy=ASK_TO_PAY, state_schema=Booking)
    state = await run.host(agent.ainvoke({**said(), "seen": []}, context=cart))
    return cart, texts(state), state["messages"][2].artifact


class SoldOutError(Exception):
    def __init__(self, item: str) -> None:
        super().__init__(f"{item} is sold out")
        self.item = item


@suite.program("Errors of tools", in_turn(call("find"), call("order")), expected="tea")
async def tool_errors(run):
    @tool
    def find() -> str:
        """Find."""
        raise ToolException(effect("not found"))

    @tool
    def order() -> str:
        """Order."""
        raise SoldOutError(effect("tea"))

    find.handle_tool_error = True
    try:
        return await ask(run, agent_of(run, [find, order]))
    except SoldOutError as error:
        return error.item


class Order(BaseModel):
    number: int
    due: date


ORDER = {"number": 7, "due": "2030-01-02"}


@suite.program("Structured output", lambda prompt: call("Order", **ORDER) if prompt.tools else ORDER)
async def structured_output(run):
    agents = [agent_of(run, response_format=format) for format in (Order, ToolStrategy(Order))]
    return [(await run.host(agent.ainvoke(said())))["structured_response"] for agent in agents]


def delegating(prompt: Prompt) -> Any:
    if prompt.results:
        return " ".join(prompt.results)
    if "expert" in prompt.tools:
        return [call("expert", amount=1), call("expert", amount=2)]
    return Call("pay", f'{{"amount": {prompt.users[0]}}}', id="call_0")


@suite.program("Agents as tools", delegating, parallel=True, asks=["pay", "pay"])
async def agents_as_tools(run):
    inner = agent_of(run, [pay], policy=ASK_TO_PAY, name="inner")

    @tool
    async def expert(amount: int) -> str:
        """Ask the expert."""
        return texts(await inner.ainvoke(said(str(amount))))[-1][1]

    return await ask(run, create_agent(chat(), [expert], middleware=durable(run, agents=["expert"])))


@suite.program("Agents at the same time", echo, parallel=True)
async def concurrent_agents(run):
    agent = agent_of(run)

    async def letter(customer: str) -> Any:
        draft = texts(await agent.ainvoke(said(customer)))[-1][1]
        return texts(await agent.ainvoke(said(draft)))

    async def both() -> Any:
        return await asyncio.gather(letter("ann"), letter("bob")), list(
            map(texts, await agent.abatch([said("c"), said("d")]))
        )

    return await run.host(both())


# --------------------------------------------------------------------------------------------------- models


@suite.program("Models: `ainvoke`, `abatch`, `agenerate`, `astream`, `astream_events`", echo, parallel=True)
async def model_calls(run):
    async def calls() -> Any:
        model = model_of(run)
        with get_usage_metadata_callback() as usage:
            batch = [one.text for one in await model.abatch(["a", "b"])]
        result = await model.agenerate([[HumanMessage("c")]])
        chunks = [one.content async for one in model.astream("d")]
        events = [(one["event"], one["name"]) async for one in model.astream_events("e")]
        return batch, usage.usage_metadata, result.llm_output, result.generations[0][0].generation_info, chunks, events

    return await run.host(calls())


def choosy(prompt: Prompt) -> Any:
    if prompt.model == "gone":
        return Failure(404)
    return call("look_up", order=7) if prompt.tools else ORDER


@suite.program("Models: `bind_tools`, `with_structured_output`, `with_retry`, `with_fallbacks`", choosy)
async def model_wrappers(run):
    async def calls() -> Any:
        model, either = model_of(run), chat("gone").with_fallbacks([chat()])
        called = await model.bind_tools([look_up]).with_retry().ainvoke("a")
        parsed = await model.with_structured_output(Order).ainvoke("b")
        fallen = await (either if run.ctx is None else durable_model(either)).ainvoke("c")
        return called.tool_calls, parsed, fallen.text

    return await run.host(calls())


@suite.program("OpenAI's Responses API", LOOKS_UP)
async def responses_api(run):
    return await ask(run, create_agent(chat(use_responses_api=True), [look_up], middleware=durable(run)))


@suite.program("Anthropic's models", LOOKS_UP)
async def anthropic_model(run):
    return await ask(run, create_agent(ChatAnthropic(model="claude-sonnet-4-5"), [look_up], middleware=durable(run)))


# ------------------------------------------------------------------------------------------------ streaming


@tool("look_up")
async def look_up_aloud(order: int, runtime: ToolRuntime) -> str:
    """Look an order up."""
    get_stream_writer()("searching")
    runtime.stream_writer({"found": date(2030, 1, 2)})
    await adispatch_custom_event("progress", 50)
    return effect(f"order {order}")


@suite.program("Streams of an agent: `updates`, `messages`, `custom`", LOOKS_UP)
async def stream_modes(run):
    stream = agent_of(run, [look_up_aloud]).astream(said(), stream_mode=["updates", "messages", "custom"])
    shown = {
        "updates": list,
        "custom": repr,
        "messages": lambda one: (one[0].type, one[0].content, one[1]["langgraph_node"], one[1].get("ls_provider")),
    }
    return [shown[mode](chunk) for mode, chunk in await run.host(collect(stream))]


@suite.program("Streams of an agent: `astream_events`", LOOKS_UP, client_retries=True)
async def stream_events(run):
    events = await run.host(collect(agent_of(run, [look_up_aloud]).astream_events(said())))
    return [(one["event"], one["name"]) for one in events if not one["event"].startswith("on_chain")]


# ----------------------------------------------------------------------------------------------- middleware


def forgetful(prompt: Prompt) -> Any:
    if prompt.model == "gpt-4o-mini":
        return "A summary."
    return "Done." if "order 2" in prompt.results else call("look_up", order=len(prompt.results) + 1)


@suite.program("Middleware: summaries, limits, personal data, dynamic prompts", forgetful)
async def built_in_middleware(run):
    @middleware.dynamic_prompt
    def prompt(request: Any) -> str:
        return f"There are {len(request.messages)} messages."

    summary = middleware.SummarizationMiddleware(
        model_of(run, "gpt-4o-mini"), trigger=("messages", 5), keep=("messages", 2)
    )
    limit, private = middleware.ModelCallLimitMiddleware(run_limit=5), middleware.PIIMiddleware("email")
    return await ask(run, agent_of(run, [look_up], summary, limit, private, prompt), "I am ann@example.com.")


@suite.program(
    "Middleware: retries and fallbacks",
    lambda one: Failure(404) if one.model == "gone" else LOOKS_UP(one),
    client_retries=True,
)
async def failing_middleware(run):
    @tool("look_up")
    def broken(order: int) -> str:
        """Look an order up."""
        raise ConnectionError(effect("busy"))

    before = [
        middleware.ModelFallbackMiddleware(chat()),
        middleware.ToolRetryMiddleware(max_retries=1, initial_delay=0),
    ]
    # A retry of the step would repeat the request that fails for good.
    own = [] if run.ctx is None else [Durable()]
    return await ask(run, create_agent(chat("gone"), [broken], middleware=before + own))


# --------------------------------------------------------------------------------------------------- memory


def paying(prompt: Prompt) -> Any:
    """Pays twice in a turn that asks for it."""
    if prompt.users[-1] == "Pay." and len(prompt.results) < 2:
        return call("pay", amount=len(prompt.results) + 1)
    return echo(prompt)


async def conversation(run: Run, agent: Any) -> Any:
    await ask(run, agent, "I am Ann.", THREAD)
    await run.wait()
    await ask(run, agent, "Pay.", THREAD)
    last = await ask(run, agent, "Who am I?", THREAD)
    await run.wait()
    history = await run.host(collect(agent.aget_state_history(THREAD)))
    return last, [(one.metadata["step"], len(one.values["messages"])) for one in history]


_SAVER = InMemorySaver()


@suite.program("Checkpointers: in memory, SQLite", paying, asks=["pay", "pay"])
async def saver_in_memory(run):
    return await conversation(run, agent_of(run, [pay], policy=ASK_TO_PAY, checkpointer=_SAVER))


@suite.program("Checkpointers: in memory, SQLite", paying, asks=["pay", "pay"])
async def saver_in_a_file(run):
    async def talk() -> Any:
        async with AsyncSqliteSaver.from_conn_string("threads.db") as saver:
            return await conversation(run, agent_of(run, [pay], policy=ASK_TO_PAY, checkpointer=saver))

    return await run.host(talk())


@suite.program("`aget_state` and `aupdate_state`", echo)
async def thread_state(run):
    agent = agent_of(run, checkpointer=InMemorySaver())
    first = await run.host(agent.ainvoke({"messages": [HumanMessage("A secret.")]}, THREAD))
    await run.wait()
    await run.host(agent.aupdate_state(THREAD, {"messages": [RemoveMessage(one.id) for one in first["messages"]]}))
    await ask(run, agent, "Hello.", THREAD)
    return texts((await run.host(agent.aget_state(THREAD))).values)


@suite.program("Stores", in_turn(call("note", text="tea"), call("pay")), asks=["pay"])
async def stores(run):
    @tool
    def note(text: str, runtime: ToolRuntime) -> str:
        """Remember."""
        runtime.store.put(("ann",), "likes", {"text": text})
        return effect("noted")

    @tool("pay")
    async def buy(runtime: ToolRuntime) -> str:
        """Buy what the customer likes."""
        return effect((await runtime.store.aget(("ann",), "likes")).value["text"])

    @middleware.before_model
    def count(state: Any, runtime: Any) -> None:
        found = runtime.store.get(("ann",), "calls")
        runtime.store.put(("ann",), "calls", {"count": 1 + (found.value["count"] if found else 0)})

    @middleware.dynamic_prompt
    def prompt(request: Any) -> str:
        return str([one.value for one in request.runtime.store.search(("ann",))])

    store = InMemoryStore()
    found = await ask(run, agent_of(run, [note, buy], count, prompt, policy=ASK_TO_PAY, store=store))
    return found, [one.value for one in store.search(("ann",))]


# ----------------------------------------------------------------------------------------------- interrupts


def decision_of(run: Run, action: dict[str, Any]) -> dict[str, Any]:
    answer = run.decide(action["name"], action["args"])
    if isinstance(answer, Edit):
        return {"type": "edit", "edited_action": {"name": action["name"], "args": answer.arguments}}
    return {"type": "reject", "message": answer.reason} if isinstance(answer, Reject) else {"type": "approve"}


async def until_done(run: Run, make: Any) -> Any:
    """In the workflow, the agent has no checkpointer and the run asks. Else, the loop that LangChain documents."""
    if run.ctx is not None:
        return await ask(run, make(None))
    agent = make(InMemorySaver())
    state = await agent.ainvoke(said(), THREAD)
    while stops := state.get("__interrupt__"):
        answers = {
            one.id: run.reply(one.value)
            if isinstance(one.value, str)
            else {"decisions": [decision_of(run, action) for action in one.value["action_requests"]]}
            for one in stops
        }
        state = await agent.ainvoke(Command(resume=answers), THREAD)
    return texts(state)


@suite.program(
    "`HumanInTheLoopMiddleware`, `interrupt_on` and `interrupt()` without a checkpointer",
    in_turn([call("pay", amount=amount) for amount in (1, 2, 3)]),
    answer=lambda question: {1: True, 2: Reject("no"), 3: Edit({"amount": 4})}[question.arguments["amount"]],
    parallel=True,
)
async def human_in_the_loop(run):
    guard = middleware.HumanInTheLoopMiddleware({"pay": True})
    return await until_done(run, lambda saver: agent_of(run, [pay], guard, policy={"*": Allow()}, checkpointer=saver))


@tool
def confirm() -> str:
    """Ask twice."""
    return effect(f"{interrupt('Sure?')}, {interrupt('Really?')}")


@suite.program(
    "`HumanInTheLoopMiddleware`, `interrupt_on` and `interrupt()` without a checkpointer",
    in_turn(call("confirm")),
    answer=lambda question: question.prompt.lower(),
)
async def interrupt_in_a_tool(run):
    return await until_done(run, lambda saver: agent_of(run, [confirm], checkpointer=saver))


@suite.program("Interrupts with a checkpointer", in_turn(call("confirm")), notes=STOPPED)
async def resumed_by_the_code(run):
    agent = agent_of(run, [confirm], checkpointer=InMemorySaver())
    state = await run.host(agent.ainvoke(said(), THREAD))
    while stops := state.get("__interrupt__"):
        await run.wait()
        state = await run.host(agent.ainvoke(Command(resume={one.id: one.value for one in stops}), THREAD))
    return texts(state)


# ---------------------------------------------------------------------------------------------- Deep Agents


def filing(prompt: Prompt) -> Any:
    steps = {
        "Write.": [call("write_file", file_path="/a.txt", content="tea"), call("pay", amount=1)],
        "Read.": [None, None, call("read_file", file_path="/a.txt")],
    }[prompt.users[-1]]
    return steps[len(prompt.results)] if len(prompt.results) < len(steps) else prompt.results[-1]


@suite.program("Deep Agents: files, with a checkpointer", filing, asks=["pay"])
async def deep_files(run):
    agent = deep_agent_of(run, [pay], checkpointer=InMemorySaver())
    return await ask(run, agent, "Write.", THREAD), await ask(run, agent, "Read.", THREAD)


@suite.program("Deep Agents: files in a store, and memory", filing, asks=["pay", "pay"])
async def deep_store(run):
    backend = StoreBackend(namespace=lambda runtime: ("ann",))
    agent = deep_agent_of(run, [pay], store=InMemoryStore(), backend=backend, memory=["/a.txt"])
    return await ask(run, agent, "Write."), await ask(run, agent, "Write.")


def managing(prompt: Prompt) -> Any:
    if prompt.results:
        return " ".join(prompt.results)
    if prompt.users[0] == "Go.":
        return [call("task", description=amount, subagent_type="general-purpose") for amount in "12"]
    return call("look_up", order=int(prompt.users[0]))


@suite.program("Deep Agents: parallel subagents, with `interrupt_on`", managing, parallel=True)
async def deep_subagents(run):
    guarded = {"look_up": True}
    return await until_done(run, lambda saver: deep_agent_of(run, [look_up], interrupt_on=guarded, checkpointer=saver))


# ---------------------------------------------------------------------------------------------- not durable


@suite.program("A model without `Durable` or `durable_model`", echo, warns="call of a model is not durable")
async def bare_model(run):
    return (await run.host(chat().ainvoke("Go."))).text


@suite.program("A tool of an agent without `Durable`", LOOKS_UP, warns="call of the tool 'look_up' is not durable")
async def agent_without_durable(run):
    return await ask(run, create_agent(model_of(run), [look_up]))


@suite.program("`invoke` and `stream`", echo, rejected="blocks the workflow")
async def synchronous(run):
    async def blocking() -> Any:
        return texts(agent_of(run).invoke(said()))

    return await run.host(blocking())
