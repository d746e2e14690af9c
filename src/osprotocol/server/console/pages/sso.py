"""The two routes of single sign-on, by which people sign in with their company's account (OpenID Connect).

`leave` redirects the browser to the identity provider. The provider redirects it to `come_back`, which verifies the
response and opens a session. A *visit* is one such round trip. Its state, including the path to continue at afterwards,
is kept in a cookie (``server/sso/flow.py``). The protocol itself is in ``server/sso/provider.py``.
"""

import logging

from fastapi import Request
from fastapi.responses import Response
from starlette.exceptions import HTTPException

from osprotocol.errors import EngineError, OSProtocolError
from osprotocol.server.auth.authenticator import authenticator_of
from osprotocol.server.auth.permissions import Permission, allow
from osprotocol.server.console.pages.sign_in import render_sign_in, safe_next_path, sign_in_with_account
from osprotocol.server.console.routing import page_router, redirect
from osprotocol.server.sso.provider import REDIRECT_PATH, Provider, ScopeRejectedError
from osprotocol.server.state import RequestState

router = page_router()

_NO_VISIT_MESSAGE = "This sign-in took too long, or it began in another browser. Try again."

_log = logging.getLogger("osprotocol.server")


@router.get("/sign-in/sso", dependencies=[allow(Permission.PUBLIC)])
async def leave(request: Request) -> Response:
    """Redirect the browser to the identity provider. ``?next=`` is the path to continue at after signing in.

    This is a GET route behind a link, because the console's forms may not lead to another site.
    """
    return await _begin_visit(
        request, _rate_limited_provider(request), safe_next_path(request.query_params.get("next"))
    )


async def _begin_visit(request: Request, provider: Provider, next_path: str, dropped_scopes: int = 0) -> Response:
    """Return a redirect to the provider that sets the visit's cookie, or the sign-in page if the provider fails.

    `dropped_scopes` is how many optional OAuth scopes to leave out, because the provider has rejected earlier visits.
    """
    visits = authenticator_of(request).sso.flow_cookies
    visit = visits.begin(next_path, dropped_scopes)
    try:
        response = redirect(await provider.authorization_url(visit))
    except EngineError as error:
        return await _render_failure(request, next_path, error)
    visits.store(visit, response)
    return response


@router.get(REDIRECT_PATH, dependencies=[allow(Permission.PUBLIC)])
async def come_back(request: Request, state: RequestState) -> Response:
    """Handle the provider's callback: sign in the user whose account it confirms, or show why that failed."""
    provider, authenticator = _rate_limited_provider(request), authenticator_of(request)
    visit = authenticator.sso.flow_cookies.find(request)
    if visit is None:
        return await render_sign_in(request, "/", problem=_NO_VISIT_MESSAGE, status=401)
    next_path = safe_next_path(visit.next_path)
    try:
        account = await provider.account(visit, request.query_params)
        response = await sign_in_with_account(request, state, account, next_path, "sso")
    except ScopeRejectedError:
        # Try again with one scope fewer. The count is kept only in this browser's cookie: anyone can fake this error,
        # and could otherwise stop the server from reading the groups of other users.
        return await _begin_visit(request, provider, next_path, visit.dropped_scopes + 1)
    except OSProtocolError as error:
        response = await _render_failure(request, next_path, error)
    authenticator.sso.flow_cookies.end(response)
    return response


def _rate_limited_provider(request: Request) -> Provider:
    """Return the identity provider, and count the request against the rate limit of the client's IP address.

    The response is a 404 if no provider is configured.
    """
    authenticator = authenticator_of(request)
    if authenticator.sso.provider is None:
        raise HTTPException(404)
    authenticator.rate_limiter.spend("sign-ins with a company account", authenticator.client_address(request))
    return authenticator.sso.provider


async def _render_failure(request: Request, next_path: str, error: OSProtocolError) -> Response:
    """Log the error and show it on the sign-in page, where the other ways to sign in still work."""
    _log.warning("sign-in with a company account: %s", error)
    return await render_sign_in(request, next_path, problem=f"{error}.", status=error.http_status)
