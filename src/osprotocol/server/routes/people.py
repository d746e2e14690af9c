"""The routes for the caller's own account, users, API tokens and the audit log.

`principal` is the authenticated caller; declaring that parameter checks the permission. A principal may be *limited* to
certain workflows, and ``principal.workflows`` is None if it is not. The docstrings of routes and models appear in the
OpenAPI document.

Writes with a body go through `execute_once` in `http/responses.py`. It calls its first function at most once per
Idempotency-Key and stores the response, so that response must hold no secret. If the response was lost, a repeated
request calls the second function to rebuild it. Other writes use `acting_as`, which attributes the change to the
caller.
"""

import dataclasses
from collections.abc import AsyncIterator
from typing import Annotated, Literal

from fastapi import Query, Request
from pydantic import BeforeValidator, Field
from starlette.responses import Response, StreamingResponse

from osprotocol import errors as e
from osprotocol._foundation import limits
from osprotocol._lifecycle.votes import identity
from osprotocol._values.json import digest
from osprotocol._values.notes_field import NOTES
from osprotocol._values.redaction import redact
from osprotocol.protocol._wire import InputInstant, Wire, json_of
from osprotocol.protocol.audit import Decision
from osprotocol.protocol.cancel import _OWN_TIMEOUT
from osprotocol.protocol.events import Page
from osprotocol.protocol.http import AuditEntry, Me, TokenInfo, UserInfo
from osprotocol.server.auth.authenticator import acting_as, authenticator_of
from osprotocol.server.auth.permissions import Permission, Principal, Role, allow
from osprotocol.server.http.openapi import READ_ERRORS, WRITE_ERRORS, responses_of
from osprotocol.server.http.responses import JSON, WriteRequest, execute_once, json_body, reply, reply_items
from osprotocol.server.routes import api_router
from osprotocol.server.state import RequestState, ScopedState

router = api_router("people")

# The permission OWN is to manage one's own account, and PEOPLE, which admins have, is to manage users.
AnyUser = Annotated[Principal, allow(Permission.OWN)]
UserAdmin = Annotated[Principal, allow(Permission.PEOPLE)]
Auditor = Annotated[Principal, allow(Permission.AUDIT)]
RoleName = Annotated[
    Literal["viewer", "operator", "approver", "admin"],
    BeforeValidator(lambda name: name.lower() if isinstance(name, str) else name),
]


class NewUserBody(Wire):
    """Add a user.

    Attributes:
        groups: the groups of the user, for example ``finance``.
        workflows: the only workflows that the user can use. Default: all.
        account: address of the company account with which the user signs in.
        password: the password. Without one, the user needs a company account, a sign-in link or a token.
    """

    name: str = Field(min_length=1, max_length=limits.NAME_CHARACTERS)
    roles: tuple[RoleName, ...] = Field(min_length=1)
    account: str | None = Field(default=None, max_length=limits.NAME_CHARACTERS)
    groups: tuple[str, ...] = ()
    workflows: tuple[str, ...] | None = Field(default=None, min_length=1)
    password: str | None = Field(default=None, repr=False)


class ChangeUserBody(Wire):
    """Change a user. Fields that you leave out do not change.

    Attributes:
        account: address of the company account with which the user signs in from now on; an empty text is none.
        workflows: the only workflows that the user can use from now on.
        all_workflows: true lifts the limit to some workflows.
    """

    roles: tuple[RoleName, ...] | None = Field(default=None, min_length=1)
    account: str | None = Field(default=None, max_length=limits.NAME_CHARACTERS)
    groups: tuple[str, ...] | None = None
    workflows: tuple[str, ...] | None = Field(default=None, min_length=1)
    all_workflows: bool = False
    password: str | None = Field(default=None, repr=False)
    disabled: bool | None = None


class AwayBody(Wire):
    """Say that you are away, and who answers for you.

    Attributes:
        until: when you are back.
        deputy: name of the user who may answer requests that name you.
    """

    until: InputInstant
    deputy: str


