"""The commands `osp user`, `osp token`, `osp audit` and `osp away`, which manage the accounts of a server.

They work directly on the server's database through `session.services`, which rejects the URL of a server. Nobody signs
in, so the audit log attributes a change to the operating system user, except that `osp away` attributes it to the
absent user. `audit_export.py` adds `osp audit export`. The docstrings of the commands are their help texts.

`session.write(value, text)` prints `value` as JSON with ``--json``, and otherwise `text`. `say` prints a hint to
standard error, and `clean` escapes control characters. For a user or a token, `workflows=None` means all workflows.
"""

import re
from datetime import timedelta
from typing import Annotated

import typer

from osprotocol._foundation import limits
from osprotocol._foundation.clock import SystemClock, from_datetime, to_datetime, to_iso
from osprotocol._foundation.platform import system
from osprotocol._text.format import count
from osprotocol.cli.commands.channels import read_addresses
from osprotocol.cli.commands.requests import By
from osprotocol.cli.exits import CommandError, ExitCode
from osprotocol.cli.output import clean, format_when, instant, say, to_json, write
from osprotocol.cli.registry import command, group
from osprotocol.cli.session import Session
from osprotocol.cli.sources import read_stdin_line
from osprotocol.cli.values import parse_duration, parse_end_time
from osprotocol.engine import operating_system_user
from osprotocol.errors import UserNotFoundError
from osprotocol.protocol.http import AuditEntry, TokenInfo, UserInfo
lazy from osprotocol._store.callback_urls import ADDRESS_SETTING

_MAX_PASSWORD_LINE_CHARACTERS = 1_024
_SIGN_IN_LINK_LIFETIME = timedelta(days=1)

users = group("user", "Manage the users of a server.")
tokens = group("token", "Manage the tokens that programs sign in with.")
audit = group("audit", "Read, check and export the audit log.")

Name = Annotated[str, typer.Argument(metavar="NAME", help="Name of the user.")]
Roles = Annotated[
    list[str] | None,
    typer.Option("--role", metavar="ROLE", help="viewer, operator, approver or admin. Repeatable."),
]
Groups = Annotated[
    list[str] | None,
    typer.Option("--group", metavar="GROUP", help="Group of the user, such as finance. Repeatable."),
]
Workflows = Annotated[
    list[str] | None,
    typer.Option("--workflow", metavar="NAME", help="Limit the user to this workflow. Repeatable."),
]
PasswordStdin = Annotated[
    bool, typer.Option("--password-stdin", help="Read the password from the first line of standard input.")
]


Account = Annotated[
    str | None,
    typer.Option(
        "--account",
        metavar="ADDRESS",
        help="Company account with which the user signs in: an e-mail address, or the name that a proxy gives. "
        "'' removes it.",
    ),
]


def _read_password_hash() -> str:
    """Read a password from the first line of standard input, and return its hash."""
    from osprotocol.server.auth.passwords import hash_password

    return hash_password(read_stdin_line()[:_MAX_PASSWORD_LINE_CHARACTERS])


# ------------------------------------------------------------------------- user


@command("add", users)
async def user_add(
    session: Session,
    name: Name,
    role: Roles = None,
    group: Groups = None,
    workflow: Workflows = None,
    account: Account = None,
    reach: Annotated[
        list[str] | None,
        typer.Option(
            "--reach",
            metavar="CHANNEL=ADDRESS",
            help="Where the user gets notifications, as in 'osp reach'. Repeatable.",
        ),
    ] = None,
    password_stdin: PasswordStdin = False,
) -> None:
    """Add a user.

    Without --role, the user is a viewer. Without a password or account, the user signs in with a link from
    'osp user link'.
    """
    password_hash = _read_password_hash() if password_stdin else None
    async with session.services(create=True) as services:
        # Validate the addresses first, so that a wrong one does not leave a user behind.
        addresses = await read_addresses(services, reach or ())
        user = await services.users.add(
            name,
            role or ["viewer"],
            groups=group or (),
            workflows=workflow or None,
            account=account,
            password_hash=password_hash,
            by=operating_system_user(),
        )
        if addresses:
            await services.addresses.set(user.name, addresses, by=operating_system_user())
    session.write(user, _roles_text(user))


def _roles_text(user: UserInfo) -> str:
    """Describe a user's access, such as "ann is approver, in finance, limited to refund"."""
    groups = f", in {', '.join(user.groups)}" if user.groups else ""
    workflow_limit = f", limited to {', '.join(user.workflows)}" if user.workflows else ""
    return f"{user.name} is {', '.join(user.roles)}{groups}{workflow_limit}"


