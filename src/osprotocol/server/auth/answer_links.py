"""Authenticates answer links, which let one user answer one request without signing in.

A notification such as an email can link to a request's page in the console, with a secret code in the URL. The code
arrives in the query when the page is opened, and in the form when the answer is sent. A valid code yields a `Principal`
(an authenticated caller) whose `request` is set to that request's id. Only routes that use this module's `allow` accept
a code, so a link grants nothing else.

In this file, `Request` is an HTTP request, and `protocol.Request` is a run's request to people.
"""

from typing import Any

from fastapi import Depends, Request
from starlette.datastructures import FormData

from osprotocol._lifecycle.eligibility import identity
from osprotocol.errors import NotPermittedError
from osprotocol.protocol import request as protocol
from osprotocol.server.auth import csrf, permissions
from osprotocol.server.auth.authenticator import authenticator_of
from osprotocol.server.auth.permissions import Permission, Principal

FIELD = "code"
"""The name of the query parameter and of the form field that carry the link's code."""
_MAX_CODE_CHARACTERS = 200


def allow(permission: Permission) -> Any:
    """Return a dependency like `permissions.allow` that also accepts an answer link to the route's request.

    A browser that is signed in keeps its user, whichever link it follows.
    """
    check_permission = permissions.allow(permission).dependency

    async def permitted(request: Request) -> Principal | None:
        # `check_permission` uses this principal if there is one, and otherwise authenticates the request as usual.
        request.state.principal = await _link_principal(request)
        principal: Principal | None = await check_permission(request)
        return principal

    # As in `permissions.allow`, this lets other code read the permission that a route declares.
    permitted.permission = permission  # type: ignore[attr-defined]
    return Depends(permitted)


def needs_sign_in(principal: Principal, request: protocol.Request) -> bool:
    """Return whether a user who came by an answer link must sign in to answer a request.

    Otherwise one person with the links of several users could answer a request that needs different people: it
    takes several votes, or excludes the run's starters (`four_eyes`) or named people (`not_by`). `eligibility.py`
    enforces this.
    """
    votes = max(request.required_approvals, request.reject_threshold)
    needs_different_people = votes > 1 or request.four_eyes or bool(request.not_by)
    came_by_link = principal.request is not None
    return came_by_link and needs_different_people


async def _link_principal(request: Request) -> Principal | None:
    """Return the principal of a valid answer link, or None to fall back to the usual authentication.

    If the browser is signed in, a code is ignored when a page is opened. It still counts when a form is sent, such as
    one that was opened before signing in, but then the link must belong to the signed-in user.

    Raises:
        NotPermittedError: a script or another site sent the form, or another user has signed in since.
        TooManyRequestsError: this address sent too many invalid links, or the link is used too often.
    """
    form = None  # None while the page is only being opened
    if request.method not in csrf.SAFE_METHODS:
        form = await request.form(max_files=0, max_fields=csrf.MAX_FORM_FIELDS)
    code = (request.query_params if form is None else form).get(FIELD)
    authenticator = authenticator_of(request)
    if not isinstance(code, str) or not 0 < len(code) <= _MAX_CODE_CHARACTERS:
        return None
    # Behind a single sign-on proxy, every user is signed in already, so links are ignored.
    if authenticator.sso.proxy_account(request) is not None:
        return None
    if form is not None:
        # Without a session there is no CSRF token, so check where the form came from instead.
        csrf.check_from_our_page(request, "answer a request")
        _check_user_activated(request, form)
    signed_in = await authenticator.current_principal(request)
    if signed_in is not None and form is None:
        return None
    request_id: str = request.path_params["request_id"]
    link = await authenticator.services.links.find_answer(code, request_id)
    if link is None:
        authenticator.rate_limiter.spend("unknown links", authenticator.client_address(request))
        return None
    if signed_in is not None and identity(signed_in.name) != identity(link.user.name):
        advice = "open the request again to answer it yourself"
        raise NotPermittedError(signed_in.name, f"answer as {link.user.name}", advice)
    via = f"link {link.id}"
    authenticator.rate_limiter.check_request(via, request.method, request.url.path)
    return Principal.of(link.user, via, authenticator.settings, request=request_id)


def _check_user_activated(request: Request, form: FormData) -> None:
    """Reject a form that a script sent, because mail scanners open links and submit the forms that they find.

    A script that submits the form directly presses no button, so the ``decision`` field is missing. If a script clicks
    a button, Chromium omits the header ``Sec-Fetch-User``. That header is required only of Chromium, which is
    recognized by ``Sec-CH-UA``, so a scripted click in another browser is not detected.

    Raises:
        NotPermittedError: a script sent the form.
    """
    is_chromium_with_fetch_metadata = "sec-ch-ua" in request.headers and "sec-fetch-mode" in request.headers
    is_scripted_click = is_chromium_with_fetch_metadata and request.headers.get("sec-fetch-user") != "?1"  # "?1": true
    if "decision" not in form or is_scripted_click:
        raise NotPermittedError("a script", "answer a request", "open the link again and press a button")
