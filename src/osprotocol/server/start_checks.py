"""Validates a server's settings and environment before it listens.

`serve.py` calls `check_start`. Invalid or unsafe settings raise an error that names the option to change. Settings that
are only risky produce warnings, which the caller logs.
"""

import re
from collections.abc import Sequence
from importlib.metadata import version
from pathlib import Path
from urllib.parse import urlsplit

from osprotocol._foundation.clock import from_datetime
from osprotocol._foundation.platform import system
from osprotocol._http.address import is_loopback
from osprotocol.errors import InvalidOptionError
from osprotocol.server.app import _FIRST_SEGMENTS
from osprotocol.server.channels.channels import Channels
from osprotocol.server.settings import ServerSettings
from osprotocol.server.sso.single_sign_on import check_sso_settings
lazy from osprotocol._services.services import Services

MIN_STARLETTE_VERSION = (1, 0, 1)
_PREFIX = re.compile(r"(/(?!\.\.?(/|\Z))[A-Za-z0-9_.~-]+)*")
"""A URL path such as ``/tools/ops``, or an empty path. The segments ``.`` and ``..`` are not allowed."""
_HOST_ENTRY = re.compile(r"(\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9_.-]+)(:[0-9]{1,5})?\Z")
"""A host name, an IPv4 address or a bracketed IPv6 address, with an optional port."""


async def check_start(settings: ServerSettings, services: Services, paths: Sequence[Path] = ()) -> list[str]:
    """Reject settings with which the server cannot run safely, and return warnings about risky settings.

    Args:
        settings: the server's configuration.
        services: the users and tokens, which show whether anyone can sign in.
        paths: the database files, whose permissions are checked.

    Returns:
        The warnings, one line each.

    Raises:
        InvalidOptionError: a setting is invalid or unsafe. The message says what to do.
        MissingExtraError: the settings need an extra that is not installed.
    """
    check_starlette(version("starlette"))
    for option, limit in (("--streams", settings.streams), ("--streams-per-person", settings.streams_per_person)):
        if type(limit) is not int or limit < 0:
            raise InvalidOptionError(option, f"must be a number of live streams, such as 250, not {limit!r}")
    warnings = _check_hosts_and_url(settings)
    check_sso_settings(settings)
    # The constructor validates the channels; the object is not needed.
    Channels(settings.channels, services)
    if not await _somebody_can_sign_in(services):
        check_host_without_users(settings, paths[0] if paths else None)
    if not is_loopback(settings.host) and urlsplit(settings.public_url or "").scheme != "https":
        warnings.append(
            f"passwords and tokens are sent unencrypted, because {settings.host} is served over http; "
            f"use a reverse proxy with TLS, and set its address with --public-url https://..."
        )
    if settings.outgoing_proxy is not None:
        warnings.append(
            f"webhooks and Web Push go through the proxy {settings.outgoing_proxy.name}, which resolves their host "
            f"names itself; let it deny private and link-local addresses, because this server cannot see its result"
        )
    for path in paths:
        warnings += _check_file_permissions(path)
    return warnings


def check_host_without_users(settings: ServerSettings, path: Path | None) -> None:
    """Reject a host that other machines can reach, unless single sign-on is configured.

    Call this only if no user can sign in yet.

    Args:
        settings: the server's configuration.
        path: the database file, for the command that the error suggests; None if the database is not a file.

    Raises:
        InvalidOptionError: the host is not loopback, and there is no single sign-on.
    """
    has_single_sign_on = settings.provider is not None or settings.proxy is not None
    if is_loopback(settings.host) or has_single_sign_on:
        return
    db_option = "" if path is None else f" --db {system.quote(str(path))}"
    raise InvalidOptionError(
        "--host",
        f"{settings.host or 'every address'} is reachable from other machines, but no user can sign in yet; add one "
        f"with 'osp user add NAME --role admin --password-stdin{db_option}', or listen on 127.0.0.1",
    )


def check_starlette(installed: str) -> None:
    """Reject versions of Starlette in which a forged Host header can bypass permissions.

    Raises:
        InvalidOptionError: the installed version is older than `MIN_STARLETTE_VERSION`.
    """
    numbers = tuple(int(part) for part in re.findall(r"\d+", installed)[:3])
    if numbers < MIN_STARLETTE_VERSION:
        minimum = ".".join(map(str, MIN_STARLETTE_VERSION))
        raise InvalidOptionError(
            "starlette",
            f"version {installed} has a security hole (a forged Host header can bypass permissions); "
            f"install starlette>={minimum}",
        )


async def _somebody_can_sign_in(services: Services) -> bool:
    """Return whether any enabled user has a password or a valid token."""
    enabled_users = {user.name: user for user in await services.users.all() if not user.disabled}
    if any(user.has_password for user in enabled_users.values()):
        return True
    now = services.clock.now()
    return any(
        token.user in enabled_users
        and token.revoked_at is None
        and (token.expires_at is None or from_datetime(token.expires_at) > now)
        for token in await services.tokens.all()
    )


def _check_hosts_and_url(settings: ServerSettings) -> list[str]:
    """Validate ``--allow-host`` and ``--public-url``, and return warnings."""
    for name in settings.allow_hosts:
        if not _HOST_ENTRY.match(name):
            raise InvalidOptionError(
                "--allow-host", f"{name[:80]!r} is not a host name; use NAME or NAME:PORT, without '*'"
            )
    if settings.public_url is None:
        return []
    advice = f"{settings.public_url[:80]!r} is not valid; use an address such as https://runs.example.org"
    try:
        public = urlsplit(settings.public_url)
        is_valid = public.scheme in ("http", "https") and public.port != 0 and bool(_HOST_ENTRY.match(public.netloc))
    except ValueError:  # the port or the IPv6 address is malformed
        raise InvalidOptionError("--public-url", advice) from None
    if not is_valid:
        raise InvalidOptionError("--public-url", advice)
    if "?" in settings.public_url or "#" in settings.public_url:
        raise InvalidOptionError("--public-url", "has a query or fragment; remove it")
    _check_prefix(settings.prefix)
    if public.scheme == "http" and not is_loopback(public.hostname or ""):
        return [
            f"--public-url {settings.public_url} uses http, so passwords and tokens are sent unencrypted; use https"
        ]
    return []


def _check_prefix(prefix: str) -> None:
    """Reject a public URL whose path is malformed, or begins with the same segment as one of the server's routes."""
    if not _PREFIX.fullmatch(prefix):
        problem = "is not valid; use names of letters, digits and - _ . ~ between single slashes, such as /tools/ops"
        raise InvalidOptionError("--public-url", f"the path {prefix[:80]!r} {problem}")
    first, _, _ = prefix.removeprefix("/").partition("/")
    if prefix and first in _FIRST_SEGMENTS:
        problem = f"collides with the server's own /{first}; begin it with another name, such as /ops"
        raise InvalidOptionError("--public-url", f"the path {prefix[:80]!r} {problem}")


def _check_file_permissions(path: Path) -> list[str]:
    """Reject a database file that every user of the machine can open, and return a warning if only some others can.

    Reading the file reveals inputs, results and the key that signs CSRF tokens. Writing it gives full control.
    """
    try:
        access = system.access_to(path)
    except FileNotFoundError:
        return []
    can_open = f"can open {path} ({access.permissions})"
    if access.is_open_to_all:
        raise InvalidOptionError("database", f"all users of this machine {can_open}; run: {access.remedy}")
    if access.others:
        return [f"{access.others} {can_open}; to prevent that, run: {access.remedy}"]
    return []
