"""What every route can reach."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Annotated, cast

from fastapi import Depends, Request

from osprotocol.client import Client
from osprotocol.engine import Engine
from osprotocol.server.auth.permissions import Principal
from osprotocol.server.auth.scoped_engine import SeenEngine
from osprotocol.server.settings import ServerSettings

if TYPE_CHECKING:
    from osprotocol._engine.engine import EmbeddedEngine
    from osprotocol._services.services import Services
    from osprotocol.server.streaming.hub import Hub


@dataclass(slots=True)
class Serving:
    """A running server.

    Attributes:
        client: the runs.
        engine: of the client.
        services: users, tokens, sessions, webhooks and the audit log.
        settings: what it was told.
        hub: live events, shared by all streams.
    """

    client: Client
    engine: EmbeddedEngine
    services: Services
    settings: ServerSettings
    hub: Hub


class ServingFor(Serving):
    """The server's parts for one request: whoever asks reads only what is there for them.

    Attributes:
        whole: the parts for everybody.
    """

    def __init__(self, request: Request) -> None:
        self.whole: Serving = request.app.state.serving
        self.services, self.settings, self.hub = self.whole.services, self.whole.settings, self.whole.hub
        self._request = request

    @property
    def who(self) -> Principal:
        """Whoever asks, once the route's permission was looked at."""
        who: Principal = self._request.state.principal
        return who

    @property
    def address(self) -> str:
        """Under which the server was reached, or of the proxy in front of it."""
        return (self.settings.public_url or str(self._request.base_url)).rstrip("/")

    @property
    def engine(self) -> Engine:  # type: ignore[override]
        """For what the client has no verb."""
        return cast(Engine, SeenEngine(self.whole.engine, self.who))

    @property
    def client(self) -> Client:  # type: ignore[override]
        """It is open when that of the server is, and is not closed."""
        engine = self.engine

        async def open_engine() -> Engine:
            return engine

        seen = Client(open_engine)
        seen._opened = engine
        return seen


async def _serving_for(request: Request) -> ServingFor:
    """The class itself would be called in a thread, as FastAPI does with whatever is not `async`."""
    return ServingFor(request)


Here = Annotated[ServingFor, Depends(_serving_for)]
"""Parameter type of a route that needs the server's parts."""
