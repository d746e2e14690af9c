"""The ASGI middleware that validates and bounds every request before a route sees it.

It rejects what the server's own pages and clients never send: foreign Host and Origin headers, malformed paths, and
bodies that are too large, compressed or of the wrong type. It also applies a timeout, adds the security headers, and
writes the access log, without query strings.

The whole body is read before the application is called. Anyone may send up to `BODY_BYTES`. A larger body needs an API
token that may pass values to runs, or the URL of an incoming webhook; see `_max_body_bytes`.

`SecurityMiddleware._handle_http` takes a request through these stages, each of which may end it with a rejection:

1. `_rejection_of` checks the headers, the path and the query.
2. `_read_body` reads the body, within its limit.
3. `_body_rejection_of` checks the body's content type.
4. The application reads the body from `_BufferedReceive`. Every response goes out through `_SecuredSend`.

In ASGI, the *scope* is the dict that describes one request. Keys that begin with ``osprotocol.`` are this server's own.
"""

import asyncio
import ipaddress
import logging
import re
from collections.abc import Callable, Iterable
from contextlib import AsyncExitStack
from typing import Any
from urllib.parse import urlsplit

from fastapi import FastAPI
from starlette.datastructures import Headers, MutableHeaders
from starlette.requests import Request
from starlette.responses import Response
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from osprotocol._foundation import limits
from osprotocol._foundation.clock import monotonic_s
from osprotocol._foundation.invisible import escape_invisible
from osprotocol._values.redaction import redact_text
from osprotocol.errors import EngineClosedError, LimitExceededError, NotPermittedError, OSProtocolError
from osprotocol.server.auth import csrf
from osprotocol.server.auth.permissions import Permission
from osprotocol.server.http.problems import error_response, http_problem
from osprotocol.server.http.spool import Spool, SpooledBody, SpoolFullError
from osprotocol.server.http.trace_headers import joining_trace
from osprotocol.server.inbound.access import is_webhook_endpoint
from osprotocol.server.settings import ServerSettings

JSON_PATHS = ("/api/", "/mcp", "/a2a")
"""The paths that take JSON bodies. Pages take forms."""
BODY_BYTES = limits.PAYLOAD_BYTES + 65_536
"""The default limit on a body: the largest payload, plus room for the JSON around it."""
LARGE_BODY_BYTES = limits.VALUE_BYTES + 65_536
"""The limit on a body for an API token that may pass values to runs. One such request is handled at a time."""
WEBHOOK_BODY_BYTES = 50 * 1_048_576
"""The limit on the body of an incoming webhook. GitHub sends up to 25 MB, which grow when encoded as a form."""
_LARGE_BODY_PERMISSIONS = (Permission.START, Permission.RESPOND, Permission.STEER)
"""The permissions that let a token pass values to runs. Any one of them allows `LARGE_BODY_BYTES`."""
SMALL_BODY_BYTES = 65_536
"""A body up to this size is accepted even when `MAX_ARRIVING_BYTES` is exceeded."""
MAX_ARRIVING_BYTES = 64 * 1_048_576
"""The limit on the total size of the partly received bodies in memory whose senders are not yet authenticated."""
REQUEST_TIMEOUT_S = 30.0
"""The time in which a request must be read and answered. The responses of streams and files are exempt."""
MAX_HEADERS = 100
MAX_HEADER_BYTES = 32_768

