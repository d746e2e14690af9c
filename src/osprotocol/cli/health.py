"""`HealthServer`: answers liveness and readiness probes for ``osp worker --health``."""

from __future__ import annotations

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

_BEAT_S = 1.0
_REQUEST_S = 5.0
_MAX_PORT = 65_535

_log = logging.getLogger("osprotocol")


def read_address(text: str) -> tuple[str, int]:
    """Return host and port of ``HOST:PORT``. ``PORT`` alone is on loopback, and ``:PORT`` on all interfaces.

    Raises:
        CommandError: it has none of these forms.
    """
    host, colon, port = text.strip().rpartition(":")
    is_port = port.isascii() and port.isdigit() and len(port) <= len(str(_MAX_PORT)) and int(port) <= _MAX_PORT
    if not is_port or "/" in host or (":" in host and not host.startswith("[")):
        raise CommandError(f"--health: {text!r} is not HOST:PORT; use 127.0.0.1:8322, 0.0.0.0:8322 or [::]:8322")
    return host.strip("[]") or ("0.0.0.0" if colon else "127.0.0.1"), int(port)


class HealthServer:
    """Serves ``/healthz`` and ``/readyz`` from threads, so that it answers while the event loop is blocked.

    Enter it on the event loop. Until `watch` is called, the worker is starting: alive, but not ready.

    Args:
        host, port: where to listen; port 0 picks a free one.
        stalled_s: after how long a blocked event loop is a failure.

    Attributes:
        child_liveness_problem: returns why a process that the worker needs should be restarted, if it should.
        child_readiness_problem: returns why that process takes no work, if it does not.

    Raises:
        CommandError: it cannot listen there.
    """

    def __init__(self, host: str, port: int, stalled_s: float = limits.STALLED_WORKER_MS / 1_000) -> None:
        self._stalled_s = stalled_s
        self.child_liveness_problem: Callable[[], str | None] = lambda: None
        self.child_readiness_problem: Callable[[], str | None] = lambda: None
        self._loop = asyncio.get_running_loop()
        self._engine: EmbeddedEngine | None = None
        self._readiness = Readiness(_log)
        self._turned_at = monotonic_s()
        self._timer: asyncio.TimerHandle | None = None
        try:
            self._server = _Server(host, port, self)
        except (OSError, UnicodeError) as error:
            reason = getattr(error, "strerror", None) or error
            message = f"--health: cannot listen on {host}:{port} ({reason}); choose another address"
            raise CommandError(message, "cannot-listen", ExitCode.ENGINE) from None
        self.url = f"http://{f'[{host}]' if ':' in host else host}:{self._server.server_address[1]}"

    def __enter__(self) -> Self:
        threading.Thread(target=self._server.serve_forever, args=(0.1,), name="osprotocol-health", daemon=True).start()
        return self

    def __exit__(self, *exception: object) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._server.shutdown()
        self._server.server_close()

    def watch(self, engine: EmbeddedEngine) -> None:
        """Report the state of an engine whose worker has started."""
        self._beat()
        self._engine = engine

    def _beat(self) -> None:
        self._turned_at = monotonic_s()
        self._timer = self._loop.call_later(_BEAT_S, self._beat)

    def liveness_problem(self) -> str | None:
        """Return why the process should be restarted. That never depends on the database, or on having work."""
        blocked_s = monotonic_s() - self._turned_at
        if self._engine is not None and blocked_s > self._stalled_s:
            return f"the event loop has been blocked for {blocked_s:.0f} s"
        return self.child_liveness_problem()

    def readiness_problem(self) -> str | None:
        """Return why the worker takes no runs now. The details of a database error go to the log only."""
        engine = self._engine
        if engine is None:
            return "starting"
        if engine.shutdown.has_begun:
            return "stopping"
        if engine.worker.threads.is_exhausted:
            return "too many abandoned threads"
        return self.liveness_problem() or self.child_readiness_problem() or self._database_problem(engine)

    def _database_problem(self, engine: EmbeddedEngine) -> str | None:
        check = asyncio.run_coroutine_threadsafe(self._readiness.problems(engine.problems), self._loop)
        try:
            return "the database accepts no changes" if check.result(TIMEOUT_S + _BEAT_S) else None
        except TimeoutError:
            return "the event loop is blocked"
        except CancelledError:
            return "stopping"


class _Server(ThreadingTCPServer):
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
    timeout = _REQUEST_S

    def handle(self) -> None:
        with contextlib.suppress(ConnectionError):  # the probe has given up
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
        """Probes come every few seconds, and are not logged."""
