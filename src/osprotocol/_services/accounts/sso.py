"""`SsoAccounts`: maps single sign-on accounts to users, and updates their roles and groups from the provider.

`server/sso/` authenticates a person with the identity provider, and then `server/sso/single_sign_on.py` calls
`sign_in`. The account's user is the first of these:

1. The user who is *connected* to the account, by its issuer and subject.
2. The user for whom an admin has *reserved* the account's address. That user is then connected.
3. A new user, named after the address.

A matching name or address alone never connects an account, because it may belong to another person.
"""

from collections.abc import Mapping
from typing import NamedTuple

from osprotocol._foundation import limits
from osprotocol._foundation.platform import system
from osprotocol._lifecycle.votes import identity
from osprotocol._services.accounts.address_changes import adopt_provider_address
from osprotocol._services.accounts.users import check_groups, check_user_name, load_user
from osprotocol._store.database import Database
from osprotocol._store.directory import find_user
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import encode
from osprotocol.engine import Acting
from osprotocol.errors import InvalidNameError, NotPermittedError
from osprotocol.protocol.http import ROLES, UserInfo

_SHOWN_GROUPS = 10


class MissingClaims(NamedTuple):
    """Why a provider may have reported less than it knows. What is missing is then unknown, not empty.

    Attributes:
        problem: the cause and the remedy, for an error message.
        is_lasting: the next sign-in will have the same gap, as when an account has too many groups for the provider to
            list. False if a call to the provider has failed.
    """

    problem: str
    is_lasting: bool


class Account(NamedTuple):
    """An account as its identity provider describes it.

    Attributes:
        issuer: identifies the provider.
        subject: the provider's id for the account, which is never given to another person.
        address: a verified email address, or a name. None if no address is verified.
        groups: the account's groups; None if the provider has not reported them.
        gap: why the address or the groups may be missing; None if there is no such reason.
        unverified_address: the email address if it is not verified; otherwise "".
    """

    issuer: str
    subject: str
    address: str | None
    groups: tuple[str, ...] | None
    gap: MissingClaims | None = None
    unverified_address: str = ""


class SsoAccounts:
    """The single sign-on accounts of users."""

    def __init__(self, database: Database) -> None:
        self._database = database

    async def find_user_name(self, account: Account) -> str | None:
        """Return the name of the user who signs in with an account; None before its first sign-in."""
        rows = await self._database.rows("user_with_account", account.issuer, account.subject)
        return next((name for _key, name in rows), None)

    async def sign_in(self, account: Account, roles: Mapping[str, bool], *, via: str) -> UserInfo:
        """Return the user of an account, after updating the address, roles and groups. The first sign-in adds the user.

        Args:
            account: the authenticated account.
            roles: for each role that the provider controls, whether the account has it. Other roles stay as they are.
                An empty mapping means that admins manage the users: groups stay too, and no user is added.
            via: how the person signed in, for the audit log.

        Raises:
            NotPermittedError: the person may not sign in, with the reason.
            InvalidNameError: the address is not a valid user name.
            InvalidOptionError: the account is in too many groups.

        Survives a crash: every change, with its audit record.
        """

        def provision(transaction: Transaction) -> UserInfo:
            # Without the lock, another server could add this account's user between two reads, and it would look like
            # another person with the same name.
            transaction.lock("sign-in")
            key = _find_or_connect(transaction, account, via)
            if key is None:
                return _add_user(transaction, account, roles, via)
            return _update_user(transaction, key, account, roles, via)

        user = await self._database.write(provision)
        if user.disabled:
            raise NotPermittedError(user.name, "sign in", "an admin disabled this user")
        # This is raised after the commit, so that the user's tokens and other sessions lose the roles too.
        if not user.roles:
            raise _no_role_error(account)
        return user


