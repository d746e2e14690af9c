"""Programs for the features of Pydantic AI."""

import asyncio
import re
import time
from dataclasses import dataclass, field
from datetime import date
from decimal import Decimal
from pathlib import Path
from typing import Any

from pydantic import BaseModel
from pydantic_ai import (
    Agent,
    ApprovalRequired,
    BinaryContent,
    CallDeferred,
    CancellationToken,
    Choice,
    Choices,
    DeferredToolRequests,
    FunctionToolset,
    ModelRetry,
    NativeOutput,
    PromptedOutput,
    RunContext,
    TextOutput,
    Tool,
    ToolApproved,
    ToolDefinition,
    ToolDenied,
    ToolOutput,
    ToolReturn,
    UsageLimitExceeded,
    UsageLimits,
)
from pydantic_ai.capabilities import Capability, HandleDeferredToolCalls, Hooks, ProcessHistory
from pydantic_ai.exceptions import ModelHTTPError
from pydantic_ai.messages import ToolReturnPart
from pydantic_ai.models.fallback import FallbackModel
from pydantic_ai.models.openai import OpenAIChatModel
from pydantic_ai.toolsets import AbstractToolset, DynamicToolset, ToolsetTool
from pydantic_ai.usage import RunUsage
from pydantic_core import SchemaValidator, core_schema

from osprotocol.agents import Allow, Ask, Deny
from osprotocol.agents.pydantic_ai import Durable
from tests.agents.suite import Call, Edit, Failure, Reject, Run, Suite, call, effect, in_turn
from tests.agents.suite.scripts import edit_notice, rejection

suite = Suite(__name__, page="pydantic-ai.md", client_retries=False)
MODEL = "openai:gpt-4o"


def agent_of(run: Run, *tools: Any, policy: Any = None, durable: Any = None, **options: Any) -> Agent[Any, Any]:
    """With `Durable` in the workflow; else with a handler that asks people, as Pydantic AI documents it."""

    def ask(ctx, requests):
        answers = {one.tool_call_id: run.decide(one.tool_name, one.args_as_dict()) for one in requests.approvals}
        return requests.build_results(approvals={id: approval_of(answer) for id, answer in answers.items()})

    last = Durable(policy, model=run.retry, **durable or {}) if run.ctx else HandleDeferredToolCalls(ask)
    capabilities = [*options.pop("capabilities", ()), last]
    return Agent(**{"model": MODEL, "name": "clerk"} | options, tools=tools, capabilities=capabilities)


def approval_of(answer: Any) -> Any:
    if isinstance(answer, Reject):
        return ToolDenied(rejection(answer.reason))
    return ToolApproved(override_args=answer.arguments if isinstance(answer, Edit) else None)


async def output_of(run: Run, agent: Agent[Any, Any], prompt: Any = "Go.", **options: Any) -> Any:
    return (await run.host(agent.run(prompt, **options))).output


def is_first_pass() -> bool:
    """For programs whose timing is to be another on replay."""
    was_here = Path("was-here").exists()
    Path("was-here").touch()
    return not was_here


def look_up(order: int) -> str:
    return effect(f"order {order}")


async def pay(amount: int) -> str:
    return effect(f"paid {amount!r}")


def guarded(function: Any = pay) -> Tool[Any]:
    return Tool(function, requires_approval=True)


class Invoice(BaseModel):
    total: Decimal
    due: date


@dataclass
class Cart:
    total: int = 100
    notes: list[str] = field(default_factory=list)


class SoldOutError(Exception):
    def __init__(self, item: str, left: int) -> None:
        super().__init__(f"{item}: {left} left")
        self.left = left


INVOICE = {"total": "9.50", "due": "2030-01-02"}
LOOKS_AND_PAYS = in_turn(call("look_up", order=7), call("pay", amount=5))

# ---------------------------------------------------------------------------------------------------------------- tools


@suite.program("Function tools", LOOKS_AND_PAYS, expected="order 7 | paid 5")
async def function_tools(run):
    return await output_of(run, agent_of(run, look_up, guarded()))


