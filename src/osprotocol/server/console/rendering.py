"""Renders the console's pages from the Jinja templates in ``templates/``.

Routes call `render`, which adds the variables that every page needs, such as the signed-in user and the count of their
inbox. The filters and global functions of all templates are registered on `environment`. Templates use them by name, so
search ``templates/`` before renaming one.
"""

import json
from collections.abc import Mapping
from datetime import datetime
from pathlib import Path
from typing import Any

from fastapi import Request
from fastapi.responses import HTMLResponse
from jinja2 import Environment, FileSystemLoader, StrictUndefined

import osprotocol
from osprotocol._foundation.clock import from_datetime, to_datetime, to_iso
from osprotocol._foundation.ids import short_id
from osprotocol._foundation.invisible import mark_invisible
from osprotocol._foundation.platform import system
from osprotocol._text import format
from osprotocol._text.changes import changes_of, summary
from osprotocol._text.facts import humanized
from osprotocol._text.outlines import STATUS_BY_ACTIVITY
from osprotocol._text.status import (
    approvals_of,
    error_line,
    error_text,
    limit_reason_words,
    next_try_of,
    note_of,
    on_expiry,
    status_words,
    try_waits_for_limit,
)
from osprotocol._values.redaction import redact
from osprotocol.errors import OSProtocolError, _consequences
from osprotocol.protocol._queues import pauses_in
from osprotocol.protocol._wire import Wire
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.snapshot import RunSnapshot
from osprotocol.server import eligibility
from osprotocol.server.auth.authenticator import authenticator_of, csrf_token
from osprotocol.server.auth.permissions import Permission, Principal, sees_redacted
from osprotocol.server.console.error_pages import error_page_of
from osprotocol.server.console.routing import linker
from osprotocol.server.console.static_files import static_url
from osprotocol.server.console.summaries.audit import sentence_of
from osprotocol.server.console.summaries.rows import labels_of, row_detail_of, row_labels_of
from osprotocol.server.console.visible import SCRIPT_PATTERN, folded, visible
from osprotocol.server.http.prefix import url
from osprotocol.server.state import ScopedState

NAVIGATION = (
    ("/today", "Today", "t"),
    ("/inbox", "Inbox", "i"),
    ("/runs", "Runs", "r"),
    ("/workflows", "Workflows", "w"),
    ("/schedules", "Schedules", "s"),
    ("/workers", "Workers", "o"),
)
"""The main menu. Each item has a path, a label, and the key that opens the page when it is pressed after ``g``.

All of these pages need `Permission.READ`. Other pages are in the user menu.
"""
_SECTION_BY_SEGMENT = {"": "/today", "requests": "/inbox"}
"""The menu item to highlight, by the first segment of the path, for pages that are not below their item's path."""
NOTICES = {
    "paused": "Paused. Running steps finish, and nothing new starts.",
    "paused-unconfirmed": "Paused, but its workers are missing, too old or slow to confirm. Check them under Workers.",
    "resumed": "Resumed.",
    "cancelled": "Cancelled.",
    "cancelling": "Cancelling. Its cleanup is running.",
    "woken": "The next try begins as soon as a worker is free.",
    "forked": "This is the new run. It keeps the steps that you chose.",
    "started": "Started.",
    "schedule-paused": "Paused. It starts no runs by itself until you resume it.",
    "schedule-resumed": "Resumed. The next run starts at the next set time.",
    "saved": "Saved.",
    "revoked": "Token revoked.",
}
"""The confirmations that a page can show after a redirect, by the value of the parameter, as in ``?done=paused``.

The URL holds only the key, so a crafted link cannot put its own text on a page.
"""

_THEMES = ("light", "dark")
THEME_COOKIE = "osp_theme"


class FormValues(dict[str, Any]):
    """The values of a query string or a form. A missing key reads as "", where a template would otherwise raise."""

    def __missing__(self, key: str) -> str:
        return ""


def now(request: Request) -> datetime:
    """Return the current time by the engine's clock, which also stamps the runs."""
    return to_datetime(authenticator_of(request).clock.now())


def json_text(value: Any) -> str:
    """Return a value as indented JSON for people to read, without escaping non-ASCII characters."""
    return json.dumps(value.to_wire() if isinstance(value, Wire) else value, ensure_ascii=False, indent=2)


def as_text(value: Any) -> str:
    """Return a string unchanged, and any other value as one line of JSON. Jinja escapes the result for HTML."""
    return value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)


def iso(moment: datetime) -> str:
    """Format an instant as ISO 8601, in UTC and with milliseconds."""
    return to_iso(from_datetime(moment))


def utc(moment: datetime) -> str:
    """Format an instant in UTC. In browsers with JavaScript, ``static/times.js`` replaces it with local time."""
    return f"{moment:%Y-%m-%d %H:%M:%S} UTC"


