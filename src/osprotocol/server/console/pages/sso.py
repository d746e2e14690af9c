"""Signing in with the account of one's company: the way to the provider, and back."""

from __future__ import annotations

import logging

from fastapi import Request
from fastapi.responses import Response
from starlette.exceptions import HTTPException

from osprotocol.errors import EngineError, OSProtocolError
from osprotocol.server.auth.authenticator import authenticator_of
from osprotocol.server.auth.permissions import Permission, allow
from osprotocol.server.console.pages.sign_in import enter, local_path, sign_in_page
from osprotocol.server.console.routing import page_router, see
from osprotocol.server.sso.provider import BACK, Provider, ScopeRejectedError
from osprotocol.server.state import RequestState

router = page_router()

_NO_VISIT = "This sign-in took too long, or it began in another browser. Try again."

_log = logging.getLogger("osprotocol.server")


@router.get("/sign-in/sso", dependencies=[allow(Permission.PUBLIC)])
async def leave(request: Request) -> Response:
    """Send the browser to the provider. Reached by a link: a form could not lead to another site."""
    return await _begin_visit(request, _provider(request), local_path(request.query_params.get("next")))


async def _begin_visit(request: Request, provider: Provider, there: str, dropped: int = 0) -> Response:
    visits = authenticator_of(request).company.visits
    visit = visits.begin(there, dropped)
    try:
        response = see(await provider.way(visit))
    except EngineError as error:
        return await _refuse(request, there, error)
    visits.keep(visit, response)
    return response


@router.get(BACK, dependencies=[allow(Permission.PUBLIC)])
async def come_back(request: Request, state: RequestState) -> Response:
    """Sign in whom the provider names."""
    provider, authenticator = _provider(request), authenticator_of(request)
    visit = authenticator.company.visits.find(request)
    if visit is None:
        return await sign_in_page(request, "/", problem=_NO_VISIT, status=401)
    there = local_path(visit.there)
    try:
        account = await provider.account(visit, request.query_params)
        response = await enter(request, state, account, there, "sso")
    except ScopeRejectedError:
        # Not remembered for others: anybody can come back with this error, and could take their groups away.
        return await _begin_visit(request, provider, there, visit.dropped + 1)
    except OSProtocolError as error:
        response = await _refuse(request, there, error)
    authenticator.company.visits.end(response)
    return response


def _provider(request: Request) -> Provider:
    """The provider, which is asked so many times by one address and no more."""
    authenticator = authenticator_of(request)
    if authenticator.company.provider is None:
        raise HTTPException(404)
    authenticator.rate_limiter.spend("sign-ins with a company account", authenticator.address(request))
    return authenticator.company.provider


async def _refuse(request: Request, there: str, error: OSProtocolError) -> Response:
    """The sign-in page, with the reason; the other ways to sign in still work."""
    _log.warning("sign-in with a company account: %s", error)
    return await sign_in_page(request, there, problem=f"{error}.", status=error.http_status)
