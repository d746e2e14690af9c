"""Settings: who am I, my tokens, the theme, the keys; for admins also people."""

from __future__ import annotations

from datetime import timedelta
from typing import Annotated, Any
from urllib.parse import quote

from fastapi import Request
from fastapi.responses import HTMLResponse, Response

from osprotocol.errors import InvalidOptionError, NotPermittedError, OSProtocolError
from osprotocol.server.auth.authenticator import acting_as, authenticator_of
from osprotocol.server.auth.permissions import GRANTS, Permission, Principal, Role, allow
from osprotocol.server.auth.sessions import SIGN_IN_LINK_LIFETIME
from osprotocol.server.console.pages.devices import device_values
from osprotocol.server.console.pages.reach import reach_values
from osprotocol.server.console.rendering import THEME_COOKIE, Given, now, render
from osprotocol.server.console.routing import page_router, see
from osprotocol.server.routes.people import ChangeUserBody, NewTokenBody, check_new_token, own_tokens
from osprotocol.server.state import RequestState, ScopedState

router = page_router()

AnyUser = Annotated[Principal, allow(Permission.OWN)]
UserAdmin = Annotated[Principal, allow(Permission.PEOPLE)]
ABSENCES = {"1": "1 day", "3": "3 days", "7": "1 week", "14": "2 weeks", "21": "3 weeks", "28": "4 weeks"}
"""By days from now: a browser without script does not say in which time zone it is."""
LIFETIMES = {"7": "7 days", "30": "30 days", "90": "90 days", "365": "1 year", "": "never"}
_YEAR_S = 365 * 86_400


@router.get("/settings")
async def settings_page(request: Request, state: RequestState, principal: AnyUser) -> HTMLResponse:
    """What a person can set."""
    return await _page(request, state)


async def _page(
    request: Request,
    state: ScopedState,
    *,
    problem: OSProtocolError | None = None,
    area: str = "",
    values: dict[str, Any] | None = None,
    secret: str | None = None,
    invited: tuple[str, str] | None = None,
) -> HTMLResponse:
    is_keeper, me = state.principal.may(Permission.PEOPLE), await state.services.users.find(state.principal.name)
    shared = GRANTS[Role.VIEWER] | {Permission.RESPOND}  # whoever has it has a more exact one too
    return await render(
        request,
        "settings.html",
        status=200 if problem is None else problem.http_status,
        headers={"Cache-Control": "no-store"},
        problem=problem,
        area=area,
        values=Given(values or {}),
        roles=[role.value for role in Role],
        own_roles=[role.value for role in Role if role in state.principal.roles],
        grants={role.value: sorted(one.value for one in GRANTS[role] - shared) for role in Role},
        tokens=list(reversed(await state.services.tokens.all() if is_keeper else await own_tokens(state))),
        is_keeper=is_keeper,
        users=await state.services.users.all() if is_keeper else [],
        lifetimes=LIFETIMES,
        secret=secret,
        invited=invited,
        me=me,
        away=me.away if me is not None and me.away is not None and me.away.until > now(request) else None,
        absences=ABSENCES,
        address=state.address,
        **await device_values(state),
        **await reach_values(request, state),
    )


@router.post("/settings/theme")
async def choose_theme(request: Request, principal: AnyUser) -> Response:
    """Light, dark, or as the system says; kept in this browser."""
    chosen = str((await request.form(max_files=0)).get("theme", ""))
    response = see("/settings?done=saved#theme")
    secure = request.url.scheme == "https"
    if chosen in ("light", "dark"):
        response.set_cookie(THEME_COOKIE, chosen, max_age=_YEAR_S, samesite="strict", httponly=True, secure=secure)
    else:
        response.delete_cookie(THEME_COOKIE, samesite="strict", httponly=True, secure=secure)
    return response


@router.post("/settings/password")
async def choose_password(request: Request, state: RequestState, principal: AnyUser) -> Response:
    """Choose one's own password; whoever has one has to know it. It signs out everywhere else."""
    form = await request.form(max_files=0, max_fields=10)
    authenticator, address = authenticator_of(request), authenticator_of(request).address(request)
    try:
        if principal.session is None:
            raise NotPermittedError(principal.name, "choose a password with a token", "sign in with a browser")
        authenticator.rate_limiter.begin_sign_in(address, principal.name)
        known = await state.services.users.password_hash_of(principal.name)
        if known is not None and not await authenticator.passwords.verify(str(form.get("current", "")), known):
            raise InvalidOptionError("current password", "is wrong")
        authenticator.rate_limiter.record_sign_in(address, principal.name)
        chosen = str(form.get("password", ""))
        if chosen != str(form.get("again", "")):
            raise InvalidOptionError("password", "must be the same in both fields")
        hashed = await authenticator.passwords.hash(chosen)
        with acting_as(principal):
            await state.services.users.change(principal.name, password_hash=hashed, by=principal.name)
    except OSProtocolError as error:
        return await _page(request, state, problem=error, area="password")
    authenticator.notify_rights_changed()
    response = see("/settings?done=saved#password")
    await authenticator.sessions.open(
        request, response, principal.name
    )  # the password ended all sessions, this one too
    return response


@router.post("/settings/away")
async def choose_deputy(request: Request, state: RequestState, principal: AnyUser) -> Response:
    """Let somebody answer in one's place for a while, or end that."""
    form = await request.form(max_files=0)
    deputy, days = str(form.get("deputy", "")).strip(), str(form.get("days", ""))
    try:
        principal.check_session("choose a deputy")
        if days not in ABSENCES and form.get("action") != "back":
            raise InvalidOptionError("until", "choose one of the listed times")
        until = None if form.get("action") == "back" else now(request) + timedelta(days=int(days))
        with acting_as(principal):
            await state.services.users.set_away(principal.name, until, deputy, by=principal.name)
    except OSProtocolError as error:
        return await _page(request, state, problem=error, area="away", values={"deputy": deputy, "days": days})
    return see("/settings?done=saved#away")


