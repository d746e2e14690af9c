"""A server of ours as the official suites of the protocols for agents want it: their workflows, and no sign-in."""

import asyncio
import tempfile
import uuid
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import uvicorn
from pydantic import BaseModel

from osprotocol import Context, TerminalError, connect, step, workflow
from osprotocol._client.current import connected
from osprotocol._services.services import Services
from osprotocol.server.agents import a2a
from osprotocol.server.agents.a2a_tasks import MESSAGE_LABEL
from osprotocol.server.app import create_app
from osprotocol.server.serve import listen
from osprotocol.server.settings import ServerSettings
from tests.served import EVERY_ROLE, HOST


class Confirmation(BaseModel):
    confirm: bool = False


class Name(BaseModel):
    name: str


@workflow
async def greet(ctx: Context, name: str = "World") -> str:
    return f"Hello, {name}!"


@workflow
async def slow_compute(ctx: Context, seconds: float = 0, label: str = "") -> str:
    await ctx.sleep(seconds)
    return f"computed for {seconds:g} s"


@workflow
async def failing_job(ctx: Context) -> str:
    await ctx.sleep(1)
    raise TerminalError("it always fails")


@workflow
async def confirm_delete(ctx: Context, filename: str = "file") -> str:
    await ctx.sleep(1)
    answer = await ctx.wait_for_input(f"Delete {filename}?", Confirmation)
    return f"deleted: {answer.confirm}"


@workflow
async def multi_input(ctx: Context) -> str:
    await ctx.sleep(1)
    first, second = await ctx.gather(
        ctx.wait_for_input("First?", Confirmation), ctx.wait_for_input("Second?", Confirmation)
    )
    return f"{first.confirm} {second.confirm}"


@workflow
async def test_tool_with_task(ctx: Context) -> str:
    answer = await ctx.wait_for_input("Who are you?", Name)
    await ctx.sleep(1)
    return f"Hello, {answer.name}!"


@step
async def message_id(run_id: str) -> str:
    """By which the A2A kit says what a task is to do."""
    return (await connected().client.get(run_id)).snapshot.labels[MESSAGE_LABEL]


@workflow
async def tck(ctx: Context, message: Any = None) -> Any:
    name = await ctx.step(message_id, ctx.id)
    if "input-required" in name:
        await ctx.wait_for_input("Continue?")
    if "reject" in name:
        raise TerminalError("rejected")
    if "resubscribe" in name:
        await ctx.sleep(4)
    file = {"filename": "output.txt", "mediaType": "text/plain"}
    if "file-url" in name:
        return {"parts": [{"url": "https://example.com/output.txt", **file}]}
    if "file" in name:
        return {"parts": [{"raw": "aGVsbG8=", **file}]}
    if "data" in name:
        return {"key": "value", "count": 42}
    return {"artifact-text": "Generated text content", "chunked": "chunk-1 chunk-2"}.get(
        next((word for word in ("artifact-text", "chunked") if word in name), ""), "Hello from TCK"
    )


@asynccontextmanager
async def served() -> AsyncIterator[str]:
    """A server that takes everybody for ann, who has every role; gives its address."""
    # The A2A kit sends one message for several tasks.
    a2a._message_digest = lambda person, message: uuid.uuid4().hex
    with tempfile.TemporaryDirectory() as folder:
        async with connect(Path(folder) / "runs.db") as client:
            services = Services(client._engine.database)  # type: ignore[attr-defined]
            await services.users.add("ann", EVERY_ROLE, by="suite")
            _, secret = await services.tokens.add("ann", "suite", EVERY_ROLE, by="suite")
            app: Any = create_app(client, services, ServerSettings())
            listening = listen(HOST, 0)

            async def signed_in(scope: Any, receive: Any, send: Any) -> None:
                if scope["type"] == "http":
                    token = (b"authorization", f"Bearer {secret}".encode())
                    path = scope["path"].rstrip("/") or "/"  # the A2A kit adds a slash to every address
                    scope = {**scope, "headers": [*scope["headers"], token], "path": path, "raw_path": path.encode()}
                await app(scope, receive, send)

            server = uvicorn.Server(uvicorn.Config(signed_in, log_level="warning"))
            serving = asyncio.create_task(server.serve([listening]))
            while not server.started:  # noqa: ASYNC110 - uvicorn has no event for it
                await asyncio.sleep(0.01)
            try:
                yield f"http://{HOST}:{listening.getsockname()[1]}"
            finally:
                server.should_exit = True
                await serving
