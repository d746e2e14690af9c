"""The routes for incoming webhooks, which turn a delivery from another service into a message or a run.

A *receiver* is a named endpoint with a shared secret. It starts its workflow for each delivery or, if it has none,
sends a message to the runs that wait for it. A *callback URL* is an endpoint that a step creates for its own run,
protected by a token in the URL. Neither has a signed-in caller, so both use the unscoped engine.

Senders repeat a delivery until they get a 2xx status, Stripe for days. So an error is returned only if a repeat could
succeed, or if the request is not authentic. A receiver recognizes repeats by the *signed id*, the id of the delivery
that the signature covers (see `signatures.py`). A route's docstring is its description in the OpenAPI document.
"""

import asyncio
import hashlib
import logging
from collections.abc import Callable
from functools import partial
from typing import Annotated, Any, NamedTuple

from fastapi import Query, Request
from starlette.responses import Response

from osprotocol import errors as e
from osprotocol._client.responder import message_of
from osprotocol._foundation import limits
from osprotocol._foundation.clock import US_PER_S
from osprotocol._foundation.ids import derived_id
from osprotocol._services.webhooks.receivers import Receiver
from osprotocol._starters import starting_for
from osprotocol._tracing.error_log import describe
from osprotocol.protocol.run import RunOptions
from osprotocol.server.auth.permissions import Permission, allow
from osprotocol.server.http.openapi import responses_of
from osprotocol.server.inbound.access import is_callback_token
from osprotocol.server.inbound.bodies import read_body
from osprotocol.server.inbound.events import (
    Received,
    Skipped,
    acknowledgement,
    event_id,
    event_name,
    handshake_response,
)
from osprotocol.server.routes import api_router
from osprotocol.server.signatures import check_signature
from osprotocol.server.state import RequestState, ScopedState
from osprotocol.workflow import find_workflow

_log = logging.getLogger("osprotocol.server")

router = api_router("receivers", prefix="")

Envelope = Annotated[bool, Query(description="Pass on an object with `event`, `id` and `body` in place of the body.")]


class _Delivery(NamedTuple):
    """An authenticated request from a webhook's sender.

    Attributes:
        id: the sender's id for the delivery, which is the same in every repeat.
        event: the name of the event; None if the sender gives none.
        body: the parsed body.
        has_envelope: whether the workflow receives an object with `event`, `id` and `body`, instead of only the body.
        size: the size of the raw body, in bytes.
    """

    id: str
    event: str | None
    body: Any
    has_envelope: bool
    size: int

    @property
    def value(self) -> Any:
        """The value that becomes the run's input or the message."""
        return {"event": self.event, "id": self.id, "body": self.body} if self.has_envelope else self.body


@router.post(
    "/webhooks/{name}",
    dependencies=[allow(Permission.PUBLIC)],
    responses=responses_of(Received, e.ReceiverNotFoundError, e.InvalidSignatureError, e.InvalidValueError),
)
async def receive_webhook(name: str, state: RequestState, request: Request, envelope: Envelope = False) -> Response:
    """Receive JSON or a form from another service, signed with the receiver's secret. A repeat counts once."""
    receiver = await state.services.receivers.find(name)
    body = await request.body()
    headers = request.headers
    now_s = state.services.clock.now() // US_PER_S
    verify = partial(check_signature, receiver.scheme, receiver.secret, headers, body, now_s)
    signed_id = await _offload_if_large(len(body), verify)
    value = await _parse_body(request)
    # Some senders first test the URL, and expect a specific response.
    if (response := handshake_response(request, value)) is not None:
        return response
    # GitHub sends its delivery id in a header that is not signed. Use that as the visible id, but keep `signed_id`,
    # which cannot be forged, to recognize repeats.
    unsigned_id = event_id(headers, None) if receiver.scheme == "github" else None
    delivery = _Delivery(
        id=unsigned_id or signed_id, event=event_name(headers, value), body=value, has_envelope=envelope, size=len(body)
    )
    if receiver.workflow is None:
        return acknowledgement(request, await _send_as_message(state, receiver, delivery, signed_id))
    return acknowledgement(request, await _start_run(state, receiver, receiver.workflow, delivery, signed_id))


@router.post(
    "/webhooks/runs/{key}/{name}",
    dependencies=[allow(Permission.PUBLIC)],
    responses=responses_of(Received, e.InvalidSignatureError, e.InvalidValueError),
)
async def receive_callback(
    key: str,
    name: str,
    state: RequestState,
    request: Request,
    token: Annotated[str, Query(description="The token in the URL.")] = "",
    envelope: Envelope = False,
) -> Response:
    """Receive JSON or a form at the ``callback_url`` of a step. A repeat counts once."""
    if not await is_callback_token(state.services, key, name, token):
        raise e.InvalidSignatureError("the URL was not created by a step")
    body = await request.body()
    value = await _parse_body(request)
    if (response := handshake_response(request, value)) is not None:
        return response
    delivery_id = event_id(request.headers, value) or hashlib.sha256(body).hexdigest()
    delivery = _Delivery(
        id=delivery_id, event=event_name(request.headers, value), body=value, has_envelope=envelope, size=len(body)
    )
    build_message = partial(message_of, name, delivery.value, key=key, id=f"{key}/{delivery_id}", by="callback-url")
    message = await _offload_if_large(len(body), build_message)
    # The key stands for a single run, so the message is not shared with other runs.
    run_count = await state.unscoped.engine.send(message._replace(is_shared=False))
    return acknowledgement(request, Received(runs=run_count))


