"""Lets the server run under a path prefix, such as ``/ops``, behind a reverse proxy.

Routes and pages work with paths that lack the prefix. `PrefixMiddleware` strips it from incoming requests, and `url`
adds it to every link and redirect that reaches a client.
"""

from contextvars import ContextVar

from starlette.types import ASGIApp, Receive, Scope, Send

_prefix: ContextVar[str] = ContextVar("prefix", default="")


def url(target: str) -> str:
    """Return a path with the current request's prefix. A target that does not begin with a slash is unchanged."""
    return _prefix.get() + target if target.startswith("/") else target


class PrefixMiddleware:
    """ASGI middleware that strips the prefix from a request's path, unless the proxy has already done so.

    This is unambiguous, because `start_checks.py` rejects a prefix that begins like a route.
    """

    def __init__(self, app: ASGIApp, prefix: str) -> None:
        self._app, self._prefix = app, prefix

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Forward a request without the prefix, and make the prefix available to `url`."""
        if scope["type"] == "http" and f"{scope['path']}/".startswith(f"{self._prefix}/"):
            # Do not copy the scope: `connections.py` reads the disconnect callback that `middleware.py` adds to it.
            scope["path"] = scope["path"].removeprefix(self._prefix) or "/"
        token = _prefix.set(self._prefix)
        try:
            await self._app(scope, receive, send)
        finally:
            _prefix.reset(token)