CONTENT_SECURITY_POLICY = (
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; "
    "manifest-src 'self'; "
    "form-action 'self'; base-uri 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'"
)
_LOOPBACK_NAMES = ("127.0.0.1", "localhost", "[::1]")
_DEFAULT_PORTS = {"http": 80, "https": 443}
_HOST = re.compile(r"(\[[0-9a-f:.]{2,45}\]|[a-z0-9_](?:[a-z0-9_.-]{0,252}))(?::([0-9]{1,5}))?\Z")
"""Matches a Host header. Group 1 is the name or the bracketed IPv6 address, and group 2 the optional port."""
_MALFORMED_PATH = re.compile(rb"//|\\|%2f|%5c|%00|%2e|/\.\.?(?:/|\Z)|[\x00-\x20\x7f-\xff]", re.IGNORECASE)
"""Matches what no valid path contains.

That is a double slash, a backslash, an encoded slash, backslash, NUL or dot, a segment ``.`` or ``..``, a space, and
any control or non-ASCII byte.
"""
_EVENT_STREAM = "text/event-stream"
_HOLDS_LARGE_LOCK = "osprotocol.large"
"""The scope key that marks the request that holds the lock for large bodies."""
ON_DISCONNECT = "osprotocol.give-up"
"""The scope key of the callback that `connections.py` calls when the client disconnects. Only read-only requests have
it."""

_access_log = logging.getLogger("osprotocol.access")


ErrorPageFactory = Callable[[Scope, str], Response | None]
"""Takes a request's scope and the reason why it was cancelled, and returns an error page; None for an API path."""


def install(app: FastAPI, settings: ServerSettings, page_for: ErrorPageFactory = lambda *_: None) -> None:
    """Wrap an application, including its error handling, in `SecurityMiddleware`.

    This builds Starlette's middleware stack, so call it after every `add_middleware`.
    """
    app.middleware_stack = SecurityMiddleware(app.build_middleware_stack(), settings, page_for=page_for)


