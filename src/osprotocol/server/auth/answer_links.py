"""Links in messages: each lets one person answer one request without signing in, and opens nothing else."""

from __future__ import annotations

from typing import Any

from fastapi import Depends, Request
from starlette.datastructures import FormData

from osprotocol._lifecycle.eligibility import identity
from osprotocol.errors import NotPermittedError
from osprotocol.protocol import request as protocol
from osprotocol.server.auth import csrf, permissions
from osprotocol.server.auth.authenticator import gate_of
from osprotocol.server.auth.permissions import Permission, Principal

FIELD = "code"
"""Of the address and of the form."""
_CODE_CHARACTERS = 200


def allow(permission: Permission) -> Any:
    """As `access.allow`, for the routes of one request: a link to that request opens them too.

    A browser in which somebody is signed in stays theirs, whatever link it follows.
    """
    signed_in = permissions.allow(permission).dependency

    async def permitted(request: Request) -> Principal | None:
        request.state.principal = await _visitor(request)
        principal: Principal | None = await signed_in(request)
        return principal

    permitted.permission = permission  # type: ignore[attr-defined]
    return Depends(permitted)


def needs_sign_in(who: Principal, request: protocol.Request) -> bool:
    """Whether somebody cannot answer a request before signing in.

    With the links of several people, one person could answer what needs different ones.
    """
    votes = max(request.required_approvals, request.reject_threshold)
    return who.request is not None and (votes > 1 or request.four_eyes or bool(request.not_by))


async def _visitor(request: Request) -> Principal | None:
    """Who came by a link that counts, with a browser in which nobody is signed in; None for everybody else.

    Raises:
        NotPermittedError: no person sent the form from a page of ours, or another person is signed in by now.
        TooManyRequestsError: too many links from this address did not count.
    """
    form = None if request.method in csrf.SAFE_METHODS else await request.form(max_files=0, max_fields=csrf.FORM_FIELDS)
    code = (request.query_params if form is None else form).get(FIELD)
    gate = gate_of(request)
    if not isinstance(code, str) or not 0 < len(code) <= _CODE_CHARACTERS:
        return None
    if gate.company.named_by_proxy(request) is not None:  # which signs everybody in
        return None
    if form is not None:
        csrf.check_from_our_page(request, "answer a request")
        _check_pressed(request, form)
    signed_in = await gate.still(request)
    if signed_in is not None and form is None:
        return None
    request_id: str = request.path_params["request_id"]
    link = await gate.services.links.find_answer(code, request_id)
    if link is None:
        gate.throttle.spend("unknown links", gate.address(request))
        return None
    if signed_in is not None and identity(signed_in.name) != identity(link.user.name):
        advice = "open the request again to answer it yourself"
        raise NotPermittedError(signed_in.name, f"answer as {link.user.name}", advice)
    via = f"link {link.id}"
    gate.throttle.check_request(via, request.method, request.url.path)
    return Principal.of(link.user, via, gate.settings, request=request_id)


def _check_pressed(request: Request, form: FormData) -> None:
    """Refuse a form that no person sent: programs that check mail open its links and submit what they find there.

    A script that submits a form names no button. If it presses one, Chromium tells that no person did.

    Raises:
        NotPermittedError: a script sent it.
    """
    tells = "sec-ch-ua" in request.headers and "sec-fetch-mode" in request.headers
    if "decision" not in form or (tells and request.headers.get("sec-fetch-user") != "?1"):
        raise NotPermittedError("a script", "answer a request", "open the link again and press a button")
