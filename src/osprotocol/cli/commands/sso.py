"""The single sign-on options of `osp serve`: OpenID Connect and authenticating proxies."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING, Annotated, Any

import typer

from osprotocol.cli.exits import CommandError
from osprotocol.cli.sources import read_file

if TYPE_CHECKING:
    from osprotocol.server.settings import ProviderSettings

_SECRET_ENV = "OSP_SSO_SECRET"

Sso = Annotated[
    str | None,
    typer.Option(
        "--sso",
        metavar="ISSUER",
        help="OpenID Connect provider where people sign in. Its secret is read from OSP_SSO_SECRET, or from the file "
        "named by OSP_SSO_SECRET_FILE.",
    ),
]
SsoClient = Annotated[
    str | None, typer.Option("--sso-client", metavar="ID", help="Client id of this server at the provider.")
]
SsoGroups = Annotated[
    str, typer.Option("--sso-groups", metavar="CLAIM", help="Claim of the provider with the groups of a person.")
]
SsoRole = Annotated[
    list[str] | None,
    typer.Option(
        "--sso-role",
        metavar="ROLE=GROUP",
        help="Give a role to a group of the provider or proxy. ROLE alone gives it to everyone who signs in there. "
        "Repeatable.",
    ),
]
ProxyUser = Annotated[
    str | None,
    typer.Option("--proxy-user", metavar="HEADER", help="Header in which a reverse proxy names the signed-in person."),
]
ProxyGroups = Annotated[
    str | None,
    typer.Option("--proxy-groups", metavar="HEADER", help="Header in which the proxy lists the groups of the person."),
]
ProxyFrom = Annotated[
    list[str] | None,
    typer.Option(
        "--proxy-from",
        metavar="ADDRESS",
        help="Address or network of a reverse proxy whose headers are trusted. Repeatable.",
    ),
]


def sso_settings(
    sso: str | None,
    sso_client: str | None,
    sso_groups: str,
    sso_role: list[str] | None,
    proxy_user: str | None,
    proxy_groups: str | None,
    proxy_from: list[str] | None,
) -> dict[str, Any]:
    """Convert these options to fields of `ServerSettings`.

    Raises:
        CommandError: an option requires another one, or the client secret is missing.
    """
    from osprotocol.server.settings import ProxySettings

    if proxy_user is None and proxy_groups is not None:
        raise CommandError("--proxy-groups needs --proxy-user")
    sources = tuple(proxy_from or ())
    proxy = None if proxy_user is None else ProxySettings(proxy_user, proxy_groups, sources)
    rules = tuple(
        (role.lower(), group if sign else None) for role, sign, group in (one.partition("=") for one in sso_role or ())
    )
    return {
        "provider": _provider(sso, sso_client, sso_groups),
        "proxy": proxy,
        "group_roles": rules,
        "proxy_from": sources,
    }


def _provider(issuer: str | None, client: str | None, groups: str) -> ProviderSettings | None:
    from osprotocol.server.settings import ProviderSettings

    if issuer is None and client is None:
        return None
    if not issuer or not client:
        raise CommandError("--sso and --sso-client must be used together")
    return ProviderSettings(issuer if "://" in issuer else f"https://{issuer}", client, _read_secret(), groups)


def _read_secret() -> str:
    secret, file = os.environ.get(_SECRET_ENV), os.environ.get(f"{_SECRET_ENV}_FILE")
    if not secret and file:
        secret = read_file(file, f"{_SECRET_ENV}_FILE")
    if not secret or not secret.strip():
        raise CommandError(
            f"--sso needs the client secret of the provider; set {_SECRET_ENV}, or {_SECRET_ENV}_FILE to a file"
        )
    return secret.strip()
