"""Workflows that ask people, for the tests of the pages on which they answer."""

import datetime as dt
from typing import Annotated, Literal

from pydantic import AfterValidator, BaseModel, Field

from osprotocol import ApprovalConfig, Context, step, workflow
from osprotocol.agents import Ask, consent

HOUR_MS = 3_600_000


class Line(BaseModel):
    item: str
    count: int = Field(ge=1)


class Order(BaseModel):
    customer: str
    size: Literal["s", "m", "l"]
    gift: bool
    due: dt.date
    number: int
    lines: list[Line] = Field(min_length=1)
    note: str = ""


@workflow(name="page-approve")
async def approve(ctx: Context, topic: str = "it") -> str:
    """Asks for an approval."""
    config = ApprovalConfig(timeout_ms=HOUR_MS)
    approval = await ctx.wait_for_approval(
        f"Publish {topic}?", config=config, payload={"topic": topic, "big": 2**53 + 1}
    )
    return approval.outcome


@workflow(name="page-auto")
async def auto(ctx: Context) -> str:
    config = ApprovalConfig(timeout_ms=HOUR_MS, auto_approve_on_timeout=True)
    return (await ctx.wait_for_approval("Go on by itself?", config=config)).outcome


@workflow(name="page-two")
async def two(ctx: Context, approvers: list[str]) -> str:
    config = ApprovalConfig(required_approvals=2, approvers=approvers or None)
    return (await ctx.wait_for_approval("Both of you?", config=config)).outcome


@workflow(name="page-order")
async def order(ctx: Context, first: Order | None = None) -> Order:
    """Asks for an order."""
    return await ctx.wait_for_input("What is ordered?", Order) if first is None else first


@workflow(name="page-number")
async def number(ctx: Context) -> int:
    return await ctx.wait_for_input("How many?", int)


def _whole_days(length: dt.timedelta) -> dt.timedelta:
    if length.seconds:
        raise ValueError("must be whole days")
    return length


@workflow(name="page-picky")
async def picky(ctx: Context) -> str:
    """Asks for a value that only the type can judge: its schema does not have the validator."""
    return str(await ctx.wait_for_input("How long?", Annotated[dt.timedelta, AfterValidator(_whole_days)]))


@workflow(name="page-long")
async def long(ctx: Context) -> str:
    """Asks about more than a page shows at once."""
    approval = await ctx.wait_for_approval("Send it?", payload={"text": "word " * 400})
    return approval.outcome


@step
async def look_up(city: str) -> str:
    raise ValueError(f"no such city: {city}")


@workflow(name="page-broken")
async def broken(ctx: Context, city: str) -> str:
    return await ctx.step(look_up, city)


class Refund(BaseModel):
    order: int
    amount: int = Field(ge=1)
    pin: str = Field(default="1234", json_schema_extra={"format": "password"})
    in_full: bool = False


@workflow(name="page-refund")
async def refund(ctx: Context, approvals: int = 1) -> Refund:
    """Asks for an approval whose approvers may change what they approve."""
    payload = {**Refund(order=7, amount=500, in_full=True).model_dump(), "note": "kept"}
    return (await ctx.wait_for_approval("Refund?", payload=payload, edit=Refund, required=approvals)).value


@workflow(name="page-tool")
async def tool(ctx: Context) -> list[tuple[str, ...]]:
    """Asks whether an agent may call a tool."""
    rule = Ask(ApprovalConfig(approvers=("approver",)), rest_of_run=True)
    return [(await consent(ctx, {"bash": rule}, "bash", {"command": command})).by for command in ("ls", "rm")]
