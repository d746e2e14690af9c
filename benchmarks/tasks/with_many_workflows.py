"""The task of `with_osprotocol` in an application of 300 workflows. Each of the others has two models of its own."""

from datetime import datetime

from pydantic import BaseModel, create_model

import osprotocol
from tasks import with_osprotocol
from tasks.with_osprotocol import client as client
from tasks.with_osprotocol import job as job

WORKFLOWS = 300
WORKER = [*with_osprotocol.WORKER, __name__]


class Line(BaseModel):
    product: str
    count: int
    price: float


def define(number: int) -> None:
    order_model = create_model(f"Order{number}", customer=(str, ...), lines=(list[Line], ...))
    invoice_model = create_model(f"Invoice{number}", __base__=order_model, due=(datetime, ...), note=(str | None, None))

    @osprotocol.workflow(name=f"bill{number}")
    async def bill(ctx: osprotocol.Context, order: order_model) -> invoice_model:
        """Bill an order."""
        return invoice_model(**dict(order), due=datetime.max)


for number in range(WORKFLOWS - 1):
    define(number)
