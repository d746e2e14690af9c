"""`Users`: who may sign in to a server, with which roles, groups and workflows.

Roles say what a user may do, groups let a request name several approvers at once, and a list of workflows restricts the
user to those. Users are disabled, not deleted.

A user's *key* is the number of the row, and the *identity* is the name with case and Unicode form normalized. The
*account* is the address with which the user signs in through single sign-on (`sso.py`). An *answer link* lets the user
answer one request without signing in, and a *sign-in link* signs the user in once (`links.py`).

Queries such as ``"find_user"`` are the names of SQL statements in the store. A change and its audit record are one
transaction. The record names `acting`, the person for whom a server handles the request, or else the argument `by`. Its
run is None, since no run is concerned.
"""

from collections.abc import Iterable
from datetime import datetime
from typing import Any

from osprotocol._foundation import limits
from osprotocol._foundation.clock import from_datetime, to_iso
from osprotocol._foundation.ids import Ids, check_name
from osprotocol._foundation.invisible import has_invisible
from osprotocol._lifecycle.votes import check_not_group, check_person, identity
from osprotocol._services.accounts.address_changes import retire_address
from osprotocol._services.accounts.slack import set_confirmed
from osprotocol._store.database import Database
from osprotocol._store.directory import Query, check_can_answer, find_user, user_of_row
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import encode
from osprotocol.engine import acting
from osprotocol.errors import InvalidNameError, InvalidOptionError, UserExistsError
from osprotocol.protocol.http import ROLES, UserInfo

RIGHTS_VERSION = "rights"
"""The setting that gets a new value whenever a user is changed or a token revoked, so that open streams notice."""
_SHOWN_CHARACTERS = 40  # of a rejected value, in an error