@suite.program("Chat Completions", LOOKS_AND_PAYS)
async def chat_completions(run):
    return await output_of(run, agent_of(run, look_up, guarded(), model="openai-chat:gpt-4o"))


@suite.program(
    "Tools that change `deps`",
    in_turn([call("discount", by=30), call("note", text="gift")], call("discount", by=-1), call("charge")),
    parallel=True,
    expected=("charged 70", Cart(70, ["gift", "refused"])),
)
async def changed_deps(run):
    def discount(ctx: RunContext[Cart], by: int) -> None:
        if by < 0:
            ctx.deps.notes.append("refused")
            raise ModelRetry("not negative")
        ctx.deps.total -= by

    async def note(ctx: RunContext[Cart], text: str) -> None:
        ctx.deps.notes.append(text)

    def charge(ctx: RunContext[Cart]) -> str:
        return effect(f"charged {ctx.deps.total}")

    cart = Cart()
    output = await output_of(run, agent_of(run, discount, note, guarded(charge)), deps=cart)
    return output.rpartition(" | ")[2], cart


@suite.program("Dynamic instructions and `prepare`", in_turn(call("log_in"), call("pay", amount=5)))
async def prepared(run):
    def log_in(ctx: RunContext[dict[str, str]]) -> None:
        ctx.deps["user"] = "ann"

    async def if_known(ctx, tool):
        return tool if "user" in ctx.deps else None

    agent = agent_of(run, log_in, Tool(pay, prepare=if_known, requires_approval=True))
    agent.instructions(lambda ctx: f"You serve {ctx.deps.get('user')}.")
    return await output_of(run, agent, deps={})


@suite.program("Typed results, `ToolReturn` and files", in_turn([call("invoice"), call("scan"), call("pair")]))
async def typed_results(run):
    def invoice() -> Invoice:
        return Invoice(**INVOICE)

    def scan() -> ToolReturn:
        image = BinaryContent(b"\x89PNG\xff", media_type="image/png")
        return ToolReturn(date(2030, 1, 2), content=["The scan:", image], metadata={"cart": Cart()})

    def pair() -> tuple[Decimal, set[int]]:
        return Decimal("1.10"), {1}

    prompt = ["Read this.", BinaryContent(b"\xff\xd8", media_type="image/jpeg")]
    result = await run.host(agent_of(run, invoice, scan, pair).run(prompt))
    parts = [part for message in result.all_messages() for part in message.parts]
    return [(part.content, part.metadata) for part in parts if isinstance(part, ToolReturnPart)]


@suite.program("Exceptions of tools", in_turn(call("order")), expected=("hat: 2 left", 2, ["tried"]))
async def own_error(run):
    def order(ctx: RunContext[Cart]) -> str:
        ctx.deps.notes.append(effect("tried"))
        raise SoldOutError("hat", 2)

    cart = Cart()
    try:
        return await output_of(run, agent_of(run, order), deps=cart)
    except SoldOutError as error:
        return str(error), error.left, cart.notes


@suite.program("Toolsets", in_turn(call("shop_look_up", order=7), call("shop_pay", amount=5), call("stock")))
async def toolsets(run):
    shop = FunctionToolset([look_up, pay], id="shop").approval_required(lambda ctx, tool, args: tool.name == "pay")
    stock = DynamicToolset(lambda ctx: FunctionToolset([Tool(lambda: effect("3 left"), name="stock")]), id="stock")
    return await output_of(run, agent_of(run, policy={"*": Allow()}, toolsets=[shop.prefixed("shop"), stock]))


class Counter(AbstractToolset[Any]):
    id = "counter"

    async def get_tools(self, ctx):
        validator = SchemaValidator(core_schema.any_schema())
        tool = ToolDefinition(name="count")
        return {"count": ToolsetTool(toolset=self, tool_def=tool, max_retries=1, args_validator=validator)}

    async def call_tool(self, name, tool_args, ctx, tool):
        if not ctx.retry:
            raise ModelRetry(effect("once more"))
        ctx.enqueue("Be brief.")
        return effect("counted")


