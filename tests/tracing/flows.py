"""A child workflow, and the spans that it leaves."""

from collections import Counter

from osprotocol import Context, step, workflow


@step
async def note() -> None: ...


@workflow(name="t.child")
async def child(ctx: Context, number: int = 0) -> None:
    await ctx.step(note)


def of_child(*above: str) -> Counter[str]:
    start = " > ".join((*above, "start t.child"))
    return Counter([start, f"{start} > step note", f"{start} > end t.child"])
