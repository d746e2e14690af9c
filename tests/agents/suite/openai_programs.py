"""Programs for the features of the OpenAI Agents SDK."""

import asyncio
import json
import re
from dataclasses import dataclass, field
from datetime import UTC, date, datetime
from decimal import Decimal
from pathlib import Path
from typing import Any

import agents
import mcp_types
from agents import Agent, ModelSettings, RunConfig, RunContextWrapper, Runner, RunResult, function_tool
from agents.extensions.handoff_filters import remove_all_tools
from agents.mcp import MCPServer
from agents.sandbox import SandboxAgent, SandboxRunConfig
from agents.sandbox.sandboxes.unix_local import UnixLocalSandboxClient
from agents.tool_context import ToolContext
from openai import AsyncOpenAI, BadRequestError
from pydantic import BaseModel

from osprotocol import Retry
from osprotocol.agents import Allow, Ask, Deny
from osprotocol.agents.openai import run_agent, run_streamed
from tests.agents.suite import Call, Failure, Prompt, Raw, Reject, Run, Suite, call, effect, in_turn
from tests.agents.suite.scripts import rejection

suite = Suite(__name__, page="openai.md", client_retries=False)
MODEL = "gpt-4o"


async def ask(run: Run, agent: Agent[Any], input: Any = "Go.", ours: Any = None, **options: Any) -> RunResult:
    """`run_agent` with `ours` in the workflow; else `Runner.run`, with the SDK's loop over approvals."""
    if run.ctx is not None:
        return await run_agent(run.ctx, agent, input, **{"model": run.retry} | (ours or {}), **options)
    result = await Runner.run(agent, input, **options)
    while result.interruptions:
        state = result.to_state()
        for item in state.get_interruptions():
            answer = run.decide(item.name, _arguments(item.arguments))
            if isinstance(answer, Reject):
                state.reject(item, rejection_message=rejection(answer.reason))
            else:
                state.approve(item)
        result = await Runner.run(agent, state, **options)
    return result


def _arguments(text: str | None) -> dict[str, Any]:
    try:
        return json.loads(text or "{}")
    except ValueError:
        return {"input": text}


def clerk(*tools: Any, **options: Any) -> Agent[Any]:
    return Agent(**{"name": "clerk", "model": MODEL, "tools": list(tools)} | options)


def by_instructions(**scripts: Any) -> Any:
    """A model that follows the script which the instructions of the agent name; ``clerk`` if it has none."""
    return lambda prompt: scripts[prompt.system or "clerk"](prompt)


def expert(*tools: Any, **options: Any) -> Agent[Any]:
    return clerk(*tools, name="expert", instructions="expert", **options)


@function_tool
def look_up(order: int) -> str:
    return effect(f"order {order}")


@function_tool(needs_approval=True)
async def pay(to: str) -> str:
    return effect(f"paid {to}")


class Quote(BaseModel):
    price: Decimal
    until: date


@dataclass
class Cart:
    total: int = 100
    notes: list[str] = field(default_factory=list)
    is_open: bool = False


LOOK_UP, PAY = call("look_up", order=7), call("pay", to="ann")
CONSULT = call("expert", input="Help.")

# ------------------------------------------------------------------------------------------------ agents and runs


@suite.program("Responses, Chat Completions, models as objects", in_turn(LOOK_UP, PAY))
async def chat_completions(run):
    model = agents.OpenAIChatCompletionsModel(MODEL, AsyncOpenAI())
    agent = clerk(look_up, pay, model=model)
    return (await ask(run, agent)).final_output, (await ask(run, clerk(look_up, pay))).final_output


@suite.program("Output types, dynamic instructions, prompts", in_turn({"price": "9.50", "until": "2031-01-02"}))
async def output_type(run):
    agent = clerk(
        instructions=lambda context, agent: f"{agent.name} has {context.context.total}",
        prompt={"id": "pmpt_1", "variables": {"tone": "dry"}},
        output_type=Quote,
    )
    return (await ask(run, agent, context=Cart())).final_output


