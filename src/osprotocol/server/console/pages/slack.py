"""The page on which a signed-in user confirms that a Slack account is their own.

Votes from Slack count for a user only after this confirmation. Slack shows the account a link to this page, with two
parameters: ``member`` is the account's id in Slack, and ``proof`` is a code that is valid only for that account and
that user. Opening the link shows a form, and submitting the form confirms the account.
"""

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
    """Ask the user to confirm that the Slack account is their own. Showing the page changes nothing.

    The parameter is named `proof` because a parameter named ``code`` is dropped from the URL on the way through the
    sign-in page. Keeping the proof there is safe, because it is useless without the user's session.
    """
    _require_browser_session(principal)
    is_valid = await state.services.slack_accounts.is_valid_code(principal.name, member, proof)
    return await _render_page(request, "asking" if is_valid else "invalid", member, proof)


@router.post(PATH)
async def confirm_slack(request: Request, state: RequestState, principal: AnyUser) -> HTMLResponse:
    """Let the Slack account vote for the user from now on, if the submitted proof is valid."""
    _require_browser_session(principal)
    form = await request.form(max_files=0)
    member, proof = str(form.get("member", "")), str(form.get("proof", ""))
    with acting_as(principal):
        is_confirmed = await state.services.slack_accounts.confirm(principal.name, member, proof)
    return await _render_page(request, "confirmed" if is_confirmed else "invalid", member)


def _require_browser_session(principal: Principal) -> None:
    """Raise `NotPermittedError` unless the user is signed in with a browser. An API token is not enough."""
    if principal.session is None:
        raise NotPermittedError(principal.name, "confirm a Slack account with a token", "sign in with a browser")


async def _render_page(request: Request, state: str, member: str, proof: str = "") -> HTMLResponse:
    """Render the page in one of three states: ``asking``, ``confirmed`` or ``invalid``."""
    status = 400 if state == "invalid" else 200
    return await render(request, "slack.html", status=status, state=state, member=member, proof=proof)
