"""Answer links in messages: each lets one user answer one request without signing in, and grants nothing else."""

from __future__ import annotations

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
        request.state.principal = await _link_principal(request)
        principal: Principal | None = await check_permission(request)
        return principal

    permitted.permission = permission  # type: ignore[attr-defined]
    return Depends(permitted)


def needs_sign_in(principal: Principal, request: protocol.Request) -> bool:
    """Return whether a user who came by an answer link must sign in to answer a request.

    Otherwise one person with the links of several users could answer a request that needs different people.
    """
    votes = max(request.required_approvals, request.reject_threshold)
    return principal.request is not None and (votes > 1 or request.four_eyes or bool(request.not_by))


async def _link_principal(request: Request) -> Principal | None:
    """Return the principal of a valid answer link, or None. A signed-in browser uses a link only to send a form.

    Raises:
        NotPermittedError: a script or another site sent the form, or another user has signed in since.
        TooManyRequestsError: this address sent too many invalid links.
    """
    form = None if request.method in csrf.SAFE_METHODS else await request.form(max_files=0, max_fields=csrf.FORM_FIELDS)
    code = (request.query_params if form is None else form).get(FIELD)
    authenticator = authenticator_of(request)
    if not isinstance(code, str) or not 0 < len(code) <= _MAX_CODE_CHARACTERS:
        return None
    if authenticator.company.named_by_proxy(request) is not None:  # the proxy signs every user in
        return None
    if form is not None:
        csrf.check_from_our_page(request, "answer a request")
        _check_user_activated(request, form)
    signed_in = await authenticator.current_principal(request)
    if signed_in is not None and form is None:
        return None
    request_id: str = request.path_params["request_id"]
    link = await authenticator.services.links.find_answer(code, request_id)
    if link is None:
        authenticator.rate_limiter.spend("unknown links", authenticator.address(request))
        return None
    if signed_in is not None and identity(signed_in.name) != identity(link.user.name):
        advice = "open the request again to answer it yourself"
        raise NotPermittedError(signed_in.name, f"answer as {link.user.name}", advice)
    via = f"link {link.id}"
    authenticator.rate_limiter.check_request(via, request.method, request.url.path)
    return Principal.of(link.user, via, authenticator.settings, request=request_id)


def _check_user_activated(request: Request, form: FormData) -> None:
    """Reject a form that a script sent: mail scanners open links and submit the forms that they find.

    A script that submits a form names no button. If it clicks one, Chromium omits ``Sec-Fetch-User``.

    Raises:
        NotPermittedError: a script sent the form.
    """
    has_fetch_metadata = "sec-ch-ua" in request.headers and "sec-fetch-mode" in request.headers
    if "decision" not in form or (has_fetch_metadata and request.headers.get("sec-fetch-user") != "?1"):
        raise NotPermittedError("a script", "answer a request", "open the link again and press a button")