@command("link", users)
async def user_link(
    session: Session,
    name: Name,
    address: Annotated[
        str | None,
        typer.Option(
            "--address",
            metavar="URL",
            help="Server address in the user's browser. Default: the last address of 'osp serve'.",
        ),
    ] = None,
) -> None:
    """Print a link that signs a user in.

    It works once, within a day. Send it where only that user can read it.
    """
    if address is not None and not re.fullmatch(r"https?://[^\s/?#]+(/[^\s/?#]+)*/?", address):
        raise CommandError(f"--address {address!r} is not valid; use an address such as https://runs.example.org")
    expires_at = to_datetime(SystemClock().now()) + _SIGN_IN_LINK_LIFETIME
    async with session.services() as services:
        user = await services.users.find(name)
        if user is None:
            raise UserNotFoundError(name)
        secret = await services.links.create_sign_in(user.name, expires_at, by=operating_system_user())
        # `osp serve` stores its address under this setting. The fallback is its default address.
        address = address or await services.settings.get(ADDRESS_SETTING) or "http://127.0.0.1:8321"
    link = f"{address.rstrip('/')}/sign-in?code={secret}"
    session.write({"user": user.name, "link": link, "expiresAt": to_iso(from_datetime(expires_at))}, link)


@command("list", users)
async def user_list(session: Session) -> None:
    """List all users."""
    async with session.services() as services:
        all_users = await services.users.all()
    session.write_list(
        all_users,
        ("NAME", "ROLES", "GROUPS", "DISABLED", "SIGN-IN", "ADDED", "WORKFLOWS"),
        _user_row,
        "no users yet; 'osp user add' adds one",
    )


def _user_row(user: UserInfo) -> tuple[object, ...]:
    disabled = "disabled" if user.disabled else ""
    sign_in_methods = ["password"] if user.has_password else []
    if user.account:
        sign_in_methods.append(user.account)
    workflows = ", ".join(user.workflows or ("all",))
    return (
        user.name,
        ", ".join(user.roles),
        ", ".join(user.groups),
        disabled,
        ", ".join(sign_in_methods),
        format_when(user.created_at),
        workflows,
    )


@command("change", users)
async def user_change(
    session: Session,
    name: Name,
    role: Roles = None,
    group: Groups = None,
    no_groups: Annotated[bool, typer.Option("--no-groups", help="Remove the user from all groups.")] = False,
    workflow: Workflows = None,
    all_workflows: Annotated[bool, typer.Option("--all-workflows", help="Lift the limit to some workflows.")] = False,
    account: Account = None,
    password_stdin: PasswordStdin = False,
    enable: Annotated[bool, typer.Option("--enable", help="Undo 'osp user disable'.")] = False,
) -> None:
    """Change the roles, groups, workflows, company account or password of a user.

    The new roles, groups or workflows replace all old ones. A new password signs the user out everywhere.
    """
    if not (role or group or no_groups or workflow or all_workflows or account is not None or password_stdin or enable):
        raise CommandError(
            "nothing to change; use --role, --group, --no-groups, --workflow, --all-workflows, --account, "
            "--password-stdin or --enable"
        )
    if workflow and all_workflows:
        raise CommandError("--workflow and --all-workflows contradict each other; use one of them")
    if group and no_groups:
        raise CommandError("--group and --no-groups contradict each other; use one of them")
    password_hash = _read_password_hash() if password_stdin else None
    async with session.services() as services:
        # In this call, None leaves a property as it is, so `all_workflows` is needed to lift the limit. An empty list
        # of groups, or an empty account, removes it.
        changed = await services.users.change(
            name,
            roles=role or None,
            account=account,
            groups=[] if no_groups else group or None,
            workflows=workflow or None,
            all_workflows=all_workflows,
            password_hash=password_hash,
            disabled=False if enable else None,
            by=operating_system_user(),
        )
        user_with_stranded = await services.open_requests.with_stranded(changed)
    _write_changed_user(session, user_with_stranded, _roles_text(changed))


