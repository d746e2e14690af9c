"""Webhooks: which other systems are told what happens, what they did not accept, and switches for each."""

from __future__ import annotations

from typing import Annotated, Any
from urllib.parse import quote

from fastapi import Request
from fastapi.responses import HTMLResponse, Response

from osprotocol._services.webhooks.endpoints import DEFAULT_EVENTS
from osprotocol.errors import InvalidOptionError, OSProtocolError
from osprotocol.protocol.webhook import WebhookTest
from osprotocol.server.auth.authenticator import acting_as
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.console.rendering import Given, render
from osprotocol.server.console.routing import page_router, see
from osprotocol.server.routes.webhooks import try_webhook
from osprotocol.server.state import RequestState, ScopedState

router = page_router()

WebhookAdmin = Annotated[Principal, allow(Permission.WEBHOOKS)]
PATH = "/settings/webhooks"


@router.get(PATH)
async def webhooks_page(request: Request, state: RequestState, principal: WebhookAdmin) -> HTMLResponse:
    """All webhooks, and a form for a new one."""
    return await _page(request, state)


async def _page(
    request: Request,
    state: ScopedState,
    *,
    problem: OSProtocolError | None = None,
    values: dict[str, Any] | None = None,
    secret: tuple[str, str] | None = None,
    tested: tuple[str, WebhookTest] | None = None,
) -> HTMLResponse:
    return await render(
        request,
        "webhooks.html",
        status=200 if problem is None else problem.http_status,
        headers={"Cache-Control": "no-store"},
        webhooks=await state.services.webhooks.all(),
        problem=problem,
        values=Given(values or {"events": " ".join(DEFAULT_EVENTS)}),
        secret=secret,
        tested=tested,
    )


@router.post(PATH)
async def add_webhook(request: Request, state: RequestState, principal: WebhookAdmin) -> Response:
    """Add one, or change the one of that name; a new secret is on the page that answers, once."""
    form = await request.form(max_files=0)
    values = {name: str(form.get(name, "")).strip() for name in ("name", "url", "events")}
    try:
        with acting_as(principal):
            secret = await state.services.webhooks.set(
                values["name"], values["url"], values["events"].split(), by=principal.name
            )
    except OSProtocolError as error:
        return await _page(request, state, problem=error, values=values)
    return see(f"{PATH}?done=saved") if secret is None else await _page(request, state, secret=(values["name"], secret))


@router.post(PATH + "/{name}/{action}")
async def change_webhook(
    name: str, action: str, request: Request, state: RequestState, principal: WebhookAdmin
) -> Response:
    """What a button asks for."""
    services = state.services
    with acting_as(principal):
        match action:
            case "test":
                return await _page(request, state, tested=(name, await try_webhook(state, name)))
            case "rotate":
                return await _page(
                    request, state, secret=(name, await services.webhooks.rotate_secret(name, by=principal.name))
                )
            case "on":
                await services.webhooks.switch_on(name, by=principal.name)
            case "off":
                await services.webhooks.switch_off(name, by=principal.name)
            case "remove":
                await services.webhooks.delete(name, by=principal.name)
            case _:
                raise InvalidOptionError("action", f"{action[:40]!r} does not exist")
    return see(f"{PATH}?done=saved#{quote(name)}")
