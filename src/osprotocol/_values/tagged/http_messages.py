"""The requests and responses of httpx and httpx2, which the errors of most API clients hold.

Whoever handles such an error reads the response's status, headers and body. Of a request, only the method and the
address without its query are kept: the rest has credentials.
"""

from __future__ import annotations

import sys
from contextlib import suppress
from typing import Any

_LIBRARIES = ("httpx", "httpx2")
_DROPPED = frozenset(("set-cookie", "authorization", "cookie", "content-encoding", "transfer-encoding"))
"""Credentials, and how the body was sent: it is kept decoded."""


def parts_of(value: Any) -> dict[str, Any] | None:
    """A request, a response or their headers as JSON data; None for any other value."""
    cls = type(value)
    if cls.__module__ not in _LIBRARIES:
        return None
    if cls.__name__ == "Headers":
        return {"headers": [[name, text] for name, text in value.multi_items() if name.lower() not in _DROPPED]}
    if cls.__name__ == "Request":
        return {"method": value.method, "url": str(value.url.copy_with(query=None, username=None, password=None))}
    if cls.__name__ != "Response":
        return None
    parts = {"status": value.status_code, **(parts_of(value.headers) or {})}
    with suppress(RuntimeError):  # it has none
        parts["request"] = parts_of(value.request)
    with suppress(RuntimeError):  # it was streamed
        parts["body"] = value.content.decode("utf-8", "replace").replace("\0", "\ufffd")
    return parts


def made(cls: Any, parts: dict[str, Any]) -> Any:
    """The instance of a class that has these parts."""
    if "url" in parts:
        return cls(parts["method"], parts["url"])
    headers = [(name.encode(), text.encode()) for name, text in parts["headers"]]
    if "status" not in parts:
        return cls(headers)
    request = made(sys.modules[cls.__module__].Request, parts["request"]) if "request" in parts else None
    return cls(parts["status"], headers=headers, content=parts.get("body", "").encode(), request=request)