@suite.program("Context", in_turn([call("discount"), call("note", text="gift")], call("charge")), parallel=True)
async def context(run):
    @function_tool
    def discount(context: RunContextWrapper[Cart]) -> str:
        context.context.total, context.context.is_open = 60, True
        return effect("discount")

    @function_tool
    async def note(context: RunContextWrapper[Cart], text: str) -> str:
        context.context.notes.append(text)
        return effect("noted")

    @function_tool(needs_approval=True, is_enabled=lambda context, agent: context.context.is_open)
    async def charge(context: RunContextWrapper[Cart]) -> str:
        return effect(f"charged {context.context.total}")

    cart = Cart()
    return (await ask(run, clerk(discount, note, charge), context=cart)).final_output, cart


@suite.program("Hooks", in_turn(call("note"), PAY))
async def hooks(run):
    @function_tool
    async def note(context: RunContextWrapper[Cart]) -> Quote:
        context.context.notes.append("tool")
        return Quote(price=3, until=date(2031, 1, 2))

    class OfRun(agents.RunHooks):
        async def on_tool_end(self, context, called_by, tool, result):
            context.context.notes.append(repr((called_by is agent, tool is note, result, context.usage.total_tokens)))

    class OfAgent(agents.AgentHooks):
        async def on_llm_start(self, context, called_by, system_prompt, input_items):
            context.context.notes.append(repr((called_by.model is model, note.on_invoke_tool is invoke)))

    model, invoke, cart = agents.OpenAIResponsesModel(MODEL, AsyncOpenAI()), note.on_invoke_tool, Cart()
    agent = clerk(note, pay, model=model, hooks=OfAgent())
    return (await ask(run, agent, context=cart, hooks=OfRun())).last_agent is agent, cart


@suite.program("Hooks", in_turn([call("count")] * 3, PAY), parallel=True, expected=(3 * 111 + 110 + 100))
async def hooks_beside_parallel_tools(run):
    @function_tool
    async def count(context: RunContextWrapper[Cart]) -> str:
        await asyncio.sleep(0)
        context.context.total += 1
        return effect("counted")

    class Counting(agents.RunHooks):
        async def on_tool_start(self, context, agent, tool):
            context.context.total += 10

        async def on_tool_end(self, context, agent, tool, result):
            context.context.total += 100

    cart = Cart()
    await ask(run, clerk(count, pay), context=cart, hooks=Counting())
    return cart.total


@suite.program("Forced tool use, `tool_use_behavior`, typed results", in_turn(call("quote")))
async def tool_use_behavior(run):
    @function_tool
    def quote() -> Quote:
        effect("quoted")
        return Quote(price=Decimal("9.50"), until=date(2031, 1, 2))

    def finish(context, results):
        return agents.ToolsToFinalOutputResult(True, f"{results[0].tool is quote} {results[0].output.until:%Y}")

    result = await ask(
        run, clerk(quote, tool_use_behavior=finish, model_settings=ModelSettings(tool_choice="required"))
    )
    return result.final_output, [item.output for item in result.new_items if item.type == "tool_call_output_item"]


@suite.program("Results as the input of the next run; usage", in_turn(LOOK_UP, "Found.", "Welcome."))
async def conversation(run):
    first = await ask(run, clerk(look_up))
    await run.wait()
    second = await ask(run, clerk(look_up), [*first.to_input_list(), {"role": "user", "content": "Thanks."}])
    return second.to_input_list(), first.context_wrapper.usage, first.raw_responses


@suite.program("Conversations that the server keeps", lambda prompt: "Done." if prompt.results else PAY)
async def previous_response(run):
    return (await ask(run, clerk(pay), auto_previous_response_id=True)).last_response_id


@suite.program("`RunConfig`, input filters, `max_turns`, error handlers", lambda prompt: LOOK_UP)
async def run_config(run):
    def stamp(data):
        return agents.run.ModelInputData(data.model_data.input, f"for {data.agent.name}")

    config = RunConfig(model=agents.OpenAIResponsesModel("gpt-4o-mini", AsyncOpenAI()), call_model_input_filter=stamp)
    handlers = {"max_turns": lambda data: "Enough."}
    return (await ask(run, clerk(look_up), run_config=config, max_turns=2, error_handlers=handlers)).final_output


