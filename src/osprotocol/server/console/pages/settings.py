"""The settings page and its forms: theme, password, deputy, API tokens and, for admins, users.

A form that succeeds redirects back to its section, and one that fails renders the page again with the error. A new
token or sign-in link is shown in the response itself, without a redirect, because its secret can be shown only once.
The sections for push devices and notification addresses come from `devices.py` and `reach.py`. After a change to users
or tokens, `notify_rights_changed` makes the open event streams check their permissions again.
"""

from datetime import timedelta
from typing import Annotated, Any
from urllib.parse import quote

from fastapi import Request
from fastapi.responses import HTMLResponse, Response

from osprotocol.errors import InvalidOptionError, NotPermittedError, OSProtocolError
from osprotocol.server.auth.authenticator import acting_as, authenticator_of
from osprotocol.server.auth.permissions import GRANTS, Permission, Principal, Role, allow
from osprotocol.server.auth.sessions import SIGN_IN_LINK_LIFETIME
from osprotocol.server.console.pages.devices import device_variables
from osprotocol.server.console.pages.reach import reach_variables
from osprotocol.server.console.rendering import THEME_COOKIE, FormValues, now, render
from osprotocol.server.console.routing import page_router, redirect
from osprotocol.server.routes.people import ChangeUserBody, NewTokenBody, check_new_token, own_tokens
from osprotocol.server.state import RequestState, ScopedState

router = page_router()

AnyUser = Annotated[Principal, allow(Permission.OWN)]
"""A caller who may manage their own account."""
UserAdmin = Annotated[Principal, allow(Permission.PEOPLE)]
ABSENCES = {"1": "1 day", "3": "3 days", "7": "1 week", "14": "2 weeks", "21": "3 weeks", "28": "4 weeks"}
"""The choices for the length of an absence, as labels by days.

They are durations and not dates, because a browser without JavaScript does not report its time zone.
"""
LIFETIMES = {"7": "7 days", "30": "30 days", "90": "90 days", "365": "1 year", "": "never"}
"""The choices for the lifetime of a token, as labels by days; "" is a token that never expires."""
_YEAR_S = 365 * 86_400


@router.get("/settings")
async def settings_page(request: Request, state: RequestState, principal: AnyUser) -> HTMLResponse:
    """Show the settings."""
    return await _render_page(request, state)


async def _render_page(
    request: Request,
    state: ScopedState,
    *,
    problem: OSProtocolError | None = None,
    area: str = "",
    values: dict[str, Any] | None = None,
    secret: str | None = None,
    invited: tuple[str, str] | None = None,
) -> HTMLResponse:
    """Render the settings page.

    Args:
        request: the HTTP request.
        state: the server, scoped to the user.
        problem: the error of the submitted form, if it failed.
        area: which form failed: ``password``, ``away``, ``token``, ``user`` (a new user) or ``people`` (a changed one).
        values: the submitted fields, with which that form is filled again.
        secret: the secret of the token that was just created.
        invited: a user's name and the sign-in link that was just created for that user.
    """
    is_user_admin = state.principal.may(Permission.PEOPLE)
    user = await state.services.users.find(state.principal.name)
    # The page describes each role by what it adds to a viewer. RESPOND is left out, because every role that has it also
    # has a more specific permission.
    unlisted_permissions = GRANTS[Role.VIEWER] | {Permission.RESPOND}
    return await render(
        request,
        "settings.html",
        status=200 if problem is None else problem.http_status,
        # The page may contain a secret.
        headers={"Cache-Control": "no-store"},
        problem=problem,
        area=area,
        values=FormValues(values or {}),
        roles=[role.value for role in Role],
        own_roles=[role.value for role in Role if role in state.principal.roles],
        grants={
            role.value: sorted(permission.value for permission in GRANTS[role] - unlisted_permissions) for role in Role
        },
        tokens=list(reversed(await state.services.tokens.all() if is_user_admin else await own_tokens(state))),
        # The template's name for a user who may manage users.
        is_keeper=is_user_admin,
        users=await state.services.users.all() if is_user_admin else [],
        lifetimes=LIFETIMES,
        secret=secret,
        invited=invited,
        me=user,
        away=user.away if user is not None and user.away is not None and user.away.until > now(request) else None,
        absences=ABSENCES,
        address=state.address,
        **await device_variables(state),
        **await reach_variables(request, state),
    )


