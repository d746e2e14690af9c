"""The settings for Web Push: users add, remove and test the devices that show their notifications.

A *device* is one browser's push subscription: an endpoint URL and two keys. ``static/push.js`` gets these from the
browser and posts them here. The list is a section of the settings page, and has a page of its own for errors and test
results. `server/outbound/push.py` needs the extra ``push``, so it is imported inside the functions.
"""

from typing import Annotated, Any, Final

from fastapi import Request
from fastapi.responses import HTMLResponse, Response

from osprotocol._foundation import limits
from osprotocol._foundation.extras import has_extra
from osprotocol._store.callback_urls import SECRET_SETTING
from osprotocol.errors import InvalidOptionError, NotPermittedError, OSProtocolError
from osprotocol.server.auth.authenticator import acting_as, authenticator_of
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.console.rendering import FormValues, render
from osprotocol.server.console.routing import page_router, redirect
from osprotocol.server.http.prefix import url
from osprotocol.server.state import RequestState, ScopedState

router = page_router()

Answerer = Annotated[Principal, allow(Permission.ANSWER)]
PATH = "/settings/devices"
CAN_PUSH: Final = has_extra("push")
"""Whether the extra ``push`` is installed. Without it, pages do not offer push notifications."""
_BROWSERS = (("Edg", "Edge"), ("Firefox", "Firefox"), ("FxiOS", "Firefox"), ("Chrome", "Chrome"), ("Safari", "Safari"))
"""Pairs of a ``User-Agent`` substring and a browser's name.

The order matters: Edge's header also names Chrome, and Chrome's also names Safari.
"""
_SYSTEMS = ("iPhone", "iPad", "Android", "Windows", "Mac", "Linux")
"""``User-Agent`` substrings. The order matters: an iPhone's header also names Mac, and Android's also names Linux."""


async def device_variables(state: ScopedState) -> dict[str, Any]:
    """Return the variables of the template `_devices.html`.

    ``devices`` is None if this user cannot get push notifications. ``push_key`` is the server's public key, which a
    browser needs to subscribe.
    """
    secret = await state.services.settings.get(SECRET_SETTING)
    if not CAN_PUSH or secret is None or not state.principal.may(Permission.ANSWER):
        return {"devices": None, "push_key": ""}
    from osprotocol.server.outbound.push import public_key

    return {"devices": await state.services.devices.of_user(state.principal.name), "push_key": public_key(secret)}


@router.get(PATH)
async def devices_page(request: Request, state: RequestState, principal: Answerer) -> HTMLResponse:
    """Show the user's devices on a page of their own."""
    return await _render_page(request, state)


async def _render_page(
    request: Request,
    state: ScopedState,
    problem: OSProtocolError | None = None,
    test_results: list[tuple[str, str]] | None = None,
) -> HTMLResponse:
    """Render the devices page, with the error of a form or the results of `_test_devices`."""
    status = 200 if problem is None else problem.http_status
    values = await device_variables(state)
    return await render(request, "devices.html", status=status, problem=problem, tried=test_results or [], **values)


@router.post(PATH)
async def change_devices(request: Request, state: RequestState, principal: Answerer) -> Response:
    """Add the browser that sends the form, remove a device, or test all devices, as the field ``action`` says."""
    form = await request.form(max_files=0)
    # `FormValues` is a dict that returns "" for a missing key.
    fields = FormValues({name: str(value) for name, value in form.items()})
    try:
        if not CAN_PUSH:
            raise InvalidOptionError("devices", "notifications need an extra; install osprotocol with [push]")
        if principal.session is None:
            raise NotPermittedError(principal.name, "change devices with a token", "sign in with a browser")
        if fields["action"] == "test":
            return await _render_page(request, state, test_results=await _test_devices(request, state))
        with acting_as(principal):
            if fields["action"] == "remove":
                await state.services.devices.remove(principal.name, fields["id"])
            elif fields["action"] == "add":
                await _add_device(request, state, fields)
            else:
                raise InvalidOptionError("action", "must be add, remove or test")
    except OSProtocolError as error:
        return await _render_page(request, state, error)
    return redirect("/settings?done=saved#devices")


async def _add_device(request: Request, state: ScopedState, fields: FormValues) -> None:
    """Validate and store the push subscription in a submitted form."""
    from osprotocol.server.outbound.push import check_keys

    check_keys(fields["key"], fields["auth"])
    name = device_name(request.headers.get("user-agent", ""))
    await state.services.devices.add(state.principal.name, name, fields["endpoint"], fields["key"], fields["auth"])


async def _test_devices(request: Request, state: ScopedState) -> list[tuple[str, str]]:
    """Send a test notification to each of the user's devices, and remove those whose browser has unsubscribed.

    Return each device's name with the reason why sending failed, which is "" on success.
    """
    from osprotocol.server.outbound.push import push

    secret = await state.services.settings.get(SECRET_SETTING) or ""
    now = authenticator_of(request).clock.now()
    test_results: list[tuple[str, str]] = []
    for device in await state.services.devices.of_user(state.principal.name):
        push_result = await push(
            device,
            "This is a test. Your requests arrive here.",
            url("/inbox"),
            secret=secret,
            address=state.address,
            now=now,
            proxy=state.settings.outgoing_proxy,
        )
        if push_result.is_gone:
            with acting_as(state.principal):
                await state.services.devices.remove(state.principal.name, device.id)
        test_results.append((device.name, push_result.problem or ""))
    return test_results


def device_name(agent: str) -> str:
    """Return a name such as ``Safari on iPhone`` for a ``User-Agent`` header. The name is only a label in the list."""
    browser = next((name for substring, name in _BROWSERS if substring in agent), "Browser")
    system = next((name for name in _SYSTEMS if name in agent), "")
    return f"{browser} on {system}"[: limits.NAME_CHARACTERS] if system else browser
