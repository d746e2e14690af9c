"""The page of a request for people who follow an answer link and are not signed in."""

from __future__ import annotations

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

_AGAIN = "again"


def address_of(request_id: str, code: str) -> str:
    """Return the path and query of an answer link."""
    return f"/requests/{quote(request_id, safe='')}?{urlencode({FIELD: code})}"


async def show(http: Request, principal: Principal, question: Question, code: str, **values: Any) -> HTMLResponse:
    """Render the request with its answer form, or only its outcome once it is answered.

    Args:
        http: the HTTP request.
        principal: the owner of the link.
        question: the request to show.
        code: of the link.
        values: template variables, and the status of the response.
    """
    headers = {}
    if http.headers.get("sec-fetch-site") == "cross-site" and _AGAIN not in http.query_params:
        # A cross-site navigation omits the session cookie. A reload from our own page sends it, so that a person who
        # is signed in answers as themselves.
        headers["Refresh"] = f"0; url={url(address_of(question.request.id, code))}&{_AGAIN}=1"
    request_path = f"/requests/{quote(question.request.id, safe='')}"
    page = {"trouble": "", "field": "", **values}
    return await render(
        http,
        "request_by_link.html",
        headers=headers,
        question=replace(question, payload=payload_of(question.request, principal, code)),
        name=principal.name,
        link_code=code,
        sign_in=f"/sign-in?{urlencode({'next': request_path})}",
        **page,
    )
