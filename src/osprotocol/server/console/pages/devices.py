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
from osprotocol.server.state import RequestState, ScopedState

router = page_router()

Answerer = Annotated[Principal, allow(Permission.ANSWER)]
PATH = "/settings/devices"
CAN_PUSH: Final = has_extra("push")
"""Without the extra `push`, pages do not offer it."""
_BROWSERS = (("Edg", "Edge"), ("Firefox", "Firefox"), ("FxiOS", "Firefox"), ("Chrome", "Chrome"), ("Safari", "Safari"))
_SYSTEMS = ("iPhone", "iPad", "Android", "Windows", "Mac", "Linux")


async def device_values(state: ScopedState) -> dict[str, Any]:
    """What the template `_devices.html` shows."""
    secret = await state.services.settings.get(SECRET_SETTING)
    if not CAN_PUSH or secret is None or not state.principal.may(Permission.ANSWER):
        return {"devices": None, "push_key": ""}
    from osprotocol.server.outbound.push import public_key

    return {"devices": await state.services.devices.of_user(state.principal.name), "push_key": public_key(secret)}


@router.get(PATH)
async def devices_page(request: Request, state: RequestState, principal: Answerer) -> HTMLResponse:
    """The same as in the settings, with what went wrong."""
    return await _page(request, state)


async def _page(
    request: Request,
    state: ScopedState,
    problem: OSProtocolError | None = None,
    tried: list[tuple[str, str]] | None = None,
) -> HTMLResponse:
    status = 200 if problem is None else problem.http_status
    values = await device_values(state)
    return await render(request, "devices.html", status=status, problem=problem, tried=tried or [], **values)


@router.post(PATH)
async def change_devices(request: Request, state: RequestState, principal: Answerer) -> Response:
    """Add the device whose browser sends this, remove one, or try all."""
    form = await request.form(max_files=0)
    given = Given({name: str(value) for name, value in form.items()})
    try:
        if not CAN_PUSH:
            raise InvalidOptionError("devices", "notifications need an extra; install osprotocol with [push]")
        if principal.session is None:
            raise NotPermittedError(principal.name, "change devices with a token", "sign in with a browser")
        if given["action"] == "test":
            return await _page(request, state, tried=await _try(request, state))
        with acting_as(principal):
            if given["action"] == "remove":
                await state.services.devices.remove(principal.name, given["id"])
            elif given["action"] == "add":
                await _add(request, state, given)
            else:
                raise InvalidOptionError("action", "must be add, remove or test")
    except OSProtocolError as error:
        return await _page(request, state, error)
    return see("/settings?done=saved#devices")


async def _add(request: Request, state: ScopedState, given: Given) -> None:
    from osprotocol.server.outbound.push import check_keys

    check_keys(given["key"], given["auth"])
    name = device_name(request.headers.get("user-agent", ""))
    await state.services.devices.add(state.principal.name, name, given["endpoint"], given["key"], given["auth"])


async def _try(request: Request, state: ScopedState) -> list[tuple[str, str]]:
    """Send a line to each device; gives their names, and why it did not arrive."""
    from osprotocol.server.outbound.push import push

    secret, now, tried = (
        await state.services.settings.get(SECRET_SETTING) or "",
        authenticator_of(request).clock.now(),
        list[tuple[str, str]](),
    )
    for device in await state.services.devices.of_user(state.principal.name):
        answer = await push(
            device,
            "This is a test. Your requests arrive here.",
            url("/inbox"),
            secret=secret,
            address=state.address,
            now=now,
            proxy=state.settings.outgoing_proxy,
        )
        if answer.is_gone:
            with acting_as(state.principal):
                await state.services.devices.remove(state.principal.name, device.id)
        tried.append((device.name, answer.problem or ""))
    return tried


def device_name(agent: str) -> str:
    """``Safari on iPhone``, from what a browser says of itself."""
    browser = next((name for mark, name in _BROWSERS if mark in agent), "Browser")
    system = next((name for name in _SYSTEMS if name in agent), "")
    return f"{browser} on {system}"[: limits.NAME_CHARACTERS] if system else browser