class NewTokenBody(Wire):
    """Create a token.

    Attributes:
        label: what the token is for.
        user: the user that the token acts for. Default: you.
        roles: the roles of the token, at most those of the user. Default: your roles.
        workflows: the workflows that the token can use. Default: the ones that its user can use.
        expires_at: when the token stops working. Default: never.
    """

    label: str = ""
    user: str | None = None
    roles: tuple[RoleName, ...] | None = Field(default=None, min_length=1)
    workflows: tuple[str, ...] | None = None
    expires_at: InputInstant | None = None


class NewToken(TokenInfo):
    """A new token.

    Attributes:
        secret: the secret, for the header ``Authorization: Bearer``. Shown only once; null for a repeated request.
    """

    secret: str | None = None


class AuditCheck(Wire):
    """The result of checking the audit log.

    Attributes:
        ok: whether no record was changed or removed.
        broken: number of the first changed or missing record.
        number: number of the newest record.
        hash: hash of the newest record. Save both elsewhere to detect later whether the log was cut off.
    """

    ok: bool
    broken: int | None = None
    number: int
    hash: str


@router.get("/me", responses=responses_of(Me, *READ_ERRORS))
async def show_me(state: RequestState, principal: AnyUser) -> Response:
    """Get the signed-in person."""
    return reply(await _describe_caller(state))


async def _describe_caller(state: ScopedState) -> Me:
    """Describe the caller. The roles and workflows are those in effect, and a token may have fewer than its user."""
    principal = state.principal
    user = await state.services.users.find(principal.name)
    return Me(
        name=principal.name,
        roles=tuple(role.value for role in Role if role in principal.roles),
        groups=() if user is None else user.groups,
        away=None if user is None else user.away,
        # How the caller has authenticated, such as "token ID".
        via=principal.via,
        workflows=None if principal.workflows is None else tuple(sorted(principal.workflows)),
        # The optional fields that this server accepts, so that clients know whether they may send them.
        features=(NOTES, _OWN_TIMEOUT),
    )


@router.put("/me/away", responses=responses_of(Me, *WRITE_ERRORS, e.UserNotFoundError))
async def go_away(
    state: RequestState, principal: AnyUser, call: Annotated[WriteRequest[AwayBody], json_body(AwayBody)]
) -> Response:
    """Let another user answer requests that name you until you are back.

    This needs a browser session or the token of an admin.
    """
    # A leaked token must not be enough, because the deputy would outlast the token's revocation.
    principal.check_session("choose a deputy")

    async def execute() -> Response:
        await state.services.users.set_away(principal.name, call.body.until, call.body.deputy, by=principal.name)
        return reply(await _describe_caller(state))

    async def rebuild(_: str | None) -> Response:
        return reply(await _describe_caller(state))

    return await execute_once(state, call, execute, rebuild)


@router.delete("/me/away", status_code=204, responses=responses_of(None, *READ_ERRORS, e.UserNotFoundError, status=204))
async def come_back(state: RequestState, principal: AnyUser) -> Response:
    """End your absence."""
    with acting_as(principal):
        # Clear both the return date and the deputy.
        await state.services.users.set_away(principal.name, None, None, by=principal.name)
    return Response(status_code=204)


# -------------------------------------------------------------------------- users


@router.get("/users", responses=responses_of(Page[UserInfo], *READ_ERRORS))
async def list_users(state: RequestState, principal: UserAdmin) -> Response:
    """List all users by name."""
    return reply_items(await state.services.users.all())


