"""The settings page for outgoing webhooks, by which the server notifies other systems of events.

An admin can add, test, switch on or off, and remove a webhook, and rotate the secret that signs its messages. A new
secret is shown only once, so a form that creates one is answered with the page itself instead of the usual redirect.
The webhooks are stored by ``_services/webhooks/``.
"""

from typing import Annotated, Any
from urllib.parse import quote

from fastapi import Request
from fastapi.responses import HTMLResponse, Response

from osprotocol._services.webhooks.endpoints import DEFAULT_EVENTS
from osprotocol.errors import InvalidOptionError, OSProtocolError
from osprotocol.protocol.webhook import WebhookTest
from osprotocol.server.auth.authenticator import acting_as
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.console.rendering import FormValues, render
from osprotocol.server.console.routing import page_router, redirect
from osprotocol.server.routes.webhooks import send_test_message
from osprotocol.server.state import RequestState, ScopedState

router = page_router()

WebhookAdmin = Annotated[Principal, allow(Permission.WEBHOOKS)]
PATH = "/settings/webhooks"


@router.get(PATH)
async def webhooks_page(request: Request, state: RequestState, principal: WebhookAdmin) -> HTMLResponse:
    """List all webhooks, with a form to add another."""
    return await _render_page(request, state)


async def _render_page(
    request: Request,
    state: ScopedState,
    *,
    problem: OSProtocolError | None = None,
    values: dict[str, Any] | None = None,
    new_secret: tuple[str, str] | None = None,
    test_result: tuple[str, WebhookTest] | None = None,
) -> HTMLResponse:
    """Render the list of webhooks, with the outcome of the form that was just submitted, if any.

    Args:
        request: the HTTP request.
        state: the server's state, scoped to the user.
        problem: why the form to add a webhook was rejected.
        values: what was typed into the rejected form; None for an empty form with the default events.
        new_secret: the name of a webhook and the secret that was just created for it.
        test_result: the name of a webhook and the result of the test message that was just sent to it.
    """
    return await render(
        request,
        "webhooks.html",
        status=200 if problem is None else problem.http_status,
        # The page may contain a secret, so the browser must not cache it.
        headers={"Cache-Control": "no-store"},
        webhooks=await state.services.webhooks.all(),
        problem=problem,
        values=FormValues(values or {"events": " ".join(DEFAULT_EVENTS)}),
        secret=new_secret,
        tested=test_result,
    )


@router.post(PATH)
async def add_webhook(request: Request, state: RequestState, principal: WebhookAdmin) -> Response:
    """Add a webhook, or update the webhook with the same name. If that creates a secret, show the secret."""
    form = await request.form(max_files=0)
    values = {name: str(form.get(name, "")).strip() for name in ("name", "url", "events")}
    try:
        with acting_as(principal):
            secret = await state.services.webhooks.set(
                values["name"], values["url"], values["events"].split(), by=principal.name
            )
    except OSProtocolError as error:
        return await _render_page(request, state, problem=error, values=values)
    return (
        redirect(f"{PATH}?done=saved")
        if secret is None
        else await _render_page(request, state, new_secret=(values["name"], secret))
    )


@router.post(PATH + "/{name}/{action}")
async def change_webhook(
    name: str, action: str, request: Request, state: RequestState, principal: WebhookAdmin
) -> Response:
    """Perform the action of a webhook's button: ``test``, ``rotate``, ``on``, ``off`` or ``remove``."""
    services = state.services
    with acting_as(principal):
        match action:
            case "test":
                return await _render_page(request, state, test_result=(name, await send_test_message(state, name)))
            case "rotate":
                return await _render_page(
                    request, state, new_secret=(name, await services.webhooks.rotate_secret(name, by=principal.name))
                )
            case "on":
                await services.webhooks.switch_on(name, by=principal.name)
            case "off":
                await services.webhooks.switch_off(name, by=principal.name)
            case "remove":
                await services.webhooks.delete(name, by=principal.name)
            case _:
                raise InvalidOptionError("action", f"{action[:40]!r} does not exist")
    return redirect(f"{PATH}?done=saved#{quote(name)}")
