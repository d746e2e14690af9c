"""The web shop: takes orders, shows how they are, and lets customers cancel them.

Each process also works on the runs of the orders. README.md says how to start it.
"""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from fastapi import FastAPI, Request
from fastapi.responses import JSONResponse
from orders import Order, sell

from osprotocol import OSProtocolError, connect


@asynccontextmanager
async def lifespan(app: FastAPI) -> AsyncIterator[None]:
    async with connect() as app.state.client:
        yield


app = FastAPI(lifespan=lifespan)


@app.exception_handler(OSProtocolError)
async def explain(request: Request, error: OSProtocolError) -> JSONResponse:
    return JSONResponse({"detail": str(error)}, error.http_status)


@app.post("/orders", status_code=201)
async def place(order: Order) -> dict[str, str]:
    """The number of an order is the id of its run."""
    return {"number": (await sell.start(order)).id}


@app.get("/orders/{number}")
async def look(number: str) -> dict[str, str | None]:
    execution = await app.state.client.get(number, sell)
    if execution.status == "completed":
        return {"state": await execution.result}
    return {"state": execution.progress.message or "received"}


@app.post("/orders/{number}/cancel", status_code=204)
async def cancel(number: str) -> None:
    execution = await app.state.client.get(number, sell)
    await execution.send("cancel")
