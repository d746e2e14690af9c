"""Notifications on phones and in browsers: turn them on for the device one uses, and try them."""

from __future__ import annotations

from typing import Annotated, Any, Final

from fastapi import Request
from fastapi.responses import HTMLResponse, Response

from osprotocol._foundation import limits
from osprotocol._foundation.extras import has_extra
from osprotocol._store.callback_urls import SECRET_SETTING
from osprotocol.errors import InvalidOptionError, NotPermittedError, OSProtocolError
from osprotocol.server.auth.authenticator import acting_as, authenticator_of
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.console.rendering import Given, render
from osprotocol.server.console.routing import page_router, see
from osprotocol.server.http.prefix import url
from osprotocol.server.state import Here, ScopedState

router = page_router()

Answerer = Annotated[Principal, allow(Permission.ANSWER)]
PATH = "/settings/devices"
CAN_PUSH: Final = has_extra("push")
"""Without the extra `push`, pages do not offer it."""
_BROWSERS = (("Edg", "Edge"), ("Firefox", "Firefox"), ("FxiOS", "Firefox"), ("Chrome", "Chrome"), ("Safari", "Safari"))
_SYSTEMS = ("iPhone", "iPad", "Android", "Windows", "Mac", "Linux")


async def device_values(here: ScopedState) -> dict[str, Any]:
    """What the template `_devices.html` shows."""
    secret = await here.services.settings.get(SECRET_SETTING)
    if not CAN_PUSH or secret is None or not here.who.may(Permission.ANSWER):
        return {"devices": None, "push_key": ""}
    from osprotocol.server.outbound.push import public_key

    return {"devices": await here.services.devices.of_user(here.who.name), "push_key": public_key(secret)}


@router.get(PATH)
async def devices_page(request: Request, here: Here, who: Answerer) -> HTMLResponse:
    """The same as in the settings, with what went wrong."""
    return await _page(request, here)


async def _page(
    request: Request,
    here: ScopedState,
    problem: OSProtocolError | None = None,
    tried: list[tuple[str, str]] | None = None,
) -> HTMLResponse:
    status = 200 if problem is None else problem.http_status
    values = await device_values(here)
    return await render(request, "devices.html", status=status, problem=problem, tried=tried or [], **values)


@router.post(PATH)
async def change_devices(request: Request, here: Here, who: Answerer) -> Response:
    """Add the device whose browser sends this, remove one, or try all."""
    form = await request.form(max_files=0)
    given = Given({name: str(value) for name, value in form.items()})
    try:
        if not CAN_PUSH:
            raise InvalidOptionError("devices", "notifications need an extra; install osprotocol with [push]")
        if who.session is None:
            raise NotPermittedError(who.name, "change devices with a token", "sign in with a browser")
        if given["action"] == "test":
            return await _page(request, here, tried=await _try(request, here))
        with acting_as(who):
            if given["action"] == "remove":
                await here.services.devices.remove(who.name, given["id"])
            elif given["action"] == "add":
                await _add(request, here, given)
            else:
                raise InvalidOptionError("action", "must be add, remove or test")
    except OSProtocolError as error:
        return await _page(request, here, error)
    return see("/settings?done=saved#devices")


async def _add(request: Request, here: ScopedState, given: Given) -> None:
    from osprotocol.server.outbound.push import check_keys

    check_keys(given["key"], given["auth"])
    name = device_name(request.headers.get("user-agent", ""))
    await here.services.devices.add(here.who.name, name, given["endpoint"], given["key"], given["auth"])


async def _try(request: Request, here: ScopedState) -> list[tuple[str, str]]:
    """Send a line to each device; gives their names, and why it did not arrive."""
    from osprotocol.server.outbound.push import push

    secret, now, tried = (
        await here.services.settings.get(SECRET_SETTING) or "",
        authenticator_of(request).clock.now(),
        list[tuple[str, str]](),
    )
    for device in await here.services.devices.of_user(here.who.name):
        answer = await push(
            device,
            "This is a test. Your requests arrive here.",
            url("/inbox"),
            secret=secret,
            address=here.address,
            now=now,
            proxy=here.settings.outgoing_proxy,
        )
        if answer.is_gone:
            with acting_as(here.who):
                await here.services.devices.remove(here.who.name, device.id)
        tried.append((device.name, answer.problem or ""))
    return tried


def device_name(agent: str) -> str:
    """``Safari on iPhone``, from what a browser says of itself."""
    browser = next((name for mark, name in _BROWSERS if mark in agent), "Browser")
    system = next((name for name in _SYSTEMS if name in agent), "")
    return f"{browser} on {system}"[: limits.NAME_CHARACTERS] if system else browser
