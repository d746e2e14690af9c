"""What happens to an order: it is paid or cancelled, a manager looks at large ones, and it is shipped."""

from datetime import timedelta
from typing import Literal

from pydantic import BaseModel, Field

from osprotocol import Context, step, workflow

LARGE = 500


class Order(BaseModel):
    item: str
    amount: int = Field(gt=0)


class Payment(BaseModel):
    """What the payment service tells. Its other events do not fit, so the workflow does not get them."""

    type: Literal["payment.succeeded"]
    amount: int


@step(retry=5)
def pay_back(amount: int) -> str:
    return f"paid back {amount}"


@step(retry=5)
def ship(order: Order) -> str:
    return f"shipped {order.item}"


@workflow
async def sell(ctx: Context, order: Order) -> str:
    """Sell something to a customer."""
    ctx.report_progress(0, 2, "waits for the payment")
    first, payment = await ctx.first(
        ctx.wait_for_message("payment", Payment), ctx.wait_for_message("cancel"), ctx.sleep(timedelta(days=3))
    )
    if first != 0:
        return "cancelled" if first == 1 else "not paid"
    if payment.amount < order.amount:
        return await ctx.step(pay_back, payment.amount)
    ctx.report_progress(1, 2, "paid")
    if order.amount >= LARGE:
        approval = await ctx.wait_for_approval(f"Ship {order.item} for {order.amount}?", payload=order)
        if not approval.approved:
            return await ctx.step(pay_back, payment.amount)
    return await ctx.step(ship, order)
