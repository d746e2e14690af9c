"""`Sessions`: stores the sessions of signed-in browsers.

The browser keeps a secret in a cookie, and the table has only its hash. `server/auth/sessions.py` calls `open` at
sign-in, `find` and `touch` for HTTP requests, and `close` at sign-out. That module also decides when a session has been
idle for too long.
"""

from datetime import datetime
from typing import NamedTuple

from osprotocol._foundation.clock import from_datetime, to_datetime
from osprotocol._foundation.ids import Ids
from osprotocol._services.accounts.credentials import LastUseThrottle, hash_of
from osprotocol._services.accounts.users import enabled_user, require_enabled
from osprotocol._store.database import Database
from osprotocol._store.transaction import Transaction
from osprotocol.protocol.http import UserInfo


class BrowserSession(NamedTuple):
    """An open session.

    Attributes:
        hash: the hash of the session's secret, which `Sessions.touch` and `Sessions.close` take.
        seen_at: the session's last use, accurate to a minute.
    """

    hash: str
    user: UserInfo
    created_at: datetime
    seen_at: datetime
    expires_at: datetime


class _SessionRow(NamedTuple):
    user_key: int
    created_at: int
    seen_at: int
    expires_at: int


class Sessions:
    """The ``sessions`` table."""

    def __init__(self, database: Database, secret_ids: Ids) -> None:
        self._database, self._secret_ids = database, secret_ids
        self._last_use = LastUseThrottle()

    async def open(self, user: str, expires_at: datetime) -> str:
        """Sign a user in, and return the secret for the browser's cookie.

        Raises:
            UserNotFoundError: there is no such user.
            InvalidOptionError: the user is disabled.

        Survives a crash: the session.
        """
        secret, until = self._secret_ids.secret(), from_datetime(expires_at)

        def add(transaction: Transaction) -> None:
            user_key, now = require_enabled(transaction, user), transaction.now
            # Delete the expired sessions of all users.
            transaction.execute("forget_sessions", now)
            # The new session is both created and last seen now.
            transaction.execute("add_session", hash_of(secret), user_key, now, now, until)

        await self._database.write(add)
        return secret

    async def find(self, secret: str) -> BrowserSession | None:
        """Return the session with its user's current roles; None unless it is open and the user is enabled."""
        hashed = hash_of(secret)
        row = await self._find_row(hashed, self._database.clock.now())
        if row is None:
            return None
        user = await self._database.read_small(lambda reader: enabled_user(reader.query, row.user_key), needs=())
        if user is None:
            return None
        return BrowserSession(hashed, user, *map(to_datetime, (row.created_at, row.seen_at, row.expires_at)))

    async def touch(self, session: str, seen_at: datetime | None = None) -> None:
        """Record a use of the session with the hash `session`, at most once a minute.

        A caller that has just found the session can pass its `seen_at`, which saves a read.
        """
        now = self._database.clock.now()
        if seen_at is None and (row := await self._find_row(session, now)):
            seen_at = to_datetime(row.seen_at)
        if seen_at is not None and self._last_use.should_write(session, from_datetime(seen_at), now):
            await self._database.write(lambda transaction: transaction.execute("touch_session", session, now))

    async def close(self, session: str) -> None:
        """Sign out the session with the hash `session`."""
        self._last_use.forget(session)
        await self._database.write(lambda transaction: transaction.execute("close_session", session))

    async def _find_row(self, hashed: str, now: int) -> _SessionRow | None:
        rows = await self._database.rows("find_session", hashed, now)
        return _SessionRow._make(rows[0]) if rows else None