def _write_changed_user(session: Session, user: UserInfo, text: str) -> None:
    """Print a changed user, and then the user's stranded requests.

    A request is stranded if it waits for this user, who can no longer answer it, and the other users cannot decide it
    either. `user` must come from `with_stranded`, which finds those requests.
    """
    session.write(user, text)
    if user.stranded and not session.json:
        for request in user.stranded:
            write(clean(f"{request.request_id} of {request.workflow} is stranded: {request.problem}"))
        say(f"to give these requests to another person: osp reassign {system.quote(user.name)} NEW")


@command("disable", users)
async def user_disable(session: Session, name: Name) -> None:
    """Disable a user.

    Sessions, sign-in links and tokens stop working immediately. Votes that the user has given still count. Lists the
    open requests that nobody can decide now; 'osp reassign' gives them to another person.
    """
    async with session.services() as services:
        disabled = await services.users.change(name, disabled=True, by=operating_system_user())
        user_with_stranded = await services.open_requests.with_stranded(disabled)
    _write_changed_user(session, user_with_stranded, f"{disabled.name} is disabled")


@command("away")
async def away(
    session: Session,
    deputy: Annotated[str | None, typer.Option("--deputy", metavar="NAME", help="User who answers for you.")] = None,
    until: Annotated[
        str | None,
        typer.Option(
            "--until",
            metavar="TIME",
            help="When you are back: 2027-01-07, 2027-01-07T09:00 or a duration, such as 14d.",
        ),
    ] = None,
    back: Annotated[bool, typer.Option("--back", help="End the absence now.")] = False,
    by: By = None,
) -> None:
    """Let another user answer requests that name you while you are away.

    You can still answer them yourself.
    """
    ends_absence = back and deputy is None and until is None
    begins_absence = not back and deputy is not None and until is not None
    if not (ends_absence or begins_absence):
        raise CommandError("use --deputy NAME and --until TIME, or --back")
    ends_at = None if until is None else parse_end_time(until, "--until")
    async with session.services() as services:
        # Here --by names the absent user.
        person = by or operating_system_user()
        if by is None and await services.users.find(person) is None:
            raise CommandError(f"{person!r}, your name on this machine, is not a user; add --by NAME")
        # With --back, `ends_at` and `deputy` are None, which ends the absence.
        user = await services.users.set_away(person, ends_at, deputy, by=person)
        deputy_user = None if user.away is None else await services.users.find(user.away.deputy)
    text = f"{user.name} is back"
    if user.away is not None:
        text = f"{user.away.deputy} answers for {user.name} until {instant(user.away.until)}"
    # A deputy who is limited to some workflows can answer only in those that the absent user can see too.
    if deputy_user is not None and deputy_user.workflows is not None:
        text += f", only in {', '.join(filter(user.sees, deputy_user.workflows))}"
    session.write(user, text)


# ------------------------------------------------------------------------ token


@command("create", tokens)
async def token_create(
    session: Session,
    user: Annotated[str, typer.Option("--user", metavar="NAME", help="User that the token acts for.")],
    label: Annotated[str, typer.Option("--label", metavar="TEXT", help="What the token is for.")] = "",
    role: Roles = None,
    workflow: Annotated[
        list[str] | None,
        typer.Option("--workflow", metavar="NAME", help="Only runs of this workflow. Repeatable."),
    ] = None,
    expires: Annotated[
        str | None, typer.Option("--expires", metavar="DURATION", help="Lifetime, such as 30d or 12h.")
    ] = None,
) -> None:
    """Create a token and print it.

    Without --role, the token has the roles that its user has now. Save it now: it cannot be shown again.
    """
    expires_at = None if expires is None else to_datetime(SystemClock().now()) + parse_duration(expires, "--expires")
    async with session.services() as services:
        token, secret = await services.tokens.add(
            user,
            label,
            # With None, the token gets the roles that its user has now.
            role or None,
            workflows=workflow or None,
            expires_at=expires_at,
            by=operating_system_user(),
        )
        owner = await services.users.find(token.user)
    session.write({**token.to_wire(), "token": secret}, secret)
    if owner is not None and owner.disabled:
        enable = f"osp user change {system.quote(owner.name)} --enable"
        say(f"{owner.name} is disabled, so the token works only after: {enable}")
    if not session.json:
        say(f"acts for {clean(token.user)} as {', '.join(token.roles)}; save it now, it cannot be shown again")


@command("list", tokens)
async def token_list(
    session: Session,
    user: Annotated[str | None, typer.Option("--user", metavar="NAME", help="Only tokens of this user.")] = None,
) -> None:
    """List tokens, without their secrets."""
    async with session.services() as services:
        listed_tokens = await services.tokens.all(user)
    titles = ("TOKEN", "FOR", "LABEL", "ROLES", "WORKFLOWS", "USED", "EXPIRES")
    session.write_list(listed_tokens, titles, _token_row, "no tokens yet")


