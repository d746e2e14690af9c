"""Authorization: the roles, the permissions that they grant, and the check that each route declares.

A `Principal` is the authenticated caller of a request. Its roles decide what it may do (`GRANTS`). It may also be
*limited* to certain workflows, which hides all other runs (`scoped_engine.py`) and removes the permissions that affect
every workflow. Each route must declare a permission with `allow`, even if it is public; a test checks this.
"""

from dataclasses import dataclass
from enum import StrEnum
from typing import Any

from fastapi import Depends, Request

from osprotocol.errors import NotPermittedError, NotSignedInError
from osprotocol.protocol.http import TokenInfo, UserInfo
from osprotocol.server.query_parameters import check_query
from osprotocol.server.settings import ServerSettings


class Permission(StrEnum):
    """The permission that a route requires. The value completes "is not allowed to ..." in error messages.

    ``RESPOND`` is for routes and tools that answer any kind of request. It only admits the caller, and
    `permission_to_answer` then gives the permission for the request at hand: ``STEER`` or ``ANSWER``.
    """

    PUBLIC = "use public pages"
    OWN = "manage their own account"
    READ = "see runs"
    START = "start runs"
    STEER = "pause, resume, cancel, retry or fork runs, or answer attention requests"
    ANSWER = "answer approvals and inputs"
    RESPOND = "respond to runs"
    DELETE = "delete runs"
    WORKERS = "evict workers"
    PEOPLE = "manage users"
    WEBHOOKS = "manage webhooks"
    AUDIT = "read the audit log"


class Role(StrEnum):
    """A user's role. Roles are not a hierarchy: an operator cannot vote, and an approver cannot start runs."""

    VIEWER = "viewer"
    OPERATOR = "operator"
    APPROVER = "approver"
    ADMIN = "admin"


_ANY_ROLE = frozenset((Permission.PUBLIC, Permission.OWN, Permission.READ))
"""The permissions that every role grants."""
GRANTS: dict[Role, frozenset[Permission]] = {
    Role.VIEWER: _ANY_ROLE,
    Role.OPERATOR: _ANY_ROLE | {Permission.START, Permission.STEER, Permission.RESPOND, Permission.AUDIT},
    Role.APPROVER: _ANY_ROLE | {Permission.ANSWER, Permission.RESPOND, Permission.AUDIT},
    Role.ADMIN: _ANY_ROLE
    | {Permission.DELETE, Permission.WORKERS, Permission.PEOPLE, Permission.WEBHOOKS, Permission.AUDIT},
}

_GLOBAL_PERMISSIONS = frozenset((Permission.WORKERS, Permission.PEOPLE, Permission.WEBHOOKS))
"""The permissions that affect all workflows, which a limited principal never has. For example, a limited user who could
manage users could create an unlimited user."""


def permission_to_answer(kind: str) -> Permission:
    """Return the permission needed to answer a request. Attention requests concern code, so they go to operators."""
    return Permission.STEER if kind == "attention" else Permission.ANSWER