@router.post("/settings/theme")
async def choose_theme(request: Request, principal: AnyUser) -> Response:
    """Store the theme, light or dark, in a cookie. Any other value deletes it, so the system's theme applies."""
    theme = str((await request.form(max_files=0)).get("theme", ""))
    response = redirect("/settings?done=saved#theme")
    secure = request.url.scheme == "https"
    if theme in ("light", "dark"):
        response.set_cookie(THEME_COOKIE, theme, max_age=_YEAR_S, samesite="strict", httponly=True, secure=secure)
    else:
        response.delete_cookie(THEME_COOKIE, samesite="strict", httponly=True, secure=secure)
    return response


@router.post("/settings/password")
async def choose_password(request: Request, state: RequestState, principal: AnyUser) -> Response:
    """Set the user's own password, which ends their other sessions. An existing password must be entered too."""
    form = await request.form(max_files=0, max_fields=10)
    authenticator = authenticator_of(request)
    client_address = authenticator.client_address(request)
    try:
        # This is stricter than `Principal.check_session`, which would let an admin's token through.
        if principal.session is None:
            raise NotPermittedError(principal.name, "choose a password with a token", "sign in with a browser")
        # A guess at the current password counts against the same limit as a sign-in. The try counts as failed until
        # `record_sign_in` resets the count.
        authenticator.rate_limiter.begin_sign_in(client_address, principal.name)
        current_hash = await state.services.users.password_hash_of(principal.name)
        entered_password = str(form.get("current", ""))
        if current_hash is not None and not await authenticator.passwords.verify(entered_password, current_hash):
            raise InvalidOptionError("current password", "is wrong")
        authenticator.rate_limiter.record_sign_in(client_address, principal.name)
        new_password = str(form.get("password", ""))
        if new_password != str(form.get("again", "")):
            raise InvalidOptionError("password", "must be the same in both fields")
        new_hash = await authenticator.passwords.hash(new_password)
        # `acting_as` attributes the writes in the block to the caller, including how the caller was authenticated.
        with acting_as(principal):
            await state.services.users.change(principal.name, password_hash=new_hash, by=principal.name)
    except OSProtocolError as error:
        return await _render_page(request, state, problem=error, area="password")
    # Make open live streams check their rights again at once.
    authenticator.notify_rights_changed()
    response = redirect("/settings?done=saved#password")
    # Changing the password has ended all of the user's sessions, including this one.
    await authenticator.sessions.open(request, response, principal.name)
    return response


@router.post("/settings/away")
async def choose_deputy(request: Request, state: RequestState, principal: AnyUser) -> Response:
    """Name a deputy, who may answer in the user's place for some days. The action ``back`` ends the absence."""
    form = await request.form(max_files=0)
    deputy, days = str(form.get("deputy", "")).strip(), str(form.get("days", ""))
    try:
        # Require a browser session, so that a leaked token cannot redirect the user's votes. A token that may manage
        # users is exempt.
        principal.check_session("choose a deputy")
        if days not in ABSENCES and form.get("action") != "back":
            raise InvalidOptionError("until", "choose one of the listed times")
        until = None if form.get("action") == "back" else now(request) + timedelta(days=int(days))
        with acting_as(principal):
            await state.services.users.set_away(principal.name, until, deputy, by=principal.name)
    except OSProtocolError as error:
        return await _render_page(request, state, problem=error, area="away", values={"deputy": deputy, "days": days})
    return redirect("/settings?done=saved#away")


# --------------------------------------------------------------------------- tokens


@router.post("/settings/tokens")
async def add_token(request: Request, state: RequestState, principal: AnyUser) -> HTMLResponse:
    """Create an API token for the user, and show its secret once, in the response."""
    form = await request.form(max_files=0)
    label, days = str(form.get("label", "")).strip(), str(form.get("days", "30"))
    workflows = _parse_workflow_names(form.get("workflows", ""))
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
        # The API's own check decides whether this principal may create such a token.
        check_new_token(principal, body)
        with acting_as(principal):
            _, secret = await state.services.tokens.add(
                principal.name, label, roles, workflows=body.workflows, expires_at=expires_at, by=principal.name
            )
    except OSProtocolError as error:
        return await _render_page(request, state, problem=error, area="token", values=values)
    return await _render_page(request, state, secret=secret)


