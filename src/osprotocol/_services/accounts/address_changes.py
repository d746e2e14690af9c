"""A user's account gets another address. The old one is kept, because runs and requests still have it."""

from __future__ import annotations

import logging

from osprotocol._lifecycle.eligibility import identity, name_key
from osprotocol._services.accounts.stored_addresses import addresses_of
from osprotocol._store.directory import FORMER_ADDRESS_PREFIX, OTHER_ADDRESSES_PREFIX, other_addresses
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import encode
from osprotocol.protocol.http import UserInfo

_log = logging.getLogger("osprotocol.server")


def follow_provider(
    transaction: Transaction, key: int, user: UserInfo, address: str, *, is_verified: bool
) -> dict[str, object]:
    """Take over the address that a sign-in reports, and return the details for the audit log.

    An address that is unverified or another user's gives no rights and gets no mail. It only excludes the user.
    """
    new = identity(address)
    if new == user.account or not new or not name_key(new).isprintable():
        return {}
    owners = {owner for query in ("user_with_address", "find_user") for owner, *_ in transaction.rows(query, new)}
    if owners - {key} or not is_verified:
        why = "is another user's" if is_verified else "is not verified"
        _log.warning("user %s keeps the address %s, because %r %s", user.name, user.account, new, why)
        return {"accountClaimed": new} if _remember(transaction, user, new) else {}
    retire_address(transaction, user, new, keeps_rights=True)
    transaction.execute("set_account", key, new)
    transaction.execute("close_answer_links", key)
    return {"account": new, "accountBefore": user.account}


def retire_address(transaction: Transaction, user: UserInfo, new: str, *, keeps_rights: bool) -> None:
    """Keep a user's address as a former one, and send its mail to the new one.

    It excludes the user for good. Only with `keeps_rights` can they answer requests that name a former address.
    """
    owner = identity(user.name)
    if user.account is not None and user.account != new:
        _remember(transaction, user, user.account)
        transaction.execute("put_setting", FORMER_ADDRESS_PREFIX + name_key(user.account), owner)
        if "@" in new and "@" in user.account and (stored := addresses_of(transaction.rows, owner)):
            moved = [one | {"to": new} if identity(one["to"]) == user.account else one for one in stored]
            transaction.execute("put_reach", owner, encode(moved))
    for address in () if keeps_rights else other_addresses(transaction.rows, user):
        transaction.execute("move_setting", FORMER_ADDRESS_PREFIX + address, owner, "")


def _remember(transaction: Transaction, user: UserInfo, address: str) -> bool:
    known = other_addresses(transaction.rows, user)
    if is_new := name_key(address) not in known:
        transaction.execute(
            "put_setting", OTHER_ADDRESSES_PREFIX + identity(user.name), encode([*known, name_key(address)])
        )
    return is_new
