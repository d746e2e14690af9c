"""Authorization: roles, permissions, and the dependency with which each route declares its permission."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum
from typing import Any

from fastapi import Depends, Request

from osprotocol.errors import NotPermittedError, NotSignedInError
from osprotocol.protocol.http import TokenInfo, UserInfo
from osprotocol.server.query_parameters import check_query
from osprotocol.server.settings import ServerSettings


class Permission(StrEnum):
    """The permission that a route requires. The value completes "is not allowed to ..."."""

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
GRANTS: dict[Role, frozenset[Permission]] = {
    Role.VIEWER: _ANY_ROLE,
    Role.OPERATOR: _ANY_ROLE | {Permission.START, Permission.STEER, Permission.RESPOND, Permission.AUDIT},
    Role.APPROVER: _ANY_ROLE | {Permission.ANSWER, Permission.RESPOND, Permission.AUDIT},
    Role.ADMIN: _ANY_ROLE
    | {Permission.DELETE, Permission.WORKERS, Permission.PEOPLE, Permission.WEBHOOKS, Permission.AUDIT},
}

_GLOBAL_PERMISSIONS = frozenset((Permission.WORKERS, Permission.PEOPLE, Permission.WEBHOOKS))
"""Permissions that affect all workflows. For example, a user who can create users can create an unlimited one."""


def permission_to_answer(kind: str) -> Permission:
    """Return the permission needed to answer a request. Attention requests concern code, so they go to operators."""
    return Permission.STEER if kind == "attention" else Permission.ANSWER


@dataclass(frozen=True, slots=True)
class Principal:
    """The authenticated caller of a request.

    Attributes:
        name: the user's name, as recorded in votes and the audit log.
        roles: the roles in effect; a token may have fewer than its user.
        via: ``session``, ``token ID``, ``link ID`` or ``slack ID``.
        workflows: the workflows whose runs are visible; None means all.
        session: the hash of the browser session, if the request has one.
        strict: whether the user is barred from approving runs that they started, as long as another user could.
        request: the id of the only visible request, for a user who came by an answer link without signing in;
        otherwise None.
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
        holder: UserInfo | TokenInfo,
        via: str,
        settings: ServerSettings,
        *,
        session: str | None = None,
        request: str | None = None,
    ) -> Principal:
        """Return the principal of a user or a token, with its roles and workflows."""
        name = holder.user if isinstance(holder, TokenInfo) else holder.name
        workflows = None if holder.workflows is None else frozenset(holder.workflows)
        roles = frozenset(map(Role, holder.roles))
        return cls(name, roles, via, workflows, session, not settings.allow_self_approval, request)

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
            if any(permission in GRANTS[role] for role in self.roles):
                self.check_unlimited(permission.value)
            needed = " or ".join(role.value for role in Role if permission in GRANTS[role])
            kind = "a token with the role" if self.via.startswith("token ") else "the role"
            raise NotPermittedError(self.name, permission.value, f"this needs {kind} {needed}")

    def check_unlimited(self, action: str) -> None:
        """Reject an action that affects all workflows if the principal is limited to some.

        Raises:
            NotPermittedError: the principal is limited.
        """
        if self.workflows is not None:
            subject = "token" if self.via.startswith("token ") else "user"
            raise NotPermittedError(self.name, action, f"this {subject} is limited to certain workflows")

    def check_session(self, action: str, advice: str = "sign in and do so under Settings") -> None:
        """Reject an action that would outlast a leaked token, such as redirecting votes or links.

        Raises:
            NotPermittedError: the principal is a token, and not an admin's.
        """
        if self.session is None and not self.may(Permission.PEOPLE):
            raise NotPermittedError(self.name, f"{action} with a token", advice)

    def sees(self, workflow: str) -> bool:
        """Return whether a workflow's runs are visible to this principal."""
        return self.workflows is None or workflow in self.workflows


def allow(permission: Permission) -> Any:
    """Return the dependency with which a route declares its permission. It resolves to the `Principal`.

    A public route declares ``dependencies=[allow(Permission.PUBLIC)]``.
    """

    async def permitted(request: Request) -> Principal | None:
        if permission is Permission.PUBLIC:
            return None
        principal: Principal | None = getattr(request.state, "principal", None)
        if principal is None:
            principal = request.state.principal = await request.app.state.authenticator.identify(request)
        if principal is None:
            raise NotSignedInError()
        principal.check(permission)
        if request.url.path.startswith("/api/"):
            check_query(request)
        return principal

    permitted.permission = permission  # type: ignore[attr-defined]
    return Depends(permitted)


def sees_redacted(principal: Principal) -> bool:
    """Return whether a principal is only a viewer, and so gets values redacted with ``fully=True``."""
    return principal.roles <= {Role.VIEWER}
