"""A clerk that works twice, under a policy whose restriction the releases up to 0.4.0 ignored.

As a program, it does the first half in each folder, named "ADAPTER POLICY STOP".
"""

import asyncio
import os
import sys
from pathlib import Path

from osprotocol import Context, connect, workflow
from osprotocol.agents import Allow, Ask, Deny
from tests.agents import decisions_program as clerk

POLICIES = {
    "ask": {"ref*": Ask(), "*": Allow()},
    "deny": {"*fund": Deny("Never."), "*": Allow()},
    "unreadable": {"refund(amount:*)": Deny("Never."), "refund": Allow(), "*": Allow()},
}


async def fail_in_the_release() -> None:
    if __name__ == "__main__":
        raise ConnectionError


@workflow(name="clerk-with-patterns")
async def twice(ctx: Context, adapter: str, stop: str) -> None:
    await clerk.ADAPTERS[adapter](ctx)
    if stop == "failed":
        await ctx.step(fail_in_the_release)
    await ctx.wait_for_approval("Again?")
    await clerk.ADAPTERS[adapter](ctx)


async def begin(adapter, policy, stop):
    clerk.code.policy = POLICIES[policy]
    async with connect("runs.db", durability="off"):
        execution = await twice.start(adapter, stop)
        Path("id").write_text(execution.id)
        async for event in execution.events():
            if event.type == "request.opened":
                return


if __name__ == "__main__":
    for folder in map(Path, sys.argv[1:]):
        os.chdir(folder)
        asyncio.run(begin(*folder.name.split()))
