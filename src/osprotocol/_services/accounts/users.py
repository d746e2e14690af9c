"""Who may act through a server: users, and the tokens by which programs act for them."""

from __future__ import annotations

import hashlib
import hmac
from collections.abc import Callable, Iterable
from datetime import datetime
from typing import Any, TypeVar

from osprotocol import _limits
from osprotocol._clock import US_PER_S, from_datetime, to_datetime, to_iso
from osprotocol._engine.engine import EmbeddedEngine
from osprotocol._ids import Ids, check_name
from osprotocol._invisible import has_invisible
from osprotocol._lifecycle.votes import check_not_group, check_person, identity
from osprotocol._services.accounts.slack import set_confirmed
from osprotocol._store.directory import check_answers, find, user_of_row
from osprotocol._store.transaction import FunctionOperation, Transaction
from osprotocol._values.json import decode, encode
from osprotocol.engine import acting
from osprotocol.errors import (
    InvalidNameError,
    InvalidOptionError,
    TokenNotFoundError,
    UserExistsError,
)
from osprotocol.protocol.http import ROLES, TokenInfo, UserInfo

T = TypeVar("T")

RIGHTS_VERSION = "rights"
"""The setting that gets a new value whenever a user is changed or a token revoked, so that open streams notice."""
_SEEN_EVERY_US = 60 * US_PER_S
_REMEMBERED = 10_000
_SHOWN = 40  # characters of a name or id that there is none of
_PREFIX = "osp"


