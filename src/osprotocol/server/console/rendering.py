"""Pages from templates: the one Jinja environment, its filters, and what every page needs around its content."""

from __future__ import annotations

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
from osprotocol.errors import OSProtocolError, _prices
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
"""Address, word, and the key that follows g. Each needs `Permission.READ`. Other pages are in the user menu."""
_SECTIONS = {"": "/today", "requests": "/inbox"}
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
"""What a page may say after a redirect: ``?done=paused``. The words come from here, never from the address."""

_THEMES = ("light", "dark")
THEME_COOKIE = "osp_theme"


class Given(dict[str, Any]):
    """What an address or a form gave; what it did not give is "" in a template."""

    def __missing__(self, key: str) -> str:
        return ""


def now(request: Request) -> datetime:
    """The time of rendering, by the clock of the runs."""
    return to_datetime(authenticator_of(request).clock.now())


def json_text(value: Any) -> str:
    """A value as people read it: indented JSON, text in its own characters."""
    return json.dumps(value.to_wire() if isinstance(value, Wire) else value, ensure_ascii=False, indent=2)


def as_text(value: Any) -> str:
    """Text as it is, anything else as JSON in one line; escaped afterwards, as all text is."""
    return value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)


def iso(moment: datetime) -> str:
    """ISO 8601 in UTC with milliseconds."""
    return to_iso(from_datetime(moment))


def utc(moment: datetime) -> str:
    """An instant in words, in UTC, for readers without script."""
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
    changed_in=lambda request, most=3: summary(changes_of(request), most),
    error_text=error_text,
    error_line=error_line,
    pauses_in=pauses_in,
    status_words=status_words,
    short_id=short_id,
    status_by_activity=STATUS_BY_ACTIVITY,
    approvals_of=approvals_of,
    note_of=note_of,
    prices=_prices,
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
    """A page for whoever is signed in.

    With ``?fragment=`` in the address the page comes without its surroundings: the script exchanges its parts then.

    Args:
        request: what was asked.
        template: name of a file in ``templates/``.
        status: of the answer.
        headers: more headers of the answer.
        values: for the template, besides those that every page has.
    """
    principal: Principal | None = getattr(request.state, "principal", None)
    if principal is not None and principal.request is not None:
        principal = None  # came by a link in a message, and is not signed in
    part = request.url.path.split("/")[1]
    theme = request.cookies.get(THEME_COOKIE)
    fully = principal is None or sees_redacted(principal)
    page = {
        "request": request,
        "principal": principal,
        # Of steps, events, logs and errors nobody sees tokens; of inputs and results only those who do more than look.
        "redacted": lambda value: redact(value, fully=fully),
        "shown": lambda value: redact(value, fully=True) if fully else value,
        "section": _SECTIONS.get(part, f"/{part}"),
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
        page["inbox_count"], page["inbox_text"] = await eligibility.count(state)
        # Where the live stream has to begin so that a page that is rendered now misses nothing.
        page["cursor"] = await state.hub.newest_cursor()
    return HTMLResponse(environment.get_template(template).render(page), status, headers)


def notice_of(done: str, run: RunSnapshot | None = None) -> str | None:
    """What to say of what was done; of a cancel, as its run stands now."""
    is_over = run is not None and run.status is RunStatus.CANCELLED
    return NOTICES.get("cancelled" if done == "cancelling" and is_over else done)


async def error_page(request: Request, error: OSProtocolError) -> HTMLResponse:
    """What a browser shows for an error that a page could not handle; with the navigation of whoever is signed in."""
    if getattr(request.state, "principal", None) is None:
        request.state.principal = await authenticator_of(request).current_principal(request)
    return await render(request, "error.html", status=error.http_status, trouble=error_page_of(error, request.url.path))


def plain_error_page(request: Request, title: str, text: str, status: int = 503) -> HTMLResponse:
    """An error page that needs no database, and so has no navigation."""
    theme, ways = request.cookies.get(THEME_COOKIE), [("", "Try again")] if request.method == "GET" else []
    page = environment.get_template("error.html").render(
        dict.fromkeys(("principal", "fragment", "notice", "inbox_count")),
        theme=theme if theme in _THEMES else None,
        trouble={"title": title, "text": text, "code": status, "ways": [*ways, ("/today", "Today")]},
    )
    return HTMLResponse(page, status)
