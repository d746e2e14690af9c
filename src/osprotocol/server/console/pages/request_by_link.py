"""A request as the link in a message shows it, to people who are not signed in."""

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

_AGAIN = "again"


def address_of(request_id: str, code: str) -> str:
    """Where a link leads."""
    return f"/requests/{quote(request_id, safe='')}?{urlencode({FIELD: code})}"


async def show(http: Request, who: Principal, question: Question, code: str, **values: Any) -> HTMLResponse:
    """The request with its answer form; when it was answered, only what came of it.

    Args:
        http: what was asked.
        who: whose link it is.
        question: the request.
        code: of the link.
        values: for the template, with the status of the page.
    """
    headers = {}
    if http.headers.get("sec-fetch-site") == "cross-site" and _AGAIN not in http.query_params:
        # From another site a browser comes without its session. Asked by a page of ours, it brings it along, and
        # whoever is signed in answers as themselves.
        headers["Refresh"] = f"0; url={address_of(question.request.id, code)}&{_AGAIN}=1"
    there = f"/requests/{quote(question.request.id, safe='')}"
    page = {"trouble": "", "field": "", **values}
    return await render(
        http,
        "request_by_link.html",
        headers=headers,
        question=replace(question, payload=payload_of(question.request, who, code)),
        name=who.name,
        link_code=code,
        sign_in=f"/sign-in?{urlencode({'next': there})}",
        **page,
    )
