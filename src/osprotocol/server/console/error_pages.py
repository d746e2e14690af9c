"""Words an error for people: the title, explanation and links of the console's error page.

`error_page` in `rendering.py` passes the result to the template ``error.html``. The links depend on the *section* of
the console, which is the first segment of the path, such as ``runs`` in ``/runs/abc``. The module is pure.
"""

from typing import Any, NamedTuple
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


class _Wording(NamedTuple):
    """The words for one type of error.

    Attributes:
        title: a ``{}`` in it stands for the id or name in the error.
        text: the explanation; "" to show the error's own message.
    """

    error_type: type[e.OSProtocolError]
    title: str
    text: str = ""


_WORDINGS = (
    _Wording(
        e.RunNotFoundError,
        title="Run {} does not exist",
        text="It was deleted, it never existed, or you are not allowed to see it.",
    ),
    _Wording(
        e.RequestNotFoundError,
        title="Request {} does not exist",
        text="Its run was deleted, it never existed, or you are not allowed to see it.",
    ),
    _Wording(
        e.UnknownWorkflowError,
        title="Workflow {} cannot be started",
        text="The server was not started with it, or you are not allowed to see it. Its runs may still be listed.",
    ),
    _Wording(e.NotPermittedError, title="You are not allowed to do that"),
    _Wording(e.TooManyRequestsError, title="Too many requests"),
    _Wording(e.EngineError, title="The server cannot do that now"),
)
"""The first wording whose type matches an error is used."""


def error_page_of(error: e.OSProtocolError, path: str) -> dict[str, Any]:
    """Return what the error page shows for an error at a URL path.

    The keys are ``title``, ``text``, ``code`` (the HTTP status and the error's code) and ``ways``. The last has the
    links from which to continue, as pairs of a path and a label, with the most useful first.
    """
    title, text = _title_and_text(error, path)
    code = str(error.http_status) if _is_http_error(error) else f"{error.http_status} {error.code}"
    return {"title": title, "text": text, "code": code, "ways": _links_for(error, path)}


def _is_http_error(error: e.OSProtocolError) -> bool:
    """Return whether the HTTP layer itself rejected the request, for example because no route has its path."""
    return error.code == "usage"


def _title_and_text(error: e.OSProtocolError, path: str) -> tuple[str, str]:
    message = str(error)
    sentence = message[:1].upper() + message[1:] + ("" if message.endswith(".") else ".")
    for wording in _WORDINGS:
        if isinstance(error, wording.error_type):
            return wording.title.format(_quoted_name_in(error)), wording.text or sentence
    if error.http_status == 404 and _is_http_error(error):
        return "This page does not exist", f"Nothing was found at {path[:_MAX_NAME_CHARACTERS]}."
    if error.http_status == 404:
        return "Not found", sentence
    if error.http_status == 405:
        return "This action is not possible here", "The page exists, but not for this kind of request."
    return "That did not work", sentence


def _quoted_name_in(error: e.OSProtocolError) -> str:
    """Return the id or name that an error is about, shortened and in quotation marks."""
    attributes = ("request_id", "run_id", "name")
    name = next((getattr(error, attribute) for attribute in attributes if hasattr(error, attribute)), "")
    ellipsis = "…" if len(name) > _MAX_NAME_CHARACTERS else ""
    return f"“{name[:_MAX_NAME_CHARACTERS]}{ellipsis}”"


def _links_for(error: e.OSProtocolError, path: str) -> tuple[tuple[str, str], ...]:
    section, *subpath = path.strip("/").split("/")
    links = []
    # For an unknown path below an item, such as /runs/abc/typo, the item's own page probably exists.
    if len(subpath) > 1 and _is_http_error(error) and section in _ITEM_LABEL_BY_SECTION:
        links.append((f"/{section}/{quote(subpath[0], safe='')}", _ITEM_LABEL_BY_SECTION[section]))
    if section in _LINK_BY_SECTION:
        links.append(_LINK_BY_SECTION[section])
    return (*links, ("/today", "Today"))
