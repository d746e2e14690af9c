"""`create_app`: the API and the console over one client, as an ASGI application."""

from __future__ import annotations

import logging
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import cache
from typing import TYPE_CHECKING, cast

from fastapi import FastAPI

from osprotocol import __version__
from osprotocol._client.engine_access import engine_of
from osprotocol._engine.readiness import Readiness
from osprotocol.client import Client
from osprotocol.server import console, error_handlers
from osprotocol.server.agents import a2a, mcp_mount
from osprotocol.server.auth.authenticator import Authenticator
from osprotocol.server.channels.channels import Channels
from osprotocol.server.console.timelines.cache import TimelineCache
from osprotocol.server.http import middleware
from osprotocol.server.http.old_clients import OldClients
from osprotocol.server.http.openapi import describe
from osprotocol.server.http.prefix import UnderPrefix
from osprotocol.server.inbound.refusals import CountedRefusals
from osprotocol.server.metrics import Measured, Metrics
from osprotocol.server.outage import DatabaseWatch, unfinished_page
from osprotocol.server.routes import (
    conversation,
    events,
    health,
    messages,
    operations,
    pauses,
    people,
    reach,
    receivers,
    requests,
    runs,
    schedules,
    statistics,
    webhooks,
    workflows,
)
from osprotocol.server.settings import ServerSettings
from osprotocol.server.state import AppState
from osprotocol.server.streaming.hub import Hub

if TYPE_CHECKING:
    from starlette.routing import Route

    from osprotocol._engine.engine import EmbeddedEngine
    from osprotocol._services.services import Services

# "/runs/bulk" has to come before "/runs/{run_id}".
_MODULES = (
    workflows, operations, runs, requests, messages, conversation, schedules,
    receivers, webhooks, events, statistics, people, reach,
    pauses,
    health,
)  # fmt: skip
API_ROUTERS = tuple(module.router for module in _MODULES)
_API_ROUTES = tuple(route for router in API_ROUTERS for route in router.routes)
_OTHER_ROUTES = (*console.routes(), *mcp_mount.router.routes, *a2a.router.routes)
_FIRST_SEGMENTS = frozenset(cast("Route", route).path.split("/")[1] for route in (*_API_ROUTES, *_OTHER_ROUTES))
"""What the paths of the routes begin with, such as ``api`` and ``runs``."""


def create_app(client: Client, books: Services, settings: ServerSettings) -> FastAPI:
    """The server's application. The caller opens and closes the client.

    Args:
        client: the runs; connected.
        books: the services of the client's database.
        settings: how it behaves.
    """
    app = api()
    engine, services = cast("EmbeddedEngine", engine_of(client)), books
    hub = Hub(engine, settings)
    engine.router.on_failover.append(hub._finish_all)  # clients then read their runs again, also those just started
    app.state.shared = AppState(client, engine, services, settings, hub)
    app.state.authenticator = Authenticator(settings, services)
    metrics = app.state.metrics = Metrics(hub)
    app.state.channels = Channels(settings.channels, services, metrics.notified, proxy=settings.outgoing_proxy)
    app.state.readiness = Readiness(logging.getLogger("osprotocol.server"))
    app.state.timelines = TimelineCache()
    error_handlers.install(app)
    app.state.mcp = mcp_mount.McpMount(app.state.authenticator.server_key)
    app.router.routes.extend(_OTHER_ROUTES)
    app.add_middleware(OldClients)
    app.add_middleware(DatabaseWatch, engine)
    middleware.install(app, settings, unfinished_page)
    app.middleware_stack = Measured(CountedRefusals(app.middleware_stack, services), metrics)  # type: ignore[arg-type]
    if settings.prefix:
        app.middleware_stack = UnderPrefix(app.middleware_stack, settings.prefix)
    return app


def api() -> FastAPI:
    """The routes of the API and their description, without anything behind them."""
    app = FastAPI(
        title="osprotocol",
        version=__version__,
        openapi_url=None,
        docs_url=None,
        redoc_url=None,
        redirect_slashes=False,
        lifespan=_lifespan,
        # FastAPI's spans and logs would export URLs, and those of callbacks and sign-in links are secrets.
        telemetry={"tracing": False, "logs": False},
    )
    # As they are: `include_router` would analyse every one of them again, for every application.
    app.router.routes.extend(_API_ROUTES)
    app.state.description = cache(lambda: describe(app, API_ROUTERS))
    return app


@asynccontextmanager
async def _lifespan(app: FastAPI) -> AsyncIterator[None]:
    app.state.mcp.preload()
    yield
    await app.state.shared.hub.close()
    await app.state.mcp.close()
