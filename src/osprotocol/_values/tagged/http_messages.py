"""Converts the requests, responses and headers of httpx and httpx2 to JSON data and back.

The exceptions of most API clients hold such objects, and code that handles them reads the response's status, headers
and body. These must therefore survive when the exception is stored. Of a request, only the method and the URL without
its query and user information are kept, because the rest may contain credentials.

A *message* here is any of these three objects. `data.py` stores its data beside the name of its class. Classes are
recognized by name, so neither library is imported.
"""

import sys
from contextlib import suppress
from typing import Any

_LIBRARIES = ("httpx", "httpx2")
_DROPPED_HEADERS = frozenset(("set-cookie", "authorization", "cookie", "content-encoding", "transfer-encoding"))
"""The headers that are not stored: credentials, and the body's encoding, because the body is stored decoded."""


def dump_message(value: Any) -> dict[str, Any] | None:
    """Return a request, a response or a `Headers` object as JSON data; None for any other value.

    A response's body is stored as text. Invalid UTF-8 and NUL characters are replaced, so a binary body changes.
    """
    cls = type(value)
    if cls.__module__ not in _LIBRARIES:
        return None
    if cls.__name__ == "Headers":
        return {"headers": [[name, text] for name, text in value.multi_items() if name.lower() not in _DROPPED_HEADERS]}
    if cls.__name__ == "Request":
        return {"method": value.method, "url": str(value.url.copy_with(query=None, username=None, password=None))}
    if cls.__name__ != "Response":
        return None
    data = {"status": value.status_code, **(dump_message(value.headers) or {})}
    with suppress(RuntimeError):  # The response has no request.
        data["request"] = dump_message(value.request)
    with suppress(RuntimeError):  # The response was streamed, and its body has not been read.
        data["body"] = value.content.decode("utf-8", "replace").replace("\0", "\ufffd")
    return data


def load_message(cls: Any, parts: dict[str, Any]) -> Any:
    """Rebuild a request, a response or a `Headers` object of the class `cls` from what `dump_message` returned.

    The keys of `parts` say which it is: a request has ``url``, a response has ``status``, and `Headers` has neither.
    """
    if "url" in parts:
        return cls(parts["method"], parts["url"])
    headers = [(name.encode(), text.encode()) for name, text in parts["headers"]]
    if "status" not in parts:
        return cls(headers)
    request = load_message(sys.modules[cls.__module__].Request, parts["request"]) if "request" in parts else None
    return cls(parts["status"], headers=headers, content=parts.get("body", "").encode(), request=request)