class Accounts:
    """Users and tokens in the database of an engine.

    What reads gives what is committed; what writes is durable when it returns, with its audit record.
    """

    def __init__(self, engine: EmbeddedEngine) -> None:
        self._engine = engine
        self._ids = Ids()  # of its own: secrets are never reproducible, not even where the engine's ids are
        self._used: dict[str, int] = {}

    # -------------------------------------------------------------------- users

    async def users(self) -> list[UserInfo]:
        """Everybody, by name."""
        return [user_of_row(row) for row in await self._rows("all_users")]

    async def find_user(self, name: str) -> UserInfo | None:
        """The person of that name, however it is spelled in capitals and Unicode forms."""
        rows = await self._rows("find_user", identity(name))
        return user_of_row(rows[0]) if rows else None

    async def password_hash_of(self, name: str) -> str | None:
        """What was stored as the hash of that person's password."""
        rows = await self._rows("password_of", identity(name))
        return rows[0][0] if rows else None

    async def add_user(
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
        """Let a person sign in. With `workflows`, the person can use only those.

        Raises:
            UserExistsError: there is such a person.
            InvalidOptionError: a role is none, there are too many groups, or the account is another user's.
            InvalidNameError: the name cannot be one, nor can that of a group or workflow.

        Survives a crash: it is done, with its audit record, or not.
        """
        given, known_as, member_of = _roles(roles), check_user_name(name), check_groups(groups)
        only = None if workflows is None else _workflows(workflows)

        def add(transaction: Transaction) -> UserInfo:
            if rows := transaction.rows("find_user", known_as):
                raise UserExistsError(user_of_row(rows[0]).name)
            values = (name, known_as, encode(given), encode(member_of), password_hash, transaction.now)
            transaction.change("add_user", *values)
            key = transaction.rows("find_user", known_as)[0][0]
            if account:
                _expect(transaction, key, account)
            if only is not None:
                transaction.change("set_workflows", key, encode(only))
            detail = {"user": name, "roles": given, "password": password_hash is not None}
            detail |= {"groups": member_of} if member_of else {}
            detail |= {"workflows": only} if only else {}
            detail |= {"account": account} if account else {}
            transaction.note("user.add", acting.get(), None, detail, by=by)
            return user_of_row(transaction.rows("find_user", known_as)[0])

        return await self._write(add)

    async def change_user(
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
        """Change what is given. A new password and disabling close the person's sessions and links.

        Other roles and another account close the links with which the person answers requests. After disabling
        and with another account, the person has to confirm their Slack accounts again.

        Args:
            name: of the person.
            roles: the new ones; None leaves them as they are.
            groups: the new ones; None leaves them as they are.
            workflows: the only ones that the person can use from now on; None leaves them as they are.
            all_workflows: lift the limit to some workflows.
            account: the address of the account with which the person signs in from now on; "" is none.
            password_hash: of the new password; None leaves the old one.
            disabled: whether the person is refused; None leaves that as it is.
            by: who changes it.
            keep_an_admin: refuse what would leave nobody who could undo it.

        Raises:
            UserNotFoundError: there is no such person.
            InvalidOptionError: a role is none, there are too many groups, the account is another user's, or it is the
                only admin.
            InvalidNameError: a group or workflow cannot have that name.

        Survives a crash: it is done, with its audit record, or not.
        """
        given, member_of = None if roles is None else _roles(roles), None if groups is None else check_groups(groups)
        only = None if workflows is None else _workflows(workflows)
        if only is not None and all_workflows:
            raise InvalidOptionError("workflows", "name some workflows or allow all of them, not both")

        def change(transaction: Transaction) -> UserInfo:
            key, user = find(transaction.rows, name)
            detail: dict[str, Any] = {"user": user.name}
            if given is not None:
                transaction.change("set_roles", key, encode(given))
                detail |= {"roles": given, "rolesBefore": user.roles}
            if member_of is not None:
                transaction.change("set_groups", key, encode(member_of))
                detail |= {"groups": member_of, "groupsBefore": user.groups}
            if only is not None or all_workflows:
                transaction.change("set_workflows", key, None if only is None else encode(only))
                detail |= {"workflows": only or "all", "workflowsBefore": user.workflows or "all"}
            if account is not None:
                _expect(transaction, key, account)
                detail["account"] = account
            if password_hash is not None:
                transaction.change("set_password", key, password_hash)
                detail["password"] = True
            if disabled is not None:
                transaction.change("set_disabled", key, transaction.now if disabled else None)
                detail["disabled"] = disabled
            if password_hash is not None or disabled:
                transaction.change("close_sessions", key)
                transaction.change("close_links", key)
            if disabled or account is not None:
                set_confirmed(transaction, user.name, (), by=by)
            if given not in (None, user.roles) or account is not None:
                transaction.change("close_answer_links", key)
            everybody = map(user_of_row, transaction.rows("all_users"))
            if keep_an_admin and not any(map(_manages_users, everybody)):
                raise InvalidOptionError("user", f"{user.name} is the only admin; make another user an admin first")
            transaction.change("put_setting", RIGHTS_VERSION, self._ids.token_id())
            transaction.note("user.change", acting.get(), None, detail, by=by)
            return user_of_row(transaction.rows("user_by_key", key)[0])

        return await self._write(change)

    async def set_away(self, name: str, until: datetime | None, deputy: str | None, *, by: str) -> UserInfo:
        """Let a deputy answer what a person is asked by name, until the person is back. With None, that is now.

        Raises:
            UserNotFoundError: there is no such person, or no such deputy.
            InvalidOptionError: it ends in the past, the deputy is the same person, or one of them cannot answer.

        Survives a crash: it is done, with its audit record, or not.
        """
        ends = None if until is None else from_datetime(until)

        def change(transaction: Transaction) -> UserInfo:
            key, user = find(transaction.rows, name)
            other = None if ends is None else find(transaction.rows, deputy or "")[1]
            if ends is not None and ends <= transaction.now:
                raise InvalidOptionError("until", "must be in the future")
            if other is not None and other.name == user.name:
                raise InvalidOptionError("deputy", "must be another person")
            if other is not None:
                check_answers(user, "user")  # a deputy gives no answer that the person could not give
                check_answers(other, "deputy")
                if user.workflows is not None and not any(map(other.sees, user.workflows)):
                    raise InvalidOptionError("deputy", f"{other.name} cannot use any workflow of {user.name}")
            transaction.change("set_away", key, None if other is None else other.name, ends)
            detail: dict[str, Any] = {"user": user.name}
            detail |= {} if ends is None or other is None else {"until": to_iso(ends), "deputy": other.name}
            transaction.note("user.back" if other is None else "user.away", acting.get(), None, detail, by=by)
            return user_of_row(transaction.rows("user_by_key", key)[0])

        return await self._write(change)

    # ------------------------------------------------------------------- tokens

    async def tokens(self, user: str | None = None) -> list[TokenInfo]:
        """Everybody's, or one person's, oldest first; revoked and expired ones too."""
        found = [_token(row) for row in await self._rows("all_tokens")]
        return found if user is None else [token for token in found if identity(token.user) == identity(user)]

    async def find_token(self, secret: str) -> TokenInfo | None:
        """The token, if it is one that counts: known, not expired, not revoked, its person not disabled.

        Its roles and workflows are those that its person still has. Its use is written at most once a minute.
        """
        prefix, _, rest = secret.partition("_")
        token_id, _, _ = rest.partition("_")
        rows = await self._rows("find_token", token_id) if prefix == _PREFIX else []
        stored, roles, disabled_at, *columns = rows[0] if rows else ("", "[]", None)
        # Compared even where there is nothing, so that the time taken tells nothing.
        matches = hmac.compare_digest(stored, hash_of(secret))
        if not rows or not matches or disabled_at is not None:
            return None
        token, now = _token(columns), self._engine.clock.now()
        if token.revoked_at is not None or (token.expires_at is not None and from_datetime(token.expires_at) <= now):
            return None
        self._note_use(token, now)
        kept = tuple(role for role in token.roles if role in decode(roles))
        return token.model_copy(update={"roles": kept})

    def _note_use(self, token: TokenInfo, now: int) -> None:
        stored = 0 if token.used_at is None else from_datetime(token.used_at)
        if not self._is_news(token.id, stored, now):
            return
        touch = FunctionOperation(lambda transaction: transaction.change("touch_token", token.id, now))
        self._engine.writer.put(touch, lazy=True)

    async def add_token(
        self,
        user: str,
        label: str,
        roles: Iterable[str] | None = None,
        *,
        workflows: Iterable[str] | None = None,
        expires_at: datetime | None = None,
        by: str,
    ) -> tuple[TokenInfo, str]:
        """Make a token for a person; its secret text is given once and not kept.

        Args:
            user: for whom it acts.
            label: what it is for.
            roles: at most those of the person; None means all of them.
            workflows: the only ones whose runs are there for it; None means all that the person can use.
            expires_at: from when on it is refused; None means never.
            by: who makes it.

        Raises:
            UserNotFoundError: there is no such person.
            InvalidOptionError: a role or a workflow is not the person's.

        Survives a crash: it is done, with its audit record, or not.
        """
        token_id = self._ids.token_id()
        secret = f"{_PREFIX}_{token_id}_{self._ids.secret()}"
        wanted, only = None if roles is None else _roles(roles), None if workflows is None else sorted(set(workflows))
        until = None if expires_at is None else from_datetime(expires_at)
        for name in only or ():
            check_name(name, "workflow name")
        if len(label) > _limits.LABEL_VALUE_CHARACTERS or not label.isprintable():
            raise InvalidOptionError("label", f"must be at most {_limits.LABEL_VALUE_CHARACTERS} visible characters")

        def add(transaction: Transaction) -> TokenInfo:
            key, person = find(transaction.rows, user)
            given = person.roles if wanted is None else wanted
            beyond = [role for role in given if role not in person.roles]
            if beyond:
                raise InvalidOptionError("roles", f"{person.name} does not have the role {' or '.join(beyond)}")
            if hidden := [name for name in only or () if not person.sees(name)]:
                raise InvalidOptionError("workflows", f"{person.name} cannot use the workflow {' or '.join(hidden)}")
            if until is not None and until <= transaction.now:
                raise InvalidOptionError("expires_at", "must be in the future")
            listed = None if only is None else encode(only)
            values = (token_id, key, label, hash_of(secret), encode(given), listed, transaction.now, until)
            transaction.change("add_token", *values)
            detail = {"token": token_id, "user": person.name, "label": label, "roles": given, "workflows": only}
            transaction.note("token.add", acting.get(), None, detail, by=by)
            return _token(transaction.rows("find_token", token_id)[0][3:])

        return await self._write(add), secret

    async def revoke_token(self, token_id: str, by: str) -> TokenInfo:
        """Refuse a token from now on; one that is revoked already stays as it is.

        Raises:
            TokenNotFoundError: there is none with that id.

        Survives a crash: it is done, with its audit record, or not.
        """

        def revoke(transaction: Transaction) -> TokenInfo:
            rows = transaction.rows("find_token", token_id) if token_id.isprintable() else []
            if not rows:
                raise TokenNotFoundError(token_id[:_SHOWN])
            token = _token(rows[0][3:])
            if token.revoked_at is not None:
                return token
            transaction.change("revoke_token", token_id, transaction.now)
            transaction.change("put_setting", RIGHTS_VERSION, self._ids.token_id())
            transaction.note("token.revoke", acting.get(), None, {"token": token_id, "user": token.user}, by=by)
            return _token(transaction.rows("find_token", token_id)[0][3:])

        return await self._write(revoke)

    # ------------------------------------------------------------------ at work

    def _is_news(self, what: str, stored: int, now: int) -> bool:
        """Whether it is to be written that a token or session is in use; True once a minute."""
        if 0 <= now - max(stored, self._used.get(what, 0)) < _SEEN_EVERY_US:
            return False
        if len(self._used) >= _REMEMBERED:
            self._used.clear()
        self._used[what] = now
        return True

    async def _rows(self, query: str, *arguments: object) -> list[tuple[Any, ...]]:
        return await self._engine.readers.look(lambda reading: reading.rows(query, arguments))

    async def _write(self, run: Callable[[Transaction], T]) -> T:
        self._engine.store.check_usable()
        who = acting.get()

        def whole(transaction: Transaction) -> T:
            # The commit runs in the context of whoever opened the group, or in a thread: say again who acts.
            mark = acting.set(who)
            try:
                # Others share the commit: what is refused after it wrote must take that back by itself.
                with transaction.savepoint():
                    result = run(transaction)
            finally:
                acting.reset(mark)
            return result

        return await self._engine.writer.execute(whole, human=True)


def hash_of(secret: str) -> str:
    """What is kept of a secret. It has 256 random bits, so that a plain hash is enough."""
    return hashlib.sha256(secret.encode("utf-8", "surrogatepass")).hexdigest()


def _expect(transaction: Transaction, key: int, address: str) -> None:
    """Let the next one who signs in with an account of that address be this user.

    Raises:
        InvalidOptionError: it is another user's.
    """
    known_as = identity(address) or None
    rows = [] if known_as is None else transaction.rows("user_with_address", known_as)
    if rows and rows[0][0] != key:
        name = user_of_row(transaction.rows("user_by_key", rows[0][0])[0]).name
        raise InvalidOptionError("account", f"{address[:_SHOWN]} is the account of user {name}")
    transaction.change("connect_user", key, known_as, None, None)


def _token(row: Iterable[Any]) -> TokenInfo:
    token_id, user, label, roles, own_workflows, user_workflows, *instants = row
    limits = [set(decode(text)) for text in (own_workflows, user_workflows) if text is not None]
    names = ("created_at", "expires_at", "used_at", "revoked_at")
    return TokenInfo(
        id=token_id,
        user=user,
        label=label,
        roles=tuple(decode(roles)),
        workflows=tuple(sorted(set.intersection(*limits))) if limits else None,
        **{name: to_datetime(at) for name, at in zip(names, instants, strict=True) if at is not None},
    )


def _roles(given: Iterable[str]) -> tuple[str, ...]:
    """Roles in their order, each once.

    Raises:
        InvalidOptionError: one of them is none, or there are none.
    """
    wanted = {str(role) for role in given}
    strange = sorted(wanted - set(ROLES))
    if strange or not wanted:
        problem = f"{strange[0][:40]!r} is not a role" if strange else "at least one is required"
        raise InvalidOptionError("roles", f"{problem}; roles are {', '.join(ROLES)}")
    return tuple(role for role in ROLES if role in wanted)


def _workflows(given: Iterable[str]) -> tuple[str, ...]:
    """The workflows of a limited user, sorted, each once.

    Raises:
        InvalidOptionError: there are none. InvalidNameError: a workflow cannot have that name.
    """
    names = tuple(sorted({check_name(name, "workflow name") for name in given}))
    if not names:
        raise InvalidOptionError("workflows", "at least one is required; disable a user who may use none")
    return names


def _manages_users(user: UserInfo) -> bool:
    return "admin" in user.roles and not user.disabled and user.workflows is None


def check_groups(given: Iterable[str]) -> tuple[str, ...]:
    """Names of groups in order, each once.

    Raises:
        InvalidOptionError: there are too many. InvalidNameError: a group cannot have that name.
    """
    groups = {identity(name): name.strip() for name in given}
    if len(groups) > _limits.GROUPS_PER_PERSON:
        limit = _limits.GROUPS_PER_PERSON
        raise InvalidOptionError("groups", f"{len(groups)} groups are over the limit GROUPS_PER_PERSON = {limit}")
    for name in groups.values():
        if name.startswith("@"):
            raise InvalidNameError("group name", name[:40], "leave out the @")
        if not name.isprintable() or not 0 < len(name) <= _limits.NAME_CHARACTERS:
            raise InvalidNameError("group name", name[:40], "it is empty, too long or has invisible characters")
    return tuple(sorted(groups.values()))


def check_user_name(name: str) -> str:
    """The identity of a new user.

    Raises:
        InvalidNameError: nobody can have that name.
    """
    check_not_group(name)
    known_as = check_person(name)
    if not name.isprintable() or name != name.strip() or has_invisible(name):
        raise InvalidNameError("user name", name[:40], "it has invisible characters")
    return known_as
