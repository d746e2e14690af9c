"""Claude sessions with a permission mode, a second turn or a cancel. They use the tools and the model of `clerks`."""

import os

import claude_agent_sdk as claude

from osprotocol import Context, workflow
from osprotocol.agents import Allow, Ask
from osprotocol.agents.claude import run_claude

from ..fourth_release import clerks
from ..fourth_release.stops import at_each_stop, stop_here
from ..scenario import asked, scenario
from .refunds import cancelled_at_its_request, refunding_on_cancel

MODES = []


def as_tool(function):
    async def run(arguments):
        return {"content": [{"type": "text", "text": await function(**arguments)}]}

    return claude.tool(function.__name__, function.__doc__, {"order": str, "item": int})(run)


def options_with(**more):
    return claude.ClaudeAgentOptions(
        model="scripted",
        cwd="/",  # a session stores it, and every machine has this one
        tools=[],
        system_prompt="You are a clerk.",
        setting_sources=[],
        mcp_servers={"shop": claude.create_sdk_mcp_server("shop", tools=[*map(as_tool, clerks.TOOLS)])},
        env={"CLAUDE_CONFIG_DIR": os.environ["CLAUDE_CONFIG_DIR"]},
        **more,
    )


async def note_mode(given, call_id, context):
    MODES.append(given["permission_mode"])
    return {}


@workflow
async def session_in_a_mode(ctx: Context, name: str):
    """0.4.0 did not store the mode, so the session continues in that of its options."""
    options = options_with(
        permission_mode="acceptEdits", hooks={"PostToolUse": [claude.HookMatcher(hooks=[note_mode])]}
    )
    policy = {"mcp__shop__look_up": Ask(), "mcp__shop__refund": Allow()}
    async with refunding_on_cancel(ctx, name):
        return (await run_claude(ctx, name, options, policy=policy)).result


async def finish_with_modes(client, run):
    return [*await clerks.finish(client, run), sorted(set(MODES))]


@scenario(finish_with_modes, "claude-mode: waiting")
async def in_a_mode(client):
    return await asked(await session_in_a_mode.start("claude-mode: waiting"))


cancelled_at_its_request(session_in_a_mode, "claude: cancelling")


@at_each_stop()
@workflow(name="claude-turns")
async def two_turns(ctx: Context, name: str):
    """0.4.0 ignored the pattern. Only the first turn calls tools, and it has ended by the upgrade."""
    policy = {"mcp__shop__*": Ask(), "*": Allow()}
    first = await run_claude(ctx, name, options_with(allowed_tools=["mcp__shop"]), policy=policy)
    paid = await stop_here(ctx, name)
    second = await run_claude(ctx, "Once more.", options_with(resume=first.session_id), policy=policy)
    return [first.result, paid, second.result]