class SecurityMiddleware:
    """Validates and bounds each request before any other code sees it, and adds the security headers.

    Args:
        app: the wrapped application.
        settings: the server's settings, which list its host names.
        request_s: the timeout of a request. Streams and files are exempt.
        page_for: builds the page for a browser whose request timed out or was cut off by a shutdown.
    """

    def __init__(
        self,
        app: ASGIApp,
        settings: ServerSettings,
        request_s: float = REQUEST_TIMEOUT_S,
        page_for: ErrorPageFactory = lambda *_: None,
    ) -> None:
        self._page_for = page_for
        self._app = app
        self._settings = settings
        self._request_s = request_s
        self._public_url = urlsplit(settings.public_url or "")
        """The parts of the server's public URL; all empty if it has none."""
        self._security_headers = _security_headers(secure=self._public_url.scheme == "https")
        self._arriving_bytes = 0
        """The bytes that currently count toward `MAX_ARRIVING_BYTES`, across all requests."""
        self._large_body_lock = asyncio.Lock()
        self._spool = Spool()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Forward or reject a request."""
        if scope["type"] == "http":
            await self._handle_http(scope, receive, send)
        elif scope["type"] == "lifespan":
            await self._app(scope, receive, send)
        else:
            # The server has no WebSocket routes. The code 1008 means "policy violation".
            await send({"type": "websocket.close", "code": 1008})

    async def _handle_http(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Check the headers, read and check the body, and then call the application or send the rejection."""
        started_at = monotonic_s()
        timeout = asyncio.timeout(self._request_s)
        secured_send = _SecuredSend(send, self._security_headers, scope, timeout)
        # Only a request that changes nothing is cancelled when its client disconnects.
        if scope["method"] in csrf.SAFE_METHODS:
            scope[ON_DISCONNECT] = secured_send.abandon
        try:
            async with timeout, AsyncExitStack() as cleanup:
                body_or_rejection = await self._validate(scope, receive, cleanup)
                if isinstance(body_or_rejection, Response):
                    await body_or_rejection(scope, receive, secured_send)
                else:
                    # Runs that this request starts join the trace that its headers name.
                    with joining_trace(scope):
                        await self._app(_as_get(scope), _BufferedReceive(body_or_rejection, receive), secured_send)
        except TimeoutError:
            # A TimeoutError that the application raised itself is not ours to answer.
            if not timeout.expired():
                raise
            # Respond only if no response has started and the client is still there.
            if secured_send.status is None and not secured_send.is_abandoned:
                # Close the connection, because a body that timed out may still be arriving.
                headers = {"Retry-After": "5", "Connection": "close"}
                reason = f"request took longer than {self._request_s:g} s"
                response = self._page_for(scope, f"The {reason}.") or http_problem(503, f"the {reason}")
                response.headers.update(headers)
                await response(scope, receive, secured_send)
        except asyncio.CancelledError:  # the server is stopping, and its grace period is over
            if secured_send.status is None:
                response = self._page_for(scope, "The server is stopping.") or error_response(EngineClosedError())
                await response(scope, receive, secured_send)
        finally:
            scope.pop(ON_DISCONNECT, None)
            # `_max_body_bytes` has acquired the lock for this request.
            if scope.get(_HOLDS_LARGE_LOCK):
                self._large_body_lock.release()
            _write_access_log(scope, secured_send.status, started_at)

    async def _validate(self, scope: Scope, receive: Receive, cleanup: AsyncExitStack) -> bytes | Response:
        """Return the whole body of an acceptable request, or the response that rejects the request."""
        if (rejection := self._rejection_of(scope)) is not None:
            return rejection
        body = await self._read_body(scope, receive, cleanup)
        if isinstance(body, Response):
            return body
        rejection = _body_rejection_of(scope, body)
        return body if rejection is None else rejection

    # ------------------------------------------------------------------ reading

    async def _read_body(self, scope: Scope, receive: Receive, cleanup: AsyncExitStack) -> bytes | Response:
        """Check the declared length and read the whole body, or return the response that rejects it."""
        content_length = Headers(scope=scope).get("content-length", "0")
        if not content_length.isdecimal() or not content_length.isascii():
            return http_problem(400, "Content-Length is not a number")
        declared_bytes = int(content_length[:20])  # Twenty digits are enough, and `int` rejects very long numbers.
        max_bytes = BODY_BYTES
        if declared_bytes > BODY_BYTES:
            max_bytes = await self._max_body_bytes(scope)
        if declared_bytes > max_bytes:
            return _too_large(declared_bytes, max_bytes)
        return await self._receive_chunks(scope, receive, cleanup, max_bytes)

    async def _receive_chunks(
        self, scope: Scope, receive: Receive, cleanup: AsyncExitStack, max_bytes: int
    ) -> bytes | Response:
        """Receive a body of up to `max_bytes`, or return the response that rejects it.

        The limit decides how the body is held, so that memory stays bounded:

        - `WEBHOOK_BODY_BYTES`: in a temporary file, which `cleanup` releases when the request ends. A webhook's
          signature covers the whole body, so its sender is unknown until the end.
        - `LARGE_BODY_BYTES`: in memory. The request holds `_large_body_lock` until it ends.
        - `BODY_BYTES`: in memory, and counted toward `MAX_ARRIVING_BYTES` while it arrives.

        A chunked body declares no length. It begins with `BODY_BYTES`, and may get a higher limit when it exceeds that.
        """
        chunks: list[bytes] = []
        file: SpooledBody | None = None
        size = 0
        counted_bytes = 0  # this request's share of `_arriving_bytes`
        try:
            while True:
                message = await receive()
                if message["type"] != "http.request":
                    return http_problem(400, "the connection closed before the end of the request")
                chunk = message.get("body", b"")
                size += len(chunk)
                # The body has outgrown the default limit. See whether this request may have a higher one.
                if size > max_bytes and max_bytes == BODY_BYTES:
                    max_bytes = await self._max_body_bytes(scope)
                if size > max_bytes:
                    return _too_large(size, max_bytes)

                if max_bytes == WEBHOOK_BODY_BYTES:
                    if file is None:  # Move what has arrived so far out of memory.
                        file = SpooledBody(self._spool, cleanup)
                        file.append(b"".join(chunks))
                        chunks.clear()
                        self._arriving_bytes -= counted_bytes
                        counted_bytes = 0
                    file.append(chunk)
                elif scope.get(_HOLDS_LARGE_LOCK):
                    chunks.append(chunk)
                else:
                    counted_bytes += len(chunk)
                    self._arriving_bytes += len(chunk)
                    if size > SMALL_BODY_BYTES and self._arriving_bytes > MAX_ARRIVING_BYTES:
                        return http_problem(503, "too many large requests at the same time", {"Retry-After": "1"})
                    chunks.append(chunk)

                if not message.get("more_body", False):
                    return b"".join(chunks) if file is None else await file.read()
        except SpoolFullError as error:
            return http_problem(503, str(error), {"Retry-After": "1"})
        finally:
            self._arriving_bytes -= counted_bytes

    async def _max_body_bytes(self, scope: Scope) -> int:
        """Return the size limit for a request whose body exceeds `BODY_BYTES`, which depends on its path and token.

        Before returning `LARGE_BODY_BYTES`, this waits for `_large_body_lock`, which `_handle_http` releases.
        """
        request = Request(scope)
        if scope["path"].startswith("/webhooks/"):
            services, token = request.app.state.shared.services, request.query_params.get("token", "")
            return WEBHOOK_BODY_BYTES if await is_webhook_endpoint(services, scope["path"], token) else BODY_BYTES
        if not scope["path"].startswith("/api/") or "authorization" not in request.headers:
            return BODY_BYTES
        try:
            # Keep the principal in the request's state, so that the route does not authenticate a second time.
            principal = request.state.principal = await request.app.state.authenticator.identify(request)
        except OSProtocolError:
            return BODY_BYTES
        if principal is None or not any(principal.may(permission) for permission in _LARGE_BODY_PERMISSIONS):
            return BODY_BYTES
        await self._large_body_lock.acquire()
        scope[_HOLDS_LARGE_LOCK] = True
        return LARGE_BODY_BYTES

    # --------------------------------------------------------------- validation

    def _rejection_of(self, scope: Scope) -> Response | None:
        """Return the response that rejects a request for its headers, path or query; None if they are acceptable."""
        headers = Headers(scope=scope)
        try:
            header_bytes = sum(len(name) + len(value) for name, value in scope["headers"])
            if len(scope["headers"]) > MAX_HEADERS or header_bytes > MAX_HEADER_BYTES:
                return http_problem(
                    431, f"too many headers: at most {MAX_HEADERS} headers and {MAX_HEADER_BYTES} bytes are allowed"
                )
            host = self._check_host(scope, headers.getlist("host"))
            # Reject a request that the browser marks as coming from another site.
            csrf.check_source(
                scope["method"], headers.getlist("origin"), headers.get("sec-fetch-site"), self._origins(host)
            )
        except OSProtocolError as error:
            return error_response(error)
        if _MALFORMED_PATH.search(scope.get("raw_path") or scope["path"].encode()) or not scope["path"].startswith("/"):
            return http_problem(404, "no such path; write paths without encoded characters")
        if not scope.get("query_string", b"").isascii():
            return http_problem(400, "the query must be ASCII; percent-encode other characters")
        if "transfer-encoding" in headers and ("content-length" in headers or scope["http_version"] == "1.0"):
            # A proxy and the server could disagree on where this request ends and the next begins (request smuggling).
            return http_problem(
                400, "Transfer-Encoding and Content-Length cannot be used together", {"Connection": "close"}
            )
        if headers.get("content-encoding", "identity").lower() != "identity":
            return http_problem(415, "compressed bodies are not supported")
        return None

    def _check_host(self, scope: Scope, hosts: list[str]) -> str:
        """Return the Host header in lowercase, if there is exactly one and it names this server.

        This prevents DNS rebinding, in which another site points its own name at this server's address.

        Raises:
            NotPermittedError: the header is missing, repeated or malformed, or names another host.
        """
        match = _HOST.match(hosts[0].lower()) if len(hosts) == 1 else None
        if match is not None:
            name, port = match.groups()
            if self._is_own_host(scope, name, None if port is None else int(port)):
                return hosts[0].lower()
        shown_host = hosts[0][:80] if hosts else ""
        raise NotPermittedError(
            f"a request for host {shown_host!r}",
            "use this server",
            "if that is a name of the server, start it with --public-url URL, or add --allow-host NAME",
        )

    def _is_own_host(self, scope: Scope, name: str, port: int | None) -> bool:
        """Return whether the name and port of a Host header belong to this server.

        They must match the public URL or an ``--allow-host`` entry. Otherwise the port must be the listening port, and
        the name must be a loopback name, the configured host, or the IP address that the client connected to.
        """
        public = self._public_url
        if public.hostname is not None and name.strip("[]") == public.hostname:
            default_port = _DEFAULT_PORTS.get(public.scheme)
            if (port or default_port) == (public.port or default_port):
                return True
        for allowed in self._settings.allow_hosts:
            # An entry without a port allows the name with any port.
            if allowed.lower() in (name, name if port is None else f"{name}:{port}"):
                return True
        # ASGI provides the local address and port of the connection here. If the port is unknown, any port passes.
        local_address, local_port = scope.get("server") or (None, None)
        if local_port and (port or _DEFAULT_PORTS["http"]) != local_port:
            return False
        if name in _LOOPBACK_NAMES:
            return True
        if name.strip("[]") == self._settings.host.lower():
            return True
        # DNS cannot rebind an IP address, so the address that the client connected to is safe.
        return _is_ip_address(name) and name.strip("[]") == local_address

    def _origins(self, host: str) -> set[str]:
        """Return the origins of the server's own pages: those of the requested host and of the public URL."""
        public = self._public_url
        is_secure = public.scheme == "https" and urlsplit(f"//{host}").hostname == public.hostname
        origins = {f"https://{host}"}
        # Plain HTTP is an own origin too, unless this is the host of a public HTTPS URL.
        if not is_secure:
            origins.add(f"http://{host}")
        if public.netloc:
            origins.add(f"{public.scheme}://{public.netloc.lower()}")
        # Browsers omit the default port from an Origin header, so accept that spelling too.
        for scheme, port in _DEFAULT_PORTS.items():
            origins |= {origin.removesuffix(f":{port}") for origin in origins if origin.startswith(f"{scheme}:")}
        return origins


