"""`SlackAccounts`: which Slack accounts users have proved to own.

A click in Slack identifies only a *member ID*, such as ``U012AB3CD``. Before it may count as a user's vote, the user
must confirm the account:

1. The member ID is added to the user's notification addresses.
2. At the first click, `server/channels/slack/interactions.py` calls `create_code`, and shows that Slack account a link.
3. The user opens the link while signed in, and `server/console/pages/slack.py` calls `is_valid_code` and `confirm`.

The proof is a flag on the stored address, so removing the address also removes the proof.
"""

import re
from collections.abc import Collection
from typing import Final

from osprotocol._foundation.clock import US_PER_S
from osprotocol._foundation.ids import Ids
from osprotocol._lifecycle.eligibility import identity
from osprotocol._services.accounts.credentials import hash_of
from osprotocol._services.accounts.stored_addresses import addresses_by_owner, addresses_of, is_person
from osprotocol._store.database import Database
from osprotocol._store.directory import Query, find_user
from osprotocol._store.interface import Reader
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import encode
from osprotocol.engine import acting
from osprotocol.protocol.http import UserInfo

SLACK: Final = "slack"
"""The name of the notification channel in which people can also vote. No other channel may have this name."""
SLACK_ID: Final = re.compile(r"[CGUW][A-Z0-9]{5,30}")
"""The ID of a Slack channel (C or G) or of a member (U or W)."""
CONFIRMED: Final = "confirmed"
"""The key of the flag in a stored address."""
_CODE_PREFIX: Final = "slack/"
"""Codes are stored in the ``links`` table, with this prefix and the member ID in place of a request id.

No URL path can name a request id with a slash, so a code can never be used as a link that answers a request.
"""
_CODE_LIFETIME_US: Final = 600 * US_PER_S


class SlackAccounts:
    """Connects Slack member IDs with users."""

    def __init__(self, database: Database, secret_ids: Ids) -> None:
        self._database, self._secret_ids = database, secret_ids

    async def find_user(self, member: str) -> UserInfo | None:
        """Return the user who has a member ID as an address, whether it is confirmed or not.

        The result is None unless exactly one user has the address, and that user is enabled.
        """

        def read(reader: Reader) -> UserInfo | None:
            owners = owners_of_member(reader.query, member)
            if len(owners) != 1:
                return None
            _, user = find_user(reader.query, owners[0])
            return None if user.disabled else user

        return await self._database.read_small(read)

    async def confirmed(self, name: str) -> tuple[str, ...]:
        """Return the member IDs that a user has proved to own."""
        return await self._database.read_small(lambda reader: confirmed_accounts(reader.query, name))

    async def create_code(self, name: str, member: str) -> str:
        """Create the code with which a user proves to own a Slack account. Show the code to that account only.

        The code works once, for that user, within ten minutes.

        Raises:
            UserNotFoundError: there is no such user.
        """
        code = self._secret_ids.secret()

        def add(transaction: Transaction) -> None:
            key, _ = find_user(transaction.rows, name)
            expires_at = transaction.now + _CODE_LIFETIME_US
            transaction.execute("forget_links", transaction.now)
            transaction.execute("add_link", hash_of(code), key, expires_at, _CODE_PREFIX + member)

        await self._database.write(add)
        return code

    async def is_valid_code(self, name: str, member: str, code: str) -> bool:
        """Return whether `confirm` would accept a code."""
        now = self._database.clock.now()
        return await self._database.read_small(lambda reader: _is_valid_code(reader.query, name, member, code, now))

    async def confirm(self, name: str, member: str, code: str) -> bool:
        """Let a Slack account vote for a user from now on. Return False if the code is not valid for both.

        Survives a crash: the change with its audit record, or neither.
        """

        def confirm(transaction: Transaction) -> bool:
            if not _is_valid_code(transaction.rows, name, member, code, transaction.now):
                return False
            transaction.execute("use_link", hash_of(code), transaction.now)
            set_confirmed(transaction, name, {*confirmed_accounts(transaction.rows, name), member}, by=name)
            return True

        return await self._database.write(confirm)


def is_member_address(channel: str, to: str) -> bool:
    """Return whether an address is one person's Slack account, as opposed to a Slack channel or another service."""
    return channel == SLACK and to[:1] in ("U", "W")


def owners_of_member(fetch: Query, member: str) -> list[str]:
    """Return the identities of the users who have a member ID as an address."""
    return [
        owner
        for owner, addresses in addresses_by_owner(fetch).items()
        if is_person(owner) and any((address["channel"], address["to"]) == (SLACK, member) for address in addresses)
    ]


def confirmed_accounts(fetch: Query, name: str) -> tuple[str, ...]:
    """Return the member IDs that a user has proved to own."""
    return tuple(address["to"] for address in addresses_of(fetch, name) if address.get(CONFIRMED))


def set_confirmed(transaction: Transaction, name: str, members: Collection[str], *, by: str) -> None:
    """Mark exactly these of a user's Slack addresses as confirmed, with an audit record for each change."""
    previously_confirmed = confirmed_accounts(transaction.rows, name)
    if set(previously_confirmed) == set(members):
        return
    addresses = addresses_of(transaction.rows, name)
    for address in addresses:
        address.pop(CONFIRMED, None)
        if address["channel"] == SLACK and address["to"] in members:
            address[CONFIRMED] = True
    transaction.execute("put_reach", identity(name), encode(addresses))
    user_key, user = find_user(transaction.rows, name)
    for member in sorted({*previously_confirmed} ^ {*members}):
        action = "slack.confirm" if member in members else "slack.end"
        transaction.audit(action, acting.get(), None, {"user": user.name, "member": member}, by=by)
    if set(previously_confirmed) - set(members):
        # Messages to the removed account contain links that answer for the user.
        transaction.execute("close_answer_links", user_key)


def _is_valid_code(fetch: Query, name: str, member: str, code: str, now: int) -> bool:
    """Return whether a code is unused, unexpired, and was created for this enabled user and this member ID."""
    # The account must already be an address of the user, so that nobody can be tricked into confirming another one.
    if not SLACK_ID.fullmatch(member) or owners_of_member(fetch, member) != [identity(name)]:
        return False
    user_key, user = find_user(fetch, name)
    return not user.disabled and fetch("find_link", hash_of(code), _CODE_PREFIX + member, now) == [(user_key,)]
