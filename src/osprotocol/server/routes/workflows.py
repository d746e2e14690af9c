"""The routes that describe the workflows that the caller can start on this server.

A route's docstring is its description in the OpenAPI document. Declaring the parameter `principal` checks the caller's
permission.
"""

from typing import Annotated

from starlette.responses import Response

from osprotocol.errors import UnknownWorkflowError
from osprotocol.protocol.events import Page, WorkflowInfo
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.http.openapi import READ_ERRORS, responses_of
from osprotocol.server.http.responses import reply, reply_items
from osprotocol.server.routes import api_router
from osprotocol.server.state import RequestState, ScopedState

router = api_router("workflows")


def describe_workflow(state: ScopedState, name: str) -> WorkflowInfo:
    """Return the description of a workflow, with the schemas of its input and output. The console and A2A use this too.

    Raises:
        UnknownWorkflowError: the workflow does not exist, or the caller may not see it.
    """
    return state.engine._catalog().describe(name)


@router.get("/workflows", responses=responses_of(Page[WorkflowInfo], *READ_ERRORS))
async def list_workflows(state: RequestState, principal: Annotated[Principal, allow(Permission.READ)]) -> Response:
    """List the workflows that can be started, with the JSON Schemas of their inputs and outputs."""
    return reply_items(state.client.workflows())


@router.get("/workflows/{name}", responses=responses_of(WorkflowInfo, *READ_ERRORS, UnknownWorkflowError))
async def get_workflow(
    name: str, state: RequestState, principal: Annotated[Principal, allow(Permission.READ)]
) -> Response:
    """Get one workflow."""
    return reply(describe_workflow(state, name))
