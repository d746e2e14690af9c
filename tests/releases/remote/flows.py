"""Workflows that a server of one release executes, and that a client of another imports."""

from pydantic import BaseModel

from osprotocol import Context, workflow


class Order(BaseModel):
    order: str
    count: int = 1


async def _letters(count: int) -> str:
    return "x" * count


async def _decline() -> None:
    raise ValueError("card declined")


@workflow
async def letters(ctx: Context, count: int) -> str:
    ctx.log("writing")
    return await ctx.step(_letters, count)


@workflow
async def fails(ctx: Context) -> None:
    await ctx.step(_decline)


@workflow
async def asks(ctx: Context) -> str:
    await ctx.wait_for_approval("Pay?")
    return await ctx.wait_for_input("Reference?")


@workflow
async def listens(ctx: Context) -> None:
    await ctx.wait_for_message("paid")


@workflow
async def echo(ctx: Context, data: dict) -> dict:
    return data


@workflow
async def ship(ctx: Context, order: Order) -> str:
    return f"{order.count} of {order.order}"


@workflow
async def greet(ctx: Context, name: str) -> str:
    return f"Hello {name}"
