"""The routes that pause and resume a whole queue or workflow. Single runs are paused in `runs.py`.

A route's docstring is its description in the OpenAPI document. Declaring the parameter `principal` checks the caller's
permission.
"""

from typing import Annotated

from starlette.responses import Response

from osprotocol._engine.views.pauses import read_pause
from osprotocol.errors import UnknownWorkflowError
from osprotocol.protocol._pauses import PauseInfo, PauseKind
from osprotocol.protocol.http import ReasonBody
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.auth.redaction import redact_model
from osprotocol.server.http.openapi import WRITE_ERRORS, responses_of
from osprotocol.server.http.responses import WriteRequest, execute_once, json_body, reply
from osprotocol.server.routes import api_router
from osprotocol.server.state import RequestState, ScopedState

router = api_router("operations")

Operator = Annotated[Principal, allow(Permission.STEER)]
ReasonCall = Annotated[WriteRequest[ReasonBody], json_body(ReasonBody, optional=True)]


async def _set_paused(
    state: ScopedState, call: WriteRequest[ReasonBody], kind: PauseKind, name: str, paused: bool
) -> Response:
    """Pause or resume a queue or workflow, at most once per Idempotency-Key, and respond with its `PauseInfo`."""

    async def execute() -> Response:
        return reply(await state.engine.set_paused(kind, name, paused, call.body.reason, state.principal.name))

    async def rebuild(_: str | None) -> Response:
        # The change was made but its response was lost, so return the current state. This read bypasses the caller's
        # engine, which would mask secrets, so they are masked here.
        info = await state.unscoped.engine.readers.read(lambda reader: read_pause(reader, kind, name))
        return reply(redact_model(info, fully=False))

    return await execute_once(state, call, execute, rebuild)


@router.post("/queues/{name}/pause", responses=responses_of(PauseInfo, *WRITE_ERRORS))
async def pause_queue(name: str, state: RequestState, principal: Operator, call: ReasonCall) -> Response:
    """Stop executing the runs of a queue. Running steps finish, and new runs wait."""
    return await _set_paused(state, call, "queue", name, paused=True)


@router.post("/queues/{name}/resume", responses=responses_of(PauseInfo, *WRITE_ERRORS))
async def resume_queue(name: str, state: RequestState, principal: Operator, call: ReasonCall) -> Response:
    """End the pause of a queue."""
    return await _set_paused(state, call, "queue", name, paused=False)


@router.post("/workflows/{name}/pause", responses=responses_of(PauseInfo, *WRITE_ERRORS, UnknownWorkflowError))
async def pause_workflow(name: str, state: RequestState, principal: Operator, call: ReasonCall) -> Response:
    """Stop executing the runs of a workflow. Running steps finish, and new runs wait."""
    return await _set_paused(state, call, "workflow", name, paused=True)


@router.post("/workflows/{name}/resume", responses=responses_of(PauseInfo, *WRITE_ERRORS, UnknownWorkflowError))
async def resume_workflow(name: str, state: RequestState, principal: Operator, call: ReasonCall) -> Response:
    """End the pause of a workflow."""
    return await _set_paused(state, call, "workflow", name, paused=False)