class Users:
    """The ``users`` table. `secret_ids` generates the random values of `RIGHTS_VERSION`."""

    def __init__(self, database: Database, secret_ids: Ids) -> None:
        self._database, self._secret_ids = database, secret_ids

    async def all(self) -> list[UserInfo]:
        """Return all users, sorted by name."""
        return [user_of_row(row) for row in await self._database.rows("all_users")]

    async def find(self, name: str) -> UserInfo | None:
        """Return the user with this name, ignoring case and Unicode form; None if there is none."""
        rows = await self._database.rows("find_user", identity(name))
        return user_of_row(rows[0]) if rows else None

    async def password_hash_of(self, name: str) -> str | None:
        """Return the stored hash of a user's password; None if there is no such user, or no password."""
        rows = await self._database.rows("password_of", identity(name))
        return next((password_hash for (password_hash,) in rows), None)

    async def add(
        self,
        name: str,
        roles: Iterable[str],
        *,
        groups: Iterable[str] = (),
        workflows: Iterable[str] | None = None,
        account: str | None = None,
        password_hash: str | None = None,
        by: str,
    ) -> UserInfo:
        """Add a user and return it. The arguments are as in `change`; `workflows=None` allows all workflows.

        Raises:
            UserExistsError: a user has this name.
            InvalidOptionError: a role is unknown, there are too many groups, or the account is another user's.
            InvalidNameError: the name of the user, a group or a workflow is invalid.

        Survives a crash: the user with its audit record, or neither.
        """
        new_roles = check_roles(roles)
        user_identity = check_user_name(name)
        new_groups = check_groups(groups)
        allowed_workflows = None if workflows is None else _check_workflows(workflows)

        def add(transaction: Transaction) -> UserInfo:
            if rows := transaction.rows("find_user", user_identity):
                raise UserExistsError(user_of_row(rows[0]).name)
            values = (name, user_identity, encode(new_roles), encode(new_groups), password_hash, transaction.now)
            transaction.execute("add_user", *values)
            key, _ = find_user(transaction.rows, name)
            if account:
                _reserve_account(transaction, key, account)
            if allowed_workflows is not None:
                transaction.execute("set_workflows", key, encode(allowed_workflows))
            detail = {"user": name, "roles": new_roles, "password": password_hash is not None}
            if new_groups:
                detail["groups"] = new_groups
            if allowed_workflows:
                detail["workflows"] = allowed_workflows
            if account:
                detail["account"] = account
            transaction.audit("user.add", acting.get(), None, detail, by=by)
            return load_user(transaction, key)

        return await self._database.write(add)

    async def change(
        self,
        name: str,
        *,
        roles: Iterable[str] | None = None,
        groups: Iterable[str] | None = None,
        workflows: Iterable[str] | None = None,
        all_workflows: bool = False,
        account: str | None = None,
        password_hash: str | None = None,
        disabled: bool | None = None,
        by: str,
        keep_an_admin: bool = False,
    ) -> UserInfo:
        """Change a user and return the result. An argument that is None leaves its property as it is.

        Some changes also revoke credentials:

        - A new password or disabling closes the user's sessions and all links.
        - Other roles or another account close the user's answer links.
        - After disabling or with another account, Slack accounts must be confirmed again.

        Args:
            name: the user's name.
            roles: replace the user's roles.
            groups: replace the user's groups.
            workflows: the only workflows that the user can use from now on.
            all_workflows: remove the restriction to some workflows.
            account: the address of the user's single sign-on account; "" removes it.
            password_hash: the hash of the new password.
            disabled: whether the user is locked out.
            by: the person who makes the change.
            keep_an_admin: reject a change after which no admin would be left to undo it.

        Raises:
            UserNotFoundError: there is no such user.
            InvalidOptionError: a role is unknown, there are too many groups, the account is another user's, or the user
                is the only admin.
            InvalidNameError: the name of a group or workflow is invalid.

        Survives a crash: the change with its audit record, or neither.
        """
        new_roles = None if roles is None else check_roles(roles)
        new_groups = None if groups is None else check_groups(groups)
        allowed_workflows = None if workflows is None else _check_workflows(workflows)
        if allowed_workflows is not None and all_workflows:
            raise InvalidOptionError("workflows", "name some workflows or allow all of them, not both")

        def change(transaction: Transaction) -> UserInfo:
            key, user = find_user(transaction.rows, name)
            detail: dict[str, Any] = {"user": user.name}
            if new_roles is not None:
                transaction.execute("set_roles", key, encode(new_roles))
                detail |= {"roles": new_roles, "rolesBefore": user.roles}
            if new_groups is not None:
                transaction.execute("set_groups", key, encode(new_groups))
                detail |= {"groups": new_groups, "groupsBefore": user.groups}
            if allowed_workflows is not None or all_workflows:
                transaction.execute(
                    "set_workflows", key, None if allowed_workflows is None else encode(allowed_workflows)
                )
                detail |= {"workflows": allowed_workflows or "all", "workflowsBefore": user.workflows or "all"}
            if account is not None:
                _reserve_account(transaction, key, account)
                # Keep the old address as a former address, and redirect its notifications. The user can no longer
                # answer requests that name a former address.
                retire_address(transaction, user, identity(account), keeps_rights=False)
                detail["account"] = account
                if user.account:
                    detail["accountBefore"] = user.account
            if password_hash is not None:
                transaction.execute("set_password", key, password_hash)
                detail["password"] = True
            if disabled is not None:
                transaction.execute("set_disabled", key, transaction.now if disabled else None)
                detail["disabled"] = disabled
            _revoke_credentials(
                transaction,
                key,
                user,
                has_new_password=password_hash is not None,
                has_new_account=account is not None,
                has_other_roles=new_roles is not None and new_roles != user.roles,
                is_disabled=bool(disabled),
                by=by,
            )
            # This read sees the changes above, and raising rolls them back.
            users = map(user_of_row, transaction.rows("all_users"))
            if keep_an_admin and not any(map(_can_manage_users, users)):
                raise InvalidOptionError("user", f"{user.name} is the only admin; make another user an admin first")
            # Any random text would do as the new value.
            transaction.execute("put_setting", RIGHTS_VERSION, self._secret_ids.token_id())
            transaction.audit("user.change", acting.get(), None, detail, by=by)
            return load_user(transaction, key)

        return await self._database.write(change)

    async def set_away(self, name: str, until: datetime | None, deputy: str | None, *, by: str) -> UserInfo:
        """Let a deputy answer the requests that name a user, until an instant. `until=None` ends the absence now.

        Raises:
            UserNotFoundError: there is no such user or deputy.
            InvalidOptionError: `until` is in the past, the deputy is the same user, or one of them cannot answer.

        Survives a crash: the change with its audit record, or neither.
        """
        ends_at = None if until is None else from_datetime(until)

        def change(transaction: Transaction) -> UserInfo:
            key, user = find_user(transaction.rows, name)
            if ends_at is None:
                # Clear the deputy and the end of the absence.
                transaction.execute("set_away", key, None, None)
                transaction.audit("user.back", acting.get(), None, {"user": user.name}, by=by)
                return load_user(transaction, key)
            _, deputy_user = find_user(transaction.rows, deputy or "")
            if ends_at <= transaction.now:
                raise InvalidOptionError("until", "must be in the future")
            if deputy_user.name == user.name:
                raise InvalidOptionError("deputy", "must be another person")
            check_can_answer(user, "user")  # a deputy must not give an answer that the user could not give
            check_can_answer(deputy_user, "deputy")
            # The deputy must be allowed to use at least one of the user's workflows.
            if user.workflows is not None and not any(map(deputy_user.sees, user.workflows)):
                raise InvalidOptionError("deputy", f"{deputy_user.name} cannot use any workflow of {user.name}")
            transaction.execute("set_away", key, deputy_user.name, ends_at)
            detail = {"user": user.name, "until": to_iso(ends_at), "deputy": deputy_user.name}
            transaction.audit("user.away", acting.get(), None, detail, by=by)
            return load_user(transaction, key)

        return await self._database.write(change)


