"""For admins: what waits for a person, and giving it to another."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import Annotated
from urllib.parse import quote

from fastapi import Request
from fastapi.responses import HTMLResponse, Response

from osprotocol.errors import InvalidOptionError, OSProtocolError, RequestNotFoundError, RunNotFoundError
from osprotocol.protocol.http import Reassignment
from osprotocol.server.auth.authenticator import acting_as
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.console.rendering import Given, render
from osprotocol.server.console.requests.answering import title_of
from osprotocol.server.console.routing import page_router, see
from osprotocol.server.state import RequestState, ScopedState

router = page_router()

UserAdmin = Annotated[Principal, allow(Permission.PEOPLE)]
_FIELDS = ("from", "to", "request", "reason")
_LISTED = 50


@router.get("/settings/reassign")
async def reassign_page(request: Request, state: RequestState, principal: UserAdmin) -> HTMLResponse:
    """The form, with the requests that wait for the person in ``from``, or with the one in ``request``."""
    return await _page(
        request, state, Given({name: request.query_params.get(name, "") for name in ("from", "request")})
    )


@router.post("/settings/reassign")
async def reassign_in_console(request: Request, state: RequestState, principal: UserAdmin) -> Response:
    """Reassign, and show what came of each request."""
    form = await request.form(max_files=0, max_fields=10)
    sent = Given({name: str(form.get(name, "")).strip() for name in _FIELDS})
    try:
        for name in ("from", "to"):
            if not sent[name]:
                raise InvalidOptionError(name, "enter a name")
        with acting_as(principal):
            only, reason = sent["request"] or None, sent["reason"] or None
            results = await state.services.reassignment.reassign(
                sent["from"], sent["to"], only, reason, by=principal.name
            )
    except OSProtocolError as error:
        return await _page(request, state, sent, problem=error)
    if only is not None and results:
        return see(f"/requests/{quote(results[0].request_id, safe='')}")
    return await _page(request, state, sent, results=results)


async def _page(
    request: Request,
    state: ScopedState,
    values: Given,
    *,
    problem: OSProtocolError | None = None,
    results: list[Reassignment] | None = None,
) -> HTMLResponse:
    only = await state.engine.find_request(values["request"]) if values["request"] else None
    waiting = await state.services.open_requests.waiting_for(values["from"]) if values["from"] and only is None else []
    titles = {} if only is None else {only.id: title_of(only)}

    async def add_title(request_id: str) -> None:
        with suppress(RequestNotFoundError, RunNotFoundError):  # deleted meanwhile
            titles[request_id] = title_of(await state.engine.find_request(request_id))

    await asyncio.gather(*(add_title(one.request_id) for one in waiting[:_LISTED]))
    users = await state.services.users.all()
    return await render(
        request,
        "reassign.html",
        status=200 if problem is None else problem.http_status,
        problem=problem,
        values=values,
        only=only,
        waiting=waiting[:_LISTED],
        count_waiting=len(waiting),
        titles=titles,
        results=results,
        users=users,
        is_disabled=any(one.disabled and one.name == values["from"] for one in users),
    )
