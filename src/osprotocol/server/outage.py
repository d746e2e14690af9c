"""Answers pages and ``/metrics`` while the database is away. The API keeps waiting, so that it outlasts a failover."""

from __future__ import annotations

import asyncio
from contextlib import suppress

from starlette.requests import Request
from starlette.responses import Response
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from osprotocol._engine.engine import EmbeddedEngine
from osprotocol._foundation.tasks import start_task
from osprotocol.errors import OSProtocolError, StoreError
from osprotocol.server.console.rendering import plain_error_page
from osprotocol.server.metrics import CONTENT_TYPE, DATABASE_UP

_SLOW_S = 1.0
"""A request that takes this long makes the server check its database."""
_TURN_S, _TURNS = 0.1, 20
"""How long the database has to answer. It is counted in turns, so that a busy event loop is not taken for an outage."""
_MACHINE_PATHS = ("/api/", "/mcp", "/a2a", "/.well-known/", "/webhooks/", "/healthz", "/readyz", "/metrics", "/static/")
_MAY_APPLY = "Your change may still take effect, so check before you repeat it."


def is_page(request: Request) -> bool:
    """Return whether a request is for an HTML page, as opposed to a path that programs and scripts call."""
    return not request.scope["path"].startswith(_MACHINE_PATHS)


def outage_response(request: Request) -> Response:
    """Say that the database is away, and nothing else: without it, nobody can be authenticated."""
    if not is_page(request):
        name, meaning = DATABASE_UP
        return Response(f"# HELP {name} {meaning}\n# TYPE {name} gauge\n{name} 0.0\n", media_type=CONTENT_TYPE)
    is_read = request.method == "GET"
    text = (
        "The server is running, but cannot reach its database; its log has the reason. Runs continue when it is back."
    )
    advice = "This page reloads by itself." if is_read else _MAY_APPLY
    page = plain_error_page(request, "The database is unavailable", f"{text} {advice}")
    page.headers.update({"Osp-Database": "unavailable"} | ({"Refresh": "5"} if is_read else {}))
    return page


def unfinished_page(scope: Scope, why: str) -> Response | None:
    """Return the page for a request that the server gave up; None if it is not for a page."""
    request = Request(scope)
    advice = "Try again." if request.method == "GET" else _MAY_APPLY
    return plain_error_page(request, "That did not finish", f"{why} {advice}") if is_page(request) else None


class DatabaseWatch:
    """ASGI middleware that gives up a slow page or scrape if the database answers neither a reader nor the writer."""

    def __init__(self, app: ASGIApp, engine: EmbeddedEngine) -> None:
        self._app, self._engine = app, engine
        self._probes: list[asyncio.Task[bool]] = []

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Pass a request on, or answer it."""
        is_watched = scope["type"] == "http" and (scope["path"] == "/metrics" or is_page(Request(scope)))
        if self._engine.store.is_local or not is_watched:
            await self._app(scope, receive, send)
            return
        limit = asyncio.timeout(None)
        watch = start_task(self._expire_in_outage(limit))

        async def sending(message: Message) -> None:
            watch.cancel()
            if not limit.expired():
                limit.reschedule(None)
            await send(message)

        try:
            async with limit:
                await self._app(scope, receive, sending)
        except TimeoutError:
            if not limit.expired():
                raise
            await outage_response(Request(scope))(scope, receive, send)
        finally:
            watch.cancel()

    async def _expire_in_outage(self, limit: asyncio.Timeout) -> None:
        await asyncio.sleep(_SLOW_S)
        while await self._is_reachable():  # noqa: ASYNC110 - nothing announces an outage
            await asyncio.sleep(_SLOW_S)
        self._engine.writer.errors.report("cannot serve pages and metrics", StoreError("the database", "no answer"))
        limit.reschedule(0)

    async def _is_reachable(self) -> bool:
        """Either probe may be behind long work. Requests share them, so that none pile up during an outage."""
        if not self._probes or any(one.done() for one in self._probes):
            self._probes = [start_task(self._probe(by_writer)) for by_writer in (False, True)]
        probes = self._probes
        for _ in range(_TURNS):
            await asyncio.sleep(_TURN_S)
            if any(one.done() and one.result() for one in probes):
                return True
        return False

    async def _probe(self, by_writer: bool) -> bool:
        with suppress(OSProtocolError):
            if by_writer:
                await self._engine.writer.execute(lambda transaction: transaction.rows("pauses"))
            else:
                await self._engine.readers.read(lambda reader: reader.rows("pauses"))
            return True
        return False