def _too_large(size: int, max_bytes: int) -> Response:
    return error_response(LimitExceededError("body of the request", size, "BODY_BYTES", max_bytes))


def _is_ip_address(name: str) -> bool:
    try:
        ipaddress.ip_address(name.strip("[]"))
    except ValueError:
        return False
    return True


def _body_rejection_of(scope: Scope, body: bytes) -> Response | None:
    """Return a 415 response unless the body is JSON for an API path, or a form for a page; None if it is acceptable.

    Another site can make a browser send other types, such as ``text/plain``, without a CORS preflight request.
    """
    if not body or scope["path"].startswith("/webhooks/"):  # a signature authenticates the sender there
        return None
    content_type = Headers(scope=scope).get("content-type", "")
    if not scope["path"].startswith(JSON_PATHS):
        return None if csrf.is_form(content_type) else http_problem(415, "pages accept only forms")
    if content_type.split(";")[0].strip().lower() != "application/json":
        return http_problem(415, "the body must be application/json")
    return None


def _as_get(scope: Scope) -> Scope:
    """Return the scope of a HEAD request as that of a GET, and any other scope unchanged.

    An Accept header for an event stream is dropped, because that response would never end. `_SecuredSend` drops the
    body.
    """
    if scope["method"] != "HEAD":
        return scope
    headers = [
        (name, value)
        for name, value in scope["headers"]
        if not (name == b"accept" and _EVENT_STREAM.encode() in value.lower())
    ]
    return {**scope, "method": "GET", "headers": headers}