@suite.program(
    "Your own toolsets, and `run(toolsets=...)`", in_turn(call("count"), call("count"), call("pay", amount=5))
)
async def other_toolsets(run):
    return await output_of(run, agent_of(run, toolsets=[Counter()]), toolsets=[FunctionToolset([guarded()])])


@suite.program("`@agent.toolset`", LOOKS_AND_PAYS, expected="order 7 | paid 5")
async def toolset_function(run):
    agent = agent_of(run)
    agent.toolset(lambda ctx: FunctionToolset([look_up, guarded()]))
    return await output_of(run, agent)


@suite.program("A toolset without `id` in `Agent(toolsets=...)`", rejected="need to have a unique `id`")
async def toolset_without_id(run):
    return await output_of(run, agent_of(run, toolsets=[FunctionToolset([look_up])]))


@suite.program(
    "Capabilities that load on demand",
    in_turn(call("load_capability", id="billing"), call("pay", amount=5)),
)
async def deferred_capability(run):
    billing = Capability(id="billing", description="Payments.", tools=[guarded()], defer_loading=True)
    return await output_of(run, agent_of(run, capabilities=[billing]))


@suite.program("`args_validator`", in_turn(call("pay", amount=-1), call("pay", amount=500)))
async def args_validator(run):
    def check(ctx, amount):
        if amount < 0:
            raise ModelRetry("not negative")
        if not ctx.tool_call_approved:
            raise ApprovalRequired

    return await output_of(run, agent_of(run, Tool(pay, args_validator=check), policy={"*": Allow()}))


@suite.program("External tools", in_turn(call("price")), expected="40 EUR")
async def external_tools(run):
    def price() -> str:
        raise CallDeferred

    agent = agent_of(run, price, output_type=[str, DeferredToolRequests])
    first = await run.host(agent.run("Go."))
    await run.wait()
    results = first.output.build_results(calls={first.output.calls[0].tool_call_id: "40 EUR"})
    return await output_of(run, agent, None, message_history=first.all_messages(), deferred_tool_results=results)


# ------------------------------------------------------------------------------------------------------------ approvals


@suite.program(
    "Approvals",
    in_turn([call("pay", amount=1), call("pay", amount=2), call("pay", amount=3)]),
    answer=lambda question: [True, Reject("fraud"), Edit({"amount": 30})][question.arguments["amount"] - 1],
    parallel=True,
    expected=f"paid 1 | {rejection('fraud')} | {edit_notice({'amount': 30})}paid 30",
)
async def approvals(run):
    async def pay(amount: int) -> str:
        notice = edit_notice({"amount": 30}) if amount == 30 and run.ctx is None else ""  # Pydantic AI adds none
        return notice + effect(f"paid {amount!r}")

    return await output_of(run, agent_of(run, guarded(pay), policy={"*": Allow()}))


@suite.program(
    "Approvals",
    in_turn(*(Call("pay", f'{{"amount": {amount}}}', id="call_0") for amount in (1, 2))),
    answer=lambda question: question.arguments["amount"] == 1 or Reject("once"),
)
async def repeated_call_ids(run):
    return await output_of(run, agent_of(run, guarded()))


@suite.program("`ApprovalRequired`", in_turn([call("send", amount=500), call("send", amount=5)]), parallel=True)
async def approval_required(run):
    async def send(ctx: RunContext[Any], amount: int) -> str:
        if amount > 100 and not ctx.tool_call_approved:
            raise ApprovalRequired
        return await pay(amount)

    policies = ({"*": Allow()}, lambda tool, arguments: Allow())
    return [await output_of(run, agent_of(run, send, policy=policy)) for policy in policies]


@suite.program(
    "Arguments that are converted or broken",
    in_turn(Call("pay", '{"amount": '), call("pay", amount="500"), call("pay", amount="5")),
    asks=["pay"],
)
async def converted_arguments(run):
    def policy(tool, arguments):
        return Ask() if arguments["amount"] > 100 else Allow()

    return await output_of(run, agent_of(run, pay, policy=policy))


# --------------------------------------------------------------------------------------------------------------- output


