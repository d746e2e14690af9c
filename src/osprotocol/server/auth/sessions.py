"""Browser sessions for the console: the session cookie, signing in and out, and expiry.

The cookie holds a random secret, and the database stores only its hash (`_services/accounts/sessions.py`), so every
server of one database recognizes a session. A session ends at sign-out, `ABSOLUTE` after sign-in, or after `IDLE`
without a request. `Authenticator` calls `Sessions.find` for each request that has no token.
"""

from collections.abc import Callable
from contextlib import suppress
from datetime import timedelta
from typing import Any

from starlette.requests import HTTPConnection
from starlette.responses import Response

from osprotocol._foundation.clock import Clock, to_datetime
from osprotocol.errors import StoreError
from osprotocol.server.settings import ServerSettings
lazy from osprotocol._services.accounts.sessions import BrowserSession
lazy from osprotocol._services.services import Services

ABSOLUTE = timedelta(days=7)
"""The lifetime of a session, however active it is."""
IDLE = timedelta(hours=12)
"""How long a session may go unused."""
SIGN_IN_LINK_LIFETIME = timedelta(minutes=30)
"""How long a sign-in link is valid."""
_MAX_SECRET_CHARACTERS = 200


class Sessions:
    """Opens, finds and closes sessions.

    Args:
        services: stores the sessions.
        settings: the server's settings.
        clock: decides when sessions expire.
        on_close: called after a session is ended, so that its live streams check their rights and stop.
    """

    def __init__(
        self, services: Services, settings: ServerSettings, clock: Clock, on_close: Callable[[], None]
    ) -> None:
        self._services = services
        self._clock = clock
        self._on_close = on_close
        self._port = settings.port
        self._public_port = settings.public_port
        self._suffix = settings.cookie_suffix
        self._is_https = (settings.public_url or "").lower().startswith("https:")
        self._cookie_attributes: dict[str, Any] = {
            "path": "/",
            "secure": self._is_https,
            "httponly": True,
            "samesite": "strict",
        }
        """The attributes of the cookie, which must be the same for setting and deleting it."""

    def cookie_name(self, connection: HTTPConnection) -> str:
        """Return the cookie's name. On plain HTTP it includes the port, because all ports of a host share cookies."""
        if self._is_https:
            # Browsers accept a "__Host-" cookie only over HTTPS and only for this exact host, so a subdomain cannot set
            # it.
            return f"__Host-osp_session{self._suffix}"
        # ASGI gives the listening address as (host, port), or None.
        server = connection.scope.get("server")
        listening_port = server[1] if server else None
        port = self._public_port or listening_port or self._port
        return f"osp_session_{port}{self._suffix}"

    async def find(self, connection: HTTPConnection) -> BrowserSession | None:
        """Return the session of a request's cookie and record its use; None if there is no valid one."""
        # The store checks the absolute lifetime, and this method checks the idle time.
        secret = connection.cookies.get(self.cookie_name(connection))
        if not secret or len(secret) > _MAX_SECRET_CHARACTERS:
            return None
        session = await self._services.sessions.find(secret)
        if session is None:
            return None
        is_idle = to_datetime(self._clock.now()) - session.seen_at >= IDLE
        # Ignore a failed write, so that users can still read while the store rejects writes.
        with suppress(StoreError):
            if is_idle:
                await self._services.sessions.close(session.hash)
            else:
                await self._services.sessions.touch(session.hash, session.seen_at)
        return None if is_idle else session

    async def open(self, connection: HTTPConnection, response: Response, name: str) -> None:
        """Sign in the user `name`: end the browser's previous session, and set a new cookie on the response.

        Survives a crash: the session is stored before the cookie is sent.
        """
        await self._end_current(connection)
        secret = await self._services.sessions.open(name, to_datetime(self._clock.now()) + ABSOLUTE)
        max_age = ABSOLUTE // timedelta(seconds=1)
        response.set_cookie(self.cookie_name(connection), secret, max_age=max_age, **self._cookie_attributes)

    async def close(self, connection: HTTPConnection, response: Response) -> None:
        """Sign out: end the session and its streams, and delete the cookie."""
        await self._end_current(connection)
        response.delete_cookie(self.cookie_name(connection), **self._cookie_attributes)

    async def end(self, session: BrowserSession) -> None:
        """End a session and its streams."""
        await self._services.sessions.close(session.hash)
        self._on_close()

    async def _end_current(self, connection: HTTPConnection) -> None:
        current = await self.find(connection)
        if current is not None:
            await self.end(current)
