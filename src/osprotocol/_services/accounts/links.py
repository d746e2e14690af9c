"""`Links`: URLs whose secret lets a user act without a password.

A *sign-in link* signs a user in once. An *answer link* is sent in a notification, and lets a user answer one request
without signing in. The secret is the ``code`` in the URL, and only its hash is stored. Both kinds share the ``links``
table with the confirmation codes of `slack.py`, and are distinguished by what is stored as the request id.
"""

from datetime import datetime
from typing import NamedTuple

from osprotocol._foundation.clock import US_PER_S, from_datetime
from osprotocol._foundation.ids import Ids
from osprotocol._services.accounts.credentials import hash_of
from osprotocol._services.accounts.users import enabled_user, require_enabled
from osprotocol._store.database import Database
from osprotocol._store.directory import Query
from osprotocol._store.transaction import Transaction
from osprotocol.engine import acting, operating_system_user
from osprotocol.errors import RequestNotFoundError
from osprotocol.protocol.http import UserInfo

_ANSWER_LINK_LIFETIME_US = 7 * 86_400 * US_PER_S
_LINK_ID_CHARACTERS = 12
_SIGN_IN = ""
"""What a sign-in link stores in place of a request id."""


class AnswerLink(NamedTuple):
    """A link with which a user answers one request.

    Attributes:
        id: the link's name in the audit log. It is the start of the secret's hash, and grants no access.
    """

    id: str
    user: UserInfo


class Links:
    """The ``links`` table."""

    def __init__(self, database: Database, secret_ids: Ids) -> None:
        self._database, self._secret_ids = database, secret_ids
        self._process_user = operating_system_user()

    async def create_sign_in(self, user: str, expires_at: datetime, *, by: str = "") -> str:
        """Create a single-use sign-in link, and return its secret.

        Raises:
            UserNotFoundError: there is no such user.
            InvalidOptionError: the user is disabled.

        Survives a crash: the link with its audit record, or neither.
        """
        return await self._add(user, from_datetime(expires_at), by=by)

    async def redeem_sign_in(self, secret: str) -> UserInfo | None:
        """Use up a sign-in link and return its user; None if it is unknown, used or expired, or the user disabled."""
        hashed = hash_of(secret)
        if not await self._database.rows("find_link", hashed, _SIGN_IN, self._database.clock.now()):
            return None  # A guess must not cost a commit.

        def redeem(transaction: Transaction) -> UserInfo | None:
            # Check again in the transaction, so that only one of two concurrent uses succeeds.
            user = _user_of_link(transaction.rows, hashed, _SIGN_IN, transaction.now)
            if user is not None:
                transaction.execute("use_link", hashed, transaction.now)
            return user

        return await self._database.write(redeem)

    async def create_answer(self, name: str, request_id: str) -> str:
        """Create a link with which the user `name` answers one request without signing in, and return its secret.

        The link works for 7 days, or until the user is disabled or gets another password, account or other roles.
        Whether the user may answer is checked when they do.

        Raises:
            UserNotFoundError: there is no such user.
            InvalidOptionError: the user is disabled.
            RequestNotFoundError: there is no such request.

        Survives a crash: the link with its audit record, or neither.
        """
        return await self._add(name, self._database.clock.now() + _ANSWER_LINK_LIFETIME_US, request_id)

    async def find_answer(self, code: str, request_id: str) -> AnswerLink | None:
        """Return the answer link with the secret `code`; None unless it is still valid and is for this request."""
        # An empty id equals `_SIGN_IN`, and would match a sign-in link.
        if not request_id:
            return None
        hashed, now = hash_of(code), self._database.clock.now()
        user = await self._database.read_small(lambda reader: _user_of_link(reader.query, hashed, request_id, now))
        return None if user is None else AnswerLink(hashed[:_LINK_ID_CHARACTERS], user)

    async def _add(self, user: str, expires_at: int, request_id: str | None = None, *, by: str = "") -> str:
        """Store a link, delete expired ones, and return the secret. A sign-in link has no `request_id`."""
        secret = self._secret_ids.secret()
        hashed, by = hash_of(secret), by or self._process_user

        def add(transaction: Transaction) -> None:
            key = require_enabled(transaction, user)
            run_id = None
            detail = {"user": user}
            if request_id is not None:
                # A request's id is "<run id>-<number>".
                run_id = request_id.rpartition("-")[0]
                detail |= {"request": request_id, "link": hashed[:_LINK_ID_CHARACTERS]}
                if not transaction.rows("request_by_id", request_id):
                    raise RequestNotFoundError(run_id, request_id)
            transaction.execute("forget_links", transaction.now)
            transaction.execute("add_link", hashed, key, expires_at, request_id or _SIGN_IN)
            transaction.audit("link.add", acting.get(), run_id, detail, by=by)

        await self._database.write(add)
        return secret


def _user_of_link(fetch: Query, hashed: str, request_id: str, now: int) -> UserInfo | None:
    """Return the user of a link; None if the link is unknown, used or expired, or the user is disabled."""
    for (user_key,) in fetch("find_link", hashed, request_id, now):
        return enabled_user(fetch, user_key)
    return None