environment = Environment(
    loader=FileSystemLoader(Path(__file__).parent / "templates"),
    autoescape=True,
    undefined=StrictUndefined,
    trim_blocks=True,
    lstrip_blocks=True,
    auto_reload=False,
)
environment.filters.update(
    visible=visible,
    visible_text=mark_invisible,
    folded=folded,
    humanized=humanized,
    json_text=json_text,
    as_text=as_text,
    iso=iso,
    utc=utc,
    ago=format.ago,
    duration=format.duration,
    rough=format.rough,
    listed=format.listed,
    share=format.share,
    quoted=system.quote,
    thousands=lambda number: f"{number:,}",
)
environment.globals.update(
    invisible_pattern=SCRIPT_PATTERN,
    url=url,
    static_url=static_url,
    csrf_token=csrf_token,
    count=format.count,
    changed_in=lambda request, limit=3: summary(changes_of(request), limit),
    error_text=error_text,
    error_line=error_line,
    pauses_in=pauses_in,
    status_words=status_words,
    short_id=short_id,
    status_by_activity=STATUS_BY_ACTIVITY,
    approvals_of=approvals_of,
    note_of=note_of,
    prices=_consequences,
    on_expiry=on_expiry,
    row_detail_of=row_detail_of,
    labels_of=labels_of,
    row_labels_of=row_labels_of,
    limit_reason_words=limit_reason_words,
    next_try_of=next_try_of,
    try_waits_for_limit=try_waits_for_limit,
    sentence_of=sentence_of,
    nav=NAVIGATION,
    version=osprotocol.__version__,
    Permission=Permission,
)


async def render(
    request: Request,
    template: str,
    *,
    status: int = 200,
    headers: Mapping[str, str] | None = None,
    **values: Any,
) -> HTMLResponse:
    """Render a template as a response, with the variables that every page has.

    If the URL has the parameter ``fragment``, the page is rendered without the surrounding layout. The console's
    JavaScript requests that to update an open page in place.

    Args:
        request: the HTTP request.
        template: the name of a file in ``templates/``.
        status: the response's status code.
        headers: additional headers of the response.
        values: the template's own variables, which override the common ones.
    """
    principal: Principal | None = getattr(request.state, "principal", None)
    # A user who came by an answer link may see only that request, and gets the layout of someone who is not signed in.
    if principal is not None and principal.request is not None:
        principal = None
    first_segment = request.url.path.split("/")[1]
    theme = request.cookies.get(THEME_COOKIE)
    redacts_fully = principal is None or sees_redacted(principal)
    context = {
        "request": request,
        "principal": principal,
        # `redacted` hides tokens from everyone, and is for steps, events, logs and errors. `shown` is for inputs and
        # results, which are redacted only for viewers and for people who are not signed in.
        "redacted": lambda value: redact(value, fully=redacts_fully),
        "shown": lambda value: redact(value, fully=True) if redacts_fully else value,
        "section": _SECTION_BY_SEGMENT.get(first_segment, f"/{first_segment}"),
        "theme": theme if theme in _THEMES else None,
        "now": now(request),
        "fragment": "fragment" in request.query_params,
        "link": linker(request),
        "notice": notice_of(request.query_params.get("done", "")),
        "inbox_count": 0,
        "inbox_text": "",
        "cursor": 0,
        **values,
    }
    if principal is not None:
        state = ScopedState(request)
        context["inbox_count"], context["inbox_text"] = await eligibility.inbox_count(state)
        # The page's stream of live updates starts at this cursor, so that it also gets the changes made before it
        # connects.
        context["cursor"] = await state.hub.newest_cursor()
    return HTMLResponse(environment.get_template(template).render(context), status, headers)


def notice_of(done: str, run: RunSnapshot | None = None) -> str | None:
    """Return the confirmation for a key of `NOTICES`; None if the key is unknown.

    If `run` has finished cancelling in the meantime, "cancelling" becomes "cancelled".
    """
    is_cancelled = run is not None and run.status is RunStatus.CANCELLED
    return NOTICES.get("cancelled" if done == "cancelling" and is_cancelled else done)


async def error_page(request: Request, error: OSProtocolError) -> HTMLResponse:
    """Render the page for an error that a route did not handle, with the navigation if a user is signed in."""
    # The error may have been raised before the request was authenticated.
    if getattr(request.state, "principal", None) is None:
        request.state.principal = await authenticator_of(request).current_principal(request)
    return await render(request, "error.html", status=error.http_status, trouble=error_page_of(error, request.url.path))


def plain_error_page(request: Request, title: str, text: str, status: int = 503) -> HTMLResponse:
    """Render an error page without reading the database, and therefore without the navigation."""
    theme = request.cookies.get(THEME_COOKIE)
    # A link is a URL and a label. The empty URL reloads the page, which can repeat only a GET.
    retry_links = [("", "Try again")] if request.method == "GET" else []
    html = environment.get_template("error.html").render(
        dict.fromkeys(("principal", "fragment", "notice", "inbox_count")),
        theme=theme if theme in _THEMES else None,
        trouble={"title": title, "text": text, "code": status, "ways": [*retry_links, ("/today", "Today")]},
    )
    return HTMLResponse(html, status)