@suite.program("Structured output", lambda prompt: call("final_result", **INVOICE) if prompt.tools else INVOICE)
async def structured_output(run):
    kinds = (Invoice, NativeOutput(Invoice), PromptedOutput(Invoice))
    return [await output_of(run, agent_of(run, output_type=kind, policy={"*": Deny("no")})) for kind in kinds]


@suite.program("Output validators", in_turn("short", "long enough"), expected="long enough")
async def output_validators(run):
    agent = agent_of(run)

    @agent.output_validator
    def check(text: str) -> str:
        if len(text) < 6:
            raise ModelRetry("Say more.")
        return text

    return await output_of(run, agent)


def bill(ctx: RunContext[Cart], amount: int) -> Invoice:
    ctx.deps.total += amount
    effect(f"billed {amount}")
    if amount < 0:
        raise ModelRetry("not negative")
    return Invoice(total=Decimal(amount), due=date(2030, 1, 2))


@suite.program(
    "Output functions", in_turn(call("final_result", amount=-1), call("final_result", amount="5")), asks=["bill"] * 2
)
async def output_tool(run):
    cart = Cart()
    return await output_of(run, agent_of(run, output_type=bill, policy={"bill": Ask()}), deps=cart), cart


@suite.program("Output functions", in_turn({"amount": -1}, {"amount": 5}), asks=["bill"] * 4)
async def output_function_of_json(run):
    cart, kinds = Cart(), (NativeOutput(bill), PromptedOutput(bill))
    agents = [agent_of(run, output_type=kind, policy={"bill": Ask()}) for kind in kinds]
    return [await output_of(run, agent, deps=cart) for agent in agents], cart


def picking(prompt):
    kind = prompt.users[0]
    return {"result": {"kind": kind, "data": {"amount": 5} if kind == "pay" else INVOICE}}


@suite.program("Output functions", picking, asks=["pay", "file", "file"])
async def output_function_of_a_union(run):
    def file(invoice: Invoice) -> str:
        return effect(f"filed {invoice.total}")

    union, policy = PromptedOutput([Invoice, file, pay]), {"file": Ask(), "pay": Ask(), "*": Deny("no")}
    agent = agent_of(run, output_type=union, policy=policy)
    outputs = [await output_of(run, agent, kind) for kind in ("pay", "Invoice", "Invoice_2")]
    other = agent_of(run, policy={"file": Ask(), "*": Allow()})
    return outputs, await output_of(run, other, "Invoice", output_type=PromptedOutput([file, pay]))


@suite.program("`Choices` with actions", in_turn(call("final_result", response="refund")), expected="refunded")
async def choices(run):
    kind = Choices({"refund": Choice("Pay back.", value=lambda: effect("refunded")), "keep": Choice("Do nothing.")})
    return await output_of(run, agent_of(run, output_type=kind))


@suite.program("Output functions", asks=["publish"], expected=("Done.",))
async def text_output(run):
    def publish(text: str) -> tuple[str]:
        return (effect(text),)

    return await output_of(run, agent_of(run, output_type=TextOutput(publish), policy={"publish": Ask()}))


# ------------------------------------------------------------------------------------------------------- several agents


def delegating(prompt):
    if "delegate" in prompt.tools and not prompt.turn:
        return [call("delegate", task="a"), call("delegate", task="b")]
    return call("hand_off", task="c") if "hand_off" in prompt.tools else prompt.users[0]


@suite.program("Delegates and hand-offs with `usage=ctx.usage`", delegating, parallel=True)
async def delegates(run):
    helper = agent_of(run, name="helper")

    async def delegate(ctx: RunContext[Any], task: str) -> str:
        return (await helper.run(task, usage=ctx.usage)).output

    usage = RunUsage()
    agent = agent_of(run, delegate, output_type=ToolOutput(delegate, name="hand_off"))
    return await output_of(run, agent, usage=usage), usage, type(usage) is RunUsage


@suite.program(
    "An output function whose agent needs approvals",
    lambda prompt: call("final_result", task="pay") if "pay" not in prompt.tools else LOOKS_AND_PAYS(prompt),
    warns="runs again at each replay",
    expected="order 7 | paid 5",
)
async def hand_off_with_approvals(run):
    async def hand_off(task: str) -> str:
        return (await agent_of(run, look_up, guarded(), name="cashier").run(task)).output

    return await output_of(run, agent_of(run, output_type=hand_off))