@suite.program(
    "Agents side by side, and prompts with the time",
    lambda prompt: prompt.users[0],
    parallel=True,
    normalize=lambda body: re.sub(r"\d\d:\d\d:[\d.]+", "noon", body),
    expected=["letter: read A at noon", "letter: read B at noon"],
)
async def side_by_side(run):
    async def handle(customer):
        read = await ask(run, clerk(), f"read {customer} at {datetime.now(UTC):%H:%M:%S.%f}")
        letter = await ask(run, clerk(), f"letter: {read.final_output}")
        return letter.final_output

    async def both():
        return await asyncio.gather(handle("A"), handle("B"))

    return await run.host(both())


@suite.program("Agents side by side, and prompts with the time", lambda prompt: prompt.users[0], parallel=True)
async def pool_of_workers(run):
    """On replay, the workers take each other's jobs."""
    return await _pool(run, lambda call, key: call)


@suite.program("Agents side by side, and prompts with the time", lambda prompt: prompt.users[0], parallel=True)
async def pool_of_workers_with_keys(run):
    return await _pool(run, run.host)


async def _pool(run, host):
    answers, jobs, is_replay = {}, list("abc"), Path("begun").exists()
    Path("begun").touch()

    async def work(is_late):
        if is_late:
            await asyncio.sleep(0)
        while jobs:
            job = jobs.pop()
            answers[job] = (await host(ask(run, clerk(), job), key=job)).final_output

    async def pool():
        await asyncio.gather(work(is_replay), work(False))

    await run.host(pool())
    return sorted(answers.items())


# ---------------------------------------------------------------------------------------------------------- models

_BARE = {"type": "message", "id": "m", "role": "assistant", "content": [{"type": "output_text", "text": "Hi."}], "x": 1}
_REASONING = {"type": "reasoning", "id": "rs_1", "summary": [], "encrypted_content": "secret"}
_SEARCH = {"type": "web_search_call", "id": "ws_1", "status": "new", "action": {"type": "browse", "depth": 2}}


@suite.program(
    "Hosted tools, reasoning, responses with missing or unknown fields",
    in_turn([Raw(_REASONING), Raw(_SEARCH), LOOK_UP], Raw(_BARE)),
)
async def unusual_responses(run):
    result = await ask(run, clerk(agents.WebSearchTool(), look_up))
    return result.final_output, result.to_input_list(), [type(item).__name__ for item in result.new_items]


@suite.program("Errors of the provider", lambda prompt: Failure(400, {"x-why": "too long"}), expected=(400, "too long"))
async def provider_error(run):
    retry = Retry(1, delay_ms=1, should_retry=lambda error: error.status_code == 429)
    try:
        await ask(run, clerk(), ours={"model": {"retry": retry}})
    except BadRequestError as error:
        return error.status_code, error.response.headers["x-why"]


@suite.program("Retry policies of the SDK, with `Retry-After`", in_turn(PAY))
async def retry_policy(run):
    retry = agents.ModelRetrySettings(max_retries=1, policy=agents.retry_policies.retry_after())
    return (await ask(run, clerk(pay, model_settings=ModelSettings(retry=retry)), ours={"model": {}})).final_output


@suite.program(
    "Streamed text, with `stream=True`",
    in_turn(["Let me look.", LOOK_UP]),
)
async def streaming(run):
    if run.ctx is not None:
        result = await ask(run, clerk(look_up), ours={"stream": True})
    else:
        result = Runner.run_streamed(clerk(look_up), "Go.")
        async for _ in result.stream_events():
            pass
    return result.to_input_list(), result.context_wrapper.usage


async def stream(run, agent, until=None, **options):
    """The events and the result of `run_streamed`; or of the SDK's, with its loop over approvals."""
    seen, given = [], "Go."
    while True:
        if run.ctx is None:
            result = Runner.run_streamed(agent, given, **options)
        else:
            result = run_streamed(run.ctx, agent, given, model=run.retry, **options)
        async for event in result.stream_events():
            is_raw = event.type == "raw_response_event"
            seen.append(getattr(event.data, "delta", event.data.type) if is_raw else getattr(event, "name", event.type))
            if seen[-1] == until:
                result.cancel("after_turn")
        if not result.interruptions:
            return seen, result.to_input_list(), result.final_output, result.last_agent.name, result.is_complete
        given = result.to_state()
        for item in given.get_interruptions():
            run.decide(item.name, _arguments(item.arguments))
            given.approve(item)


