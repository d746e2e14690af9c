"""People who sign in with the account of their company: which user that is, and what their groups there give."""

from __future__ import annotations

from collections.abc import Mapping
from shlex import quote
from typing import NamedTuple

from osprotocol import _limits
from osprotocol._lifecycle.votes import identity
from osprotocol._services.accounts.users import check_groups, check_user_name
from osprotocol._services.webhooks.receivers import Receivers
from osprotocol._store.directory import user_of_row
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import encode
from osprotocol.engine import Acting
from osprotocol.errors import InvalidNameError, NotPermittedError
from osprotocol.protocol.http import ROLES, UserInfo

_SHOWN_GROUPS = 10


class Account(NamedTuple):
    """An account that somebody has elsewhere, as who keeps it tells of it.

    Attributes:
        issuer: who keeps it.
        subject: its id there, which is never given to another person.
        address: how people write it: an e-mail address that is verified, or a name. None if none is verified.
        groups: of the person; None if nothing is told of groups.
    """

    issuer: str
    subject: str
    address: str | None
    groups: tuple[str, ...] | None


class SignOns(Receivers):
    """The accounts with which the users in the database of an engine sign in."""

    async def name_with(self, account: Account) -> str | None:
        """The name of the user who signs in with an account; None before the first time."""
        rows = await self._rows("user_with_account", account.issuer, account.subject)
        return str(rows[0][1]) if rows else None

    async def admit(self, account: Account, roles: Mapping[str, bool], *, via: str) -> UserInfo:
        """The user who signs in with an account, with the roles and groups of now. At the first time the user is added.

        Args:
            account: the account.
            roles: those that depend on the account, and whether it has them. Other roles stay as they are. If it is
                empty, groups stay too, and nobody is added.
            via: for the audit log.

        Raises:
            NotPermittedError: the person may not sign in, with the reason.
            InvalidNameError: the address cannot be the name of a user.
            InvalidOptionError: the person is in too many groups.

        Survives a crash: what changed, with its audit record.
        """

        def act(transaction: Transaction) -> UserInfo:
            key = _find(transaction, account, via)
            if key is None:
                return _add(transaction, account, roles, via)
            return _update(transaction, key, account, roles, via)

        user = await self._write(act)
        if user.disabled:
            raise NotPermittedError(user.name, "sign in", "an admin disabled this user")
        if not user.roles:  # that was written, for this person's tokens and other sessions
            raise _no_role(account)
        return user


def _find(transaction: Transaction, account: Account, via: str) -> int | None:
    """The row of the user who has the account, or whom an admin expects to have it; None if there is none.

    Raises:
        NotPermittedError: a user has that name or address, and only an admin can say that it is the same person.
    """
    if rows := transaction.rows("user_with_account", account.issuer, account.subject):
        return int(rows[0][0])
    if account.address is None:
        problem = "the provider does not confirm that the e-mail address of this account is verified"
        raise NotPermittedError("this account", "sign in", problem)
    known_as = identity(account.address)
    rows = transaction.rows("user_with_address", known_as)
    is_expected = bool(rows) and rows[0][1] is None
    rows = rows or transaction.rows("find_user", known_as)
    if not rows:
        return None
    key, name = int(rows[0][0]), user_of_row(transaction.rows("user_by_key", rows[0][0])[0]).name
    if not is_expected:
        advice = f"osp user change {quote(name)} --account {quote(account.address)}"
        problem = f"another user has this name or address. If it is the same person, an admin can run '{advice}'"
        raise NotPermittedError(account.address, "sign in", problem)
    transaction.change("connect_user", key, known_as, account.issuer, account.subject)
    detail = {"user": name, "account": account.address, "issuer": account.issuer}
    transaction.note("user.change", Acting(name, via), None, detail)
    return key


def _add(transaction: Transaction, account: Account, roles: Mapping[str, bool], via: str) -> UserInfo:
    name, given = account.address or "", tuple(role for role in ROLES if roles.get(role))
    known_as, groups = check_user_name(name), _groups_of(account)
    if not roles:
        advice = f"an admin can add this person with 'osp user add NAME --account {quote(name)}'"
        raise NotPermittedError(name, "sign in", advice)
    if "/" in name:
        raise InvalidNameError("user name", name[:40], "it contains a slash")
    if not given:
        raise _no_role(account)
    transaction.change("add_user", name, known_as, encode(given), encode(groups), None, transaction.now)
    key = transaction.rows("find_user", known_as)[0][0]
    transaction.change("connect_user", key, known_as, account.issuer, account.subject)
    detail = {"user": name, "roles": given, "groups": groups, "issuer": account.issuer}
    transaction.note("user.add", Acting(name, via), None, detail)
    return user_of_row(transaction.rows("user_by_key", key)[0])


def _update(transaction: Transaction, key: int, account: Account, roles: Mapping[str, bool], via: str) -> UserInfo:
    """Give a user the roles and groups of now; what was different before is in the audit log."""
    user = user_of_row(transaction.rows("user_by_key", key)[0])
    given = tuple(role for role in ROLES if roles.get(role, role in user.roles))
    groups = _groups_of(account) if roles else user.groups
    detail: dict[str, object] = {}
    if given != user.roles:
        transaction.change("set_roles", key, encode(given))
        transaction.change("close_answer_links", key)
        detail |= {"roles": given, "rolesBefore": user.roles}
    if groups != user.groups:
        transaction.change("set_groups", key, encode(groups))
        detail |= {"groups": groups, "groupsBefore": user.groups}
    if detail:
        transaction.note("user.change", Acting(user.name, via), None, {"user": user.name, **detail})
    return user.model_copy(update={"roles": given, "groups": groups})


def _groups_of(account: Account) -> tuple[str, ...]:
    """The groups that a request could name; no other one means anything here."""
    names = (name.strip() for name in account.groups or ())
    return check_groups(
        name
        for name in names
        if name.isprintable() and 0 < len(name) <= _limits.NAME_CHARACTERS and not name.startswith("@")
    )


def _no_role(account: Account) -> NotPermittedError:
    problem = "the sign-in told no groups, and without a group this account has no role"
    if account.groups is not None:
        shown = ", ".join(account.groups[:_SHOWN_GROUPS]) or "none"
        problem = f"none of the groups of this account has a role here (its groups: {shown})"
    return NotPermittedError(account.address or "this account", "sign in", problem)
