"""Sends Apprise's HTTP requests through a proxy, and reads ``Retry-After`` from their responses.

Apprise has no option for either: its plugins call ``requests.post`` directly. Setting the proxy in the environment
would also redirect the requests that steps make. So importing this module patches `Session.request` for the whole
process, with a wrapper that acts only inside a `watch_requests` block. Import it only after `require_extra("notify",
...)`, because the package ``requests`` comes with that extra.
"""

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
class RequestWatch:
    """The state that the HTTP requests of one notification share.

    Attributes:
        proxy: the proxy to use; None leaves the choice to the environment.
        wait_us: the ``Retry-After`` of the last response; 0 if it had none.
    """

    proxy: OutgoingProxy | None
    wait_us: int = 0


_current_watch: ContextVar[RequestWatch | None] = ContextVar("osprotocol_apprise_watch", default=None)
_original_request = Session.request


@wraps(_original_request)
def _patched_request(self: Session, method: Any, url: Any, *args: Any, **options: Any) -> Response:
    """Replace `Session.request`. Outside a `watch_requests` block, only call the original."""
    watch = _current_watch.get()
    if watch is None:
        return _original_request(self, method, url, *args, **options)
    if (proxy := proxy_for(watch.proxy, str(url))) is not None:
        options["proxies"] = {"http": proxy, "https": proxy}
    response = _original_request(self, method, url, *args, **options)
    watch.wait_us = retry_after_us(response.headers, SystemClock().now()) or 0
    return response


Session.request = _patched_request  # type: ignore[method-assign]


@contextmanager
def watch_requests(proxy: OutgoingProxy | None) -> Iterator[RequestWatch]:
    """Send the block's HTTP requests through `proxy`, and record their ``Retry-After`` in the yielded object.

    This includes the requests in Apprise's own threads, to which Apprise passes the context variables.
    """
    watch = RequestWatch(proxy)
    token = _current_watch.set(watch)
    try:
        yield watch
    finally:
        _current_watch.reset(token)