STREAMED = "`run_streamed`, with approvals, handoffs, sessions, `cancel` and errors"


@suite.program(STREAMED, in_turn(["Let me look.", LOOK_UP], PAY, call("transfer_to_expert")))
async def streamed_runner(run):
    session = agents.SQLiteSession("chat", "chat.db")
    first = await run.host(stream(run, clerk(look_up, pay, handoffs=[expert()]), session=session))
    return first, await run.host(stream(run, clerk(), session=session))


@suite.program(STREAMED, in_turn(LOOK_UP, LOOK_UP))
async def streamed_runner_ends_early(run):
    stopped = await run.host(stream(run, clerk(look_up), until="tool_called"))
    try:
        await run.host(stream(run, clerk(look_up, instructions="Hurry."), max_turns=1))
    except agents.MaxTurnsExceeded as error:
        return stopped, str(error)


@suite.program("`Runner.run` without `run_agent`", warns="Runner.run and Runner.run_streamed are not durable")
async def plain_runner(run):
    return (await run.host(Runner.run(clerk(), "Go."))).final_output


@suite.program("`Runner.run_streamed` itself", warns="Runner.run and Runner.run_streamed are not durable")
async def plain_streamed_runner(run):
    async def kinds():
        return [event.type async for event in Runner.run_streamed(clerk(), "Go.").stream_events()]

    return await run.host(kinds())


# ----------------------------------------------------------------------------------------------------------- tools


@suite.program("Function tools: images, files, any result", in_turn([call("give", what=what) for what in range(5)]))
async def tool_results(run):
    @function_tool
    async def give(what: int) -> Any:
        picture = agents.ToolOutputImage(image_url="data:image/png;base64,AAAA")
        file = agents.ToolOutputFileContent(file_id="file_1")
        return [[picture, file], {"b": 1, "a": [2.0, None]}, {3: (4, 5j)}, Cart(), None][what]

    result = await ask(run, clerk(give))
    return [item.output for item in result.new_items if item.type == "tool_call_output_item"]


@suite.program("Tools made by hand, `ToolContext`", in_turn(Call("raw", "no JSON"), call("whose")), asks=["raw"])
async def custom_function_tool(run):
    async def invoke(context: RunContextWrapper[Any], text: str) -> str:
        return effect(f"{type(context).__name__} {text}")

    @function_tool
    def whose(context: ToolContext[Any]) -> str:
        return effect(f"{context.tool_name} {context.tool_call_id} {context.agent.name}")

    raw = agents.FunctionTool("raw", "Takes anything.", {"type": "object", "properties": {}}, invoke)
    return (await ask(run, clerk(raw, whose), ours={"policy": {"raw": Ask(), "*": Allow()}})).final_output


@suite.program("Results of a class that is defined in the tool", in_turn(call("give")), notes="kept only as the text")
async def local_class(run):
    @function_tool
    def give() -> Any:
        class Row(BaseModel):
            price: int

        return Row(price=3)

    return (await ask(run, clerk(give))).final_output


@suite.program("Output schemas of tools", in_turn([call("quote", price=3), call("quote", price=0)], PAY))
async def output_schema(run):
    class Price(BaseModel):
        each: float

    @function_tool(output_type=Price)
    def quote(price: int) -> Any:
        return {"each": 6 / price}

    return (await ask(run, clerk(quote, pay))).final_output


@suite.program("Errors of tools", in_turn([call("default"), call("worded")], call("fatal")), parallel=True)
async def tool_errors(run):
    def fail(context: RunContextWrapper[Cart]) -> str:
        context.context.total += 1
        raise KeyError(effect("failed"))

    async def failing(context: RunContextWrapper[Cart]) -> str:
        return fail(context)

    default = function_tool(failing, name_override="default")
    worded = function_tool(failing, name_override="worded", failure_error_function=lambda _, error: repr(error))
    fatal, cart = function_tool(fail, name_override="fatal", failure_error_function=None), Cart()
    try:
        await ask(run, clerk(default, worded, fatal), context=cart)
    except agents.UserError as error:
        return str(error), error.__cause__, cart