def _token_row(token: TokenInfo) -> tuple[object, ...]:
    expiry = "revoked" if token.revoked_at is not None else format_when(token.expires_at)
    if token.expires_at is not None and token.expires_at <= to_datetime(SystemClock().now()):
        expiry = "expired"
    workflows = "all" if token.workflows is None else ", ".join(token.workflows)
    return token.id, token.user, token.label, ", ".join(token.roles), workflows, format_when(token.used_at), expiry


@command("revoke", tokens)
async def token_revoke(
    session: Session, token: Annotated[str, typer.Argument(metavar="ID", help="Token id from 'osp token list'.")]
) -> None:
    """Revoke a token."""
    async with session.services() as services:
        revoked = await services.tokens.revoke(token, by=operating_system_user())
    session.write(revoked, f"{revoked.id} is revoked")


# ------------------------------------------------------------------------ audit


@command("list", audit)
async def audit_list(
    session: Session,
    by: Annotated[str | None, typer.Option("--by", metavar="NAME", help="Only actions of this user.")] = None,
    run: Annotated[str | None, typer.Option("--run", metavar="RUN", help="Only actions on this run.")] = None,
    limit: Annotated[
        int,
        typer.Option(
            "--limit", metavar="N", min=1, max=limits.NUMBER, help="Number of records to show, from the newest."
        ),
    ] = limits.PAGE_SIZE_DEFAULT,
) -> None:
    """List the actions of users, oldest first."""
    async with session.services() as services:
        # The query returns the newest entries first, so that `limit` keeps those. They are printed oldest first.
        entries = (await services.audit_log.entries(by=by, run=run, limit=limit))[::-1]
    session.write_list(
        entries,
        ("NUMBER", "AT", "BY", "VIA", "DID", "TO", "DETAIL"),
        _audit_row,
        "no records yet",
    )


def _audit_row(entry: AuditEntry) -> tuple[object, ...]:
    subject = entry.request_id or entry.run_id
    return entry.number, format_when(entry.at), entry.by, entry.via, entry.action, subject, to_json(entry.detail)


@command("verify", audit)
async def audit_verify(
    session: Session,
    head: Annotated[
        str | None,
        typer.Option("--head", metavar="NUMBER:HASH", help="An earlier output of 'osp audit head'."),
    ] = None,
) -> int:
    """Check that no record was changed, removed or moved.

    The exit code is 1 if one was. To also detect a log that was cut off or replaced, save the output of
    'osp audit head' elsewhere and pass it as --head.
    """
    saved_head = None if head is None else _parse_head(head)
    async with session.services() as services:
        # The log is a hash chain, and its head is the number and hash of the newest record. `verify` returns the number
        # of the first altered record, or None if the log is intact.
        tampered_number = await services.audit_log.verify(saved_head)
        head_number, head_hash = await services.audit_log.head()
    if tampered_number is None:
        text = f"{count(head_number, 'record')}, none changed; head {head_number}:{head_hash}"
    elif tampered_number > head_number:
        reason = "the log was cut off, or it is another log"
        text = f"record {tampered_number} is missing, the last one is {head_number}: {reason}"
    else:
        text = f"record {tampered_number} was changed or removed"
    session.write({"records": head_number, "broken": tampered_number, "head": f"{head_number}:{head_hash}"}, text)
    return ExitCode.SUCCESS if tampered_number is None else ExitCode.FAILED


def _parse_head(text: str) -> tuple[int, str]:
    """Parse the ``NUMBER:HASH`` that `osp audit head` prints."""
    number, colon, digest = text.partition(":")
    # Any number with at most 18 digits fits into a 64-bit integer.
    if not colon or not (number.isascii() and number.isdigit()) or len(number) > 18:
        raise CommandError(f"--head: {text!r} must have the form NUMBER:HASH")
    return int(number), digest


@command("head", audit)
async def audit_head(session: Session) -> None:
    """Print the number and hash of the newest record.

    Save them elsewhere. 'osp audit verify --head' then detects whether the log was cut off.
    """
    async with session.services() as services:
        head_number, head_hash = await services.audit_log.head()
    session.write({"number": head_number, "hash": head_hash}, f"{head_number}:{head_hash}")
