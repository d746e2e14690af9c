"""The routes that manage outgoing webhooks, through which the server sends events to other systems.

Incoming webhooks are in `receivers.py`. A route's docstring is its description in the OpenAPI document.

Writes with a body go through `execute_once` in `http/responses.py`. It calls its first function at most once per
Idempotency-Key and stores the response; the second function rebuilds a response that was lost. A signing secret must
not be stored there, so `_with_secret` adds it to the response afterwards.
"""

from typing import Annotated

from starlette.responses import Response

from osprotocol import errors as e
from osprotocol.protocol.events import Page
from osprotocol.protocol.http import ReasonBody
from osprotocol.protocol.webhook import (
    NewWebhook,
    ReplayBody,
    ResumeWebhookBody,
    WebhookBody,
    WebhookInfo,
    WebhookTest,
)
from osprotocol.server.auth.authenticator import acting_as
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.http.openapi import READ_ERRORS, WRITE_ERRORS, responses_of
from osprotocol.server.http.responses import WriteRequest, execute_once, json_body, reply, reply_items
from osprotocol.server.outbound.webhooks import WebhookSender
from osprotocol.server.routes import api_router
from osprotocol.server.state import RequestState, ScopedState

router = api_router("webhooks")

WebhookAdmin = Annotated[Principal, allow(Permission.WEBHOOKS)]
ReasonCall = Annotated[WriteRequest[ReasonBody], json_body(ReasonBody, optional=True)]
_CHANGE_ERRORS = (*WRITE_ERRORS, e.WebhookNotFoundError)
"""The errors that the OpenAPI document lists for changes to an existing webhook."""


async def _reply_webhook(state: ScopedState, name: str) -> Response:
    """Respond with the webhook's current state."""
    return reply(await state.services.webhooks.info(name))


async def _reply_without_secret(state: ScopedState, name: str) -> Response:
    """Respond with a `NewWebhook` without its secret, which is safe to store for an Idempotency-Key."""
    return reply(NewWebhook(**dict(await state.services.webhooks.info(name))))


def _with_secret(response: Response, secrets: list[str | None]) -> Response:
    """Add the signing secret to a response from `_reply_without_secret`.

    The route's `execute` appends the secret to `secrets`. So the list is empty for a repeated request, which gets no
    secret. It holds None if an existing webhook was changed and keeps its secret.
    """
    if not secrets:
        return response
    webhook = NewWebhook.model_validate_json(bytes(response.body))
    return reply(webhook.model_copy(update={"secret": secrets[0]}))


@router.get("/webhooks", responses=responses_of(Page[WebhookInfo], *READ_ERRORS))
async def list_webhooks(state: RequestState, principal: WebhookAdmin) -> Response:
    """List webhooks by name, with their undelivered messages."""
    return reply_items(await state.services.webhooks.all())


@router.post("/webhooks", responses=responses_of(NewWebhook, *WRITE_ERRORS, e.InvalidNameError))
async def set_webhook(
    state: RequestState, principal: WebhookAdmin, call: Annotated[WriteRequest[WebhookBody], json_body(WebhookBody)]
) -> Response:
    """Add a webhook, or change the URL and events of the webhook of that name.

    Only the first response contains the secret.
    """
    body = call.body
    secrets = list[str | None]()

    async def execute() -> Response:
        secrets.append(await state.services.webhooks.set(body.name, body.url, body.events, by=principal.name))
        return await _reply_without_secret(state, body.name)

    response = await execute_once(state, call, execute, rebuild=lambda _: _reply_without_secret(state, body.name))
    return _with_secret(response, secrets)


@router.post("/webhooks/{name}/test", responses=responses_of(WebhookTest, *_CHANGE_ERRORS))
async def test_webhook(name: str, state: RequestState, principal: WebhookAdmin, call: ReasonCall) -> Response:
    """Send a test message now, and return whether the webhook accepted it."""

    async def execute() -> Response:
        return reply(await send_test_message(state, name))

    return await execute_once(state, call, execute, rebuild=lambda _: execute())


async def send_test_message(state: ScopedState, name: str) -> WebhookTest:
    """Send a test message to a webhook, and return whether it was accepted. The console uses this too.

    Raises:
        WebhookNotFoundError: there is no such webhook.
    """
    webhook = await state.services.webhooks.find(name)
    async with WebhookSender(state.services.clock, proxy=state.settings.outgoing_proxy) as sender:
        outcome = await sender.test(webhook)
    return WebhookTest(ok=outcome.problem is None, problem=outcome.problem)


@router.post("/webhooks/{name}/rotate", responses=responses_of(NewWebhook, *_CHANGE_ERRORS))
async def rotate_webhook(name: str, state: RequestState, principal: WebhookAdmin, call: ReasonCall) -> Response:
    """Sign with a new secret, which only this response contains. The old secret also signs for 24 hours."""
    secrets = list[str | None]()

    async def execute() -> Response:
        secrets.append(await state.services.webhooks.rotate_secret(name, by=principal.name))
        return await _reply_without_secret(state, name)

    response = await execute_once(state, call, execute, rebuild=lambda _: _reply_without_secret(state, name))
    return _with_secret(response, secrets)


@router.post("/webhooks/{name}/replay", responses=responses_of(WebhookInfo, *_CHANGE_ERRORS))
async def replay_webhook(
    name: str,
    state: RequestState,
    principal: WebhookAdmin,
    call: Annotated[WriteRequest[ReplayBody], json_body(ReplayBody)],
) -> Response:
    """Send all messages since a time again, including those that were given up."""

    async def execute() -> Response:
        await state.services.webhooks.replay(name, call.body.since, by=principal.name)
        return await _reply_webhook(state, name)

    return await execute_once(state, call, execute, rebuild=lambda _: _reply_webhook(state, name))


@router.post("/webhooks/{name}/off", responses=responses_of(WebhookInfo, *_CHANGE_ERRORS))
async def switch_webhook_off(name: str, state: RequestState, principal: WebhookAdmin, call: ReasonCall) -> Response:
    """Switch a webhook off. Events are kept until it is on again."""

    async def execute() -> Response:
        await state.services.webhooks.switch_off(name, by=principal.name)
        return await _reply_webhook(state, name)

    return await execute_once(state, call, execute, rebuild=lambda _: _reply_webhook(state, name))


@router.post("/webhooks/{name}/on", responses=responses_of(WebhookInfo, *_CHANGE_ERRORS))
async def switch_webhook_on(
    name: str,
    state: RequestState,
    principal: WebhookAdmin,
    call: Annotated[WriteRequest[ResumeWebhookBody], json_body(ResumeWebhookBody, optional=True)],
) -> Response:
    """Switch a webhook on, and send all undelivered messages."""

    async def execute() -> Response:
        await state.services.webhooks.switch_on(name, skip=call.body.skip, by=principal.name)
        return await _reply_webhook(state, name)

    return await execute_once(state, call, execute, rebuild=lambda _: _reply_webhook(state, name))


@router.delete(
    "/webhooks/{name}", status_code=204, responses=responses_of(None, *READ_ERRORS, e.WebhookNotFoundError, status=204)
)
async def delete_webhook(name: str, state: RequestState, principal: WebhookAdmin) -> Response:
    """Remove a webhook and its undelivered messages."""
    with acting_as(principal):
        await state.services.webhooks.delete(name, by=principal.name)
    return Response(status_code=204)
