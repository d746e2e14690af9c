"""Changes the address of a user's single sign-on account, and remembers the old address.

Runs and requests name people by address, and are not rewritten when it changes. So two settings, both defined in
`_store/directory.py`, keep the history:

- A user's *other addresses* are all that the account has had or claimed. A rule that bars one of them from answering,
  such as ``four_eyes``, bars the user too. They grant nothing.
- A *former address* maps to the user who may still answer the requests that name it, or to "" for nobody.

`sso.py` calls `adopt_provider_address` at each sign-in, and `users.py` calls `retire_address` when an admin changes an
account.
"""

import logging

from osprotocol._lifecycle.eligibility import identity, name_key
from osprotocol._services.accounts.stored_addresses import addresses_of
from osprotocol._store.directory import FORMER_ADDRESS_PREFIX, OTHER_ADDRESSES_PREFIX, other_addresses
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import encode
from osprotocol.protocol.http import UserInfo

_log = logging.getLogger("osprotocol.server")


def adopt_provider_address(
    transaction: Transaction, key: int, user: UserInfo, address: str, *, is_verified: bool
) -> dict[str, object]:
    """Adopt the address that the identity provider reports at a sign-in, and return the details for the audit log.

    An address that is unverified or another user's is not adopted. It gives no rights and gets no mail, and is only
    added to the user's other addresses. `key` is the user's row key. The result is empty if nothing changed.
    """
    new_address = identity(address)
    if new_address == user.account or not new_address or not name_key(new_address).isprintable():
        return {}
    owner_keys = {
        owner_key
        for query in ("user_with_address", "find_user")
        for owner_key, *_ in transaction.rows(query, new_address)
    }
    is_another_users = bool(owner_keys - {key})
    if is_another_users or not is_verified:
        reason = "is another user's" if is_verified else "is not verified"
        _log.warning("user %s keeps the address %s, because %r %s", user.name, user.account, new_address, reason)
        return {"accountClaimed": new_address} if _add_other_address(transaction, user, new_address) else {}
    retire_address(transaction, user, new_address, keeps_rights=True)
    transaction.execute("set_account", key, new_address)
    # Links that answer a request without a sign-in may have been mailed to the old address.
    transaction.execute("close_answer_links", key)
    return {"account": new_address, "accountBefore": user.account}


def retire_address(transaction: Transaction, user: UserInfo, new_address: str, *, keeps_rights: bool) -> None:
    """Keep a user's current address as a former address, and redirect its notifications to `new_address`.

    The old address always stays among the user's other addresses. Without `keeps_rights`, the user can no longer answer
    requests that name any former address. `user` is the user before the change, and `new_address` is an identity, or ""
    if the account is removed.
    """
    owner = identity(user.name)
    if user.account is not None and user.account != new_address:
        _add_other_address(transaction, user, user.account)
        transaction.execute("put_setting", FORMER_ADDRESS_PREFIX + name_key(user.account), owner)
        # An account's address may be a plain name, which cannot receive mail.
        if "@" in new_address and "@" in user.account:
            _redirect_notifications(transaction, owner, user.account, new_address)
    if not keeps_rights:
        for address in other_addresses(transaction.rows, user):
            # Set the value to "", but only if the former address still maps to this user.
            transaction.execute("move_setting", FORMER_ADDRESS_PREFIX + address, owner, "")


def _redirect_notifications(transaction: Transaction, owner: str, old_address: str, new_address: str) -> None:
    """Replace an address among those at which a user is notified."""
    entries = addresses_of(transaction.rows, owner)
    if entries:
        redirected = [
            entry | {"to": new_address} if identity(entry["to"]) == old_address else entry for entry in entries
        ]
        transaction.execute("put_reach", owner, encode(redirected))


def _add_other_address(transaction: Transaction, user: UserInfo, address: str) -> bool:
    """Add an address to a user's other addresses, and return whether it was new."""
    addresses = other_addresses(transaction.rows, user)
    if is_new := name_key(address) not in addresses:
        transaction.execute(
            "put_setting", OTHER_ADDRESSES_PREFIX + identity(user.name), encode([*addresses, name_key(address)])
        )
    return is_new