# --------------------------------------------------------------------------- tokens


@router.post("/settings/tokens")
async def add_token(request: Request, state: RequestState, principal: AnyUser) -> HTMLResponse:
    """Make a token for oneself. Its secret is on the page that answers, once."""
    form = await request.form(max_files=0)
    label, days = str(form.get("label", "")).strip(), str(form.get("days", "30"))
    workflows = _names(form.get("workflows", ""))
    roles = tuple(str(role) for role in form.getlist("role"))
    values = {"label": label, "days": days, "workflows": ", ".join(workflows), "role": roles}
    try:
        if not label:
            raise InvalidOptionError("label", "enter what the token is for")
        if not roles or not set(roles) <= {role.value for role in Role}:
            raise InvalidOptionError("roles", "choose at least one of your roles")
        if days not in LIFETIMES:
            raise InvalidOptionError("expires", "choose one of the listed lifetimes")
        expires_at = now(request) + timedelta(days=int(days)) if days else None
        body = NewTokenBody.model_validate(
            {"label": label, "roles": roles, "workflows": workflows or None, "expires_at": expires_at}
        )
        check_new_token(principal, body)
        with acting_as(principal):
            _, secret = await state.services.tokens.add(
                principal.name, label, roles, workflows=body.workflows, expires_at=expires_at, by=principal.name
            )
    except OSProtocolError as error:
        return await _page(request, state, problem=error, area="token", values=values)
    return await _page(request, state, secret=secret)


@router.post("/settings/tokens/{token_id}/revoke")
async def revoke_token(token_id: str, request: Request, state: RequestState, principal: AnyUser) -> Response:
    """Refuse a token from now on: one's own or, for admins, anybody's."""
    is_own = any(token.id == token_id for token in await own_tokens(state))
    if not is_own and not principal.may(Permission.PEOPLE):
        raise InvalidOptionError("token", f"you have no token {token_id[:40]!r}")
    with acting_as(principal):
        await state.services.tokens.revoke(token_id, by=principal.name)
    authenticator_of(request).notify_rights_changed()
    return see("/settings?done=revoked#tokens")


# --------------------------------------------------------------------------- people


@router.post("/settings/users")
async def add_user(request: Request, state: RequestState, principal: UserAdmin) -> Response:
    """Let a person sign in; the page that answers has a link that signs the person in once."""
    form = await request.form(max_files=0)
    name, roles = str(form.get("name", "")).strip(), [str(role) for role in form.getlist("role")]
    try:
        if not roles:
            raise InvalidOptionError("roles", "choose at least one")
        if "/" in name:
            raise InvalidOptionError("name", "contains a slash")
        with acting_as(principal):
            groups, workflows = _lines(form.get("groups", "")), _names(form.get("workflows", ""))
            user = await state.services.users.add(
                name, roles, groups=groups, workflows=workflows or None, by=principal.name
            )
    except OSProtocolError as error:
        typed = {"name": name, "role": roles, **{field: str(form.get(field, "")) for field in ("groups", "workflows")}}
        return await _page(request, state, problem=error, area="user", values=typed)
    return await _with_link(request, state, user.name)


@router.post("/settings/users/{name}")
async def change_user(name: str, request: Request, state: RequestState, principal: UserAdmin) -> Response:
    """Change a person's roles, refuse or admit the person, or make a sign-in link."""
    form = await request.form(max_files=0)
    action, roles = str(form.get("action", "")), [str(role) for role in form.getlist("role")]
    try:
        if await state.services.users.find(name) is None:
            raise InvalidOptionError("user", f"{name[:40]!r} does not exist")
        if action == "link":
            return await _with_link(request, state, name)
        disabled = {"disable": True, "enable": False}.get(action)
        if disabled is None and (not roles or not set(roles) <= {role.value for role in Role}):
            raise InvalidOptionError("roles", "choose at least one of the roles")
        change = ChangeUserBody.model_validate({"roles": roles if disabled is None else None, "disabled": disabled})
        groups = _lines(form["groups"]) if disabled is None and "groups" in form else None
        workflows = _names(form["workflows"]) if disabled is None and "workflows" in form else None
        with acting_as(principal):
            user = await state.services.users.change(
                name,
                roles=change.roles,
                groups=groups,
                workflows=workflows or None,
                all_workflows=workflows == (),
                disabled=disabled,
                by=principal.name,
                keep_an_admin=True,
            )
    except OSProtocolError as error:
        return await _page(request, state, problem=error, area="people")
    authenticator_of(request).notify_rights_changed()
    if (await state.services.open_requests.with_stranded(user)).stranded:
        return see(f"/settings/reassign?from={quote(user.name, safe='')}&done=saved")
    return see("/settings?done=saved#people")


def _lines(text: object) -> list[str]:
    """Names, one a line: those of a directory may have commas."""
    return [line.strip() for line in str(text).splitlines() if line.strip()]


def _names(text: object) -> tuple[str, ...]:
    """Names of workflows, separated by commas."""
    return tuple(name.strip() for name in str(text).split(",") if name.strip())


async def _with_link(request: Request, state: ScopedState, name: str) -> HTMLResponse:
    with acting_as(state.principal):
        code = await state.services.links.create_sign_in(
            name, now(request) + SIGN_IN_LINK_LIFETIME, by=state.principal.name
        )
    return await _page(request, state, invited=(name, f"{state.address}/sign-in?code={quote(code)}"))
