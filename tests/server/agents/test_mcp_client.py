"""The official MCP client over HTTP, and clients of 2025 that are asked during their call."""

import asyncio
import threading
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import httpx2
import pytest

from osprotocol import connect
from osprotocol.server.agents import mcp_mount
from osprotocol.server.app import create_app
from osprotocol.server.serve import serving
from osprotocol.server.settings import ServerSettings
from tests.patience import PATIENCE_S
from tests.served import EVERY_ROLE
from tests.server.agents.calls import Posted, agents, call, text_of
from tests.server.security.world import World
from tests.services.opening import services_of

pytest.importorskip("mcp", reason="the extra [mcp] is not installed")

OF_2025 = {"MCP-Protocol-Version": "2025-11-25", "Accept": "application/json, text/event-stream"}
SEATS = {"action": "accept", "content": {"seats": 3}}


@asynccontextmanager
async def official(folder: Path, mode: Any, **given: Any) -> AsyncIterator[Any]:
    """The official client, connected to a server on a port."""
    from mcp import Client
    from mcp.client.streamable_http import streamable_http_client

    async with connect(folder / "runs.db", durability="off") as client:
        services = services_of(client)
        await services.users.add("clerk", EVERY_ROLE, by="setup")
        _, secret = await services.tokens.add("clerk", "test", EVERY_ROLE, by="setup")
        async with (
            serving(client, services, ServerSettings(port=0)) as taken,
            httpx2.AsyncClient(headers={"Authorization": f"Bearer {secret}"}, timeout=PATIENCE_S) as http,
            Client(
                streamable_http_client(f"http://127.0.0.1:{taken.port}/mcp", http_client=http), mode=mode, **given
            ) as connected,
        ):
            yield connected


@pytest.mark.slow
@pytest.mark.parametrize("mode", ["legacy", "auto"])
async def test_every_kind_of_result_fits_the_output_schema(tmp_path: Path, mode: str) -> None:
    """The client raises an error for one that does not."""
    async with official(tmp_path, mode) as client:
        assert all(tool.output_schema for tool in (await client.list_tools()).tools)
        done, failed, waiting = [
            (await client.call_tool(f"agents_{name}", {})).structured_content for name in ("greet", "fail", "book")
        ]
        assert (done["result"], failed["status"], waiting["status"]) == ("Hello, World!", "failed", "awaiting")
        assert len((await client.call_tool("list_runs", {})).structured_content["runs"]) == 3
        assert (await client.call_tool("get_run", {"run": done["run"]})).structured_content == done


@pytest.mark.slow
async def test_a_client_of_2025_is_asked_over_http(tmp_path: Path) -> None:
    from mcp_types import ElicitResult

    async def fill_in(context: Any, params: Any) -> ElicitResult:
        return ElicitResult(action="accept", content={"seats": len(params.requested_schema["properties"])})

    async with official(tmp_path, "legacy", elicitation_callback=fill_in) as client:
        assert (await client.call_tool("agents_book", {})).structured_content["result"] == "2 seats, any"


async def test_structured_content_has_no_secrets() -> None:
    async with agents() as made:
        result = await call(made, "clerk", "agents_greet", name=made.secrets["clerk"])
        assert made.secrets["clerk"] not in str(result)


async def test_the_sdk_is_loaded_in_a_thread_before_a_client_comes(monkeypatch: pytest.MonkeyPatch) -> None:
    loop, threads = asyncio.get_running_loop(), asyncio.Queue[threading.Thread]()
    monkeypatch.setattr(mcp_mount, "_PRELOAD_AFTER_S", 0)
    monkeypatch.setattr(
        mcp_mount,
        "_import_mcp_module",
        lambda: loop.call_soon_threadsafe(threads.put_nowait, threading.current_thread()),
    )
    async with agents() as made, made.app.router.lifespan_context(made.app):
        assert await asyncio.wait_for(threads.get(), PATIENCE_S) is not threading.current_thread()


async def asked(made: World, tool: str = "agents_book", offer: Any = None, **given: Any) -> tuple[Posted, Any]:
    """A call of a client of 2025 that has got its question, and the headers of its session."""
    who = {"clientInfo": {"name": "old", "version": "1"}, "capabilities": {"elicitation": offer or {}}}
    hello = {"jsonrpc": "2.0", "id": 0, "method": "initialize", "params": {"protocolVersion": "2025-11-25", **who}}
    async with made.http("clerk") as http:
        session = (await http.post("/mcp", json=hello, headers=OF_2025)).headers["mcp-session-id"]
    headers = OF_2025 | {"Mcp-Session-Id": session}
    calling = Posted(made, "/mcp", "tools/call", {"name": tool, "arguments": given}, headers)
    await calling.until(b"elicitation/create")
    return calling, headers


async def reply(made: World, person: str, calling: Posted, headers: Any, result: Any) -> None:
    async with made.http(person) as http:
        body = {"jsonrpc": "2.0", "id": calling.events()[0]["id"], "result": result}
        assert (await http.post("/mcp", json=body, headers=headers)).status_code == 202


async def test_an_answer_counts_at_another_server() -> None:
    async with agents() as made:
        calling, headers = await asked(made)
        other = World(
            made.client, made.services, create_app(made.client, made.services, ServerSettings()), made.secrets
        )
        await reply(other, "clerk", calling, headers, SEATS)
        await calling.end()
        assert text_of(calling.events()[-1]["result"]) == "3 seats, any"


async def test_a_question_that_is_answered_elsewhere_is_withdrawn() -> None:
    async with agents() as made:
        calling, _ = await asked(made, "agents_delete", {"url": {}}, name="ACME")
        await (await made.client.requests()).items[0].approve(by="clerk")
        await calling.end()
        question, withdrawn, result = calling.events()
        assert (question["params"]["mode"], withdrawn["params"]) == ("url", {"requestId": question["id"]})
        assert text_of(result["result"]) == "approved by clerk: None"


async def test_an_answer_of_somebody_who_may_not_answer_does_not_count() -> None:
    async with agents() as made:
        calling, headers = await asked(made)
        await reply(made, "viewer", calling, headers, SEATS)
        await reply(made, "clerk", calling, headers, {"action": "cancel"})
        await calling.end()
        assert calling.events()[-1]["result"]["structuredContent"]["status"] == "awaiting"


async def test_a_client_that_leaves_frees_its_stream() -> None:
    async with agents() as made:
        calling, _ = await asked(made)
        await calling.leave()
        assert made.app.state.shared.hub.stream_count == 0
