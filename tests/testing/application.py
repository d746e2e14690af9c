"""A FastAPI application that calls `connect` in its lifespan, and the workflow that it starts."""

import asyncio
import threading
from contextlib import asynccontextmanager, suppress

from fastapi import FastAPI
from fastapi.responses import StreamingResponse

import osprotocol
from osprotocol import Context, connect, workflow

DAY_S = 86_400
gate = threading.Event()


async def loop_id() -> int:
    return id(asyncio.get_running_loop())


def pass_gate() -> None:
    gate.wait()


@workflow
async def hosted_app_job(ctx: Context, kind: str) -> str:
    if kind == "ask":
        return (await ctx.wait_for_approval("Refund?", timeout=DAY_S)).outcome
    if kind == "gate":
        await ctx.step(pass_gate)
    else:
        await ctx.sleep(float(kind))
    return str(await ctx.step(loop_id))


def make_app(*url, **options) -> FastAPI:
    @asynccontextmanager
    async def lifespan(app):
        async with connect(*url, **options) as app.state.client:
            app.state.loop = str(await loop_id())
            yield

    app = FastAPI(lifespan=lifespan)
    app.state.results = []

    @app.post("/start/{kind}")
    async def start(kind: str):
        execution = await hosted_app_job.with_options(on_complete=app.state.results.append).start(kind)
        assert execution.status in ("pending", "in-progress")
        return execution.id

    @app.get("/{run_id}")
    async def status(run_id: str):
        return (await app.state.client.get(run_id)).status

    @app.post("/{run_id}/approve")
    def approve(run_id: str):
        osprotocol.blocking().get(run_id).approve(by="ann")

    @app.post("/await/{kind}")
    async def result(kind: str, within_s: float | None = None):
        execution = await hosted_app_job.start(kind)
        try:
            return await asyncio.wait_for(execution.result, within_s)
        except TimeoutError:
            return execution.status

    @app.post("/stream/{kind}")
    async def stream(kind: str, within_s: float | None = None):
        async def kinds():
            with suppress(TimeoutError):
                async with asyncio.timeout(within_s):
                    async for item in execution.stream():
                        yield f"{item.kind} "

        execution = await hosted_app_job.start(kind)
        return StreamingResponse(kinds())

    return app
