"""`McpSite`: the MCP server behind ``/mcp``, whose SDK is loaded in the background after the start."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection
from contextlib import suppress
from importlib import import_module
from typing import TYPE_CHECKING, Annotated, Any

from fastapi import APIRouter, Request
from starlette.responses import Response
from starlette.types import Receive, Scope, Send

from osprotocol._extras import has_extra, require_extra
from osprotocol._tasks import cancel_all
from osprotocol.server.agents.gateway import ServedDesk
from osprotocol.server.agents.mcp_back_channel import BackChannels
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.state import ServingFor

if TYPE_CHECKING:
    from mcp.server.streamable_http_manager import StreamableHTTPSessionManager

router = APIRouter(include_in_schema=False)

_PRELOAD_AFTER_S = 0.25
"""An import competes with the start of the server even from a thread, so it lets the start go first."""


class McpSite:
    """Answers MCP clients, each request by itself, so that any server of the same runs can take the next one.

    Args:
        key: gives what seals the state that clients bring back.
    """

    def __init__(self, key: Callable[[], Awaitable[bytes]]) -> None:
        self._key = key
        self._manager: asyncio.Future[StreamableHTTPSessionManager] | None = None
        self._serving: asyncio.Task[None] | None = None
        self._preloading: asyncio.Task[None] | None = None
        self._back_channels = BackChannels(self._pass_on, _take_late_answer)

    def preload(self) -> None:
        """Import the SDK soon, if it is installed, so that the first client does not wait for that."""
        if has_extra("mcp"):
            self._preloading = asyncio.create_task(_preload())

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Answer a request of a client, whose person is known."""
        await self._back_channels(scope, receive, send)

    async def _pass_on(self, scope: Scope, receive: Receive, send: Send) -> None:
        if self._manager is None or (self._manager.done() and self._manager.exception() is not None):
            self._manager = asyncio.get_running_loop().create_future()
            self._serving = asyncio.create_task(self._serve(self._manager))
        await (await asyncio.shield(self._manager)).handle_request(scope, receive, send)

    async def _serve(self, manager: asyncio.Future[StreamableHTTPSessionManager]) -> None:
        """Serve until it is cancelled: what serves has to begin and to end in one task."""
        try:
            # In a thread, since importing takes most of a second.
            made = await asyncio.to_thread(_make, [(await self._key()).decode()])
            async with made.run():
                manager.set_result(made)
                await asyncio.Event().wait()
        except Exception as error:
            if manager.done():
                raise
            manager.set_exception(error)

    async def close(self) -> None:
        """End what is under way."""
        await cancel_all(self._preloading, self._serving)


async def _preload() -> None:
    await asyncio.sleep(_PRELOAD_AFTER_S)
    with suppress(Exception):  # the first client tries again, and is told what is wrong
        await asyncio.to_thread(_load)


def _load() -> Any:
    """Import the module of the MCP server, and with it the SDK. Call it in a thread."""
    require_extra("mcp", "the MCP server")
    return import_module("osprotocol.server.agents.mcp")


async def _take_late_answer(here: ServingFor, modes: Collection[str], run_id: str, key: str, response: Any) -> None:
    mcp = await asyncio.to_thread(_load)
    await mcp.take_late_answer(ServedDesk(here, "mcp"), modes, run_id, key, response)


def _make(keys: list[str]) -> StreamableHTTPSessionManager:
    mcp = _load()
    manager: Any = import_module("mcp.server.streamable_http_manager").StreamableHTTPSessionManager

    def desk_of(ctx: Any) -> ServedDesk:
        return ServedDesk(ServingFor(ctx.request), "mcp")

    made: StreamableHTTPSessionManager = manager(mcp.mcp_server(desk_of, keys), json_response=True, stateless=True)
    return made


class _Passed(Response):
    """What another application answers."""

    def __init__(self, app: McpSite) -> None:
        super().__init__()
        self._app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        await self._app(scope, receive, send)


@router.post("/mcp")
async def answer_client(request: Request, who: Annotated[Principal, allow(Permission.READ)]) -> Response:
    """Pass a request on to the MCP server. Each tool asks for its own permission."""
    return _Passed(request.app.state.mcp)
