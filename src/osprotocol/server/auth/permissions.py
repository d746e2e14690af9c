"""Who may do what: roles, permissions, and the declaration that every route carries."""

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
    """What a route asks for. The value completes "is not allowed to ..."."""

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
    """What a person is to the server. Not a ladder: an operator cannot vote, an approver cannot start."""

    VIEWER = "viewer"
    OPERATOR = "operator"
    APPROVER = "approver"
    ADMIN = "admin"


_EVERYBODY = frozenset((Permission.PUBLIC, Permission.OWN, Permission.READ))
GRANTS: dict[Role, frozenset[Permission]] = {
    Role.VIEWER: _EVERYBODY,
    Role.OPERATOR: _EVERYBODY | {Permission.START, Permission.STEER, Permission.RESPOND, Permission.AUDIT},
    Role.APPROVER: _EVERYBODY | {Permission.ANSWER, Permission.RESPOND, Permission.AUDIT},
    Role.ADMIN: _EVERYBODY
    | {Permission.DELETE, Permission.WORKERS, Permission.PEOPLE, Permission.WEBHOOKS, Permission.AUDIT},
}

_FOR_ALL_RUNS = frozenset((Permission.WORKERS, Permission.PEOPLE, Permission.WEBHOOKS))
"""What reaches beyond some workflows: who makes a person can become one who sees everything."""


def right_to_answer(kind: str) -> Permission:
    """What somebody needs to answer a request: what is to be done about code is a matter of those who steer runs."""
    return Permission.STEER if kind == "attention" else Permission.ANSWER


@dataclass(frozen=True, slots=True)
class Principal:
    """A person as a request shows them.

    Attributes:
        name: of the person; what votes and the audit log say.
        roles: what counts for this request; a token may have fewer than its person.
        via: ``session``, ``token ID``, ``link ID`` or ``slack ID``.
        workflows: only runs of these are there for this principal; None means all.
        session: hash of the browser session, for requests that came with one.
        strict: whether they may not approve runs that they started, as long as somebody else could.
        request: the only one that is there for them, because they came by a link in a message and are not signed in;
            None for everybody else.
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
        """A user or a token, with the roles and workflows that it has."""
        name = holder.user if isinstance(holder, TokenInfo) else holder.name
        workflows = None if holder.workflows is None else frozenset(holder.workflows)
        roles = frozenset(map(Role, holder.roles))
        return cls(name, roles, via, workflows, session, not settings.allow_self_approval, request)

    def may(self, permission: Permission) -> bool:
        """Whether any of the roles grants it, and a limit to some workflows does not take it away."""
        if self.workflows is not None and permission in _FOR_ALL_RUNS:
            return False
        return any(permission in GRANTS[role] for role in self.roles)

    def check(self, permission: Permission) -> None:
        """Refuse what no role grants.

        Raises:
            NotPermittedError: no role does, or the limit to some workflows takes it away.
        """
        if not self.may(permission):
            if any(permission in GRANTS[role] for role in self.roles):
                self.check_unlimited(permission.value)
            needed = " or ".join(role.value for role in Role if permission in GRANTS[role])
            kind = "a token with the role" if self.via.startswith("token ") else "the role"
            raise NotPermittedError(self.name, permission.value, f"this needs {kind} {needed}")

    def check_unlimited(self, action: str) -> None:
        """Refuse an action that concerns all workflows to somebody who is limited to some.

        Raises:
            NotPermittedError: they are.
        """
        if self.workflows is not None:
            subject = "token" if self.via.startswith("token ") else "user"
            raise NotPermittedError(self.name, action, f"this {subject} is limited to certain workflows")

    def sees(self, workflow: str) -> bool:
        """Whether runs of a workflow are there for this principal."""
        return self.workflows is None or workflow in self.workflows


def allow(permission: Permission) -> Any:
    """The dependency with which a route declares what it asks for; it gives the `Principal`.

    A route that must be reachable by everybody says ``dependencies=[allow(Permission.PUBLIC)]``.
    """

    async def permitted(request: Request) -> Principal | None:
        if permission is Permission.PUBLIC:
            return None
        principal: Principal | None = getattr(request.state, "principal", None)
        if principal is None:
            principal = request.state.principal = await request.app.state.gate.identify(request)
        if principal is None:
            raise NotSignedInError()
        principal.check(permission)
        if request.url.path.startswith("/api/"):
            check_query(request)
        return principal

    permitted.permission = permission  # type: ignore[attr-defined]
    return Depends(permitted)


def sees_redacted(principal: Principal) -> bool:
    """Whether it is somebody who may only look, for whom ``fully=True`` is right."""
    return principal.roles <= {Role.VIEWER}
