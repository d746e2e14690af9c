"""Gives the HTTP requests of Apprise a proxy, and reads ``Retry-After`` in their responses.

Apprise has no option for either: its plugins call ``requests.post``. Changing the environment would also redirect the
requests of steps, so `Session.request` is wrapped, and the wrapper acts only inside `watch_requests`. Import this only
after `require_extra("notify", ...)`.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from functools import wraps
from typing import Any

from requests import Response, Session

from osprotocol._foundation.clock import SystemClock
from osprotocol._foundation.retry_after import retry_after_us
from osprotocol.server.outbound.proxy import OutgoingProxy, proxy_for


@dataclass
class Watch:
    """The requests of one notification.

    Attributes:
        wait_us: how long the last response asked to wait.
    """

    proxy: OutgoingProxy | None
    wait_us: int = 0


_current: ContextVar[Watch | None] = ContextVar("osprotocol_apprise_watch", default=None)
_original = Session.request


@wraps(_original)
def _request(self: Session, method: Any, url: Any, *args: Any, **options: Any) -> Response:
    watch = _current.get()
    if watch is None:
        return _original(self, method, url, *args, **options)
    if (proxy := proxy_for(watch.proxy, str(url))) is not None:
        options["proxies"] = {"http": proxy, "https": proxy}
    response = _original(self, method, url, *args, **options)
    watch.wait_us = retry_after_us(response.headers, SystemClock().now()) or 0
    return response


Session.request = _request  # type: ignore[method-assign]


@contextmanager
def watch_requests(proxy: OutgoingProxy | None) -> Iterator[Watch]:
    """Apply to the requests of the block, also in the threads to which Apprise passes its context."""
    watch = Watch(proxy)
    token = _current.set(watch)
    try:
        yield watch
    finally:
        _current.reset(token)
