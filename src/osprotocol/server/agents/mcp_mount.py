"""Serves the MCP server of `mcp.py` over HTTP, at ``/mcp``.

The MCP SDK is optional and takes most of a second to import, so this module imports the SDK and `mcp.py` only in a
thread: shortly after startup, or for the first client. `app.py` creates one `McpMount`, calls `preload` at startup, and
calls `close` at shutdown.

A request passes through the route `answer_client` (authentication), then `BackChannelMiddleware` (questions to older
clients), and then the SDK's *session manager*, which is its ASGI handler.
"""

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
from osprotocol.server.agents.mcp_back_channel import BackChannelMiddleware
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.state import ScopedState

if TYPE_CHECKING:
    from mcp.server.streamable_http_manager import StreamableHTTPSessionManager

router = APIRouter(include_in_schema=False)

_PRELOAD_AFTER_S = 0.25
"""The delay before the SDK is imported. Even in a thread, the import would slow down the server's startup."""


class McpMount:
    """Serves MCP clients statelessly, so that any server on the same database can handle the next request.

    Args:
        key: returns the server's secret key, which encrypts the state that clients send back with a repeated call.
    """

    def __init__(self, key: Callable[[], Awaitable[bytes]]) -> None:
        self._get_server_key = key
        self._manager: asyncio.Future[StreamableHTTPSessionManager] | None = None
        """The session manager, once it is running. None until the first request."""
        self._serve_task: asyncio.Task[None] | None = None
        self._preload_task: asyncio.Task[None] | None = None
        self._back_channels = BackChannelMiddleware(self._forward, _take_late_answer)

    def preload(self) -> None:
        """Import the SDK shortly, if it is installed, so that the first client does not wait for the import."""
        if has_extra("mcp"):
            self._preload_task = start_task(_preload())

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Handle a request of an authenticated client."""
        await self._back_channels(scope, receive, send)

    async def _forward(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Pass a request to the SDK's session manager, starting the manager first if necessary."""
        # Start the manager on the first request, and try again if the last start failed.
        if self._manager is None or (self._manager.done() and self._manager.exception() is not None):
            self._manager = asyncio.get_running_loop().create_future()
            self._serve_task = start_task(self._serve(self._manager))
        # All requests share the future, so shield it from the cancellation of this request.
        manager = await asyncio.shield(self._manager)
        await manager.handle_request(scope, receive, send)

    async def _serve(self, manager: asyncio.Future[StreamableHTTPSessionManager]) -> None:
        """Run the session manager until cancelled, and resolve `manager` with it or with the error of its start.

        This needs a task of its own, because the manager's context must be entered and exited in the same task.
        """
        try:
            server_key = await self._get_server_key()
            # In a thread, since importing takes most of a second.
            instance = await asyncio.to_thread(_new_session_manager, [server_key.decode()])
            async with instance.run():
                manager.set_result(instance)
                # Nothing sets this event, so the wait lasts until `close` cancels the task.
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
        await asyncio.to_thread(_import_mcp_module)


def _import_mcp_module() -> Any:
    """Import the module of the MCP server, and with it the SDK. Call it in a thread."""
    require_extra("mcp", "the MCP server")
    return import_module("osprotocol.server.agents.mcp")


async def _take_late_answer(state: ScopedState, modes: Collection[str], run_id: str, key: str, response: Any) -> None:
    """Call `take_late_answer` of `mcp.py`, which may not be imported yet."""
    mcp = await asyncio.to_thread(_import_mcp_module)
    await mcp.take_late_answer(ServerGateway(state, "mcp"), modes, run_id, key, response)


def _new_session_manager(keys: list[str]) -> StreamableHTTPSessionManager:
    """Import the SDK, and return a stateless session manager for a new MCP server. Call it in a thread."""
    mcp = _import_mcp_module()
    manager_class: Any = import_module("mcp.server.streamable_http_manager").StreamableHTTPSessionManager

    def gateway_of(ctx: Any) -> ServerGateway:
        return ServerGateway(ScopedState(ctx.request), "mcp")

    # `BackChannelMiddleware` relies on plain JSON responses, which it turns into streams when necessary.
    instance: StreamableHTTPSessionManager = manager_class(
        mcp.mcp_server(gateway_of, keys), json_response=True, stateless=True
    )
    return instance


class _DelegatedResponse(Response):
    """A response that hands the request to an ASGI application, after FastAPI has checked the route's permission."""

    def __init__(self, app: McpMount) -> None:
        super().__init__()
        self._app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        await self._app(scope, receive, send)


@router.post("/mcp")
async def answer_client(request: Request, principal: Annotated[Principal, allow(Permission.READ)]) -> Response:
    """Pass a request on to the MCP server. Each tool asks for its own permission."""
    return _DelegatedResponse(request.app.state.mcp)
