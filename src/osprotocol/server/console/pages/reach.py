"""Notifications: where people get them. A section of the settings, and a page of its own for what went wrong."""

from __future__ import annotations

from typing import Annotated, Any

from fastapi import Request
from fastapi.responses import HTMLResponse, Response

from osprotocol._foundation.clock import US_PER_MS, US_PER_S
from osprotocol._lifecycle.eligibility import identity
from osprotocol.errors import InvalidOptionError, OSProtocolError
from osprotocol.protocol.reach import Address, ReachTest
from osprotocol.server.auth.authenticator import acting_as
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.console.rendering import Given, render
from osprotocol.server.console.routing import page_router, see
from osprotocol.server.routes.reach import try_reach
from osprotocol.server.state import RequestState, ScopedState

router = page_router()

AnyUser = Annotated[Principal, allow(Permission.OWN)]
PATH = "/settings/reach"
DELAYS = {"0": "immediately", "5": "after 5 minutes", "10": "after 10 minutes", "30": "after 30 minutes",
          "60": "after 1 hour", "240": "after 4 hours", "1440": "after 1 day"}  # fmt: skip
_MINUTE_MS = 60 * US_PER_S // US_PER_MS


async def reach_values(request: Request, state: ScopedState) -> dict[str, Any]:
    """What the template `_reach.html` shows: a person's own addresses, and for admins everybody's."""
    channels = request.app.state.channels.kinds
    is_keeper = state.principal.may(Permission.PEOPLE)
    if not channels:
        reach = []
    elif is_keeper:
        reach = await state.services.addresses.all()
    else:
        reach = [await state.services.addresses.get(state.principal.name)]
    return {"reach": reach, "channels": channels, "delays": DELAYS, "keeps_reach": is_keeper, "sent": Given()}


@router.get(PATH)
async def reach_page(request: Request, state: RequestState, principal: AnyUser) -> HTMLResponse:
    """The addresses, and a form for a new one."""
    return await _page(request, state)


async def _page(
    request: Request,
    state: ScopedState,
    *,
    problem: OSProtocolError | None = None,
    sent: dict[str, str] | None = None,
    tested: list[ReachTest] | None = None,
) -> HTMLResponse:
    values = {**await reach_values(request, state), "sent": Given(sent or {})}
    status = 200 if problem is None else problem.http_status
    headers = {"Cache-Control": "no-store"}
    return await render(
        request, "reach.html", status=status, headers=headers, problem=problem, tested=tested or (), **values
    )


@router.post(PATH)
async def change_reach(request: Request, state: RequestState, principal: AnyUser) -> Response:
    """Add or remove an address, or try all of somebody's."""
    form = await request.form(max_files=0)
    sent = {name: str(value).strip() for name, value in form.items()}
    given = Given(sent)
    owner = given["owner"] or principal.name
    try:
        if identity(owner) != identity(principal.name):
            principal.check(Permission.PEOPLE)
        if given["action"] == "test":
            return await _page(request, state, tested=await try_reach(request, state, owner))
        principal.check_session("change addresses for notifications")
        known = (await state.services.addresses.get(owner)).addresses
        kept = [one for one in known if (one.channel, one.to) != (given["channel"], given["to"])]
        if given["action"] == "add":
            kept.append(_address(given))
        elif given["action"] != "remove":
            raise InvalidOptionError("action", f"{given['action'][:40]!r} does not exist")
        with acting_as(principal):
            await state.services.addresses.set(owner, kept, by=principal.name)
    except OSProtocolError as error:
        return await _page(request, state, problem=error, sent=sent)
    return see("/settings?done=saved#reach")


def _address(given: Given) -> Address:
    if given["after"] not in DELAYS:
        raise InvalidOptionError("after", "choose one of the listed times")
    after_ms = int(given["after"]) * _MINUTE_MS
    outcomes, problems = given["outcomes"] == "yes", given["problems"] == "yes"
    return Address(channel=given["channel"], to=given["to"], after_ms=after_ms, outcomes=outcomes, problems=problems)
