"""The routes that read, set and test the addresses at which people are notified.

A *reach* is the list of addresses of an *owner*: a user, a group such as ``@finance``, or ``*`` for requests without
approvers. Users manage their own reach, and admins manage everyone's.

Writes go through `execute_once` in `http/responses.py`. It calls its first function at most once per Idempotency-Key,
and its second to rebuild a response that was lost. A route's docstring is its description in the OpenAPI document.
"""

from typing import Annotated

from fastapi import Request
from starlette.responses import Response

from osprotocol import errors as e
from osprotocol.protocol.events import Page
from osprotocol.protocol.http import ReasonBody
from osprotocol.protocol.reach import Reach, ReachBody, ReachTest
from osprotocol.server.auth.authenticator import authenticator_of
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.http.openapi import READ_ERRORS, WRITE_ERRORS, responses_of
from osprotocol.server.http.responses import WriteRequest, execute_once, json_body, reply, reply_items
from osprotocol.server.routes import api_router
from osprotocol.server.state import RequestState, ScopedState

router = api_router("notifications")

AnyUser = Annotated[Principal, allow(Permission.OWN)]
UserAdmin = Annotated[Principal, allow(Permission.PEOPLE)]
ReachCall = Annotated[WriteRequest[ReachBody], json_body(ReachBody)]
EmptyCall = Annotated[WriteRequest[ReasonBody], json_body(ReasonBody, optional=True)]
"""The call of a route that needs no body. It carries the Idempotency-Key."""
_CHANGE_ERRORS = (*WRITE_ERRORS, e.UserNotFoundError, e.InvalidNameError)
"""The errors that the OpenAPI document lists for the writes in this module."""


@router.get("/me/reach", responses=responses_of(Reach, *READ_ERRORS, e.UserNotFoundError))
async def show_my_reach(state: RequestState, principal: AnyUser) -> Response:
    """Get the addresses where you get notifications."""
    return reply(await state.services.addresses.get(principal.name))


@router.put("/me/reach", responses=responses_of(Reach, *_CHANGE_ERRORS))
async def set_my_reach(state: RequestState, principal: AnyUser, call: ReachCall) -> Response:
    """Choose the addresses where you get notifications. They replace your old ones.

    This needs a browser session or the token of an admin.
    """
    # Notifications carry answer links, so a leaked token must not be enough to redirect them.
    principal.check_session("change addresses for notifications")
    return await _set_addresses(state, principal.name, call)


@router.post("/me/reach/test", responses=responses_of(Page[ReachTest], *_CHANGE_ERRORS))
async def test_my_reach(request: Request, state: RequestState, principal: AnyUser, call: EmptyCall) -> Response:
    """Send a test notification to each of your addresses, and return the results."""
    return await _test_addresses(request, state, principal.name, call)


@router.get("/reach", responses=responses_of(Page[Reach], *READ_ERRORS))
async def list_reach(state: RequestState, principal: UserAdmin) -> Response:
    """List the addresses of all users and groups."""
    return reply_items(await state.services.addresses.all())


@router.put("/reach/{owner}", responses=responses_of(Reach, *_CHANGE_ERRORS))
async def set_reach(owner: str, state: RequestState, principal: UserAdmin, call: ReachCall) -> Response:
    """Choose the addresses of a user, of a group such as ``@finance``, or of ``*``.

    Requests without approvers notify ``*``.
    """
    return await _set_addresses(state, owner, call)


@router.post("/reach/{owner}/test", responses=responses_of(Page[ReachTest], *_CHANGE_ERRORS))
async def test_reach(
    owner: str, request: Request, state: RequestState, principal: UserAdmin, call: EmptyCall
) -> Response:
    """Send a test notification to each address of a user or group, and return the results."""
    return await _test_addresses(request, state, owner, call)


async def _set_addresses(state: ScopedState, owner: str, call: WriteRequest[ReachBody]) -> Response:
    async def execute() -> Response:
        return reply(await state.services.addresses.set(owner, call.body.addresses, by=state.principal.name))

    async def rebuild(_: str | None) -> Response:
        return reply(await state.services.addresses.get(owner))

    return await execute_once(state, call, execute, rebuild)


async def _test_addresses(request: Request, state: ScopedState, owner: str, call: WriteRequest[ReasonBody]) -> Response:
    async def execute() -> Response:
        return reply_items(await send_test_notifications(request, state, owner))

    return await execute_once(state, call, execute, lambda _: execute())


async def send_test_notifications(request: Request, state: ScopedState, owner: str) -> list[ReachTest]:
    """Send a test notification to each address of a user or group, and return the results. The console uses this too.

    Tests are rate-limited, because a user could otherwise send any amount of mail to any address.

    Raises:
        UserNotFoundError: there is no such user.
        TooManyRequestsError: the caller has sent too many tests.
        InvalidOptionError: a channel is not configured on this server.
    """
    authenticator_of(request).rate_limiter.spend("test notifications", state.principal.name)
    reach = await state.services.addresses.get(owner)
    results: list[ReachTest] = await request.app.state.channels.test(reach.addresses)
    return results
