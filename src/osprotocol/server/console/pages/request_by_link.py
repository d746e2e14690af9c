"""Renders a request for a person who follows an answer link and is not signed in.

An *answer link* comes in a notification. Its secret code lets one user answer one request, and grants nothing else (see
`server/auth/answer_links.py`). There is no session, so the page's form and its links to files must carry the code. The
routes are in `request.py`.
"""

from dataclasses import replace
from typing import Any
from urllib.parse import quote, urlencode

from fastapi import Request
from fastapi.responses import HTMLResponse

from osprotocol.server.auth.answer_links import FIELD
from osprotocol.server.auth.permissions import Principal
from osprotocol.server.console.rendering import render
from osprotocol.server.console.requests.answering import Question, payload_of
from osprotocol.server.http.prefix import url

_RELOADED_PARAMETER = "again"
"""The query parameter that marks the page's own reload, so that it reloads only once."""


def answer_link_path(request_id: str, code: str) -> str:
    """Return the path and query of an answer link."""
    return f"/requests/{quote(request_id, safe='')}?{urlencode({FIELD: code})}"


async def show(http: Request, principal: Principal, question: Question, code: str, **values: Any) -> HTMLResponse:
    """Render the request with its answer form, or only its outcome once it is answered.

    Args:
        http: the HTTP request.
        principal: the user for whom the link was made.
        question: the request, prepared for display.
        code: the secret code of the link.
        values: the HTTP ``status``, and template variables: ``trouble`` is an error text, and ``field`` the id of the
            input at fault.
    """
    headers = {}
    if http.headers.get("sec-fetch-site") == "cross-site" and _RELOADED_PARAMETER not in http.query_params:
        # A cross-site navigation omits the session cookie. A reload from our own page sends it, so that a person who
        # is signed in answers as themselves.
        headers["Refresh"] = f"0; url={url(answer_link_path(question.request.id, code))}&{_RELOADED_PARAMETER}=1"
    request_path = f"/requests/{quote(question.request.id, safe='')}"
    variables = {"trouble": "", "field": "", **values}
    return await render(
        http,
        "request_by_link.html",
        headers=headers,
        # The payload is rendered again, so that the links to its files carry the code.
        question=replace(question, payload=payload_of(question.request, principal, code)),
        name=principal.name,
        link_code=code,
        sign_in=f"/sign-in?{urlencode({'next': request_path})}",
        **variables,
    )