def _revoke_credentials(
    transaction: Transaction,
    key: int,
    user: UserInfo,
    *,
    has_new_password: bool,
    has_new_account: bool,
    has_other_roles: bool,
    is_disabled: bool,
    by: str,
) -> None:
    """Revoke the sessions, links and Slack confirmations that a change of a user invalidates; see `Users.change`."""
    if has_new_password or is_disabled:
        transaction.execute("close_sessions", key)
        transaction.execute("close_links", key)
    if is_disabled or has_new_account:
        # Leave none of the user's Slack accounts confirmed.
        set_confirmed(transaction, user.name, (), by=by)
    if has_other_roles or has_new_account:
        transaction.execute("close_answer_links", key)


def load_user(transaction: Transaction, key: int) -> UserInfo:
    """Return the user with this key, who must exist."""
    [row] = transaction.rows("user_by_key", key)
    return user_of_row(row)


def enabled_user(fetch: Query, key: int) -> UserInfo | None:
    """Return the user with this key; None if there is none, or the user is disabled.

    `fetch` runs a named query, as `Transaction.rows` does.
    """
    return next((user for user in map(user_of_row, fetch("user_by_key", key)) if not user.disabled), None)


def require_enabled(transaction: Transaction, name: str) -> int:
    """Return the key of an enabled user.

    Raises:
        UserNotFoundError: there is no such user.
        InvalidOptionError: the user is disabled.
    """
    key, user = find_user(transaction.rows, name)
    if user.disabled:
        raise InvalidOptionError("user", f"{user.name} is disabled")
    return key


def _reserve_account(transaction: Transaction, key: int, address: str) -> None:
    """Reserve an address for a user, so that the next single sign-on with it is connected to that user.

    Any account that was connected before is disconnected. An empty address only does that.

    Raises:
        InvalidOptionError: the address is another user's.
    """
    address_identity = identity(address) or None
    rows = [] if address_identity is None else transaction.rows("user_with_address", address_identity)
    for owner_key, _issuer in rows:
        if owner_key != key:
            name = load_user(transaction, owner_key).name
            raise InvalidOptionError("account", f"{address[:_SHOWN_CHARACTERS]} is the account of user {name}")
    # The issuer and subject stay None until that sign-in.
    transaction.execute("connect_user", key, address_identity, None, None)


def check_roles(roles: Iterable[str]) -> tuple[str, ...]:
    """Return roles in lower case and without duplicates, in the order of `ROLES`.

    Raises:
        InvalidOptionError: a role is unknown, or there are none.
    """
    requested = {str(role).lower() for role in roles}
    unknown = sorted(requested - set(ROLES))
    if unknown or not requested:
        problem = f"{unknown[0][:_SHOWN_CHARACTERS]!r} is not a role" if unknown else "at least one is required"
        raise InvalidOptionError("roles", f"{problem}; roles are {', '.join(ROLES)}")
    return tuple(role for role in ROLES if role in requested)


def _check_workflows(workflows: Iterable[str]) -> tuple[str, ...]:
    """Return the workflows of a restricted user, sorted and without duplicates.

    Raises:
        InvalidOptionError: there are none.
        InvalidNameError: a name is invalid.
    """
    names = tuple(sorted({check_name(name, "workflow name") for name in workflows}))
    if not names:
        raise InvalidOptionError("workflows", "at least one is required; disable a user who may use none")
    return names


def _can_manage_users(user: UserInfo) -> bool:
    """Return whether a user can change users, which takes an enabled admin who is not limited to some workflows."""
    return "admin" in user.roles and not user.disabled and user.workflows is None


def check_groups(groups: Iterable[str]) -> tuple[str, ...]:
    """Return group names, sorted and without duplicates.

    Raises:
        InvalidOptionError: there are too many.
        InvalidNameError: a name is invalid.
    """
    # Names with the same identity are duplicates, and the last spelling is kept.
    names = {identity(name): name.strip() for name in groups}.values()
    if len(names) > limits.GROUPS_PER_PERSON:
        limit = limits.GROUPS_PER_PERSON
        raise InvalidOptionError("groups", f"{len(names)} groups are over the limit GROUPS_PER_PERSON = {limit}")
    for name in names:
        shown = name[:_SHOWN_CHARACTERS]
        if name.startswith("@"):
            raise InvalidNameError("group name", shown, "leave out the @")
        if not name.isprintable() or not 0 < len(name) <= limits.NAME_CHARACTERS:
            raise InvalidNameError("group name", shown, "it is empty, too long or has invisible characters")
    return tuple(sorted(names))


def check_user_name(name: str) -> str:
    """Check the name of a new user, and return its identity.

    Raises:
        InvalidNameError: the name is invalid.
    """
    # In a list of approvers, a name that begins with "@" means a group.
    check_not_group(name)
    user_identity = check_person(name)
    if not name.isprintable() or name != name.strip() or has_invisible(name):
        raise InvalidNameError("user name", name[:_SHOWN_CHARACTERS], "it has invisible characters")
    return user_identity
