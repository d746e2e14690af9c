"""The content of error pages: a readable explanation, and links to continue from. Pure."""

from __future__ import annotations

from typing import Any
from urllib.parse import quote

from osprotocol import errors as e

_MAX_NAME_CHARACTERS = 80
_LINK_BY_SECTION = {
    "inbox": ("/inbox", "Inbox"),
    "requests": ("/inbox", "Inbox"),
    "runs": ("/runs", "All runs"),
    "workflows": ("/workflows", "Workflows"),
    "schedules": ("/schedules", "Schedules"),
    "workers": ("/workers", "Workers"),
    "audit": ("/audit", "Audit"),
    "settings": ("/settings", "Settings"),
}
_ITEM_LABEL_BY_SECTION = {"runs": "The run", "requests": "The request", "workflows": "The workflow"}
_WORDINGS: tuple[tuple[type[e.OSProtocolError], str, str], ...] = (
    (
        e.RunNotFoundError,
        "Run {} does not exist",
        "It was deleted, it never existed, or you are not allowed to see it.",
    ),
    (
        e.RequestNotFoundError,
        "Request {} does not exist",
        "Its run was deleted, it never existed, or you are not allowed to see it.",
    ),
    (
        e.UnknownWorkflowError,
        "Workflow {} cannot be started",
        "The server was not started with it, or you are not allowed to see it. Its runs may still be listed.",
    ),
    (e.NotPermittedError, "You are not allowed to do that", ""),
    (e.TooManyRequestsError, "Too many requests", ""),
    (e.EngineError, "The server cannot do that now", ""),
)
"""The error type, a title with a placeholder for a name, and a text; an empty text means the error's own message."""


def error_page_of(error: e.OSProtocolError, path: str) -> dict[str, Any]:
    """Return the content of an error page: title, text, code, and links (``ways``), the most useful first.

    Args:
        error: the error to explain.
        path: the path of the requested URL.
    """
    is_http_error = error.code == "usage"  # the HTTP layer itself rejected the request
    message = str(error)
    title, text = "That did not work", f"{message[:1].upper()}{message[1:]}{'' if message.endswith('.') else '.'}"
    wording = next((one for one in _WORDINGS if isinstance(error, one[0])), None)
    if wording is not None:
        name = next((getattr(error, one) for one in ("request_id", "run_id", "name") if hasattr(error, one)), "")
        title = wording[1].format(f"“{name[:_MAX_NAME_CHARACTERS]}{'…' if len(name) > _MAX_NAME_CHARACTERS else ''}”")
        text = wording[2] or text
    elif error.http_status == 404:
        title = "This page does not exist" if is_http_error else "Not found"
        text = f"Nothing was found at {path[:_MAX_NAME_CHARACTERS]}." if is_http_error else text
    elif error.http_status == 405:
        title, text = "This action is not possible here", "The page exists, but not for this kind of request."
    parts = path.strip("/").split("/")
    links = [_LINK_BY_SECTION[parts[0]]] if parts[0] in _LINK_BY_SECTION else []
    if len(parts) > 2 and is_http_error and parts[0] in _ITEM_LABEL_BY_SECTION:
        links.insert(0, (f"/{parts[0]}/{quote(parts[1], safe='')}", _ITEM_LABEL_BY_SECTION[parts[0]]))
    code = str(error.http_status) if is_http_error else f"{error.http_status} {error.code}"
    return {"title": title, "text": text, "code": code, "ways": (*links, ("/today", "Today"))}
