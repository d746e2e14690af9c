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
from osprotocol.server.state import Here, ScopedState

router = page_router()

Keeper = Annotated[Principal, allow(Permission.WEBHOOKS)]
PATH = "/settings/webhooks"


@router.get(PATH)
async def webhooks_page(request: Request, here: Here, who: Keeper) -> HTMLResponse:
    """All webhooks, and a form for a new one."""
    return await _page(request, here)


async def _page(
    request: Request,
    here: ScopedState,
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
        webhooks=await here.services.webhooks.all(),
        problem=problem,
        values=Given(values or {"events": " ".join(DEFAULT_EVENTS)}),
        secret=secret,
        tested=tested,
    )


@router.post(PATH)
async def add_webhook(request: Request, here: Here, who: Keeper) -> Response:
    """Add one, or change the one of that name; a new secret is on the page that answers, once."""
    form = await request.form(max_files=0)
    values = {name: str(form.get(name, "")).strip() for name in ("name", "url", "events")}
    try:
        with acting_as(who):
            secret = await here.services.webhooks.set(
                values["name"], values["url"], values["events"].split(), by=who.name
            )
    except OSProtocolError as error:
        return await _page(request, here, problem=error, values=values)
    return see(f"{PATH}?done=saved") if secret is None else await _page(request, here, secret=(values["name"], secret))


@router.post(PATH + "/{name}/{action}")
async def change_webhook(name: str, action: str, request: Request, here: Here, who: Keeper) -> Response:
    """What a button asks for."""
    services = here.services
    with acting_as(who):
        match action:
            case "test":
                return await _page(request, here, tested=(name, await try_webhook(here, name)))
            case "rotate":
                return await _page(
                    request, here, secret=(name, await services.webhooks.rotate_secret(name, by=who.name))
                )
            case "on":
                await services.webhooks.switch_on(name, by=who.name)
            case "off":
                await services.webhooks.switch_off(name, by=who.name)
            case "remove":
                await services.webhooks.delete(name, by=who.name)
            case _:
                raise InvalidOptionError("action", f"{action[:40]!r} does not exist")
    return see(f"{PATH}?done=saved#{quote(name)}")
