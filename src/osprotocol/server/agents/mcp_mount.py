"""`McpMount`: mounts the MCP server at ``/mcp``. Its SDK is imported in the background after startup."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection
from contextlib import suppress
from importlib import import_module
from typing import TYPE_CHECKING, Annotated, Any

from fastapi import APIRouter, Request
from starlette.responses import Response
from starlette.types import Receive, Scope, Send

from osprotocol._foundation.extras import has_extra, require_extra
from osprotocol._foundation.tasks import cancel_all, start_task
from osprotocol.server.agents.gateway import ServerGateway
from osprotocol.server.agents.mcp_back_channel import BackChannels
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.state import ScopedState

if TYPE_CHECKING:
    from mcp.server.streamable_http_manager import StreamableHTTPSessionManager

router = APIRouter(include_in_schema=False)

_PRELOAD_AFTER_S = 0.25
"""An import slows the server's startup even from a thread, so it waits this long."""


class McpMount:
    """Serves MCP clients statelessly, so that any server on the same runs can handle the next request.

    Args:
        key: returns the key that seals the state that clients send back.
    """

    def __init__(self, key: Callable[[], Awaitable[bytes]]) -> None:
        self._key = key
        self._manager: asyncio.Future[StreamableHTTPSessionManager] | None = None
        self._serve_task: asyncio.Task[None] | None = None
        self._preload_task: asyncio.Task[None] | None = None
        self._back_channels = BackChannels(self._forward, _take_late_answer)

    def preload(self) -> None:
        """Import the SDK shortly, if it is installed, so that the first client does not wait for the import."""
        if has_extra("mcp"):
            self._preload_task = start_task(_preload())

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Handle a request of an authenticated client."""
        await self._back_channels(scope, receive, send)

    async def _forward(self, scope: Scope, receive: Receive, send: Send) -> None:
        if self._manager is None or (self._manager.done() and self._manager.exception() is not None):
            self._manager = asyncio.get_running_loop().create_future()
            self._serve_task = start_task(self._serve(self._manager))
        await (await asyncio.shield(self._manager)).handle_request(scope, receive, send)

    async def _serve(self, manager: asyncio.Future[StreamableHTTPSessionManager]) -> None:
        """Run the session manager until cancelled; it must be entered and exited in the same task."""
        try:
            # In a thread, since importing takes most of a second.
            instance = await asyncio.to_thread(_new_session_manager, [(await self._key()).decode()])
            async with instance.run():
                manager.set_result(instance)
                await asyncio.Event().wait()
        except Exception as error:
            if manager.done():
                raise
            manager.set_exception(error)

    async def close(self) -> None:
        """Cancel the background tasks."""
        await cancel_all(self._preload_task, self._serve_task)


async def _preload() -> None:
    await asyncio.sleep(_PRELOAD_AFTER_S)
    with suppress(Exception):  # the first client retries the import, and gets the error
        await asyncio.to_thread(_load)


def _load() -> Any:
    """Import the module of the MCP server, and with it the SDK. Call it in a thread."""
    require_extra("mcp", "the MCP server")
    return import_module("osprotocol.server.agents.mcp")


async def _take_late_answer(state: ScopedState, modes: Collection[str], run_id: str, key: str, response: Any) -> None:
    mcp = await asyncio.to_thread(_load)
    await mcp.take_late_answer(ServerGateway(state, "mcp"), modes, run_id, key, response)


def _new_session_manager(keys: list[str]) -> StreamableHTTPSessionManager:
    mcp = _load()
    manager: Any = import_module("mcp.server.streamable_http_manager").StreamableHTTPSessionManager

    def gateway_of(ctx: Any) -> ServerGateway:
        return ServerGateway(ScopedState(ctx.request), "mcp")

    instance: StreamableHTTPSessionManager = manager(
        mcp.mcp_server(gateway_of, keys), json_response=True, stateless=True
    )
    return instance


class _DelegatedResponse(Response):
    """A response that delegates to another ASGI application."""

    def __init__(self, app: McpMount) -> None:
        super().__init__()
        self._app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        await self._app(scope, receive, send)


@router.post("/mcp")
async def answer_client(request: Request, principal: Annotated[Principal, allow(Permission.READ)]) -> Response:
    """Pass a request on to the MCP server. Each tool asks for its own permission."""
    return _DelegatedResponse(request.app.state.mcp)