@router.post(
    "/users",
    status_code=201,
    responses=responses_of(UserInfo, *WRITE_ERRORS, e.InvalidNameError, e.UserExistsError, status=201),
)
async def add_user(
    request: Request,
    state: RequestState,
    principal: UserAdmin,
    call: Annotated[WriteRequest[NewUserBody], json_body(NewUserBody)],
) -> Response:
    """Add a user."""
    body = call.body
    # The name becomes a segment of the path /users/{name}.
    if "/" in body.name:
        raise e.InvalidNameError("user name", body.name[:40], "it contains a slash")

    async def execute() -> Response:
        password_hash = None if body.password is None else await authenticator_of(request).passwords.hash(body.password)
        user = await state.services.users.add(
            body.name,
            body.roles,
            groups=body.groups,
            workflows=body.workflows,
            account=body.account,
            password_hash=password_hash,
            by=principal.name,
        )
        return reply(user, 201)

    async def rebuild(_: str | None) -> Response:
        return reply(await _require_user(state, body.name), 201)

    return await execute_once(state, _without_password(call), execute, rebuild)


@router.patch("/users/{name}", responses=responses_of(UserInfo, *WRITE_ERRORS, e.UserNotFoundError))
async def change_user(
    name: str,
    request: Request,
    state: RequestState,
    principal: UserAdmin,
    call: Annotated[WriteRequest[ChangeUserBody], json_body(ChangeUserBody)],
) -> Response:
    """Change the roles, groups, workflows or password of a user, or disable or enable the user, effective at once."""
    body = call.body

    async def execute() -> Response:
        password_hash = None if body.password is None else await authenticator_of(request).passwords.hash(body.password)
        user = await state.services.users.change(
            name,
            roles=body.roles,
            account=body.account,
            groups=body.groups,
            workflows=body.workflows,
            all_workflows=body.all_workflows,
            password_hash=password_hash,
            disabled=body.disabled,
            by=principal.name,
            # Reject a change that would leave no admin to undo it.
            keep_an_admin=True,
        )
        # Make live streams check their rights immediately.
        authenticator_of(request).notify_rights_changed()
        # The response also lists the stranded requests: those that wait for this user, who cannot answer them, while
        # too few others can.
        return reply(await state.services.open_requests.with_stranded(user))

    async def rebuild(_: str | None) -> Response:
        return reply(await state.services.open_requests.with_stranded(await _require_user(state, name)))

    return await execute_once(state, _without_password(call), execute, rebuild)


async def _require_user(state: ScopedState, name: str) -> UserInfo:
    user = await state.services.users.find(name)
    if user is None:
        raise e.UserNotFoundError(name[:40])
    return user


def _without_password[B: (NewUserBody, ChangeUserBody)](call: WriteRequest[B]) -> WriteRequest[B]:
    """Return the write request with a digest of its body that excludes the password.

    `execute_once` stores the digest to recognize a repeated request, and a fast hash would make the password easy to
    guess.
    """
    return dataclasses.replace(call, digest=digest(call.body.model_dump_json(exclude={"password"}).encode()))


# ------------------------------------------------------------------------- tokens


@router.get("/tokens", responses=responses_of(Page[TokenInfo], *READ_ERRORS))
async def list_tokens(
    state: RequestState,
    principal: AnyUser,
    user: Annotated[str | None, Query(max_length=limits.NAME_CHARACTERS)] = None,
    everybody: bool = False,
) -> Response:
    """List your tokens, oldest first. Admins can list the tokens of all users."""
    # `identity` normalizes a name, so that case and surrounding spaces do not matter.
    if everybody or (user is not None and identity(user) != identity(principal.name)):
        principal.check(Permission.PEOPLE)
        tokens = await state.services.tokens.all(None if everybody else user)
    else:
        tokens = await own_tokens(state)
    return reply_items(tokens)


async def own_tokens(state: ScopedState) -> list[TokenInfo]:
    """Return the caller's tokens. A caller that uses a token limited to certain workflows sees only that token."""
    principal = state.principal
    tokens = await state.services.tokens.all(principal.name)
    # `session` is the browser session, which a caller with a token lacks.
    if principal.workflows is None or principal.session is not None:
        return tokens
    return [token for token in tokens if principal.via == f"token {token.id}"]