async def _parse_body(request: Request) -> Any:
    """Parse the request's body as JSON or as a form."""
    body = await request.body()
    return await _offload_if_large(len(body), partial(read_body, body, request.headers.get("content-type", "")))


async def _offload_if_large[T](size: int, job: Callable[[], T]) -> T:
    """Call `job`, whose cost grows with the body's `size`; in a thread if the body is large."""
    return await asyncio.to_thread(job) if size > limits.PAYLOAD_BYTES else job()


async def _send_as_message(state: ScopedState, receiver: Receiver, delivery: _Delivery, signed_id: str) -> Received:
    """Send a delivery as a message that is named after the receiver.

    The message's key is the value at the receiver's `key_path` in the body. If there is no such value, the delivery is
    skipped.
    """
    key = value_at(delivery.body, receiver.key_path) if receiver.key_path is not None else ""
    if key is None:
        return await _skip(state, receiver, delivery, f"the body has no value at {receiver.key_path}")
    build_message = partial(
        message_of, receiver.name, delivery.value, key=str(key), id=signed_id, by=f"webhook:{receiver.name}"
    )
    return Received(runs=await state.unscoped.engine.send(await _offload_if_large(delivery.size, build_message)))


async def _start_run(
    state: ScopedState, receiver: Receiver, workflow_name: str, delivery: _Delivery, signed_id: str
) -> Received:
    """Start a run for a delivery, unless an earlier copy has started one. Skip a body that is not a valid input."""
    workflow = find_workflow(workflow_name)
    idempotency_key = f"{receiver.name}/{signed_id}"
    if len(idempotency_key) > limits.IDEMPOTENCY_KEY_CHARACTERS:
        idempotency_key = f"{receiver.name}/{hashlib.sha256(signed_id.encode()).hexdigest()}"
    labels = {"webhook": receiver.name, "delivery": delivery.id[: limits.LABEL_VALUE_CHARACTERS]}
    has_unsigned_id = delivery.id != signed_id
    if await _has_run(state, workflow_name, idempotency_key, labels if has_unsigned_id else None):
        return Received(runs=0)
    try:
        input_json = await _offload_if_large(delivery.size, partial(workflow.parameters.dump, (delivery.value,), {}))
    except e.InvalidValueError as error:
        return await _skip(state, receiver, delivery, describe(error))
    if delivery.event is not None:
        labels["event"] = delivery.event
    # A label that the workflow sets itself keeps its value, except for "webhook".
    labels = {
        label: text for label, text in labels.items() if label == "webhook" or label not in workflow.options.labels
    }
    try:
        with starting_for(
            is_unnamed=False
        ):  # No Python code of the user's makes this start, so nothing could pass `by`.
            await state.unscoped.engine.start(
                workflow, input_json, RunOptions(idempotency_key=idempotency_key, labels=labels)
            )
    except e.IdempotencyConflictError:  # a repeat with another body has arrived at the same time
        return Received(runs=0)
    return Received(runs=1)


async def _has_run(state: ScopedState, workflow: str, idempotency_key: str, labels: dict[str, str] | None) -> bool:
    """Return whether a delivery has already started a run.

    The run is looked up by the idempotency key, which is built from the signed id. `labels` is given only if the
    delivery also has GitHub's unsigned id, and then a run with those labels counts too.
    """
    try:
        await state.unscoped.engine.find(derived_id(workflow, idempotency_key))
    except e.RunNotFoundError:
        return labels is not None and bool((await state.unscoped.client.runs(label=labels, limit=1)).items)
    return True


async def _skip(state: ScopedState, receiver: Receiver, delivery: _Delivery, reason: str) -> Skipped:
    """Record and log a delivery that cannot be used, and return its acknowledgement. Its id stays free for a resend."""
    await state.services.receivers.record_skipped(receiver.name, delivery.id, delivery.event, reason)
    _log.warning(
        "receiver %s skipped delivery %r of event %r: %s. Its body is not stored; "
        "if you want it, correct the workflow or the receiver, and resend it from the service",
        receiver.name,
        delivery.id,
        delivery.event,
        reason,
    )
    return Skipped(runs=0, skipped=reason)


def value_at(value: Any, path: str) -> Any:
    """Return the string or integer at a dotted path such as ``data.items.0.id``; None if there is no such value."""
    for part in path.split("."):
        if isinstance(value, list) and part.isdigit() and int(part) < len(value):
            value = value[int(part)]
        elif isinstance(value, dict):
            value = value.get(part)
        else:
            return None
    return value if isinstance(value, str | int) and not isinstance(value, bool) else None
