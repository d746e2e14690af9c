"""Words an error for people: the title, explanation and links of the console's error page.

`error_page` in `rendering.py` passes the result to the template ``error.html``. The links depend on the *section* of
the console, which is the first segment of the path, such as ``runs`` in ``/runs/abc``. The module is pure.
"""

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
"""The path and the label of each section's main page."""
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
"""Rows of an error type, a title and a text. The first row whose type matches is used.

A ``{}`` in the title stands for the id or name in the error. An empty text means the error's own message.
"""


def error_page_of(error: e.OSProtocolError, path: str) -> dict[str, Any]:
    """Return what the error page shows for an error at a URL path.

    The keys are ``title``, ``text``, ``code`` (the HTTP status and the error's code) and ``ways``. The last has the
    links from which to continue, as pairs of a path and a label, with the most useful first.
    """
    is_http_error = error.code == "usage"  # the HTTP layer itself rejected the request
    message = str(error)
    title, text = "That did not work", f"{message[:1].upper()}{message[1:]}{'' if message.endswith('.') else '.'}"
    wording = next((row for row in _WORDINGS if isinstance(error, row[0])), None)
    if wording is not None:
        name = next(
            (getattr(error, attribute) for attribute in ("request_id", "run_id", "name") if hasattr(error, attribute)),
            "",
        )
        # `wording[1]` is the row's title, and `wording[2]` its text.
        title = wording[1].format(f"“{name[:_MAX_NAME_CHARACTERS]}{'…' if len(name) > _MAX_NAME_CHARACTERS else ''}”")
        text = wording[2] or text
    elif error.http_status == 404:
        title = "This page does not exist" if is_http_error else "Not found"
        text = f"Nothing was found at {path[:_MAX_NAME_CHARACTERS]}." if is_http_error else text
    elif error.http_status == 405:
        title, text = "This action is not possible here", "The page exists, but not for this kind of request."
    segments = path.strip("/").split("/")
    links = [_LINK_BY_SECTION[segments[0]]] if segments[0] in _LINK_BY_SECTION else []
    # For an unknown path below an item, such as /runs/abc/typo, the item's own page probably exists.
    if len(segments) > 2 and is_http_error and segments[0] in _ITEM_LABEL_BY_SECTION:
        links.insert(0, (f"/{segments[0]}/{quote(segments[1], safe='')}", _ITEM_LABEL_BY_SECTION[segments[0]]))
    code = str(error.http_status) if is_http_error else f"{error.http_status} {error.code}"
    return {"title": title, "text": text, "code": code, "ways": (*links, ("/today", "Today"))}
