"""An API on loopback that has a rate limit, fails now and then, and once refuses everything for a while."""

import math
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import NamedTuple

from suite.relay import HOST

CALLS_PER_S = 10
FAILS_EVERY = 4
CALLS_BEFORE_OUTAGE = 60
OUTAGE_S = 5


class Answer(NamedTuple):
    """The status of a response, and its ``Retry-After``."""

    status: HTTPStatus
    retry_after_s: int | None = None


class Quota:
    """Decides about each call, and counts the rejections.

    Attributes:
        over_rate: the calls that exceeded the rate.
        during_outage: the calls that came although a response had announced the outage.
    """

    def __init__(self) -> None:
        self.over_rate = self.during_outage = 0
        self._called_at: list[float] = []
        self._accepted_at: list[float] = []
        self._outage_ends_at: float | None = None

    @property
    def duration_s(self) -> float:
        """The time from the first call to the last."""
        return self._called_at[-1] - self._called_at[0]

    def answer(self, now: float) -> Answer:
        """Return the response to a call at an instant in seconds."""
        self._called_at.append(now)
        if self._outage_ends_at is None and len(self._accepted_at) == CALLS_BEFORE_OUTAGE:
            self._outage_ends_at = now + OUTAGE_S
            return Answer(HTTPStatus.TOO_MANY_REQUESTS, OUTAGE_S)
        if self._outage_ends_at is not None and now < self._outage_ends_at:
            self.during_outage += 1
            return Answer(HTTPStatus.TOO_MANY_REQUESTS, math.ceil(self._outage_ends_at - now))
        if sum(at > now - 1 for at in self._accepted_at[-CALLS_PER_S:]) == CALLS_PER_S:
            self.over_rate += 1
            return Answer(HTTPStatus.TOO_MANY_REQUESTS, 1)
        self._accepted_at.append(now)
        fails = len(self._accepted_at) % FAILS_EVERY == 0
        return Answer(HTTPStatus.INTERNAL_SERVER_ERROR if fails else HTTPStatus.OK)


class _Server(ThreadingHTTPServer):
    request_queue_size = 200  # without a limit, all runs call at once


@contextmanager
def serving(quota: Quota) -> Iterator[int]:
    """Answer calls in the block, and yield the port."""
    lock = threading.Lock()

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            with lock:
                answer = quota.answer(time.monotonic())
            self.send_response(answer.status)
            if answer.retry_after_s is not None:
                self.send_header("Retry-After", str(answer.retry_after_s))
            self.end_headers()

        def log_message(self, *_: object) -> None:
            pass

    with _Server((HOST, 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield server.server_port
        finally:
            server.shutdown()