def _find_or_connect(transaction: Transaction, account: Account, via: str) -> int | None:
    """Return the row key of the account's user; None if the user has yet to be added.

    If an admin has reserved the account's address for a user, that user is connected first.

    Raises:
        NotPermittedError: the account is new and has no verified address. Or a user has this name or address, and only
            an admin can declare that it is the same person.
    """
    for key, _name in transaction.rows("user_with_account", account.issuer, account.subject):
        return int(key)
    if account.address is None:
        problem = "the provider does not confirm that the e-mail address of this account is verified"
        if account.gap is not None:
            problem += f"; {account.gap.problem}"
        raise NotPermittedError("this account", "sign in", problem)
    address_identity = identity(account.address)
    if rows := transaction.rows("user_with_address", address_identity):
        key, connected_issuer = rows[0]
        is_reserved = connected_issuer is None
    elif rows := transaction.rows("find_user", address_identity):
        key, *_ = rows[0]
        is_reserved = False
    else:
        return None
    name = load_user(transaction, key).name
    if not is_reserved:
        advice = f"osp user change {system.quote(name)} --account {system.quote(account.address)}"
        problem = f"another user has this name or address. If it is the same person, an admin can run '{advice}'"
        raise NotPermittedError(account.address, "sign in", problem)
    transaction.execute("connect_user", key, address_identity, account.issuer, account.subject)
    detail = {"user": name, "account": account.address, "issuer": account.issuer}
    transaction.audit("user.change", Acting(name, via), None, detail)
    return int(key)


def _add_user(transaction: Transaction, account: Account, roles: Mapping[str, bool], via: str) -> UserInfo:
    """Add the user for an account's first sign-in, or raise one of the errors that `SsoAccounts.sign_in` lists."""
    name = account.address or ""
    granted = tuple(role for role in ROLES if roles.get(role))
    user_identity = check_user_name(name)
    groups = _groups_of(account)
    if not roles:
        advice = f"an admin can add this person with 'osp user add NAME --account {system.quote(name)}'"
        raise NotPermittedError(name, "sign in", advice)
    if "/" in name:
        raise InvalidNameError("user name", name[:40], "it contains a slash")
    if not granted:
        raise _no_role_error(account)
    # None is the password hash: this user has no password.
    transaction.execute("add_user", name, user_identity, encode(granted), encode(groups), None, transaction.now)
    key, _ = find_user(transaction.rows, name)
    transaction.execute("connect_user", key, user_identity, account.issuer, account.subject)
    detail = {"user": name, "roles": granted, "groups": groups, "issuer": account.issuer}
    transaction.audit("user.add", Acting(name, via), None, detail)
    return load_user(transaction, key)


def _update_user(transaction: Transaction, key: int, account: Account, roles: Mapping[str, bool], via: str) -> UserInfo:
    """Set a user's address, roles and groups to the account's, with an audit record of the previous ones.

    Raises:
        NotPermittedError: the provider has left out the groups, on which the user's rights depend.
    """
    user = load_user(transaction, key)
    # A role that the provider does not control stays as the user has it. If it controls none, the groups stay too.
    granted = tuple(role for role in ROLES if roles.get(role, role in user.roles))
    groups = _groups_of(account) if roles else user.groups
    # The groups are unknown. Removing rights would punish the person for the provider's fault, and keeping them could
    # outlast their removal at the provider. So reject the sign-in if a role would be lost, or if the stored groups
    # could never be checked again. Otherwise keep the stored groups.
    if roles and account.groups is None and account.gap is not None:
        would_lose_role = not set(user.roles) <= set(granted)
        has_uncheckable_groups = bool(user.groups) and account.gap.is_lasting
        if would_lose_role or has_uncheckable_groups:
            raise NotPermittedError(user.name, "sign in", account.gap.problem)
        groups = user.groups
    address = account.address or account.unverified_address
    detail = adopt_provider_address(transaction, key, user, address, is_verified=account.address is not None)
    if granted != user.roles:
        transaction.execute("set_roles", key, encode(granted))
        transaction.execute("close_answer_links", key)
        detail |= {"roles": granted, "rolesBefore": user.roles}
    if groups != user.groups:
        transaction.execute("set_groups", key, encode(groups))
        detail |= {"groups": groups, "groupsBefore": user.groups}
    if detail:
        transaction.audit("user.change", Acting(user.name, via), None, {"user": user.name, **detail})
    return load_user(transaction, key)


def _groups_of(account: Account) -> tuple[str, ...]:
    """Return the account's groups that have valid names; a request could not name the others."""
    names = (name.strip() for name in account.groups or ())
    return check_groups(
        name
        for name in names
        if name.isprintable() and 0 < len(name) <= limits.NAME_CHARACTERS and not name.startswith("@")
    )


def _no_role_error(account: Account) -> NotPermittedError:
    """Return the error for an account whose groups give it no role."""
    problem = "the sign-in told no groups, and without a group this account has no role"
    if account.groups is not None:
        shown = ", ".join(account.groups[:_SHOWN_GROUPS]) or "none"
        problem = f"none of the groups of this account has a role here (its groups: {shown})"
    elif account.gap is not None:
        problem = account.gap.problem
    return NotPermittedError(account.address or "this account", "sign in", problem)
