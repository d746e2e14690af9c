"""Signing in by password or by a link that works once, and signing out."""

from __future__ import annotations

import re
from typing import Annotated
from urllib.parse import unquote, urlencode, urlsplit

from fastapi import Request
from fastapi.responses import RedirectResponse, Response

from osprotocol._services.accounts.sso import Account
from osprotocol.errors import NotPermittedError, TooManyRequestsError
from osprotocol.server.auth import csrf
from osprotocol.server.auth.authenticator import Authenticator, authenticator_of
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.console.rendering import render
from osprotocol.server.console.routing import page_router, see
from osprotocol.server.http.prefix import url
from osprotocol.server.state import RequestState, ScopedState

router = page_router()

_LOCAL_PATH = re.compile(r"/(?![/\\])[^\\\x00-\x20\x7f]*\Z")
_WRONG = "The name or password is wrong."
_NO_COOKIE = (
    "The browser did not keep the cookie of this sign-in. Allow cookies for this site; an admin can check that its "
    "address is the one in --public-url."
)
_USED = "This link was already used or has expired. Ask for a new link, or use your password."


def local_path(text: object) -> str:
    """Where to go after signing in: a path of ours, never another site or, through ``..``, another application."""
    if isinstance(text, str) and len(text) <= 2_000 and _LOCAL_PATH.match(text) and not text.startswith("/sign-"):
        return "/" if ".." in unquote(urlsplit(text).path).split("/") else text
    return "/"


@router.get("/sign-in", dependencies=[allow(Permission.PUBLIC)])
async def show_sign_in(request: Request, state: RequestState) -> Response:
    """The form; with ``?code=`` a button that uses the link. Showing it changes nothing: scanners open links too."""
    there = local_path(request.query_params.get("next"))
    code = request.query_params.get("code", "")[:200]
    if not code:
        if await authenticator_of(request).current_principal(request) is not None:
            return see(there)
        if "signed" in request.query_params:
            return await sign_in_page(request, there, problem=_NO_COOKIE, status=401)
        if request.headers.get("sec-fetch-site") == "cross-site" and "again" not in request.query_params:
            # Whoever follows a link from another site comes without the strict cookie; asking once more from a page
            # of ours brings it along.
            again = f"/sign-in?{urlencode({'next': there, 'again': 1})}"
            return await sign_in_page(request, there, headers={"Refresh": f"0; url={url(again)}"})
        account = authenticator_of(request).company.named_by_proxy(request)
        if account is not None:
            authenticator_of(request).rate_limiter.spend("sign-ins with a company account", account.subject)
            return await enter(request, state, account, there, "proxy")
    return await sign_in_page(request, there, code=code)


@router.post("/sign-in", dependencies=[allow(Permission.PUBLIC)])
async def sign_in(request: Request, state: RequestState) -> Response:
    """Sign in; the browser gets a new session."""
    csrf.check_from_our_page(request)
    form = await request.form(max_files=0, max_fields=10)
    there, code = local_path(form.get("next")), str(form.get("code", ""))[:200]
    name, password = str(form.get("name", ""))[:200].strip(), str(form.get("password", ""))
    try:
        principal = await (_by_link(request, state, code) if code else _by_password(request, state, name, password))
    except TooManyRequestsError as error:
        return await sign_in_page(
            request, there, code=code, name=name, problem=f"{str(error).capitalize()}.", status=429,
            headers={"Retry-After": str(error.retry_after_s)},
        )  # fmt: skip
    if principal is None:
        return await sign_in_page(request, there, name=name, problem=_USED if code else _WRONG, status=401)
    response = see(there)
    await authenticator_of(request).sessions.open(request, response, principal)
    await state.services.audit_log.record("session.open", principal, "link" if code else "password")
    return response


@router.post("/sign-out")
async def sign_out(
    request: Request, state: RequestState, principal: Annotated[Principal, allow(Permission.OWN)]
) -> RedirectResponse:
    """End the session; its live streams close."""
    if principal.session is None:
        raise NotPermittedError(
            principal.name, "sign out", "revoke the token with 'osp token revoke' or in the settings"
        )
    response = see("/sign-in")
    await authenticator_of(request).sessions.close(request, response)
    await state.services.audit_log.record("session.close", principal.name, principal.via)
    return response


async def enter(request: Request, state: ScopedState, account: Account, there: str, via: str) -> Response:
    """Sign in the user who has an account elsewhere.

    The browser may come from another site, and then sends its new cookie only after a page of ours has asked for it.

    Raises:
        NotPermittedError: the person may not sign in, with the reason. Also as `Company.admit`.
    """
    authenticator = authenticator_of(request)
    name = await authenticator.company.admit(account, via)
    authenticator.notify_rights_changed()
    onward = f"/sign-in?{urlencode({'next': there, 'signed': 1})}"
    headers = {"Refresh": f"0; url={url(onward)}"}
    response = await sign_in_page(request, there, name=name, onward=onward, headers=headers)
    await authenticator.sessions.open(request, response, name)
    await state.services.audit_log.record("session.open", name, via)
    return response


async def _by_link(request: Request, state: ScopedState, code: str) -> str | None:
    authenticator = authenticator_of(request)
    authenticator.rate_limiter.spend("sign-in links", authenticator.address(request))
    user = await state.services.links.redeem_sign_in(code)
    return None if user is None else user.name


async def _by_password(request: Request, state: ScopedState, name: str, password: str) -> str | None:
    authenticator: Authenticator = authenticator_of(request)
    address = authenticator.address(request)
    authenticator.rate_limiter.begin_sign_in(address, name)
    user = await state.services.users.find(name)
    usable = user is not None and not user.disabled
    is_right = await authenticator.passwords.verify(
        password, await state.services.users.password_hash_of(name) if usable else None
    )
    if is_right and user is not None:
        authenticator.rate_limiter.record_sign_in(address, name)
        return user.name
    if user is not None and authenticator.rate_limiter.may_audit_failure():
        # Of a name that nobody has nothing is written: people type passwords into the wrong field.
        await state.services.audit_log.record("session.fail", user.name, "password", {"address": address})
    return None


async def sign_in_page(
    request: Request,
    there: str,
    *,
    code: str = "",
    name: str = "",
    problem: str = "",
    onward: str = "",
    status: int = 200,
    headers: dict[str, str] | None = None,
) -> Response:
    """The page with every way to sign in; with `onward` only the way on, for a person who just did."""
    way_in = authenticator_of(request).company.way_in
    return await render(
        request,
        "sign_in.html",
        status=status,
        headers=headers,
        next=there,
        code=code,
        name=name,
        problem=problem,
        onward=onward,
        company=None if way_in is None else f"{way_in}?{urlencode({'next': there})}",
    )