@dataclass(frozen=True, slots=True)
class Principal:
    """The authenticated caller of a request. Streams compare principals to detect a change of rights.

    Attributes:
        name: the user's name, as recorded in votes and the audit log.
        roles: the roles in effect; a token may have fewer than its user.
        via: how the caller was authenticated: ``session``, ``token ID``, ``link ID`` or ``slack ID``.
        workflows: the workflows whose runs are visible; None means all.
        session: the hash of the browser session; None if the request has no session.
        strict: whether the user is barred from approving runs that they started, as long as another user could.
        request: the id of the only visible request, for a user who came by an answer link without signing in (see
            `answer_links.py`); otherwise None.
    """

    name: str
    roles: frozenset[Role]
    via: str
    workflows: frozenset[str] | None = None
    session: str | None = None
    strict: bool = True
    request: str | None = None

    @classmethod
    def of(
        cls,
        user_or_token: UserInfo | TokenInfo,
        via: str,
        settings: ServerSettings,
        *,
        session: str | None = None,
        request: str | None = None,
    ) -> Principal:
        """Return the principal of a user or a token. `via`, `session` and `request` become its attributes."""
        name = user_or_token.user if isinstance(user_or_token, TokenInfo) else user_or_token.name
        workflows = None if user_or_token.workflows is None else frozenset(user_or_token.workflows)
        roles = frozenset(map(Role, user_or_token.roles))
        return cls(name, roles, via, workflows, session, strict=not settings.allow_self_approval, request=request)

    def may(self, permission: Permission) -> bool:
        """Return whether a role grants a permission and no workflow restriction removes it."""
        if self.workflows is not None and permission in _GLOBAL_PERMISSIONS:
            return False
        return any(permission in GRANTS[role] for role in self.roles)

    def check(self, permission: Permission) -> None:
        """Require a permission.

        Raises:
            NotPermittedError: no role grants it, or a workflow restriction removes it.
        """
        if not self.may(permission):
            # If a role grants the permission, then the limit to certain workflows is the cause, so report that.
            if any(permission in GRANTS[role] for role in self.roles):
                self.check_unlimited(permission.value)
            role_names = " or ".join(role.value for role in Role if permission in GRANTS[role])
            requirement = "a token with the role" if self.via.startswith("token ") else "the role"
            raise NotPermittedError(self.name, permission.value, f"this needs {requirement} {role_names}")

    def check_unlimited(self, action: str) -> None:
        """Reject an action that affects all workflows if the principal is limited to some.

        Raises:
            NotPermittedError: the principal is limited.
        """
        if self.workflows is not None:
            subject = "token" if self.via.startswith("token ") else "user"
            raise NotPermittedError(self.name, action, f"this {subject} is limited to certain workflows")

    def check_session(self, action: str, advice: str = "sign in and do so under Settings") -> None:
        """Require a browser session for an action whose effect would outlast the revocation of a leaked token.

        Examples are redirecting a user's votes or answer links. A principal who may manage users is exempt. `action`
        completes "is not allowed to ..." in the error.

        Raises:
            NotPermittedError: the principal has no session, and may not manage users.
        """
        if self.session is None and not self.may(Permission.PEOPLE):
            raise NotPermittedError(self.name, f"{action} with a token", advice)

    def sees(self, workflow: str) -> bool:
        """Return whether a workflow's runs are visible to this principal."""
        return self.workflows is None or workflow in self.workflows


def allow(permission: Permission) -> Any:
    """Return the FastAPI dependency with which a route declares its permission.

    The dependency authenticates the request, checks the permission, and resolves to the `Principal`, which it also
    stores in ``request.state.principal``. A route uses it as ``principal: Annotated[Principal,
    allow(Permission.READ)]``. A public route declares ``dependencies=[allow(Permission.PUBLIC)]``, which checks
    nothing.
    """

    async def permitted(request: Request) -> Principal | None:
        if permission is Permission.PUBLIC:
            return None
        # An earlier dependency, such as `answer_links.allow`, may have authenticated the request already.
        principal: Principal | None = getattr(request.state, "principal", None)
        if principal is None:
            principal = request.state.principal = await request.app.state.authenticator.identify(request)
        if principal is None:
            raise NotSignedInError()
        principal.check(permission)
        # Every protected API route passes through here, so this is also where its query parameters are checked.
        if request.url.path.startswith("/api/"):
            check_query(request)
        return principal

    # `http/openapi.py` and the tests read this attribute to find a route's permission.
    permitted.permission = permission  # type: ignore[attr-defined]
    return Depends(permitted)


def sees_redacted(principal: Principal) -> bool:
    """Return whether a principal has no role but viewer, and so gets values redacted with ``fully=True``."""
    return principal.roles <= {Role.VIEWER}
