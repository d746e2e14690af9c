"""Answers the liveness and readiness probes of an orchestrator, for ``osp worker --health``.

``/healthz`` (liveness) fails when the process should be restarted. ``/readyz`` (readiness) fails whenever the worker
cannot take runs, including while it starts or stops. Both return 200, or 503 with the reason as JSON.

The HTTP server runs in threads, so that it can report a blocked event loop. It detects one through a heartbeat: a timer
on the loop records the time every second.
"""

import asyncio
import contextlib
import json
import logging
import socket
import threading
from collections.abc import Callable
from concurrent.futures import CancelledError
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer
from typing import Any, Self

from osprotocol._engine.engine import EmbeddedEngine
from osprotocol._engine.readiness import TIMEOUT_S, Readiness
from osprotocol._foundation import limits
from osprotocol._foundation.clock import monotonic_s
from osprotocol._foundation.platform import system
from osprotocol.cli.exits import CommandError, ExitCode

_HEARTBEAT_INTERVAL_S = 1.0
_REQUEST_TIMEOUT_S = 5.0
"""The socket timeout for one probe."""
_MAX_PORT = 65_535

_log = logging.getLogger("osprotocol")


def read_address(text: str) -> tuple[str, int]:
    """Return the host and port in ``HOST:PORT``. ``PORT`` alone means loopback, and ``:PORT`` means all interfaces.

    Raises:
        CommandError: the text has none of these forms.
    """
    host, colon, port = text.strip().rpartition(":")
    is_port = port.isascii() and port.isdigit() and len(port) <= len(str(_MAX_PORT)) and int(port) <= _MAX_PORT
    is_ipv6_without_brackets = ":" in host and not host.startswith("[")
    if not is_port or "/" in host or is_ipv6_without_brackets:
        raise CommandError(f"--health: {text!r} is not HOST:PORT; use 127.0.0.1:8322, 0.0.0.0:8322 or [::]:8322")
    default_host = "0.0.0.0" if colon else "127.0.0.1"
    return host.strip("[]") or default_host, int(port)


class HealthServer:
    """A context manager that serves ``/healthz`` and ``/readyz``.

    Create and enter it on the event loop, and call `watch` once the worker has started. Until then, the worker counts
    as alive but not ready.

    Args:
        host, port: where to listen; port 0 picks a free port.
        stalled_s: how long the event loop may be blocked before the liveness probe fails.

    Attributes:
        child_liveness_problem: an extra liveness check for a process that the worker depends on, which `cli/celery.py`
            sets. It returns the reason for a failure, or None.
        child_readiness_problem: the same for readiness.
        url: the server's address, with the actual port.

    Raises:
        CommandError: the server cannot listen at that address.
    """

    def __init__(self, host: str, port: int, stalled_s: float = limits.STALLED_WORKER_MS / 1_000) -> None:
        self._stalled_s = stalled_s
        self.child_liveness_problem: Callable[[], str | None] = lambda: None
        self.child_readiness_problem: Callable[[], str | None] = lambda: None
        self._loop = asyncio.get_running_loop()
        self._engine: EmbeddedEngine | None = None
        self._readiness = Readiness(_log)
        self._heartbeat_at = monotonic_s()
        self._timer: asyncio.TimerHandle | None = None
        try:
            self._server = _Server(host, port, self)
        except (OSError, UnicodeError) as error:
            reason = getattr(error, "strerror", None) or error
            message = f"--health: cannot listen on {host}:{port} ({reason}); choose another address"
            raise CommandError(message, "cannot-listen", ExitCode.ENGINE) from None
        url_host = f"[{host}]" if ":" in host else host
        bound_port = self._server.server_address[1]
        self.url = f"http://{url_host}:{bound_port}"

    def __enter__(self) -> Self:
        # The argument is how often, in seconds, `serve_forever` checks for a shutdown.
        threading.Thread(target=self._server.serve_forever, args=(0.1,), name="osprotocol-health", daemon=True).start()
        return self

    def __exit__(self, *exception: object) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._server.shutdown()
        self._server.server_close()

    def watch(self, engine: EmbeddedEngine) -> None:
        """Start the heartbeat, and from now on report the state of an engine whose worker has started."""
        # Record a heartbeat before setting the engine, or a probe could mistake a slow start for a blocked loop.
        self._heartbeat()
        self._engine = engine

    def _heartbeat(self) -> None:
        self._heartbeat_at = monotonic_s()
        self._timer = self._loop.call_later(_HEARTBEAT_INTERVAL_S, self._heartbeat)

    def liveness_problem(self) -> str | None:
        """Return why the process should be restarted, or None. An idle worker or a database outage is no reason."""
        blocked_s = monotonic_s() - self._heartbeat_at
        if self._engine is not None and blocked_s > self._stalled_s:
            return f"the event loop has been blocked for {blocked_s:.0f} s"
        return self.child_liveness_problem()

    def readiness_problem(self) -> str | None:
        """Return why the worker cannot take runs, or None if it can. Details of a database error go only to the log."""
        engine = self._engine
        if engine is None:
            return "starting"
        if engine.shutdown.has_begun:
            return "stopping"
        if engine.worker.threads.is_exhausted:
            return "too many abandoned threads"
        return self.liveness_problem() or self.child_readiness_problem() or self._database_problem(engine)

    def _database_problem(self, engine: EmbeddedEngine) -> str | None:
        """Run the database check on the event loop, and block the probe's thread until there is a result."""
        check = asyncio.run_coroutine_threadsafe(self._readiness.problems(engine.problems), self._loop)
        try:
            # The check limits itself to `TIMEOUT_S`, so a longer wait means that the loop is not running it.
            return "the database accepts no changes" if check.result(TIMEOUT_S + _HEARTBEAT_INTERVAL_S) else None
        except TimeoutError:
            return "the event loop is blocked"
        except CancelledError:
            return "stopping"


class _Server(ThreadingTCPServer):
    """A TCP server with a thread for each probe, on IPv4 or IPv6 as the host requires."""

    allow_reuse_address = system.NEEDS_REUSEADDR
    daemon_threads = True

    def __init__(self, host: str, port: int, health: HealthServer) -> None:
        self.health = health
        self.address_family, *_, address = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)[0]
        super().__init__(address, _Handler)  # type: ignore[arg-type]

    def handle_error(self, request: Any, client_address: Any) -> None:
        _log.exception("cannot answer a health probe")


class _Handler(BaseHTTPRequestHandler):
    server: _Server
    timeout = _REQUEST_TIMEOUT_S

    def handle(self) -> None:
        with contextlib.suppress(ConnectionError):  # The client has disconnected.
            super().handle()

    def do_GET(self) -> None:
        health = self.server.health
        check = {"/healthz": health.liveness_problem, "/readyz": health.readiness_problem}.get(self.path.split("?")[0])
        if check is None:
            status, answer = HTTPStatus.NOT_FOUND, {"status": "not-found", "reason": "use /healthz or /readyz"}
        elif (problem := check()) is None:
            status, answer = HTTPStatus.OK, {"status": "ok"}
        else:
            status, answer = HTTPStatus.SERVICE_UNAVAILABLE, {"status": "unavailable", "reason": problem}
        body = json.dumps(answer).encode()
        self.send_response_only(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    def do_HEAD(self) -> None:
        self.do_GET()

    def log_message(self, format: str, *args: Any) -> None:
        """Suppress the access log of `BaseHTTPRequestHandler`, because probes arrive every few seconds."""
