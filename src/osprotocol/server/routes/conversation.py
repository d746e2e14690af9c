"""The API routes that read the state that a run has published, and that call a run.

A *call* is a message to which the run's code replies. One HTTP request waits only briefly for that reply. If the
response is ``pending``, the client repeats the request with the same call id, and the run still receives the call only
once. The ``notes`` fields carry type metadata; see `_values/notes_field.py`.
"""

import asyncio
from typing import Annotated, Any

from pydantic import Field
from starlette.responses import Response

from osprotocol import errors as e
from osprotocol._client.responder import call_of
from osprotocol._foundation import limits
from osprotocol._values.json import digest, encode
from osprotocol._values.notes_field import with_notes
from osprotocol._values.type_metadata import without_metadata
from osprotocol.protocol._wire import TypeNotes, Wire
from osprotocol.server.auth.authenticator import acting_as
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.http.openapi import RUN_LOOKUP_ERRORS, WRITE_ERRORS, responses_of
from osprotocol.server.http.responses import WriteRequest, json_body, reply
from osprotocol.server.routes import api_router
from osprotocol.server.state import RequestState

router = api_router("messages")

_LONG_POLL_MS = 5_000
"""How long one HTTP request waits for a reply. It is short, as the wait occupies a connection and delays a shutdown."""


class PublishedState(Wire):
    """What a run has published, by name."""

    state: dict[str, Any]
    notes: TypeNotes = None


class CallBody(Wire):
    """Call a run.

    Attributes:
        name: name of the call.
        value: the value that the run receives.
        id: your own id for the call. A repetition gets the same answer. Default: the Idempotency-Key, or a new id.
        timeout_ms: how much longer you will wait, over all repetitions. Default: no limit.
    """

    name: str
    value: Any = None
    id: str | None = Field(default=None, min_length=1, max_length=limits.IDEMPOTENCY_KEY_CHARACTERS)
    timeout_ms: int | None = Field(default=None, ge=1)
    notes: TypeNotes = None


class CallReply(Wire):
    """The reply to a call.

    Attributes:
        id: the id of the call.
        pending: there is no answer yet. Repeat the request with this `id` to wait on.
        result: the reply.
    """

    id: str
    pending: bool
    result: Any = None
    notes: TypeNotes = None


@router.get("/runs/{run_id}/state", responses=responses_of(PublishedState, *RUN_LOOKUP_ERRORS))
async def get_state(
    run_id: str, server_state: RequestState, principal: Annotated[Principal, allow(Permission.READ)]
) -> Response:
    """Read what a run has published."""
    state = await server_state.engine.state(run_id)
    body = b'{"state":%b}' % without_metadata(state)  # The stored JSON is sent without parsing.
    return reply(with_notes(body, {"/state": state}))


@router.post("/runs/{run_id}/calls", responses=responses_of(CallReply, *WRITE_ERRORS, *RUN_LOOKUP_ERRORS, e.CallError))
async def call_run(
    run_id: str,
    state: RequestState,
    principal: Annotated[Principal, allow(Permission.START)],
    sent: Annotated[WriteRequest[CallBody], json_body(CallBody)],
) -> Response:
    """Call a run, and wait up to 5 seconds for its reply."""
    body = sent.body
    # Resolve the id in the path, which may be abbreviated, to the run's full id.
    run_id = (await state.engine.get(run_id)).run_id
    # Without an explicit id, derive one from the user and the Idempotency-Key. Without either, `call_of` makes one.
    call_id = body.id
    if not call_id and sent.key:
        call_id = digest(f"{principal.name}\n{sent.key}".encode())
    call = call_of(body.name, body.value, call_id, principal.name)
    # If the caller's remaining time fits in this request, the engine enforces it and raises `CallError`. Otherwise this
    # request stops waiting after `_LONG_POLL_MS`, and the call stays pending.
    call_timeout_s: float | None = None
    poll_timeout_s: float | None = None
    if body.timeout_ms and body.timeout_ms <= _LONG_POLL_MS:
        call_timeout_s = body.timeout_ms / 1_000
    else:
        poll_timeout_s = _LONG_POLL_MS / 1_000
    try:
        with acting_as(principal):
            async with asyncio.timeout(poll_timeout_s):
                result = await state.engine.call(run_id, call, call_timeout_s)
    except TimeoutError:
        return reply(b'{"id":%b,"pending":true,"result":null}' % encode(call.id).encode())
    answer = b'{"id":%b,"pending":false,"result":%b}' % (encode(call.id).encode(), result)
    return reply(with_notes(answer, {"/result": result}))
