"""Leaves a run in which a file changed while Claude's write waited for its approval, and prints its id."""

import asyncio
import os
import sys
from dataclasses import replace
from pathlib import Path

from osprotocol import Context, connect, workflow
from osprotocol.agents import Allow, Ask
from osprotocol.agents.claude import run_claude
from tests.agents.claude_program import options


@workflow(name="claude-stale-write")
async def flow(ctx: Context, url: str) -> None:
    sonnet = replace(options(url), model="claude-sonnet-4-5")
    await run_claude(ctx, "Go.", sonnet, policy={"Write": Ask(), "*": Allow()})


async def approve_late(request):
    Path("notes").write_text("theirs")
    await request.approve(by="ann")


async def main(url):
    async with connect("runs.db"):
        execution = await flow.start(url)
        await execution.attend(approve_late)
        sys.stdout.write(execution.id)


if __name__ == "__main__":
    os.chdir(sys.argv[1])
    asyncio.run(main(sys.argv[2]))
