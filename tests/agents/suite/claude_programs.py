"""Programs for the features of the Claude Agent SDK. Each starts its command line several times, so they are few."""

import asyncio
import json
import os
from dataclasses import replace
from functools import partial
from typing import Any

from claude_agent_sdk import (
    AgentDefinition,
    ClaudeAgentOptions,
    HookMatcher,
    PermissionResultAllow,
    PermissionResultDeny,
    ResultError,
    ResultMessage,
    create_sdk_mcp_server,
    query,
    tool,
)

from osprotocol.agents import Allow, Ask
from osprotocol.agents._claude import session as claude
from osprotocol.agents.claude import run_claude
from tests.agents.suite import Run, Suite, call, effect, in_turn
from tests.agents.suite.programs import ORIGIN_HEADER, origin

PAY, DISCOUNT = "mcp__shop__pay", "mcp__shop__discount"
OWN_TEXTS = ("<system-reminder>", "Continue from where you left off.")
POLICY = {PAY: Ask(), "*": Allow()}


def conversation(body: str) -> str:
    """A request without what the command line adds of its own: ids, `OWN_TEXTS`, and marks for the cache."""
    request = json.loads(body)
    messages = []
    for message in request["messages"]:
        blocks = message["content"]
        blocks = [{"type": "text", "text": blocks}] if isinstance(blocks, str) else blocks
        kept = [without_marks(block) for block in blocks if not block.get("text", "").startswith(OWN_TEXTS)]
        messages += [{"role": message["role"], "content": kept}] if kept and message["role"] != "system" else []
    tools = [{"name": one["name"]} for one in request.get("tools", ())]
    return json.dumps(
        {"model": request["model"], "stream": request.get("stream"), "tools": tools, "messages": messages}
    )


def without_marks(block: dict[str, Any]) -> dict[str, Any]:
    return {key: value for key, value in sorted(block.items()) if key != "cache_control"}


suite = Suite(__name__, page="claude.md", normalize=conversation)


def options_of(cart: dict[str, int], **options: Any) -> ClaudeAgentOptions:
    """A session with two tools in this process."""

    @tool("discount", "Lower the total.", {})
    async def discount(arguments):
        cart["total"] -= 40
        return {"content": [{"type": "text", "text": "lowered"}]}

    @tool("pay", "Pay the total.", {})
    async def pay(arguments):
        return {"content": [{"type": "text", "text": effect(f"paid {cart['total']}")}]}

    defaults = {"tools": [], "allowed_tools": [DISCOUNT], "system_prompt": "You are a clerk.", "setting_sources": []}
    servers = {"shop": create_sdk_mcp_server("shop", tools=[discount, pay])}
    return ClaudeAgentOptions(
        mcp_servers=servers, env={"CLAUDE_CONFIG_DIR": f"{os.getcwd()}/config"}, **defaults | options
    )


def query_with_origin(is_parallel: bool, *, prompt: Any, options: ClaudeAgentOptions) -> Any:
    """Names the source of a request. Only a session beside the killed one may repeat an answered request."""
    source = f"{origin()}-request" if is_parallel else os.getpid()
    env = options.env | {"ANTHROPIC_CUSTOM_HEADERS": f"{ORIGIN_HEADER}: {source}"}
    return query(prompt=prompt, options=replace(options, env=env))


async def ask(run: Run, options: ClaudeAgentOptions, prompt: str = "Go.", is_parallel: bool = False) -> ResultMessage:
    """`run_claude` in the workflow; else `query`, with a `can_use_tool` that asks people about payments."""
    if run.ctx is not None:
        claude.query = partial(query_with_origin, is_parallel)  # in the process of this program alone
        return await run_claude(run.ctx, prompt, options, policy=POLICY, at_most_once=False)

    async def can_use_tool(name, arguments, context):
        if name != PAY:
            return await options.can_use_tool(name, arguments, context)
        return PermissionResultAllow() if run.decide(name, arguments) is True else PermissionResultDeny()

    messages = [one async for one in query(prompt=prompt, options=replace(options, can_use_tool=can_use_tool))]
    return [one for one in messages if isinstance(one, ResultMessage)][-1]


@suite.program(
    "Tools and hooks in your process, approvals, structured output, usage and cost",
    in_turn(call(DISCOUNT), call(PAY), call("StructuredOutput", paid=True)),
)
async def session(run):
    cart, calls = {"total": 100}, 0

    async def count(call, id, context):
        nonlocal calls
        calls += 1
        return {}

    output = {"type": "json_schema", "schema": {"type": "object", "properties": {"paid": {"type": "boolean"}}}}
    options = options_of(cart, hooks={"PreToolUse": [HookMatcher(hooks=[count])]}, output_format=output)
    result = await ask(run, options)
    numbers = result.num_turns, result.usage["input_tokens"], round(result.total_cost_usd, 9)
    return result.structured_output, cart, calls, numbers


@suite.program("`max_turns` and errors", in_turn(call(PAY), *[call(DISCOUNT)] * 3))
async def max_turns(run):
    cart = {"total": 100}
    try:
        return await ask(run, options_of(cart, max_turns=2))
    except ResultError as error:
        return str(error), error.subtype, error.data["num_turns"], cart


def delegating(prompt):
    if prompt.results:
        return "Done."
    task = {"subagent_type": "helper", "description": "Lower it", "prompt": "Lower it.", "run_in_background": False}
    return call("Agent", **task) if "Agent" in prompt.tools else call(DISCOUNT)


@suite.program(
    "Subagents and `can_use_tool`",
    delegating,
    normalize=lambda body: without_results(conversation(body)),
    expected=([DISCOUNT], {"total": 100}),
)
async def subagents(run):
    async def refuse(name, arguments, context):
        refused.append(name)
        return PermissionResultDeny(message="No discounts.")

    refused, cart, helper = [], {"total": 100}, AgentDefinition("Lowers totals.", "You help.", tools=[DISCOUNT])
    await ask(run, options_of(cart, tools=["Agent"], agents={"helper": helper}, allowed_tools=[], can_use_tool=refuse))
    return refused, cart


def without_results(body: str) -> str:
    """The result of a subagent has its id and its duration."""
    request = json.loads(body)
    for block in (block for message in request["messages"] for block in message["content"]):
        if block["type"] == "tool_result":
            block["content"] = "done"
    return json.dumps(request)


@suite.program("Sessions side by side", in_turn(call(PAY)), parallel=True, expected=(["paid 1", "paid 2"], [PAY, PAY]))
async def side_by_side(run):
    used = []

    async def note(call, id, context):
        used.append(call["tool_name"])
        return {}

    async def both():
        hooks = {"PostToolUse": [HookMatcher(hooks=[note])]}
        return await asyncio.gather(
            *(ask(run, options_of({"total": total}, hooks=hooks), is_parallel=True) for total in (1, 2))
        )

    return [result.result for result in await run.host(both())], used
