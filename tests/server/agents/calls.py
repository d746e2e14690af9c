"""Workflows that agents start, and hands to call the MCP and A2A servers with."""

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any, Literal

from pydantic import BaseModel

from osprotocol import ApprovalConfig, Context, TerminalError, workflow
from tests.patience import PATIENCE_S
from tests.server.security.world import World, world

TASKS: dict[str, Any] = {"extensions": {"io.modelcontextprotocol/tasks": {}}}
FORMS: dict[str, Any] = {"elicitation": {}}
LINKS: dict[str, Any] = {"elicitation": {"url": {}}}


class Plan(BaseModel):
    seats: int = 1
    diet: Literal["any", "vegan"] = "any"


@workflow(name="agents.greet")
async def greet(ctx: Context, name: str = "World") -> str:
    """Say hello."""
    return f"Hello, {name}!"


@workflow(name="agents.delete")
async def delete(ctx: Context, name: str, here: bool = False, approver: str = "clerk") -> str:
    """Delete a customer, if the clerk approves it."""
    config = ApprovalConfig(approvers=[approver], channels=["mcp", "a2a"] if here else [])
    approval = await ctx.wait_for_approval(f"Delete {name}?", payload={"name": name}, config=config)
    return f"{approval.outcome} by {approval.approved_by}: {approval.reason}"


@workflow(name="agents.book")
async def book(ctx: Context) -> str:
    plan = await ctx.wait_for_input("How many seats?", Plan)
    return f"{plan.seats} seats, {plan.diet}"


@workflow(name="agents.fail")
async def fail(ctx: Context) -> str:
    raise TerminalError("no such customer")


@workflow(name="agents.sleep")
async def sleep(ctx: Context) -> str:
    await ctx.sleep(3_600)
    return "slept"


@asynccontextmanager
async def agents() -> AsyncIterator[World]:
    """A world whose MCP server ends with it. ``clerk`` starts runs and approves them, ``ann`` does neither."""
    async with world() as made:
        await made.add_person("clerk", "operator", "approver")
        try:
            yield made
        finally:
            await made.app.state.mcp.close()


async def mcp(
    made: World, person: str | None, method: str, can: Any = None, headers: dict[str, str] | None = None, **params: Any
) -> Any:
    """One request of an MCP client of today; gives its result or error."""
    meta = {
        "io.modelcontextprotocol/protocolVersion": "2026-07-28",
        "io.modelcontextprotocol/clientCapabilities": can or {},
    }
    sent = {"MCP-Protocol-Version": "2026-07-28", "Mcp-Method": method, "Accept": "application/json"}
    name = params.get("name") or params.get("taskId")
    sent |= ({"Mcp-Name": name} if name else {}) | (headers or {})
    body = {"jsonrpc": "2.0", "id": 1, "method": method, "params": {**params, "_meta": meta}}
    async with made.http(person) as http:
        answer = await http.post("/mcp", json=body, headers=sent)
    told = answer.json()
    return told.get("result", told.get("error", told))


async def call(made: World, person: str, tool: str, can: Any = None, more: Any = None, **arguments: Any) -> Any:
    """Call a tool."""
    return await mcp(made, person, "tools/call", can, name=tool, arguments=arguments, **(more or {}))


def text_of(result: Any) -> str:
    """What a tool answered."""
    return str(result["content"][0]["text"])


async def a2a(made: World, person: str | None, method: str, path: str = "/a2a", **params: Any) -> Any:
    """One request of another agent; gives its result or error."""
    async with made.http(person) as http:
        answer = await http.post(path, json={"jsonrpc": "2.0", "id": 1, "method": method, "params": params})
    told = answer.json()
    return told.get("result", told.get("error", told))


class Posted:
    """The response to a JSON-RPC request of the clerk, as it comes. An HTTP client would wait for its end."""

    def __init__(self, made: World, path: str, method: str, params: Any, headers: dict[str, str] | None = None) -> None:
        body = json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}).encode()
        sent = {
            "host": "127.0.0.1:8321",
            "authorization": f"Bearer {made.secrets['clerk']}",
            "accept": "application/json, text/event-stream",
            "content-type": "application/json",
            **(headers or {}),
        }
        scope = {
            "type": "http",
            "method": "POST",
            "scheme": "http",
            "path": path,
            "raw_path": path.encode(),
            "query_string": b"",
            "headers": [(name.lower().encode(), value.encode()) for name, value in sent.items()],
            "client": ("127.0.0.1", 40_001),
            "server": ("127.0.0.1", 8321),
        }
        self.received = b""
        self._news = asyncio.Event()
        self._inbox = asyncio.Queue[Any]()
        self._inbox.put_nowait({"type": "http.request", "body": body})
        self._task = asyncio.create_task(made.app(scope, self._inbox.get, self._send))

    async def _send(self, message: Any) -> None:
        self.received += message.get("body", b"")
        self._news.set()

    async def until(self, wanted: bytes, times: int = 1) -> None:
        """Wait until something was received so often."""
        async with asyncio.timeout(PATIENCE_S):
            while self.received.count(wanted) < times:
                self._news.clear()
                await self._news.wait()

    def events(self) -> list[Any]:
        """The JSON-RPC messages of a stream so far."""
        return [json.loads(line[6:]) for line in self.received.splitlines() if line.startswith(b"data: ")]

    async def end(self) -> None:
        """Wait for the end of the response."""
        await asyncio.wait_for(self._task, PATIENCE_S)

    async def leave(self) -> None:
        """Close the connection."""
        self._inbox.put_nowait({"type": "http.disconnect"})
        await self.end()
