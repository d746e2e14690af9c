"""`Tokens`: the bearer tokens with which programs act for a user.

A token's secret has the form ``osp_<id>_<random part>``. The id is public and finds the row, which has only the hash of
the whole secret. A token can be limited to some roles and workflows, and never allows more than its user currently may.

Queries such as ``"find_token"`` are the names of SQL statements in the store. A change and its audit record are one
transaction. The record names `acting`, the person for whom a server handles the request, or else the argument `by`. Its
run is None, since no run is concerned.
"""

import hmac
from collections.abc import Iterable
from datetime import datetime
from typing import Any

from osprotocol._foundation import limits
from osprotocol._foundation.clock import from_datetime, to_datetime
from osprotocol._foundation.ids import Ids, check_name
from osprotocol._lifecycle.votes import identity
from osprotocol._services.accounts.credentials import LastUseThrottle, hash_of
from osprotocol._services.accounts.users import RIGHTS_VERSION, check_roles
from osprotocol._store.database import Database
from osprotocol._store.directory import find_user
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode, encode
from osprotocol.engine import acting
from osprotocol.errors import InvalidOptionError, TokenNotFoundError
from osprotocol.protocol.http import TokenInfo

_SHOWN_CHARACTERS = 40  # of an unknown id, in an error
_PREFIX = "osp"


