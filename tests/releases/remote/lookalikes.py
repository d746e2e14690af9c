"""Sends a member of a union as an input and as a message, and prints the classes in a small and a large result."""

import asyncio

from pydantic import BaseModel

from osprotocol import Context, connect, workflow


class Paid(BaseModel):
    text: str


class Declined(BaseModel):
    text: str


@workflow(name="remote.settle")
async def settle(ctx: Context, outcome: Paid | Declined) -> list[Paid | Declined]:
    return [outcome, await ctx.wait_for_message("outcome", Paid | Declined)]


async def main() -> None:
    async with connect():
        for size in (1, 2_000_000):
            run = await settle.start(Declined(text="x" * size))
            await run.send("outcome", Declined(text=""))
            print(*(type(outcome).__name__ for outcome in await run.result))  # noqa: T201


if __name__ == "__main__":
    asyncio.run(main())