@suite.program("Errors of tools", in_turn(call("fetch"), PAY), expected="ConnectionError('reset') | paid ann")
async def last_error_after_retries(run):
    @function_tool(failure_error_function=lambda context, error: repr(error))
    def fetch() -> str:
        raise ConnectionError("reset")

    return (await ask(run, clerk(fetch, pay), ours={"tools": {"fetch": run.retry}})).final_output


@suite.program("Timeouts of tools", in_turn(call("slow"), call("fatal")))
async def tool_timeouts(run):
    async def forever() -> None:
        await asyncio.Event().wait()

    slow = function_tool(forever, name_override="slow", timeout=0.001)
    fatal = function_tool(forever, name_override="fatal", timeout=0.001, timeout_behavior="raise_exception")
    try:
        await ask(run, clerk(slow, fatal))
    except agents.ToolTimeoutError as error:
        return str(error), error.tool_name


@suite.program(
    "Agents that a tool runs, and their usage", by_instructions(clerk=in_turn(call("delegate"), PAY), expert=in_turn())
)
async def usage_of_a_tool(run):
    @function_tool
    async def delegate(context: RunContextWrapper[Any]) -> str:
        result = await Runner.run(expert(), "Help.")
        context.usage.add(result.context_wrapper.usage)
        return result.final_output

    return (await ask(run, clerk(delegate, pay))).context_wrapper.usage


_IN_NAMESPACE = {
    "type": "function_call",
    "call_id": "c1",
    "name": "pay",
    "namespace": "bank",
    "arguments": PAY.arguments,
}


@suite.program("Namespaces and tool search", in_turn(Raw(_IN_NAMESPACE)), expected="paid ann")
async def namespace(run):
    tools = agents.tool_namespace(name="bank", description="Pays.", tools=[pay])
    return (await ask(run, clerk(*tools, agents.ToolSearchTool()))).final_output


_SHELL = {"type": "shell_call", "id": "sh_1", "call_id": "c1", "status": "completed", "action": {"commands": ["ls"]}}
_OPERATION = {"type": "create_file", "path": "a.txt", "diff": "+a"}
_PATCH = {"type": "apply_patch_call", "id": "ap_1", "call_id": "c2", "status": "completed", "operation": _OPERATION}
_CUSTOM = {"type": "custom_tool_call", "id": "ct_1", "call_id": "c3", "name": "sql", "input": "DROP TABLE a"}


@suite.program("`ShellTool`, `ApplyPatchTool`, `CustomTool`", in_turn(Raw(_SHELL), Raw(_PATCH), Raw(_CUSTOM)))
async def local_tools(run):
    class Editor:
        def create_file(self, operation):
            return agents.ApplyPatchResult(output=effect(f"created {operation.path}"))

    def execute(request):
        return agents.ShellResult([agents.ShellCommandOutput(stdout=effect(f"ran {request.data.action.commands}"))])

    shell = agents.ShellTool(executor=execute, needs_approval=True)
    patch = agents.ApplyPatchTool(Editor(), needs_approval=True)
    sql = agents.CustomTool("sql", "Runs SQL.", lambda context, text: effect(text), needs_approval=True)
    return (await ask(run, clerk(shell, patch, sql), ours={"policy": {"*": Ask()}})).final_output


@suite.program(
    "`ComputerTool`",
    by_instructions(clerk=in_turn(CONSULT), expert=in_turn()),
    rejected="cannot be a step, because a restart loses its screen",
)
async def computer(run):
    methods = dict.fromkeys(agents.Computer.__abstractmethods__, lambda self, *args: None)
    screen = type("Screen", (agents.Computer,), methods)()
    return (await ask(run, clerk(expert(agents.ComputerTool(screen)).as_tool(None, "Clicks.")))).final_output


class Weather(MCPServer):
    name = "weather"

    async def list_tools(self, run_context=None, agent=None):
        return [
            mcp_types.Tool(name=name, input_schema={"type": "object", "properties": {}}) for name in ("ask", "seed")
        ]

    async def call_tool(self, tool_name, arguments, meta=None):
        return mcp_types.CallToolResult(content=[mcp_types.TextContent(type="text", text=effect(tool_name))])

    connect = cleanup = list_prompts = get_prompt = None


