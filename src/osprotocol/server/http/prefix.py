"""Serving under a path, such as ``/ops``. Routes and pages know only paths without it, and `url` adds it to links."""

from __future__ import annotations

from contextvars import ContextVar

from starlette.types import ASGIApp, Receive, Scope, Send

_prefix: ContextVar[str] = ContextVar("prefix", default="")


def url(target: str) -> str:
    """Return the address at which the current request's client reaches a path. A query or a full URL is unchanged."""
    return _prefix.get() + target if target.startswith("/") else target


class UnderPrefix:
    """ASGI middleware that strips the prefix, unless the proxy has. No route begins like it, so that is unambiguous."""

    def __init__(self, app: ASGIApp, prefix: str) -> None:
        self._app, self._prefix = app, prefix

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Pass a request on, in the same scope: its connection reads what other middleware adds there."""
        if scope["type"] == "http" and f"{scope['path']}/".startswith(f"{self._prefix}/"):
            scope["path"] = scope["path"].removeprefix(self._prefix) or "/"
        token = _prefix.set(self._prefix)
        try:
            await self._app(scope, receive, send)
        finally:
            _prefix.reset(token)