@suite.program("Usage limits", in_turn(call("delegate"), call("pay", amount=5)), expected=3)
async def usage_limits(run):
    async def delegate(ctx: RunContext[Any]) -> str:
        ctx.usage.incr(RunUsage(requests=1))
        return "done"

    usage = RunUsage()
    try:
        return await output_of(
            run, agent_of(run, delegate, guarded()), usage=usage, usage_limits=UsageLimits(request_limit=3)
        )
    except UsageLimitExceeded:
        return usage.requests


@suite.program("Agents side by side", in_turn(call("whose")), parallel=True, expected=["ann", "bob", "eve"])
async def side_by_side(run):
    def whose(ctx: RunContext[str]) -> str:
        return effect(ctx.deps)

    agent, turns = agent_of(run, whose), [asyncio.Event() for _ in range(3)]
    order = [0, 1, 2] if is_first_pass() else [2, 1, 0]

    async def serve(number, name):
        await turns[order.index(number)].wait()
        started = asyncio.ensure_future(agent.run("Go.", deps=name))
        turns[(order.index(number) + 1) % 3].set()
        return (await started).output

    async def everyone():
        turns[0].set()
        return await asyncio.gather(*map(serve, range(3), ("ann", "bob", "eve")))

    return await run.host(everyone())


_pool_program = suite.program(
    "Agents side by side",
    lambda prompt: prompt.users[0].partition(" ")[0],
    parallel=True,
    normalize=lambda body: re.sub(r"at \d+", "at", body),
    expected=[("a", "a"), ("b", "b"), ("c", "c"), ("d", "d")],
)


@_pool_program
async def pool_of_workers(run):
    return await _pool(run, lambda call, key: call)


@_pool_program
async def pool_of_workers_with_keys(run):
    return await _pool(run, run.host)


async def _pool(run, host):
    agent, answers = agent_of(run), []

    async def work(jobs, is_late):
        if is_late:
            await asyncio.sleep(0)
        while not jobs.empty():
            job = jobs.get_nowait()
            answers.append((job, (await host(agent.run(f"{job} at {time.time_ns()}"), key=job)).output))

    async def pool():
        jobs = asyncio.Queue()
        for job in "abcd":
            jobs.put_nowait(job)
        async with asyncio.TaskGroup() as group:
            group.create_task(work(jobs, is_late=not is_first_pass()))
            group.create_task(work(jobs, is_late=False))

    await run.host(pool())
    return sorted(answers)


# ------------------------------------------------------------------------------------------------------- ways to run it


@suite.program("Message history and its processors", lambda prompt: " ".join(prompt.users), expected="two three")
async def history(run):
    agent, messages = agent_of(run, capabilities=[ProcessHistory(lambda messages: messages[-3:])]), []
    for text in ("one", "two", "three"):
        result = await run.host(agent.run(text, message_history=messages))
        messages = result.all_messages()
    return result.output


@suite.program("`run_stream`", LOOKS_AND_PAYS, expected="order 7 | paid 5")
async def run_stream(run):
    async def text():
        async with agent_of(run, look_up, guarded(), durable={"stream": True}).run_stream("Go.") as stream:
            return "".join([piece async for piece in stream.stream_text(delta=True)])

    return await run.host(text())


@suite.program("`run_stream`", in_turn(call("final_result", amount=5)), asks=["settle"], expected="paid 5")
async def streamed_output_function(run):
    async def settle(ctx: RunContext[Any], amount: int) -> str:
        return "" if ctx.partial_output else await pay(amount)

    async def last():
        async with agent_of(run, output_type=settle, policy={"settle": Ask()}).run_stream("Go.") as stream:
            return [output async for output in stream.stream_output()][-1]

    return await run.host(last())


@suite.program("`run_stream_events`", LOOKS_AND_PAYS)
async def run_stream_events(run):
    async def kinds():
        async with agent_of(run, look_up, guarded()).run_stream_events("Go.") as events:
            return [event.event_kind async for event in events if event.event_kind != "part_delta"]

    return await run.host(kinds())


