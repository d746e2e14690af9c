"""Webhooks that come in: signed deliveries of other services become messages or runs."""

from __future__ import annotations

import hashlib
import hmac
import logging
from typing import Annotated, Any

from fastapi import Query, Request
from starlette.responses import Response

from osprotocol import errors as e
from osprotocol._client.responder import message_of
from osprotocol._clock import US_PER_S
from osprotocol._services.webhooks.receivers import Receiver
from osprotocol._store.callback_urls import SECRET, token_of
from osprotocol._values.json import decode
from osprotocol._values.parsing import parse
from osprotocol.protocol._wire import Wire
from osprotocol.protocol.run import RunOptions
from osprotocol.server.auth.permissions import Permission, allow
from osprotocol.server.http.middleware import BODY_BYTES
from osprotocol.server.http.openapi import responses_of
from osprotocol.server.http.responses import reply
from osprotocol.server.routes import api_router
from osprotocol.server.signatures import check_signature
from osprotocol.server.state import Here, ScopedState
from osprotocol.workflow import find_workflow

_log = logging.getLogger("osprotocol.server")

router = api_router("receivers", prefix="")


class Received(Wire):
    """The number of waiting runs that received the webhook. It is also kept for runs that wait for it later."""

    runs: int


@router.post(
    "/webhooks/{name}",
    dependencies=[allow(Permission.PUBLIC)],
    responses=responses_of(Received, e.ReceiverNotFoundError, e.InvalidSignatureError, e.InvalidValueError),
)
async def receive_webhook(name: str, here: Here, request: Request) -> Response:
    """Receive a webhook from another service, signed with the receiver's secret. Repeated deliveries count once."""
    receiver, body = await here.services.receivers.find(name), await request.body()
    now_s = here.services.clock.now() // US_PER_S
    delivery = check_signature(receiver.scheme, receiver.secret, request.headers, body, now_s)
    parse(body, "body", limit=BODY_BYTES, name="BODY_BYTES")
    return reply(Received(runs=await _take(here, receiver, delivery, decode(body))))


@router.post(
    "/webhooks/runs/{key}/{name}",
    dependencies=[allow(Permission.PUBLIC)],
    responses=responses_of(Received, e.InvalidSignatureError, e.InvalidValueError),
)
async def receive_callback(
    key: str,
    name: str,
    here: Here,
    request: Request,
    token: Annotated[str, Query(description="The token in the URL.")] = "",
) -> Response:
    """Receive the answer of a service at the ``callback_url`` of a step. The same body counts once."""
    secret, body = await here.services.settings.get(SECRET), await request.body()
    if secret is None or not hmac.compare_digest(token.encode(), token_of(secret, key, name).encode()):
        raise e.InvalidSignatureError("the URL was not created by a step")
    parse(body or b"null", "body", limit=BODY_BYTES, name="BODY_BYTES")
    delivery = f"{key}/{hashlib.sha256(body).hexdigest()}"
    message = message_of(name, decode(body or b"null"), key, delivery, "callback-url")
    return reply(Received(runs=await here.unscoped.engine.send(message)))


async def _take(here: ScopedState, receiver: Receiver, delivery: str, value: Any) -> int:
    engine, by = here.unscoped.engine, f"webhook:{receiver.name}"
    if receiver.workflow is not None:
        workflow = find_workflow(receiver.workflow)
        options = RunOptions(idempotency_key=f"{receiver.name}/{delivery}"[:256], labels={"webhook": receiver.name})
        await engine.start(workflow, workflow.parameters.dump((value,), {}), options)
        return 1
    key = value_at(value, receiver.key_path) if receiver.key_path is not None else ""
    if key is None:
        # A service sends more than one kind of event to an address, and would send what is refused again.
        _log.warning("webhook %s, %s: the body has no value at %s", receiver.name, delivery, receiver.key_path)
        return 0
    return await engine.send(message_of(receiver.name, value, str(key), delivery, by))


def value_at(value: Any, path: str) -> Any:
    """What stands at a dotted path; None if there is nothing, or something that is no key."""
    for part in path.split("."):
        if isinstance(value, list) and part.isdigit() and int(part) < len(value):
            value = value[int(part)]
        elif isinstance(value, dict):
            value = value.get(part)
        else:
            return None
    return value if isinstance(value, str | int) and not isinstance(value, bool) else None
