"""Knows the conventions of the services that send webhooks, such as GitHub, Stripe, Slack and Twilio.

It extracts an event's name and id, answers *handshakes* (requests that only test the URL), and builds the
acknowledgement that each sender expects. `routes/receivers.py` calls these functions with the parsed body as `value`.
"""

from collections.abc import Mapping
from typing import Any, Final

from starlette.requests import Request
from starlette.responses import JSONResponse, PlainTextResponse, Response

from osprotocol._foundation import limits
from osprotocol.protocol._wire import Wire

_NAME_HEADERS: Final = ("x-github-event", "x-gitlab-event", "x-event-key", "x-shopify-topic", "ce-type")
_ID_HEADERS: Final = ("webhook-id", "svix-id", "x-github-delivery", "i-twilio-idempotency-token", "idempotency-key")
_PINGS: Final = (("x-github-event", "ping"), ("x-event-key", "diagnostics:ping"))
"""The pairs of header and value with which GitHub and Bitbucket mark a handshake."""
_EMPTY_TWIML: Final = '<?xml version="1.0" encoding="UTF-8"?><Response/>'
"""A response in Twilio's markup language that tells Twilio to do nothing."""


class Received(Wire):
    """How many runs the webhook started or reached. A message is also kept for runs that wait for it later."""

    runs: int


class Skipped(Received):
    """A webhook that is acknowledged, but does not fit its receiver."""

    skipped: str


def event_name(headers: Mapping[str, str], value: Any) -> str | None:
    """Return the name of the event, from a header or from the ``type`` in the body; None if it has none."""
    candidates = (*map(headers.get, _NAME_HEADERS), value.get("type") if isinstance(value, dict) else None)
    return next((candidate for candidate in candidates if _is_short_text(candidate)), None)


def event_id(headers: Mapping[str, str], value: Any) -> str | None:
    """Return the id that stays the same when a sender delivers an event again; None if the sender provides none.

    A plain ``id`` in the body does not count, because it often identifies a job and is the same in all its events.
    """
    candidates = [*map(headers.get, _ID_HEADERS)]
    match value:
        case {"object": "event", "id": id} | {"type": "event_callback", "event_id": id}:  # Stripe, Slack
            candidates.append(id)
        case _:
            pass
    return next((candidate for candidate in candidates if _is_short_text(candidate)), None)


def _is_short_text(value: object) -> bool:
    """Return whether a value is non-empty printable text that fits in a run's label."""
    return isinstance(value, str) and 0 < len(value) <= limits.LABEL_VALUE_CHARACTERS and value.isprintable()


def handshake_response(request: Request, value: Any) -> Response | None:
    """Return the response that a sender expects when it only tests the URL; None if the request is a real event."""
    headers = request.headers
    if "validationToken" in request.query_params:  # Microsoft Graph
        return PlainTextResponse(request.query_params["validationToken"])
    if any(headers.get(name) == event for name, event in _PINGS):  # GitHub, Bitbucket
        return acknowledgement(request, Received(runs=0))
    match value:
        case {"type": "url_verification", "challenge": str(challenge)}:  # Slack
            return PlainTextResponse(challenge)
        case {"ssl_check": "1"} | {"type": "v2.core.event_destination.ping"}:  # Slack, Stripe
            return acknowledgement(request, Received(runs=0))
        case [{"eventType": "Microsoft.EventGrid.SubscriptionValidationEvent", "data": {"validationCode": str(code)}}]:
            return JSONResponse({"validationResponse": code})
        case _:
            return None


def acknowledgement(request: Request, received: Received) -> Response:
    """Return the response that confirms an event, which is normally `received` as JSON.

    Twilio executes the response's body and Slack shows it to the user, so these two get an empty one.
    """
    if "x-twilio-signature" in request.headers:
        return Response(_EMPTY_TWIML, media_type="text/xml")
    return Response() if "x-slack-signature" in request.headers else JSONResponse(received.model_dump())
