"""A session of Claude that makes a payment with a shell command, which a person decides."""

import asyncio
import os
import sys
from pathlib import Path

from claude_agent_sdk import ClaudeAgentOptions

from osprotocol import Context, Request, connect, workflow
from osprotocol.agents.claude import run_claude
from osprotocol.agents.policy import Ask

QUIET = (
    "DISABLE_TELEMETRY",
    "DISABLE_AUTOUPDATER",
    "DISABLE_ERROR_REPORTING",
    "CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC",
)


def options(url: str) -> ClaudeAgentOptions:
    """A session in the working directory, with a scripted model."""
    env = {"ANTHROPIC_BASE_URL": url, "ANTHROPIC_API_KEY": "none", "CLAUDE_CONFIG_DIR": f"{os.getcwd()}/config"}
    return ClaudeAgentOptions(cwd=os.getcwd(), setting_sources=[], env=env | dict.fromkeys(QUIET, "1"))


@workflow(name="claude")
async def flow(ctx: Context, url: str) -> str | None:
    return (await run_claude(ctx, "Pay Ann.", options(url), policy={"Bash": Ask()})).result


async def decide(request: Request) -> None:
    """Approve payments, and let an interrupted session run again unless it has paid."""
    if request.kind == "approval":
        await request.approve(by="bob")
    elif Path("paid").exists():
        await request.respond({"action": "skip", "value": "Ann has her money."}, by="bob")
    else:
        await request.respond("retry", by="bob")


async def main(url: str) -> None:
    async with connect("runs.db"):
        execution = await flow.with_options(key="one").start(url)
        await execution.attend(decide)
        Path("said").write_text(str(await execution.result))


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1]))
