"""Webhooks that go out, to other systems."""

from __future__ import annotations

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
from osprotocol.server.http.openapi import POSTING, READING, answers
from osprotocol.server.http.responses import Call, once, reply, reply_items, takes
from osprotocol.server.outbound.webhooks import Sending
from osprotocol.server.routes import api_router
from osprotocol.server.state import Here, ServingFor

router = api_router("webhooks")

Keeper = Annotated[Principal, allow(Permission.WEBHOOKS)]
Reason = Annotated[Call[ReasonBody], takes(ReasonBody, optional=True)]
_CHANGING = (*POSTING, e.WebhookNotFoundError)


async def _now(here: ServingFor, name: str) -> Response:
    return reply(await here.services.webhooks.info(name))


async def _new(here: ServingFor, name: str) -> Response:
    """As it is kept for an Idempotency-Key: without the secret."""
    return reply(NewWebhook(**dict(await here.services.webhooks.info(name))))


def _with_secret(answer: Response, secrets: list[str | None]) -> Response:
    if not secrets:
        return answer  # to a repeated request
    made = NewWebhook.model_validate_json(bytes(answer.body))
    return reply(made.model_copy(update={"secret": secrets[0]}))


@router.get("/webhooks", responses=answers(Page[WebhookInfo], *READING))
async def list_webhooks(here: Here, who: Keeper) -> Response:
    """List webhooks by name, with their undelivered messages."""
    return reply_items(await here.services.webhooks.all())


@router.post("/webhooks", responses=answers(NewWebhook, *POSTING, e.InvalidNameError))
async def set_webhook(here: Here, who: Keeper, call: Annotated[Call[WebhookBody], takes(WebhookBody)]) -> Response:
    """Add a webhook, or change the URL and events of the webhook of that name.

    Only the first response contains the secret.
    """
    body, secrets = call.body, list[str | None]()

    async def act() -> Response:
        secrets.append(await here.services.webhooks.set(body.name, body.url, body.events, by=who.name))
        return await _new(here, body.name)

    return _with_secret(await once(here, call, act, lambda _: _new(here, body.name)), secrets)


@router.post("/webhooks/{name}/test", responses=answers(WebhookTest, *_CHANGING))
async def test_webhook(name: str, here: Here, who: Keeper, call: Reason) -> Response:
    """Send a test message now, and return whether the webhook accepted it."""

    async def act() -> Response:
        return reply(await try_webhook(here, name))

    return await once(here, call, act, lambda _: act())


async def try_webhook(here: ServingFor, name: str) -> WebhookTest:
    """Send a test message.

    Raises:
        WebhookNotFoundError: there is no such webhook.
    """
    webhook = await here.services.webhooks.find(name)
    async with Sending(here.services.clock) as sending:
        answer = await sending.test(webhook)
    return WebhookTest(ok=answer.problem is None, problem=answer.problem)


@router.post("/webhooks/{name}/rotate", responses=answers(NewWebhook, *_CHANGING))
async def rotate_webhook(name: str, here: Here, who: Keeper, call: Reason) -> Response:
    """Sign with a new secret, which only this response contains. The old secret also signs for 24 hours."""
    secrets = list[str | None]()

    async def act() -> Response:
        secrets.append(await here.services.webhooks.rotate_secret(name, by=who.name))
        return await _new(here, name)

    return _with_secret(await once(here, call, act, lambda _: _new(here, name)), secrets)


@router.post("/webhooks/{name}/replay", responses=answers(WebhookInfo, *_CHANGING))
async def replay_webhook(
    name: str, here: Here, who: Keeper, call: Annotated[Call[ReplayBody], takes(ReplayBody)]
) -> Response:
    """Send all messages since a time again, including those that were given up."""

    async def act() -> Response:
        await here.services.webhooks.replay(name, call.body.since, by=who.name)
        return await _now(here, name)

    return await once(here, call, act, lambda _: _now(here, name))


@router.post("/webhooks/{name}/off", responses=answers(WebhookInfo, *_CHANGING))
async def switch_webhook_off(name: str, here: Here, who: Keeper, call: Reason) -> Response:
    """Switch a webhook off. Events are kept until it is on again."""

    async def act() -> Response:
        await here.services.webhooks.switch_off(name, by=who.name)
        return await _now(here, name)

    return await once(here, call, act, lambda _: _now(here, name))


@router.post("/webhooks/{name}/on", responses=answers(WebhookInfo, *_CHANGING))
async def switch_webhook_on(
    name: str,
    here: Here,
    who: Keeper,
    call: Annotated[Call[ResumeWebhookBody], takes(ResumeWebhookBody, optional=True)],
) -> Response:
    """Switch a webhook on, and send all undelivered messages."""

    async def act() -> Response:
        await here.services.webhooks.switch_on(name, skip=call.body.skip, by=who.name)
        return await _now(here, name)

    return await once(here, call, act, lambda _: _now(here, name))


@router.delete(
    "/webhooks/{name}", status_code=204, responses=answers(None, *READING, e.WebhookNotFoundError, status=204)
)
async def delete_webhook(name: str, here: Here, who: Keeper) -> Response:
    """Remove a webhook and its undelivered messages."""
    with acting_as(who):
        await here.services.webhooks.delete(name, by=who.name)
    return Response(status_code=204)