@suite.program("MCP servers, with `require_approval`", in_turn(call("ask"), call("seed")), notes="new session")
async def mcp_server(run):
    server = Weather(require_approval={"seed": "always"})
    return (await ask(run, clerk(mcp_servers=[server]), ours={"policy": {"*": Allow()}})).final_output


_MCP_REQUEST = {"type": "mcp_approval_request", "id": "mr_1", "server_label": "git", "name": "push", "arguments": "{}"}


@suite.program("Hosted MCP, with approvals", in_turn(Raw(_MCP_REQUEST)))
async def hosted_mcp(run):
    git = agents.HostedMCPTool({"type": "mcp", "server_label": "git", "require_approval": "always"})
    return (await ask(run, clerk(git), ours={"policy": {"*": Allow()}})).to_input_list()


# ------------------------------------------------------------------------------------------------------- approvals


@suite.program(
    "Approvals",
    in_turn([PAY, call("pay", to="eve")]),
    answer=lambda question: question.arguments["to"] == "ann" or Reject("fraud"),
    expected=f"paid ann | {rejection('fraud')}",
)
async def approvals(run):
    return (await ask(run, clerk(pay), ours={"policy": {"*": Allow()}})).final_output


@suite.program("Approvals", in_turn(*(call("refund", amount=amount) for amount in (5, 500, "5"))))
async def approval_by_function(run):
    async def is_large(context, arguments, call_id):
        return int(arguments["amount"]) > 100

    @function_tool(needs_approval=is_large)
    def refund(amount: int) -> str:
        return effect(f"refunded {amount!r}")

    return (await ask(run, clerk(refund), ours={"policy": {"*": Allow()}})).final_output


@suite.program(
    "Broken or convertible arguments",
    in_turn(Call("look_up", '{"order": 7'), call("look_up", order="7"), Call("pay", '{"to"')),
    asks=["look_up", "pay"],
)
async def broken_arguments(run):
    return (await ask(run, clerk(look_up, pay), ours={"policy": {"*": Ask()}})).final_output


@suite.program(
    "Ids of calls that repeat",
    by_instructions(
        clerk=in_turn(Call("expert", CONSULT.arguments, "call_0")),
        expert=in_turn(Call("look_up", '{"order": 7}', "call_0")),
    ),
    asks=["expert", "look_up"],
)
async def repeated_ids(run):
    policy = {"expert": Ask(), "look_up": Ask(), "*": Deny("unknown")}
    return (await ask(run, clerk(expert(look_up).as_tool(None, "Helps.")), ours={"policy": policy})).final_output


# -------------------------------------------------------------------------------------------------- several agents


@suite.program(
    "Agents as tools, with approvals and context",
    by_instructions(clerk=in_turn(CONSULT), expert=in_turn(call("discount"), PAY, call("pay", to="bob"))),
)
async def agent_as_tool(run):
    @function_tool
    def discount(context: RunContextWrapper[Cart]) -> str:
        context.context.total -= 40
        return effect("discount")

    async def shout(result):
        return result.final_output.upper()

    inner = expert(discount, pay, model=agents.OpenAIResponsesModel(MODEL, AsyncOpenAI()))
    tool, cart = inner.as_tool(None, "Helps.", custom_output_extractor=shout, needs_approval=True), Cart()
    result = await ask(run, clerk(tool), context=cart, ours={"policy": {"discount": Allow()}})
    return result.final_output, result.context_wrapper.usage.requests, cart


@suite.program(
    "Agents as tools, with `on_stream` and their own `run_config`",
    by_instructions(clerk=in_turn(CONSULT), expert=in_turn(LOOK_UP)),
)
async def streamed_agent_as_tool(run):
    seen = []

    def note(told):
        event = told["event"]
        seen.append(type(event.data).__name__ if event.type == "raw_response_event" else event.type)

    tool = expert(look_up).as_tool(None, "Helps.", on_stream=note, run_config=RunConfig(model="gpt-4o-mini"))
    return (await ask(run, clerk(tool))).final_output, seen


