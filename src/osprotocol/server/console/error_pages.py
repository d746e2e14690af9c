"""What a page says when something went wrong: for people, with a way on. Pure."""

from __future__ import annotations

from typing import Any
from urllib.parse import quote

from osprotocol import errors as e

_SHOWN = 80
_SECTIONS = {
    "inbox": ("/inbox", "Inbox"),
    "requests": ("/inbox", "Inbox"),
    "runs": ("/runs", "All runs"),
    "workflows": ("/workflows", "Workflows"),
    "audit": ("/audit", "Audit"),
    "settings": ("/settings", "Settings"),
}
_THINGS = {"runs": "The run", "requests": "The request", "workflows": "The workflow"}
_SAID: tuple[tuple[type[e.OSProtocolError], str, str], ...] = (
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
"""The title, with a name in it, and a sentence or two more; empty for those of the error."""


def trouble_of(error: e.OSProtocolError, path: str) -> dict[str, Any]:
    """An error in words for whoever looks at a page: title, text, code, and ways to go on, the best first.

    Args:
        error: what happened.
        path: of the address that was asked for.
    """
    is_address = error.code == "usage"  # HTTP itself refused
    said = str(error)
    title, text = "That did not work", f"{said[:1].upper()}{said[1:]}{'' if said.endswith('.') else '.'}"
    known = next((one for one in _SAID if isinstance(error, one[0])), None)
    if known is not None:
        name = next((getattr(error, one) for one in ("request_id", "run_id", "name") if hasattr(error, one)), "")
        title = known[1].format(f"“{name[:_SHOWN]}{'…' if len(name) > _SHOWN else ''}”")
        text = known[2] or text
    elif error.http_status == 404:
        title = "This page does not exist" if is_address else "Not found"
        text = f"Nothing was found at {path[:_SHOWN]}." if is_address else text
    elif error.http_status == 405:
        title, text = "This action is not possible here", "The page exists, but not for this kind of request."
    parts = path.strip("/").split("/")
    ways = [_SECTIONS[parts[0]]] if parts[0] in _SECTIONS else []
    if len(parts) > 2 and is_address and parts[0] in _THINGS:
        ways.insert(0, (f"/{parts[0]}/{quote(parts[1], safe='')}", _THINGS[parts[0]]))
    code = str(error.http_status) if is_address else f"{error.http_status} {error.code}"
    return {"title": title, "text": text, "code": code, "ways": (*ways, ("/today", "Today"))}
