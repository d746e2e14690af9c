"""The objects that a server's routes work with: its engine, client, services and settings.

`create_app` in `app.py` builds a single `AppState`. A route does not use it directly, but declares a parameter ``state:
RequestState`` and receives a `ScopedState` for its request. That state is *scoped* to the *principal* (the
authenticated caller): its engine hides the workflows that the caller may not see, and redacts secrets.
"""

from dataclasses import dataclass
from typing import TYPE_CHECKING, Annotated, cast

from fastapi import Depends, Request

from osprotocol.client import Client
from osprotocol.engine import Engine
from osprotocol.server.auth.permissions import Principal
from osprotocol.server.auth.scoped_engine import ScopedEngine
from osprotocol.server.settings import ServerSettings

if TYPE_CHECKING:
    from osprotocol._engine.engine import EmbeddedEngine
    from osprotocol._services.services import Services
    from osprotocol.server.streaming.hub import Hub


@dataclass(slots=True)
class AppState:
    """The state of a running server.

    Attributes:
        client: the client for runs.
        engine: the client's engine.
        services: users, tokens, sessions, webhooks and the audit log.
        settings: the server's configuration.
        hub: live events, shared by all streams.
    """

    client: Client
    engine: EmbeddedEngine
    services: Services
    settings: ServerSettings
    hub: Hub


class ScopedState(AppState):
    """The server's state for one request. Its engine and client return only what the caller may see.

    `engine` and `client` replace the fields of `AppState` with properties. They need `principal`, so a public route
    must use `unscoped` instead.

    Attributes:
        unscoped: the state that all requests share. Its engine and client hide nothing and redact nothing.
    """

    def __init__(self, request: Request) -> None:
        self.unscoped: AppState = request.app.state.shared
        self.services, self.settings, self.hub = self.unscoped.services, self.unscoped.settings, self.unscoped.hub
        self._request = request

    @property
    def principal(self) -> Principal:
        """The authenticated caller. Available once the route's `allow` dependency has checked its permission."""
        principal: Principal = self._request.state.principal
        return principal

    @property
    def address(self) -> str:
        """The server's base URL: the public URL if one is set, otherwise the one that the request used."""
        return (self.settings.public_url or str(self._request.base_url)).rstrip("/")

    @property
    def engine(self) -> Engine:  # type: ignore[override]
        """The scoped engine, typed as an `Engine`, for operations that the client lacks."""
        return cast(Engine, self.scoped)

    @property
    def scoped(self) -> ScopedEngine:
        """The scoped engine, typed as a `ScopedEngine`, for the methods that `Engine` does not declare."""
        return ScopedEngine(self.unscoped.engine, self.principal)

    @property
    def client(self) -> Client:  # type: ignore[override]
        """A client on the scoped engine. It is open as long as the server's client is, and needs no closing."""
        engine = self.engine

        async def open_engine() -> Engine:
            return engine

        client = Client(open_engine)
        # Mark the client as open, so that routes can use it without `async with`.
        client._opened = engine
        return client


async def _scoped_state(request: Request) -> ScopedState:
    """Build the request's state. FastAPI would call the class itself in a thread, like any non-async dependency."""
    return ScopedState(request)


RequestState = Annotated[ScopedState, Depends(_scoped_state)]
"""The parameter type with which a route receives the server's state."""
