"""The routes for monitoring and discovery: liveness, readiness, Prometheus metrics and the OpenAPI document.

The two probes are public, so they return only a status and no details. `create_app` in `app.py` sets up the objects
that the routes read from ``request.app.state``. The docstrings of routes and models appear in the OpenAPI document.
"""

from typing import Annotated, Any

from fastapi import Request
from pydantic_core import to_json
from starlette.responses import Response

from osprotocol._engine.readiness import Readiness
from osprotocol._services.incidents.health_snapshot import take_health_snapshot
from osprotocol.protocol._wire import Wire
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.http.openapi import READ_ERRORS, responses_of
from osprotocol.server.http.responses import API, JSON, reply
from osprotocol.server.metrics import CONTENT_TYPE
from osprotocol.server.routes import api_router
from osprotocol.server.state import RequestState

router = api_router("health", prefix="")


class Health(Wire):
    """The state of the server.

    Attributes:
        status: ``ok`` or ``unavailable``.
    """

    status: str


@router.get("/healthz", dependencies=[allow(Permission.PUBLIC)], responses=responses_of(Health))
async def is_alive() -> Response:
    """Check that the server is running."""
    return reply(Health(status="ok"))


@router.get(
    "/readyz", dependencies=[allow(Permission.PUBLIC)], responses={**responses_of(Health), 503: {"model": Health}}
)
async def is_ready(request: Request, state: RequestState) -> Response:
    """Check that the server can start runs: 200, or 503 with the reason in the server's log."""
    readiness: Readiness = request.app.state.readiness
    if await readiness.problems(state.unscoped.engine.problems):
        return reply(Health(status="unavailable"), 503)
    return reply(Health(status="ok"))


@router.get(
    "/metrics",
    responses={**responses_of(None, *READ_ERRORS), 200: {"content": {"text/plain": {"schema": {"type": "string"}}}}},
)
async def get_metrics(
    request: Request, state: RequestState, principal: Annotated[Principal, allow(Permission.READ)]
) -> Response:
    """Get metrics in the Prometheus text format."""
    # Metrics cover all workflows, so a caller who is limited to certain workflows may not read them.
    principal.check_unlimited("see metrics")
    readiness: Readiness = request.app.state.readiness
    problems = await readiness.problems(state.unscoped.engine.problems)
    statistics, diagnostics = await state.engine.statistics(), state.services.diagnostics
    decisions, health_snapshot = (
        await diagnostics.decision_statistics(),
        await take_health_snapshot(state.services.database),
    )
    history = await diagnostics.skipping_since(), await diagnostics.duration_buckets()
    text = request.app.state.metrics.text(statistics, len(problems), decisions, health_snapshot, *history)
    return Response(text, headers={"Content-Type": CONTENT_TYPE})


@router.get(f"{API}/openapi.json", responses=responses_of(dict[str, Any], *READ_ERRORS))
async def get_openapi(
    request: Request, state: RequestState, principal: Annotated[Principal, allow(Permission.READ)]
) -> Response:
    """Get the OpenAPI 3.1 description of this API."""
    # The cached document has no base path, so add the prefix under which this server runs.
    servers = [{"url": state.settings.prefix or "/"}]
    return Response(to_json(request.app.state.description() | {"servers": servers}), media_type=JSON)
