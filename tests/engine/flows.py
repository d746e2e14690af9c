"""Small workflows for both engines, and a wait for an event of a run."""

from typing import Any

from osprotocol import Context, Execution, workflow
from tests.conformance.scenarios.stream import say


@workflow(name="loops.waits")
async def waits(ctx: Context) -> str:
    return await ctx.wait_for_message("word", str, key="k")


@workflow(name="stream.saying", keep_stream=True)
async def saying(ctx: Context, steps: list[list[Any]]) -> None:
    for parts in steps:
        await ctx.step(say, *parts)


async def until_it(run: Execution[Any], type: str, name: str | None = None) -> None:
    """Wait for an event of a run."""
    async for event in run.events():
        if event.type == type and name in (None, event.name):
            return