@router.post("/settings/tokens/{token_id}/revoke")
async def revoke_token(token_id: str, request: Request, state: RequestState, principal: AnyUser) -> Response:
    """Revoke one of the user's own tokens. An admin may revoke anybody's."""
    is_own = any(token.id == token_id for token in await own_tokens(state))
    if not is_own and not principal.may(Permission.PEOPLE):
        raise InvalidOptionError("token", f"you have no token {token_id[:40]!r}")
    with acting_as(principal):
        await state.services.tokens.revoke(token_id, by=principal.name)
    authenticator_of(request).notify_rights_changed()
    return redirect("/settings?done=revoked#tokens")


# --------------------------------------------------------------------------- people


@router.post("/settings/users")
async def add_user(request: Request, state: RequestState, principal: UserAdmin) -> Response:
    """Create a user, and show a one-time sign-in link for the admin to pass on."""
    form = await request.form(max_files=0)
    name, roles = str(form.get("name", "")).strip(), [str(role) for role in form.getlist("role")]
    try:
        if not roles:
            raise InvalidOptionError("roles", "choose at least one")
        if "/" in name:
            raise InvalidOptionError("name", "contains a slash")
        with acting_as(principal):
            groups = _parse_group_names(form.get("groups", ""))
            workflows = _parse_workflow_names(form.get("workflows", ""))
            user = await state.services.users.add(
                name, roles, groups=groups, workflows=workflows or None, by=principal.name
            )
    except OSProtocolError as error:
        submitted = {
            "name": name,
            "role": roles,
            **{field: str(form.get(field, "")) for field in ("groups", "workflows")},
        }
        return await _render_page(request, state, problem=error, area="user", values=submitted)
    return await _render_with_sign_in_link(request, state, user.name)


@router.post("/settings/users/{name}")
async def change_user(name: str, request: Request, state: RequestState, principal: UserAdmin) -> Response:
    """Change a user, as the field ``action`` says.

    - ``link`` creates a one-time sign-in link.
    - ``disable`` and ``enable`` change only whether the user is disabled.
    - Any other action saves the roles, and the groups and workflows if the form has those fields.
    """
    form = await request.form(max_files=0)
    action, roles = str(form.get("action", "")), [str(role) for role in form.getlist("role")]
    try:
        if await state.services.users.find(name) is None:
            raise InvalidOptionError("user", f"{name[:40]!r} does not exist")
        if action == "link":
            return await _render_with_sign_in_link(request, state, name)
        disabled = {"disable": True, "enable": False}.get(action)
        saves_rights = disabled is None
        if saves_rights and (not roles or not set(roles) <= {role.value for role in Role}):
            raise InvalidOptionError("roles", "choose at least one of the roles")
        # Validate the roles with the API's own model.
        change = ChangeUserBody.model_validate({"roles": roles if saves_rights else None, "disabled": disabled})
        # None leaves a setting unchanged. An empty workflows field gives (), which lifts the restriction to some
        # workflows.
        groups = _parse_group_names(form["groups"]) if saves_rights and "groups" in form else None
        workflows = _parse_workflow_names(form["workflows"]) if saves_rights and "workflows" in form else None
        with acting_as(principal):
            user = await state.services.users.change(
                name,
                roles=change.roles,
                groups=groups,
                workflows=workflows or None,
                all_workflows=workflows == (),
                disabled=disabled,
                by=principal.name,
                # Reject a change after which no admin would be left.
                keep_an_admin=True,
            )
    except OSProtocolError as error:
        return await _render_page(request, state, problem=error, area="people")
    authenticator_of(request).notify_rights_changed()
    # A request is *stranded* if it waits for this user, who cannot answer it, and too few others can. Offer to reassign
    # such requests.
    if (await state.services.open_requests.with_stranded(user)).stranded:
        return redirect(f"/settings/reassign?from={quote(user.name, safe='')}&done=saved")
    return redirect("/settings?done=saved#people")


def _parse_group_names(text: object) -> list[str]:
    """Parse group names, one on each line, because names from a directory service may contain commas."""
    return [line.strip() for line in str(text).splitlines() if line.strip()]


def _parse_workflow_names(text: object) -> tuple[str, ...]:
    """Parse a comma-separated list of workflow names."""
    return tuple(name.strip() for name in str(text).split(",") if name.strip())


async def _render_with_sign_in_link(request: Request, state: ScopedState, name: str) -> HTMLResponse:
    """Create a one-time sign-in link for the user `name`, and render the settings page with that link."""
    with acting_as(state.principal):
        code = await state.services.links.create_sign_in(
            name, now(request) + SIGN_IN_LINK_LIFETIME, by=state.principal.name
        )
    return await _render_page(request, state, invited=(name, f"{state.address}/sign-in?code={quote(code)}"))
