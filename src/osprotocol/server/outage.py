"""Answers requests for pages and ``/metrics`` promptly while the database is unreachable.

The engine waits for a database that is down, so these requests would hang. `OutageMiddleware` probes the database once
such a request is slow, and sends `outage_response` if the probes fail. API requests keep waiting, so that they outlast
a failover. `error_handlers.py` and `http/middleware.py` also send the responses defined here.
"""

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
"""How long a request may take before the database is probed, and the delay between probes."""
_POLL_INTERVAL_S = 0.1
_MAX_POLLS = 20
"""How often a request checks its probes, `_POLL_INTERVAL_S` apart, before it reports an outage.

Counting checks is safer than one deadline, with which a busy event loop would look like an outage.
"""
_MACHINE_PATHS = ("/api/", "/mcp", "/a2a", "/.well-known/", "/webhooks/", "/healthz", "/readyz", "/metrics", "/static/")
_MAY_APPLY_ADVICE = "Your change may still take effect, so check before you repeat it."


def is_page(request: Request) -> bool:
    """Return whether a request is for an HTML page, as opposed to a path that programs and scripts call."""
    return not request.scope["path"].startswith(_MACHINE_PATHS)


def outage_response(request: Request) -> Response:
    """Return the page or the single metric that reports a database outage.

    It reveals nothing else, because nobody can be authenticated without the database. Call it only for a page or for
    ``/metrics``.
    """
    if not is_page(request):
        name, help_text = DATABASE_UP
        return Response(f"# HELP {name} {help_text}\n# TYPE {name} gauge\n{name} 0.0\n", media_type=CONTENT_TYPE)
    is_read = request.method == "GET"
    text = (
        "The server is running, but cannot reach its database; its log has the reason. Runs continue when it is back."
    )
    advice = "This page reloads by itself." if is_read else _MAY_APPLY_ADVICE
    page = plain_error_page(request, "The database is unavailable", f"{text} {advice}")
    page.headers["Osp-Database"] = "unavailable"
    if is_read:
        page.headers["Refresh"] = "5"
    return page


def unfinished_page(scope: Scope, reason: str) -> Response | None:
    """Return the error page for a request that timed out or was cut off by a shutdown; None if it is not for a page."""
    request = Request(scope)
    advice = "Try again." if request.method == "GET" else _MAY_APPLY_ADVICE
    return plain_error_page(request, "That did not finish", f"{reason} {advice}") if is_page(request) else None


class OutageMiddleware:
    """ASGI middleware that cancels a slow request for a page or for metrics if the database does not answer."""

    def __init__(self, app: ASGIApp, engine: EmbeddedEngine) -> None:
        self._app, self._engine = app, engine
        self._probes: list[asyncio.Task[bool]] = []

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Forward a request, and send `outage_response` instead if an outage is detected before its response starts."""
        is_watched = scope["type"] == "http" and (scope["path"] == "/metrics" or is_page(Request(scope)))
        if self._engine.store.is_local or not is_watched:
            await self._app(scope, receive, send)
            return
        # The timeout has no deadline. The watcher cancels the request by giving it a deadline in the past.
        timeout = asyncio.timeout(None)
        watcher = start_task(self._expire_in_outage(timeout))

        async def send_and_stop_watching(message: Message) -> None:
            watcher.cancel()
            # The response has started, so withdraw a deadline that the watcher may have just set.
            if not timeout.expired():
                timeout.reschedule(None)
            await send(message)

        try:
            async with timeout:
                await self._app(scope, receive, send_and_stop_watching)
        except TimeoutError:
            if not timeout.expired():
                raise
            await outage_response(Request(scope))(scope, receive, send)
        finally:
            watcher.cancel()

    async def _expire_in_outage(self, timeout: asyncio.Timeout) -> None:
        """Probe the database periodically, and make `timeout` expire once it does not answer."""
        await asyncio.sleep(_SLOW_S)
        while await self._is_reachable():  # noqa: ASYNC110 - nothing announces an outage
            await asyncio.sleep(_SLOW_S)
        self._engine.writer.errors.report("cannot serve pages and metrics", StoreError("the database", "no answer"))
        timeout.reschedule(0)

    async def _is_reachable(self) -> bool:
        """Return whether the database answers a reader or the writer in time.

        One answer is enough, because either probe may be queued behind long work. Requests share the probes in flight,
        so that none pile up during an outage.
        """
        # A finished probe says nothing about the present, so start a new pair.
        if not self._probes or any(probe.done() for probe in self._probes):
            self._probes = [start_task(self._probe(by_writer=False)), start_task(self._probe(by_writer=True))]
        probes = self._probes  # Another request may replace the list during the sleeps.
        for _ in range(_MAX_POLLS):
            await asyncio.sleep(_POLL_INTERVAL_S)
            if any(probe.done() and probe.result() for probe in probes):
                return True
        return False

    async def _probe(self, by_writer: bool) -> bool:
        """Return whether an arbitrary small query succeeds, through the writer or through a reader."""
        with suppress(OSProtocolError):
            if by_writer:
                await self._engine.writer.execute(lambda transaction: transaction.rows("pauses"))
            else:
                await self._engine.readers.read(lambda reader: reader.rows("pauses"))
            return True
        return False