@suite.program(
    "Agents as tools, with approvals and context",
    by_instructions(
        clerk=in_turn([call("expert", input="ann"), call("expert", input="eve")]),
        expert=lambda prompt: (
            prompt.results[0] if prompt.results else Call("pay", f'{{"to": "{prompt.users[0]}"}}', "c0")
        ),
    ),
    answer=lambda question: question.arguments["to"] == "ann" or Reject("fraud"),
    parallel=True,
    expected=f"paid ann | {rejection('fraud')}",
)
async def one_agent_as_two_calls(run):
    return (await ask(run, clerk(expert(pay).as_tool(None, "Helps.")))).final_output


@suite.program("Sandbox agents", warns="is not durable: a replay starts a new one")
async def sandbox(run):
    config = RunConfig(sandbox=SandboxRunConfig(client=UnixLocalSandboxClient()))
    return (await ask(run, SandboxAgent("coder", model=MODEL, capabilities=[]), run_config=config)).final_output


class Reason(BaseModel):
    text: str


@suite.program(
    "Handoffs, with inputs, callbacks and filters",
    by_instructions(
        clerk=in_turn(LOOK_UP, call("transfer_to_expert", text="refund")),
        expert=lambda prompt: "Paid." if "paid ann" in prompt.results else PAY,
    ),
)
async def handoffs(run):
    def note(context, reason):
        context.context.notes.append(effect(reason.text))

    inner, cart = expert(pay), Cart()
    way = agents.handoff(inner, on_handoff=note, input_type=Reason, input_filter=remove_all_tools)
    result = await ask(run, clerk(look_up, handoffs=[way]), context=cart)
    return result.final_output, result.last_agent is inner, cart


@suite.program(
    "Guardrails, also those that run an agent",
    by_instructions(clerk=in_turn(PAY), expert=lambda prompt: {"text": prompt.users[0]}),
)
async def guardrails(run):
    async def check(context, agent, text):
        result = await Runner.run(expert(output_type=Reason), text, context=context.context)
        context.context.notes.append(result.final_output.text)
        return agents.GuardrailFunctionOutput(result.final_output, tripwire_triggered="paid" in text)

    before = agents.InputGuardrail(check, run_in_parallel=False)
    agent, cart = clerk(pay, input_guardrails=[before], output_guardrails=[agents.OutputGuardrail(check)]), Cart()
    try:
        await ask(run, agent, context=cart)
    except agents.OutputGuardrailTripwireTriggered as error:
        return error.guardrail_result.output.output_info, cart


@suite.program("Guardrails of tools", in_turn(call("read", order=1), call("read", order=2)))
async def tool_guardrails(run):
    @agents.tool_input_guardrail
    def before(data):
        is_secret = "1" in data.context.tool_arguments
        return agents.ToolGuardrailFunctionOutput.reject_content("Secret.") if is_secret else allow

    @agents.tool_output_guardrail
    def after(data):
        return agents.ToolGuardrailFunctionOutput.reject_content(f"Hidden: {data.output.text}")

    @function_tool(tool_input_guardrails=[before], tool_output_guardrails=[after])
    def read(order: int) -> Reason:
        return Reason(text=effect(f"order {order}"))

    allow = agents.ToolGuardrailFunctionOutput.allow()
    return (await ask(run, clerk(read))).final_output


# -------------------------------------------------------------------------------------------------------- sessions


def _chat(prompt: Prompt) -> Any:
    return PAY if not prompt.results else f"{len(prompt.users)} questions"


async def _two_turns(run: Run, session: agents.SQLiteSession) -> Any:
    try:
        await ask(run, clerk(pay), "Pay.", session=session)
        await run.wait()
        return (await ask(run, clerk(pay), "Thanks.", session=session)).final_output, await run.host(
            session.get_items()
        )
    finally:
        session.close()


@suite.program("Sessions", _chat)
async def session_in_a_file(run):
    return await _two_turns(run, agents.SQLiteSession("chat", "chat.db"))


@suite.program("Sessions", _chat)
async def session_in_memory(run):
    return await _two_turns(run, agents.SQLiteSession("chat"))


@suite.program("`OpenAIResponsesCompactionSession`", rejected="compacts its history by a state that a restart loses")
async def compaction(run):
    session = agents.OpenAIResponsesCompactionSession("chat", agents.SQLiteSession("chat"))
    return (await ask(run, clerk(), session=session)).final_output