@router.post(
    "/tokens",
    status_code=201,
    responses=responses_of(NewToken, *WRITE_ERRORS, e.InvalidNameError, e.UserNotFoundError, status=201),
)
async def add_token(
    state: RequestState, principal: AnyUser, call: Annotated[WriteRequest[NewTokenBody], json_body(NewTokenBody)]
) -> Response:
    """Create a token for yourself, with your roles or fewer. Admins can create tokens for other users.

    This needs a browser session or the token of an admin. Only this response contains the secret; a repeated request
    with the same Idempotency-Key does not return it.
    """
    body = call.body
    check_new_token(principal, body)
    # `execute` passes the secret out through this list, so that it is not in the response that `execute_once` stores.
    # The list stays empty for a repeated request.
    new_secrets: list[str] = []

    async def execute() -> Response:
        token, secret = await state.services.tokens.add(
            body.user or principal.name,
            body.label,
            body.roles or tuple(principal.roles),
            workflows=body.workflows,
            expires_at=body.expires_at,
            by=principal.name,
        )
        new_secrets.append(secret)
        return reply(NewToken(**dict(token)), 201)

    async def rebuild(_: str | None) -> Response:
        raise e.DuplicateRequestError(
            # `call.key` is the Idempotency-Key. The secret is not stored, so the response cannot be rebuilt.
            call.key or "",
            "already created a token, but the response was lost; revoke that token",
        )

    response = await execute_once(state, call, execute, rebuild)
    if new_secrets:
        new_token = NewToken.model_validate_json(bytes(response.body))
        return reply(new_token.model_copy(update={"secret": new_secrets[0]}), 201)
    return response


def check_new_token(principal: Principal, body: NewTokenBody) -> None:
    """Check that the caller may create a token. The console uses this too.

    A token for oneself needs a browser session or an admin, and may have only the caller's roles. A token for another
    user needs an admin and explicit roles without approver, so that nobody can vote in another's name. Neither may name
    workflows beyond the caller's.

    Raises:
        NotPermittedError: one of these rules is broken.
    """
    is_own = body.user is None or identity(body.user) == identity(principal.name)
    roles = {Role(name) for name in body.roles or ()}
    if is_own:
        principal.check_session("create a token", "sign in and create it under Settings, or use an admin's token")
        if not roles <= principal.roles:
            raise e.NotPermittedError(principal.name, "create a token with roles that they do not have")
    else:
        principal.check(Permission.PEOPLE)
        if body.roles is None or Role.APPROVER in roles:
            raise e.NotPermittedError(
                principal.name,
                "create a token that votes for another person",
                "choose roles without approver, or ask that person to create it",
            )
    # A limited caller may name only its own workflows. Naming none passes, and the token gets those of its user.
    if principal.workflows is not None and not set(body.workflows or principal.workflows) <= principal.workflows:
        raise e.NotPermittedError(principal.name, "create a token for workflows that they cannot use")


@router.delete(
    "/tokens/{token_id}", status_code=204, responses=responses_of(None, *READ_ERRORS, e.TokenNotFoundError, status=204)
)
async def revoke_token(token_id: str, request: Request, state: RequestState, principal: AnyUser) -> Response:
    """Revoke one of your tokens. Admins can revoke the tokens of all users."""
    is_own = any(token.id == token_id for token in await own_tokens(state))
    # Respond with "not found", so as not to reveal that another user's token exists.
    if not is_own and not principal.may(Permission.PEOPLE):
        raise e.TokenNotFoundError(token_id[:40])
    with acting_as(principal):
        await state.services.tokens.revoke(token_id, by=principal.name)
    authenticator_of(request).notify_rights_changed()
    return Response(status_code=204)


# -------------------------------------------------------------------------- audit


