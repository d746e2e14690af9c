"""Browser sessions: the cookie, and how long it is good for."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from datetime import timedelta
from typing import TYPE_CHECKING, Any

from starlette.requests import HTTPConnection
from starlette.responses import Response

from osprotocol._clock import Clock, to_datetime
from osprotocol.errors import StoreError
from osprotocol.server.settings import ServerSettings

if TYPE_CHECKING:
    from osprotocol._services.accounts.sessions import BrowserSession
    from osprotocol._services.services import Services

ABSOLUTE = timedelta(days=7)
IDLE = timedelta(hours=12)
LINK = timedelta(minutes=30)
"""How long a sign-in link can be used."""


class Sessions:
    """Opens, finds and closes sessions.

    Args:
        services: where they are.
        settings: of the server.
        clock: the time by which they end.
        on_close: called when one was closed.
    """

    def __init__(
        self, services: Services, settings: ServerSettings, clock: Clock, on_close: Callable[[], None]
    ) -> None:
        self._services = services
        self._clock = clock
        self._on_close = on_close
        self._port = settings.port
        self._secure = (settings.public_url or "").lower().startswith("https:")
        self._cookie: dict[str, Any] = {"path": "/", "secure": self._secure, "httponly": True, "samesite": "strict"}

    def cookie_name(self, connection: HTTPConnection) -> str:
        """Cookies are shared by all ports of a host, so on plain http the name has the port in it."""
        if self._secure:
            return "__Host-osp_session"
        server = connection.scope.get("server")
        return f"osp_session_{(server[1] if server else None) or self._port}"

    async def find(self, connection: HTTPConnection) -> BrowserSession | None:
        """The session of a request's cookie; None when it has none that counts."""
        secret = connection.cookies.get(self.cookie_name(connection))
        found = await self._services.sessions.find(secret) if secret and len(secret) <= 200 else None
        if found is None:
            return None
        is_idle = to_datetime(self._clock.now()) - found.seen_at >= IDLE
        with suppress(StoreError):  # what can be read is shown while nothing can be written
            await (self._services.sessions.close if is_idle else self._services.sessions.touch)(found.hash)
        return None if is_idle else found

    async def open(self, connection: HTTPConnection, response: Response, name: str) -> None:
        """Sign somebody in: the browser gets a new cookie, the session that it had before ends.

        Survives a crash: the session is stored before the cookie is sent.
        """
        await self._end_of(connection)
        secret = await self._services.sessions.open(name, to_datetime(self._clock.now()) + ABSOLUTE)
        max_age = ABSOLUTE // timedelta(seconds=1)
        response.set_cookie(self.cookie_name(connection), secret, max_age=max_age, **self._cookie)

    async def close(self, connection: HTTPConnection, response: Response) -> None:
        """Sign out: the session ends, its streams too, and the browser forgets its cookie."""
        await self._end_of(connection)
        response.delete_cookie(self.cookie_name(connection), **self._cookie)

    async def end(self, session: BrowserSession) -> None:
        """End a session, and its streams."""
        await self._services.sessions.close(session.hash)
        self._on_close()

    async def _end_of(self, connection: HTTPConnection) -> None:
        before = await self.find(connection)
        if before is not None:
            await self.end(before)
