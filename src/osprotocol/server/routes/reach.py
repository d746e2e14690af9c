"""Where people get notifications: their own addresses, and for admins those of others."""

from __future__ import annotations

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
from osprotocol.server.http.responses import Call, execute_once, json_body, reply, reply_items
from osprotocol.server.routes import api_router
from osprotocol.server.state import RequestState, ScopedState

router = api_router("notifications")

AnyUser = Annotated[Principal, allow(Permission.OWN)]
UserAdmin = Annotated[Principal, allow(Permission.PEOPLE)]
Chosen = Annotated[Call[ReachBody], json_body(ReachBody)]
Nothing = Annotated[Call[ReasonBody], json_body(ReasonBody, optional=True)]
_CHANGING = (*WRITE_ERRORS, e.UserNotFoundError, e.InvalidNameError)


@router.get("/me/reach", responses=responses_of(Reach, *READ_ERRORS, e.UserNotFoundError))
async def show_my_reach(state: RequestState, principal: AnyUser) -> Response:
    """Get the addresses where you get notifications."""
    return reply(await state.services.addresses.get(principal.name))


@router.put("/me/reach", responses=responses_of(Reach, *_CHANGING))
async def set_my_reach(state: RequestState, principal: AnyUser, call: Chosen) -> Response:
    """Choose the addresses where you get notifications. They replace your old ones.

    This needs a browser session or the token of an admin.
    """
    principal.check_session("change addresses for notifications")
    return await _set(state, principal.name, call)


@router.post("/me/reach/test", responses=responses_of(Page[ReachTest], *_CHANGING))
async def test_my_reach(request: Request, state: RequestState, principal: AnyUser, call: Nothing) -> Response:
    """Send a test notification to each of your addresses, and return the results."""
    return await _test(request, state, principal.name, call)


@router.get("/reach", responses=responses_of(Page[Reach], *READ_ERRORS))
async def list_reach(state: RequestState, principal: UserAdmin) -> Response:
    """List the addresses of all users and groups."""
    return reply_items(await state.services.addresses.all())


@router.put("/reach/{owner}", responses=responses_of(Reach, *_CHANGING))
async def set_reach(owner: str, state: RequestState, principal: UserAdmin, call: Chosen) -> Response:
    """Choose the addresses of a user, of a group such as ``@finance``, or of ``*``.

    Requests without approvers notify ``*``.
    """
    return await _set(state, owner, call)


@router.post("/reach/{owner}/test", responses=responses_of(Page[ReachTest], *_CHANGING))
async def test_reach(
    owner: str, request: Request, state: RequestState, principal: UserAdmin, call: Nothing
) -> Response:
    """Send a test notification to each address of a user or group, and return the results."""
    return await _test(request, state, owner, call)


async def _set(state: ScopedState, owner: str, call: Call[ReachBody]) -> Response:
    async def act() -> Response:
        return reply(await state.services.addresses.set(owner, call.body.addresses, by=state.principal.name))

    async def again(_: str | None) -> Response:
        return reply(await state.services.addresses.get(owner))

    return await execute_once(state, call, act, again)


async def _test(request: Request, state: ScopedState, owner: str, call: Call[ReasonBody]) -> Response:
    async def act() -> Response:
        return reply_items(await try_reach(request, state, owner))

    return await execute_once(state, call, act, lambda _: act())


async def try_reach(request: Request, state: ScopedState, owner: str) -> list[ReachTest]:
    """Send a test notification to each address of somebody.

    Raises:
        UserNotFoundError: there is no such person.
        TooManyRequestsError: somebody tries too often: it sends mail to wherever they want.
        InvalidOptionError: a channel is not configured on this server.
    """
    authenticator_of(request).rate_limiter.spend("test notifications", state.principal.name)
    reach = await state.services.addresses.get(owner)
    found: list[ReachTest] = await request.app.state.channels.test(reach.addresses)
    return found
