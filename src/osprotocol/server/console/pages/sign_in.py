"""Signing in to the console, with a password or a one-time link, and signing out.

A *company account* is one that an identity provider or an authenticating proxy vouches for. `sso.py` handles the
provider, and both ways end in `sign_in_with_account`. The parameter ``next`` is the path to go to after signing in.

The session cookie is ``SameSite=Strict``, so a browser omits it on a navigation that began on another site, even across
redirects. In those cases, the page navigates once more by itself, with a ``Refresh`` header.
"""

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
from osprotocol.server.console.routing import page_router, redirect
from osprotocol.server.http.prefix import url
from osprotocol.server.state import RequestState, ScopedState

router = page_router()

_LOCAL_PATH = re.compile(r"/(?![/\\])[^\\\x00-\x20\x7f]*\Z")
"""Matches a path on this site.

It rejects a leading ``//``, backslashes, spaces and control characters, with which a browser could read the text as
another host.
"""
_MAX_PATH_CHARACTERS = 2_000
_MAX_FIELD_CHARACTERS = 200
"""A submitted name or code is cut to this length."""
_WRONG_CREDENTIALS = "The name or password is wrong."
_NO_COOKIE = (
    "The browser did not keep the cookie of this sign-in. Allow cookies for this site; an admin can check that its "
    "address is the one in --public-url."
)
_LINK_USED = "This link was already used or has expired. Ask for a new link, or use your password."


def safe_next_path(text: object) -> str:
    """Return `text` if it is a safe path to redirect to after signing in, and otherwise "/".

    A safe path leads neither to another site, nor through ``..`` to another application on this host, nor back to the
    routes for signing in and out.
    """
    if not isinstance(text, str) or len(text) > _MAX_PATH_CHARACTERS:
        return "/"
    if not _LOCAL_PATH.match(text) or text.startswith("/sign-"):
        return "/"
    segments = unquote(urlsplit(text).path).split("/")
    return "/" if ".." in segments else text


@router.get("/sign-in", dependencies=[allow(Permission.PUBLIC)])
async def show_sign_in(request: Request, state: RequestState) -> Response:
    """Show the sign-in form, unless the visitor can continue without it.

    With ``?code=``, the page has a button that redeems the one-time link. Showing it does not use up the link, because
    mail scanners open links too. Without a code, the first of these applies:

    - A visitor who is signed in is redirected to ``next``.
    - ``?signed`` means that `sign_in_with_account` has just set the cookie, so the browser must have dropped it. The
      page says so.
    - A visitor from another site reloads the page once, marked with ``?again``.
    - A visitor whom the authenticating proxy names is signed in.
    """
    next_path = safe_next_path(request.query_params.get("next"))
    code = request.query_params.get("code", "")[:_MAX_FIELD_CHARACTERS]
    if not code:
        if await authenticator_of(request).current_principal(request) is not None:
            return redirect(next_path)
        if "signed" in request.query_params:
            return await render_sign_in(request, next_path, problem=_NO_COOKIE, status=401)
        if request.headers.get("sec-fetch-site") == "cross-site" and "again" not in request.query_params:
            # The visitor may have a session whose cookie the browser omitted. A reload from our own page sends it.
            reload_path = f"/sign-in?{urlencode({'next': next_path, 'again': 1})}"
            return await render_sign_in(request, next_path, headers={"Refresh": f"0; url={url(reload_path)}"})
        account = authenticator_of(request).sso.proxy_account(request)
        if account is not None:
            authenticator_of(request).rate_limiter.spend("sign-ins with a company account", account.subject)
            return await sign_in_with_account(request, state, account, next_path, "proxy")
    return await render_sign_in(request, next_path, code=code)


@router.post("/sign-in", dependencies=[allow(Permission.PUBLIC)])
async def sign_in(request: Request, state: RequestState) -> Response:
    """Check the password or the code of a one-time link, open a session, and redirect to ``next``."""
    # There is no session yet, and so no CSRF token. Check instead that the form came from our own page.
    csrf.check_from_our_page(request)
    form = await request.form(max_files=0, max_fields=10)
    next_path = safe_next_path(form.get("next"))
    code = str(form.get("code", ""))[:_MAX_FIELD_CHARACTERS]
    name = str(form.get("name", ""))[:_MAX_FIELD_CHARACTERS].strip()
    password = str(form.get("password", ""))
    try:
        if code:
            user_name = await _authenticate_by_link(request, state, code)
        else:
            user_name = await _authenticate_by_password(request, state, name, password)
    except TooManyRequestsError as error:
        return await render_sign_in(
            request, next_path, code=code, name=name, problem=f"{str(error).capitalize()}.", status=429,
            headers={"Retry-After": str(error.retry_after_s)},
        )  # fmt: skip
    if user_name is None:
        return await render_sign_in(
            request, next_path, name=name, problem=_LINK_USED if code else _WRONG_CREDENTIALS, status=401
        )
    response = redirect(next_path)
    await authenticator_of(request).sessions.open(request, response, user_name)
    await state.services.audit_log.record("session.open", user_name, "link" if code else "password")
    return response


