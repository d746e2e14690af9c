"""Where a signed-in user confirms to own a Slack account, with the link that Slack showed to that account."""

from __future__ import annotations

from typing import Annotated

from fastapi import Request
from fastapi.responses import HTMLResponse

from osprotocol.errors import NotPermittedError
from osprotocol.server.auth.authenticator import acting_as
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.console.rendering import render
from osprotocol.server.console.routing import page_router
from osprotocol.server.state import RequestState

router = page_router()

AnyUser = Annotated[Principal, allow(Permission.OWN)]
PATH = "/settings/slack"


@router.get(PATH)
async def slack_page(
    request: Request, state: RequestState, principal: AnyUser, member: str = "", proof: str = ""
) -> HTMLResponse:
    """Ask whether the account is the user's own. Showing it changes nothing.

    Unlike a ``code``, the `proof` stays in the address through a sign-in. It opens nothing without one.
    """
    _check_session(principal)
    is_valid = await state.services.slack_accounts.is_valid_code(principal.name, member, proof)
    return await _page(request, "asking" if is_valid else "invalid", member, proof)


@router.post(PATH)
async def confirm_slack(request: Request, state: RequestState, principal: AnyUser) -> HTMLResponse:
    """Let the account vote for the user from now on."""
    _check_session(principal)
    form = await request.form(max_files=0)
    member, proof = str(form.get("member", "")), str(form.get("proof", ""))
    with acting_as(principal):
        is_confirmed = await state.services.slack_accounts.confirm(principal.name, member, proof)
    return await _page(request, "confirmed" if is_confirmed else "invalid", member)


def _check_session(principal: Principal) -> None:
    if principal.session is None:
        raise NotPermittedError(principal.name, "confirm a Slack account with a token", "sign in with a browser")


async def _page(request: Request, state: str, member: str, proof: str = "") -> HTMLResponse:
    status = 400 if state == "invalid" else 200
    return await render(request, "slack.html", status=status, state=state, member=member, proof=proof)