class _BufferedReceive:
    """An ASGI `receive` that returns the body already read, and then the connection's disconnect message."""

    def __init__(self, body: bytes, receive: Receive) -> None:
        self._body: bytes | None = body
        self._receive = receive

    async def __call__(self) -> Message:
        if self._body is None:
            return await self._receive()
        body, self._body = self._body, None
        return {"type": "http.request", "body": body, "more_body": False}


class _SecuredSend:
    """An ASGI `send` that adds the security headers, lifts the timeout for streams and files, and drops HEAD bodies.

    Attributes:
        status: the response's status; None until the response has started.
        is_abandoned: whether the request was cancelled because its client disconnected.
    """

    def __init__(
        self, send: Send, security_headers: Iterable[tuple[str, str]], scope: Scope, timeout: asyncio.Timeout
    ) -> None:
        self.status: int | None = None
        self.is_abandoned = False
        self._timeout = timeout
        self._send = send
        self._security_headers = security_headers
        self._is_cacheable = scope["path"].startswith("/static/") or scope["path"].endswith("/agent-card.json")
        self._is_head = scope["method"] == "HEAD"
        self._has_code = b"code=" in scope.get("query_string", b"")
        """Whether the URL may contain the secret code of a link, such as a sign-in link."""

    def abandon(self) -> None:
        """Cancel the request of a client that has disconnected, unless the response has started.

        Otherwise an overloaded server never recovers: clients retry while it still works on their abandoned requests.
        """
        if self.status is None and not self._timeout.expired():
            self.is_abandoned = True
            # A deadline in the past makes the timeout cancel the request at once.
            self._timeout.reschedule(0)

    async def __call__(self, message: Message) -> None:
        if message["type"] == "http.response.start":
            self.status = message["status"]
            headers = MutableHeaders(scope=message)
            for name, value in self._security_headers:
                headers[name] = value
            if self._has_code:  # keep the secret in the page's URL from the resources that it loads
                headers["Referrer-Policy"] = "strict-origin"
            # Only static files and agent cards may be cached, and only if they succeed and set their own policy.
            may_be_cached = self._is_cacheable and "cache-control" in headers and self.status < 400
            if not may_be_cached:
                headers["Cache-Control"] = "no-store"
            if headers.get("content-type", "").startswith(_EVENT_STREAM) or "content-disposition" in headers:
                # This is a stream or a download. None removes the deadline.
                self._timeout.reschedule(None)
        elif self._is_head and message["type"] == "http.response.body":
            message = {**message, "body": b""}
        await self._send(message)