@router.get("/audit", responses=responses_of(Page[AuditEntry], *READ_ERRORS))
async def list_audit(
    state: RequestState,
    principal: Auditor,
    by: Annotated[str | None, Query(max_length=limits.NAME_CHARACTERS)] = None,
    run: Annotated[str | None, Query(max_length=limits.ID_CHARACTERS)] = None,
    request: Annotated[str | None, Query(max_length=limits.ID_CHARACTERS)] = None,
    before: Annotated[
        int | None, Query(ge=1, le=limits.NUMBER, description="Only records with a lower number.")
    ] = None,
    limit: Annotated[int, Query(ge=1, le=limits.PAGE_SIZE)] = limits.PAGE_SIZE_DEFAULT,
) -> Response:
    """List the audit log, newest first. ``nextCursor`` is the ``before`` of the next page."""
    entries, next_before = await read_audit(state, by=by, run=run, request=request, before=before, limit=limit)
    return reply_items(entries, None if next_before is None else str(next_before))


async def read_audit(
    state: ScopedState,
    *,
    by: str | None = None,
    run: str | None = None,
    request: str | None = None,
    before: int | None = None,
    limit: int = limits.PAGE_SIZE_DEFAULT,
) -> tuple[list[AuditEntry], int | None]:
    """Return a page of the audit log, newest first, and the ``before`` of the next page; None if the page is not full.

    A caller who is limited to certain workflows sees only the entries about runs of those workflows.
    """
    workflows = state.principal.workflows
    try:
        entries = await state.services.audit_log.entries(
            by=by, run=run, request=request, workflows=workflows, before=before, limit=limit
        )
    except e.AmbiguousRunIdError:
        if workflows is None:
            raise
        entries = []  # the error could name runs that are hidden from the caller
    next_before = entries[-1].number if len(entries) == limit else None
    return [_redact_entry(entry) for entry in entries], next_before


def _redact_entry(entry: AuditEntry) -> AuditEntry:
    """Return an audit entry with secrets of a known format, such as API keys, masked in its detail."""
    detail = redact(entry.detail, fully=False)
    return entry if detail is entry.detail else entry.model_copy(update={"detail": detail})


@router.get("/audit/decisions", responses=responses_of(Page[Decision], *READ_ERRORS, e.InvalidOptionError))
async def list_decisions(
    state: RequestState,
    principal: Auditor,
    since: Annotated[InputInstant | None, Query(description="Only from this time on.")] = None,
    until: Annotated[InputInstant | None, Query(description="Only before this time.")] = None,
) -> Response:
    """Export the requests that were decided in a period, with question, payloads and voters, oldest first."""
    decisions = state.services.audit_log.export_decisions(since, until, principal.workflows)

    # Stream the export as a single page, so that it never has to be in memory as a whole.
    async def chunks() -> AsyncIterator[bytes]:
        yield b'{"items":['
        separator = b""
        async for decision in decisions:
            yield separator + json_of(decision)
            separator = b","
        yield b'],"nextCursor":null}'

    headers = {"Content-Disposition": 'attachment; filename="decisions.json"'}
    return StreamingResponse(chunks(), headers=headers, media_type=JSON)


@router.get("/audit/verify", responses=responses_of(AuditCheck, *READ_ERRORS, e.InvalidOptionError))
async def verify_audit(
    state: RequestState,
    principal: Auditor,
    head: Annotated[str | None, Query(max_length=100, description="``NUMBER:HASH`` from an earlier check.")] = None,
) -> Response:
    """Check that no record of the audit log was changed or removed."""
    earlier_head: tuple[int, str] | None = None
    if head is not None:
        number, _, entry_hash = head.partition(":")
        if not (number.isdecimal() and number.isascii() and len(number) < 16 and entry_hash):
            raise e.InvalidOptionError("head", "must be NUMBER:HASH from an earlier check")
        earlier_head = int(number), entry_hash
    # The log is a hash chain, and its head is the number and hash of the newest entry.
    newest_number, newest_hash = await state.services.audit_log.head()
    # With an earlier head, this also detects that the end of the log was cut off. None means that the log is intact.
    first_broken = await state.services.audit_log.verify(earlier_head)
    return reply(AuditCheck(ok=first_broken is None, broken=first_broken, number=newest_number, hash=newest_hash))