class Tokens:
    """The ``tokens`` table. `secret_ids` generates the random ids and secrets."""

    def __init__(self, database: Database, secret_ids: Ids) -> None:
        self._database, self._secret_ids = database, secret_ids
        self._last_use = LastUseThrottle()

    async def all(self, user: str | None = None) -> list[TokenInfo]:
        """Return all tokens, or those of one user, oldest first. Revoked and expired ones are included."""
        tokens = [_token_info(row) for row in await self._database.rows("all_tokens")]
        return tokens if user is None else [token for token in tokens if identity(token.user) == identity(user)]

    async def find(self, secret: str) -> TokenInfo | None:
        """Return the token with this secret; None if it is unknown, expired or revoked, or its user is disabled.

        The token's roles and workflows are limited to those that its user still has. The use is recorded in the
        background, at most once a minute.
        """
        prefix, _, rest = secret.partition("_")
        token_id, _, _ = rest.partition("_")
        rows = await self._database.rows("find_token", token_id) if prefix == _PREFIX else []
        # A row begins with three columns that only this check needs. The rest is what `_token_info` reads.
        stored_hash, user_roles, user_disabled_at, *columns = rows[0] if rows else ("", "[]", None)
        # Compare even if there is no such token, so that the response time reveals nothing.
        matches = hmac.compare_digest(stored_hash, hash_of(secret))
        if not rows or not matches or user_disabled_at is not None:
            return None
        token = _token_info(columns)
        now = self._database.clock.now()
        is_expired = token.expires_at is not None and from_datetime(token.expires_at) <= now
        if token.revoked_at is not None or is_expired:
            return None
        used_at = 0 if token.used_at is None else from_datetime(token.used_at)
        if self._last_use.should_write(token.id, used_at, now):
            self._database.write_later(lambda transaction: transaction.execute("touch_token", token.id, now))
        roles = tuple(role for role in token.roles if role in decode(user_roles))
        return token.model_copy(update={"roles": roles})

    async def add(
        self,
        user: str,
        label: str,
        roles: Iterable[str] | None = None,
        *,
        workflows: Iterable[str] | None = None,
        expires_at: datetime | None = None,
        by: str,
    ) -> tuple[TokenInfo, str]:
        """Create a token, and return it with its secret. The secret is not stored and cannot be read again.

        Args:
            user: the user for whom the token acts.
            label: the token's purpose, for people.
            roles: a subset of the user's roles; None means all that the user has now.
            workflows: the only workflows that the token can use; None means all that the user can use.
            expires_at: when the token expires; None means never.
            by: the person who creates the token.

        Raises:
            UserNotFoundError: there is no such user.
            InvalidOptionError: the user lacks one of the roles or workflows, the label is invalid, or `expires_at` has
                passed.

        Survives a crash: the token with its audit record, or neither.
        """
        token_id = self._secret_ids.token_id()
        secret = f"{_PREFIX}_{token_id}_{self._secret_ids.secret()}"
        requested_roles = None if roles is None else check_roles(roles)
        workflow_names = None if workflows is None else sorted(set(workflows))
        expires_at_us = None if expires_at is None else from_datetime(expires_at)
        for name in workflow_names or ():
            check_name(name, "workflow name")
        if len(label) > limits.LABEL_VALUE_CHARACTERS or not label.isprintable():
            raise InvalidOptionError("label", f"must be at most {limits.LABEL_VALUE_CHARACTERS} visible characters")

        def add(transaction: Transaction) -> TokenInfo:
            user_key, owner = find_user(transaction.rows, user)
            granted = owner.roles if requested_roles is None else requested_roles
            if missing := [role for role in granted if role not in owner.roles]:
                raise InvalidOptionError("roles", f"{owner.name} does not have the role {' or '.join(missing)}")
            # `sees` says whether the user may use a workflow.
            if forbidden := [name for name in workflow_names or () if not owner.sees(name)]:
                raise InvalidOptionError("workflows", f"{owner.name} cannot use the workflow {' or '.join(forbidden)}")
            if expires_at_us is not None and expires_at_us <= transaction.now:
                raise InvalidOptionError("expires_at", "must be in the future")
            workflows_json = None if workflow_names is None else encode(workflow_names)
            values = (
                token_id,
                user_key,
                label,
                hash_of(secret),
                encode(granted),
                workflows_json,
                transaction.now,
                expires_at_us,
            )
            transaction.execute("add_token", *values)
            detail = {
                "token": token_id,
                "user": owner.name,
                "label": label,
                "roles": granted,
                "workflows": workflow_names,
            }
            transaction.audit("token.add", acting.get(), None, detail, by=by)
            return _load_token(transaction, token_id)

        return await self._database.write(add), secret

    async def revoke(self, token_id: str, by: str) -> TokenInfo:
        """Revoke a token and return it. One that is already revoked stays as it is.

        Raises:
            TokenNotFoundError: there is no token with this id.

        Survives a crash: the change with its audit record, or neither.
        """

        def revoke(transaction: Transaction) -> TokenInfo:
            token = _load_token(transaction, token_id)
            if token.revoked_at is not None:
                return token
            transaction.execute("revoke_token", token_id, transaction.now)
            # The server's live streams check their credentials again when this setting changes. Any random text would
            # do as the new value.
            transaction.execute("put_setting", RIGHTS_VERSION, self._secret_ids.token_id())
            transaction.audit("token.revoke", acting.get(), None, {"token": token_id, "user": token.user}, by=by)
            return _load_token(transaction, token_id)

        return await self._database.write(revoke)


def _load_token(transaction: Transaction, token_id: str) -> TokenInfo:
    rows = transaction.rows("find_token", token_id) if token_id.isprintable() else []
    if not rows:
        raise TokenNotFoundError(token_id[:_SHOWN_CHARACTERS])
    [(_hash, _user_roles, _user_disabled_at, *columns)] = rows
    return _token_info(columns)


def _token_info(row: Iterable[Any]) -> TokenInfo:
    """Return the token in a row, limited to the workflows that both the token and its user allow."""
    token_id, user, label, roles, token_workflows, user_workflows, *instants = row
    # Each column is a JSON list of workflows, or None for no restriction.
    restrictions = [set(decode(text)) for text in (token_workflows, user_workflows) if text is not None]
    names = ("created_at", "expires_at", "used_at", "revoked_at")
    return TokenInfo(
        id=token_id,
        user=user,
        label=label,
        roles=tuple(decode(roles)),
        workflows=tuple(sorted(set.intersection(*restrictions))) if restrictions else None,
        **{name: to_datetime(at) for name, at in zip(names, instants, strict=True) if at is not None},
    )
