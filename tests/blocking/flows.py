"""Workflows for the tests of the blocking client."""

from datetime import timedelta

from osprotocol import Context, workflow


@workflow(name="blocking.doubled")
async def doubled(ctx: Context, number: int) -> int:
    return 2 * number


@workflow(name="blocking.asking")
async def asking(ctx: Context) -> str | None:
    return (await ctx.wait_for_approval("Pay?")).responses[-1].by


@workflow(name="blocking.sleeping")
async def sleeping(ctx: Context, days: int) -> int:
    await ctx.sleep(timedelta(days=days))
    return days
