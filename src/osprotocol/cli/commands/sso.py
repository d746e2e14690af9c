"""The single sign-on options of `osp serve`, and their conversion to server settings.

People can sign in through an OpenID Connect provider (``--sso``), or through a reverse proxy that authenticates them
and passes their name in a header (``--proxy-user``). With either, ``--sso-role`` maps their groups to roles. `serve.py`
declares its parameters with the types here, and passes their values to `sso_settings`.
"""

import os
from typing import TYPE_CHECKING, Annotated, Any

import typer

from osprotocol.cli.exits import CommandError
from osprotocol.cli.sources import read_file

if TYPE_CHECKING:
    from osprotocol.server.settings import ProviderSettings

_SECRET_VARIABLE = "OSP_SSO_SECRET"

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
    """Return the keyword arguments of `ServerSettings` for the options, which have the same names as the parameters.

    Raises:
        CommandError: an option requires another one, or the client secret is missing.
    """
    from osprotocol.server.settings import ProxySettings

    if proxy_user is None and proxy_groups is not None:
        raise CommandError("--proxy-groups needs --proxy-user")
    trusted_proxies = tuple(proxy_from or ())
    proxy = None if proxy_user is None else ProxySettings(proxy_user, proxy_groups, trusted_proxies)
    # "Admin=ops" becomes ("admin", "ops"). A role alone gets the group None, which means everyone who signs in.
    group_roles = tuple(
        (role.lower(), group if equals_sign else None)
        for role, equals_sign, group in (rule.partition("=") for rule in sso_role or ())
    )
    return {
        "provider": _provider_settings(sso, sso_client, sso_groups),
        "proxy": proxy,
        "group_roles": group_roles,
        "proxy_from": trusted_proxies,
    }


def _provider_settings(issuer: str | None, client_id: str | None, groups_claim: str) -> ProviderSettings | None:
    """Return the settings of the OpenID Connect provider, or None if none is configured."""
    from osprotocol.server.settings import ProviderSettings

    if issuer is None and client_id is None:
        return None
    if not issuer or not client_id:
        raise CommandError("--sso and --sso-client must be used together")
    return ProviderSettings(issuer if "://" in issuer else f"https://{issuer}", client_id, _read_secret(), groups_claim)


def _read_secret() -> str:
    """Return the client secret from ``OSP_SSO_SECRET``, or else from the file that ``OSP_SSO_SECRET_FILE`` names."""
    secret, file = os.environ.get(_SECRET_VARIABLE), os.environ.get(f"{_SECRET_VARIABLE}_FILE")
    if not secret and file:
        secret = read_file(file, f"{_SECRET_VARIABLE}_FILE")
    if not secret or not secret.strip():
        raise CommandError(
            f"--sso needs the client secret of the provider; set {_SECRET_VARIABLE}, "
            f"or {_SECRET_VARIABLE}_FILE to a file"
        )
    return secret.strip()
