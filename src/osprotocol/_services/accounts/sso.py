"""`SsoAccounts`: maps single sign-on accounts to users, and keeps their roles and groups in step with the provider."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from osprotocol._foundation import limits
from osprotocol._foundation.platform import system
from osprotocol._lifecycle.votes import identity
from osprotocol._services.accounts.address_changes import follow_provider
from osprotocol._services.accounts.users import check_groups, check_user_name, load_user
from osprotocol._store.database import Database
from osprotocol._store.directory import find_user
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import encode
from osprotocol.engine import Acting
from osprotocol.errors import InvalidNameError, NotPermittedError
from osprotocol.protocol.http import ROLES, UserInfo

_SHOWN_GROUPS = 10


class Gap(NamedTuple):
    """Why a provider may have told less than it knows. What is missing is then unknown, not empty.

    Attributes:
        problem: the cause, with the remedy.
        is_lasting: it will be the same at the next sign-in.
    """

    problem: str
    is_lasting: bool


class Account(NamedTuple):
    """An account as its identity provider describes it.

    Attributes:
        issuer: the provider.
        subject: the provider's id for the account, which is never given to another person.
        address: a verified e-mail address, or a name. None if no address is verified.
        groups: None if the provider reports no groups.
        gap: why the address or the groups may be missing.
        unverified: the e-mail address, if it is not verified.
    """

    issuer: str
    subject: str
    address: str | None
    groups: tuple[str, ...] | None
    gap: Gap | None = None
    unverified: str = ""


class SsoAccounts:
    """The single sign-on accounts of users."""

    def __init__(self, database: Database) -> None:
        self._database = database

    async def find_user_name(self, account: Account) -> str | None:
        """Return the name of the user who signs in with an account; None before its first sign-in."""
        rows = await self._database.rows("user_with_account", account.issuer, account.subject)
        return next((name for _key, name in rows), None)

    async def sign_in(self, account: Account, roles: Mapping[str, bool], *, via: str) -> UserInfo:
        """Return the user of an account, after updating its address, roles and groups. The first sign-in adds it.

        Args:
            account: the authenticated account.
            roles: for each role that the provider controls, whether the account has it. Other roles stay as they are.
                If it is empty, groups stay too, and no user is added.
            via: for the audit log.

        Raises:
            NotPermittedError: the person may not sign in, with the reason.
            InvalidNameError: the address is not a valid user name.
            InvalidOptionError: the account is in too many groups.

        Survives a crash: every change, with its audit record.
        """

        def provision(transaction: Transaction) -> UserInfo:
            # Otherwise the user that another server adds between two of these reads would look like a namesake.
            transaction.lock("sign-in")
            key = _find_or_connect(transaction, account, via)
            if key is None:
                return _add(transaction, account, roles, via)
            return _update(transaction, key, account, roles, via)

        user = await self._database.write(provision)
        if user.disabled:
            raise NotPermittedError(user.name, "sign in", "an admin disabled this user")
        if not user.roles:  # raised after the commit, so that the user's tokens and other sessions lose the roles too
            raise _no_role(account)
        return user


def _find_or_connect(transaction: Transaction, account: Account, via: str) -> int | None:
    """Return the key of the account's user, connecting it if an admin has reserved its address; None if there is none.

    Raises:
        NotPermittedError: a user has this name or address, and only an admin can declare it the same person.
    """
    for key, _name in transaction.rows("user_with_account", account.issuer, account.subject):
        return int(key)
    if account.address is None:
        problem = "the provider does not confirm that the e-mail address of this account is verified"
        problem += "" if account.gap is None else f"; {account.gap.problem}"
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


def _add(transaction: Transaction, account: Account, roles: Mapping[str, bool], via: str) -> UserInfo:
    name, granted = account.address or "", tuple(role for role in ROLES if roles.get(role))
    user_identity, groups = check_user_name(name), _groups_of(account)
    if not roles:
        advice = f"an admin can add this person with 'osp user add NAME --account {system.quote(name)}'"
        raise NotPermittedError(name, "sign in", advice)
    if "/" in name:
        raise InvalidNameError("user name", name[:40], "it contains a slash")
    if not granted:
        raise _no_role(account)
    transaction.execute("add_user", name, user_identity, encode(granted), encode(groups), None, transaction.now)
    key, _ = find_user(transaction.rows, name)
    transaction.execute("connect_user", key, user_identity, account.issuer, account.subject)
    detail = {"user": name, "roles": granted, "groups": groups, "issuer": account.issuer}
    transaction.audit("user.add", Acting(name, via), None, detail)
    return load_user(transaction, key)


def _update(transaction: Transaction, key: int, account: Account, roles: Mapping[str, bool], via: str) -> UserInfo:
    """Set a user's address, roles and groups to the account's, with an audit record of the previous ones.

    Raises:
        NotPermittedError: the provider has left out the groups, on which the user's rights depend.
    """
    user = load_user(transaction, key)
    granted = tuple(role for role in ROLES if roles.get(role, role in user.roles))
    groups = _groups_of(account) if roles else user.groups
    if roles and account.groups is None and account.gap is not None:
        # Removing them would punish the person, and letting them be used would outlast their removal at the provider.
        if set(user.roles) - set(granted) or (user.groups and account.gap.is_lasting):
            raise NotPermittedError(user.name, "sign in", account.gap.problem)
        groups = user.groups
    address = account.address or account.unverified
    detail = follow_provider(transaction, key, user, address, is_verified=account.address is not None)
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


def _no_role(account: Account) -> NotPermittedError:
    problem = "the sign-in told no groups, and without a group this account has no role"
    if account.groups is not None:
        shown = ", ".join(account.groups[:_SHOWN_GROUPS]) or "none"
        problem = f"none of the groups of this account has a role here (its groups: {shown})"
    elif account.gap is not None:
        problem = account.gap.problem
    return NotPermittedError(account.address or "this account", "sign in", problem)
