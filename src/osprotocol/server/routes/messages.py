"""The routes that send messages to runs.

A *message* is a value from outside that a workflow's code waits for, by name and key. It goes to a single run, or to
all runs that wait for it. The docstrings of routes and models appear in the OpenAPI document.
"""

from typing import Annotated

from starlette.responses import Response

from osprotocol import errors as e
from osprotocol._client.responder import message_of
from osprotocol.protocol._wire import Wire
from osprotocol.protocol.http import MessageBody
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.http.openapi import RUN_LOOKUP_ERRORS, WRITE_ERRORS, responses_of
from osprotocol.server.http.responses import WriteRequest, execute_once, json_body, reply
from osprotocol.server.routes import api_router
from osprotocol.server.state import RequestState, ScopedState

router = api_router("messages")

Sender = Annotated[Principal, allow(Permission.START)]
MessageCall = Annotated[WriteRequest[MessageBody], json_body(MessageBody)]


class Taken(Wire):
    """The number of waiting runs that received the message."""

    runs: int


async def _send(state: ScopedState, call: WriteRequest[MessageBody], run_id: str | None) -> Response:
    """Send a message to a run, or to all runs that wait for it if `run_id` is None.

    `execute_once` (`http/responses.py`) sends it at most once per Idempotency-Key. If the original response was lost, a
    repeated request reports zero runs.
    """
    body = call.body
    message = message_of(body.name, body.value, body.key, body.id, state.principal.name)

    async def execute() -> Response:
        return reply(Taken(runs=await state.engine.send(message, run_id)))

    async def rebuild(_: str | None) -> Response:
        return reply(Taken(runs=0))

    return await execute_once(state, call, execute, rebuild)


@router.post("/messages", responses=responses_of(Taken, *WRITE_ERRORS))
async def send_message(state: RequestState, principal: Sender, call: MessageCall) -> Response:
    """Send a message to all runs that wait for its name and key, now or later."""
    # The message may reach any workflow, so a caller who is limited to certain workflows may not send it.
    principal.check_unlimited("send messages to any run")
    return await _send(state, call, None)


@router.post(
    "/runs/{run_id}/messages",
    responses=responses_of(Taken, *WRITE_ERRORS, *RUN_LOOKUP_ERRORS, e.InvalidTransitionError, e.InvalidAnswerError),
)
async def send_message_to_run(run_id: str, state: RequestState, principal: Sender, call: MessageCall) -> Response:
    """Send a message to one run."""
    # `get` resolves an abbreviated id, and raises if the caller may not see the run.
    return await _send(state, call, (await state.engine.get(run_id)).run_id)