def _security_headers(*, secure: bool) -> list[tuple[str, str]]:
    headers = [
        ("Content-Security-Policy", CONTENT_SECURITY_POLICY),
        ("X-Content-Type-Options", "nosniff"),
        ("X-Frame-Options", "DENY"),
        # Not "no-referrer": browsers would then send "Origin: null" with the server's own forms too.
        ("Referrer-Policy", "same-origin"),
        ("Cross-Origin-Opener-Policy", "same-origin"),
        ("Cross-Origin-Resource-Policy", "same-origin"),
        ("Permissions-Policy", "camera=(), geolocation=(), microphone=()"),
    ]
    if secure:
        headers.append(("Strict-Transport-Security", "max-age=31536000"))
    return headers


def _write_access_log(scope: Scope, status: int | None, started_at: float) -> None:
    if not _access_log.isEnabledFor(logging.INFO):
        return
    state: dict[str, Any] = scope.get("state") or {}
    principal = state.get("principal")
    # Log the path as it was sent, percent-encoded, so that it cannot inject a line break into the log.
    path = (scope.get("raw_path") or b"?").partition(b"?")[0].decode("ascii", "backslashreplace")
    _access_log.info(
        "%s %s %s %.1f ms %r",
        scope["method"],
        redact_text(escape_invisible(path)),
        status or "-",
        (monotonic_s() - started_at) * 1_000,
        principal.name if principal is not None else "-",
    )
