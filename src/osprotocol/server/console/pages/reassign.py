"""The page on which an admin moves open requests from one approver to another.

It is for requests that would otherwise be stuck, for example because their approver was disabled. The form has the
fields ``from`` and ``to`` (the two names), ``reason``, and ``request``, which limits the move to one request id.
"""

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
from osprotocol.server.console.rendering import FormValues, render
from osprotocol.server.console.requests.answering import title_of
from osprotocol.server.console.routing import page_router, redirect
from osprotocol.server.state import RequestState, ScopedState

router = page_router()

UserAdmin = Annotated[Principal, allow(Permission.PEOPLE)]
_FIELDS = ("from", "to", "request", "reason")
_MAX_LISTED_REQUESTS = 50


@router.get("/settings/reassign")
async def reassign_page(request: Request, state: RequestState, principal: UserAdmin) -> HTMLResponse:
    """Show the form, with the requests that wait for the user in ``?from=``, or only with the one in ``?request=``."""
    return await _render_page(
        request, state, FormValues({name: request.query_params.get(name, "") for name in ("from", "request")})
    )


@router.post("/settings/reassign")
async def reassign_in_console(request: Request, state: RequestState, principal: UserAdmin) -> Response:
    """Reassign the requests and show the result for each. After reassigning a single request, redirect to its page."""
    form = await request.form(max_files=0, max_fields=10)
    fields = FormValues({name: str(form.get(name, "")).strip() for name in _FIELDS})
    try:
        for name in ("from", "to"):
            if not fields[name]:
                raise InvalidOptionError(name, "enter a name")
        with acting_as(principal):
            only_request_id, reason = fields["request"] or None, fields["reason"] or None
            results = await state.services.reassignment.reassign(
                fields["from"], fields["to"], only_request_id, reason, by=principal.name
            )
    except OSProtocolError as error:
        return await _render_page(request, state, fields, problem=error)
    if only_request_id is not None and results:
        return redirect(f"/requests/{quote(results[0].request_id, safe='')}")
    return await _render_page(request, state, fields, results=results)


async def _render_page(
    request: Request,
    state: ScopedState,
    fields: FormValues,
    *,
    problem: OSProtocolError | None = None,
    results: list[Reassignment] | None = None,
) -> HTMLResponse:
    """Render the page.

    Args:
        request: the HTTP request.
        state: the server, scoped to the admin.
        fields: the values of the form; a missing field reads as "".
        problem: why the reassignment failed, if it did.
        results: the result for each request; None if nothing was submitted, or the reassignment failed.
    """
    only_request = await state.engine.find_request(fields["request"]) if fields["request"] else None
    waiting = (
        await state.services.open_requests.waiting_for(fields["from"])
        if fields["from"] and only_request is None
        else []
    )
    titles = {} if only_request is None else {only_request.id: title_of(only_request)}

    async def add_title(request_id: str) -> None:
        with suppress(RequestNotFoundError, RunNotFoundError):  # deleted meanwhile
            titles[request_id] = title_of(await state.engine.find_request(request_id))

    await asyncio.gather(*(add_title(waiting_request.request_id) for waiting_request in waiting[:_MAX_LISTED_REQUESTS]))
    users = await state.services.users.all()
    return await render(
        request,
        "reassign.html",
        status=200 if problem is None else problem.http_status,
        problem=problem,
        values=fields,
        only=only_request,
        waiting=waiting[:_MAX_LISTED_REQUESTS],
        count_waiting=len(waiting),
        titles=titles,
        results=results,
        users=users,
        is_disabled=any(user.disabled and user.name == fields["from"] for user in users),
    )