@suite.program("`iter`", LOOKS_AND_PAYS)
async def iterate(run):
    async def nodes():
        async with agent_of(run, look_up, guarded()).iter("Go.") as running:
            return [type(node).__name__ async for node in running], running.result.output

    return await run.host(nodes())


@suite.program("`Durable(event_stream_handler=...)`", LOOKS_AND_PAYS, expected=["look_up", "pay"])
async def event_handler(run):
    async def handle(ctx, events):
        ctx.deps.extend([event.part.tool_name async for event in events if event.event_kind == "function_tool_call"])

    seen, option = [], {"event_stream_handler": handle}
    await output_of(run, agent_of(run, look_up, pay, durable=option), deps=seen, **({} if run.ctx else option))
    return seen


RUN_HANDLER = "`event_stream_handler` of `run` or `run_stream`"
USE_DURABLE = "pass it as Durable(event_stream_handler=...)"


async def ignore_events(ctx, events):
    async for _ in events:
        pass


@suite.program(RUN_HANDLER, LOOKS_AND_PAYS, notes=USE_DURABLE, expected="order 7 | paid 5")
async def handler_of_run(run):
    return await output_of(run, agent_of(run, look_up, guarded()), event_stream_handler=ignore_events)


@suite.program(RUN_HANDLER, LOOKS_AND_PAYS, notes=USE_DURABLE, expected="order 7 | paid 5")
async def handler_of_run_stream(run):
    async def output():
        async with agent_of(run, look_up, guarded()).run_stream("Go.", event_stream_handler=ignore_events) as stream:
            return await stream.get_output()

    return await run.host(output())


@suite.program("Hooks", LOOKS_AND_PAYS, expected="ORDER 7 | PAID 5")
async def hooks(run):
    loud = Hooks(after_tool_execute=lambda ctx, *, call, tool_def, args, result: result.upper())
    return await output_of(run, agent_of(run, look_up, guarded(), capabilities=[loud]))


def failing(prompt):
    return Failure(400) if prompt.model == "gpt-4o" else prompt.model


@suite.program("`FallbackModel`", failing, client_retries=True, expected="gpt-4o-mini")
async def fallback(run):
    return await output_of(run, agent_of(run, model=FallbackModel(MODEL, "openai:gpt-4o-mini")))


@suite.program("Errors of the model", failing, client_retries=True, expected=(400, "gpt-4o"))
async def model_errors(run):
    try:
        return await output_of(run, Agent(MODEL, name="clerk", capabilities=[Durable()] if run.ctx else []))
    except ModelHTTPError as error:
        return error.status_code, error.model_name


@suite.program("Metadata of a run", in_turn(call("tag")), expected={"tenant": "acme", "tagged": True})
async def metadata(run):
    def tag(ctx: RunContext[Any]) -> None:
        ctx.metadata["tagged"] = True

    return (await run.host(agent_of(run, tag).run("Go.", metadata={"tenant": "acme"}))).metadata


@suite.program("An agent without `Durable`", warns="has no Durable capability")
async def not_durable(run):
    async def both():
        return [(await agent.run("Go.")).output for agent in (agent_of(run), Agent(MODEL, name="plain"))]

    return await run.host(both())


@suite.program("Another model for one run", lambda prompt: prompt.model, expected=["gpt-4o-mini", "gpt-4.1"])
async def model_of_a_run(run):
    chat = OpenAIChatModel("gpt-4.1")
    agent = agent_of(run, durable={"models": {"chat": chat}})
    return [await output_of(run, agent, model=model) for model in ("openai:gpt-4o-mini", chat)]


@suite.program("A `Model` object for one run that is not in `Durable(models=...)`", rejected="was not registered")
async def unregistered_model(run):
    return await output_of(run, agent_of(run), model=OpenAIChatModel("gpt-4.1"))


@suite.program("`cancellation_token`", rejected="`cancellation_token` cannot be used")
async def cancellation_token(run):
    return await output_of(run, agent_of(run), cancellation_token=CancellationToken())
