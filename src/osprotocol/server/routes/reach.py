"""Where people get notifications: their own addresses, and for admins those of others."""

from __future__ import annotations

from typing import Annotated

from fastapi import Request
from starlette.responses import Response

from osprotocol import errors as e
from osprotocol.protocol.events import Page
from osprotocol.protocol.http import ReasonBody
from osprotocol.protocol.reach import Reach, ReachBody, ReachTest
from osprotocol.server.auth.authenticator import gate_of
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.http.openapi import POSTING, READING, answers
from osprotocol.server.http.responses import Call, once, reply, reply_items, takes
from osprotocol.server.routes import api_router
from osprotocol.server.state import Here, ServingFor

router = api_router("notifications")

Anybody = Annotated[Principal, allow(Permission.OWN)]
Keeper = Annotated[Principal, allow(Permission.PEOPLE)]
Chosen = Annotated[Call[ReachBody], takes(ReachBody)]
Nothing = Annotated[Call[ReasonBody], takes(ReasonBody, optional=True)]
_CHANGING = (*POSTING, e.UserNotFoundError, e.InvalidNameError)


@router.get("/me/reach", responses=answers(Reach, *READING, e.UserNotFoundError))
async def show_my_reach(here: Here, who: Anybody) -> Response:
    """Get the addresses where you get notifications."""
    return reply(await here.services.addresses.get(who.name))


@router.put("/me/reach", responses=answers(Reach, *_CHANGING))
async def set_my_reach(here: Here, who: Anybody, call: Chosen) -> Response:
    """Choose the addresses where you get notifications. They replace your old ones.

    This needs a browser session or the token of an admin.
    """
    check_reach(who)
    return await _set(here, who.name, call)


@router.post("/me/reach/test", responses=answers(Page[ReachTest], *_CHANGING))
async def test_my_reach(request: Request, here: Here, who: Anybody, call: Nothing) -> Response:
    """Send a test notification to each of your addresses, and return the results."""
    return await _test(request, here, who.name, call)


@router.get("/reach", responses=answers(Page[Reach], *READING))
async def list_reach(here: Here, who: Keeper) -> Response:
    """List the addresses of all users and groups."""
    return reply_items(await here.services.addresses.all())


@router.put("/reach/{owner}", responses=answers(Reach, *_CHANGING))
async def set_reach(owner: str, here: Here, who: Keeper, call: Chosen) -> Response:
    """Choose the addresses of a user, of a group such as ``@finance``, or of ``*``.

    Requests without approvers notify ``*``.
    """
    return await _set(here, owner, call)


@router.post("/reach/{owner}/test", responses=answers(Page[ReachTest], *_CHANGING))
async def test_reach(owner: str, request: Request, here: Here, who: Keeper, call: Nothing) -> Response:
    """Send a test notification to each address of a user or group, and return the results."""
    return await _test(request, here, owner, call)


def check_reach(who: Principal) -> None:
    """Refuse to let a token, which may have leaked, lead a person's notifications elsewhere: they have links to answer.

    Raises:
        NotPermittedError: it is one, and not an admin's.
    """
    if who.session is None and not who.may(Permission.PEOPLE):
        advice = "sign in and do so under Settings"
        raise e.NotPermittedError(who.name, "change addresses for notifications with a token", advice)


async def _set(here: ServingFor, owner: str, call: Call[ReachBody]) -> Response:
    async def act() -> Response:
        return reply(await here.services.addresses.set(owner, call.body.addresses, by=here.who.name))

    async def again(_: str | None) -> Response:
        return reply(await here.services.addresses.get(owner))

    return await once(here, call, act, again)


async def _test(request: Request, here: ServingFor, owner: str, call: Call[ReasonBody]) -> Response:
    async def act() -> Response:
        return reply_items(await try_reach(request, here, owner))

    return await once(here, call, act, lambda _: act())


async def try_reach(request: Request, here: ServingFor, owner: str) -> list[ReachTest]:
    """Send a test notification to each address of somebody.

    Raises:
        UserNotFoundError: there is no such person.
        TooManyRequestsError: somebody tries too often: it sends mail to wherever they want.
        InvalidOptionError: a channel is not configured on this server.
    """
    gate_of(request).throttle.spend("test notifications", here.who.name)
    reach = await here.services.addresses.get(owner)
    found: list[ReachTest] = await request.app.state.channels.test(reach.addresses)
    return found