@router.post("/sign-out")
async def sign_out(
    request: Request, state: RequestState, principal: Annotated[Principal, allow(Permission.OWN)]
) -> RedirectResponse:
    """End the browser's session, which also closes its event streams. A token has no session, and is rejected."""
    if principal.session is None:
        raise NotPermittedError(
            principal.name, "sign out", "revoke the token with 'osp token revoke' or in the settings"
        )
    response = redirect("/sign-in")
    await authenticator_of(request).sessions.close(request, response)
    await state.services.audit_log.record("session.close", principal.name, principal.via)
    return response


async def sign_in_with_account(
    request: Request, state: ScopedState, account: Account, next_path: str, via: str
) -> Response:
    """Sign in the user of a company account, and return a page that continues to the path `next_path`.

    `via` names the way of signing in, for the audit log. The response is a page and not a redirect, because a browser
    that comes from another site sends the new cookie only on a navigation from our own page.

    Raises:
        NotPermittedError: the person may not sign in; the error says why. `SingleSignOn.sign_in` lists further errors.
    """
    authenticator = authenticator_of(request)
    name = await authenticator.sso.sign_in(account, via)
    # `sign_in` sets the user's roles from the account's groups, so open event streams must check their permissions
    # again.
    authenticator.notify_rights_changed()
    onward = f"/sign-in?{urlencode({'next': next_path, 'signed': 1})}"
    headers = {"Refresh": f"0; url={url(onward)}"}
    response = await render_sign_in(request, next_path, name=name, onward=onward, headers=headers)
    await authenticator.sessions.open(request, response, name)
    await state.services.audit_log.record("session.open", name, via)
    return response


async def _authenticate_by_link(request: Request, state: ScopedState, code: str) -> str | None:
    """Redeem the code of a one-time link. Return the user's name; None if the code is unknown, used or expired."""
    authenticator = authenticator_of(request)
    authenticator.rate_limiter.spend("sign-in links", authenticator.client_address(request))
    user = await state.services.links.redeem_sign_in(code)
    return None if user is None else user.name


async def _authenticate_by_password(request: Request, state: ScopedState, name: str, password: str) -> str | None:
    """Check a name and a password. Return the user's name as it is stored; None if either is wrong.

    Raises:
        TooManyRequestsError: too many sign-ins have failed, or too many are in progress.
    """
    authenticator: Authenticator = authenticator_of(request)
    client_address = authenticator.client_address(request)
    # The try counts as failed until `record_sign_in` resets the count.
    authenticator.rate_limiter.begin_sign_in(client_address, name)
    user = await state.services.users.find(name)
    is_enabled = user is not None and not user.disabled
    # This runs even for an unknown or disabled user, so that the response time does not reveal which names exist.
    is_password_correct = await authenticator.passwords.verify(
        password, await state.services.users.password_hash_of(name) if is_enabled else None
    )
    if is_password_correct and user is not None:
        authenticator.rate_limiter.record_sign_in(client_address, name)
        return user.name
    if user is not None and authenticator.rate_limiter.may_audit_failure():
        # An unknown name is never recorded, because people sometimes type their password into the name field.
        await state.services.audit_log.record("session.fail", user.name, "password", {"address": client_address})
    return None


async def render_sign_in(
    request: Request,
    next_path: str,
    *,
    code: str = "",
    name: str = "",
    problem: str = "",
    onward: str = "",
    status: int = 200,
    headers: dict[str, str] | None = None,
) -> Response:
    """Render the sign-in page.

    Args:
        request: the HTTP request.
        next_path: the path to go to after signing in.
        code: the code of a one-time link, for which the page shows a button.
        name: the user name to fill in.
        problem: why the last try failed.
        onward: for a person who has just signed in, the path to continue to. The page then shows only that link.
        status: the HTTP status of the response.
        headers: more headers of the response.
    """
    sso_url = authenticator_of(request).sso.sign_in_url
    return await render(
        request,
        "sign_in.html",
        status=status,
        headers=headers,
        next=next_path,
        code=code,
        name=name,
        problem=problem,
        onward=onward,
        company=None if sso_url is None else f"{sso_url}?{urlencode({'next': next_path})}",
    )
