"""The option ``--outgoing-proxy`` of the commands that call other systems."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING, Annotated

import typer

if TYPE_CHECKING:
    from osprotocol.server.outbound.proxy import OutgoingProxy

ProxyUrl = Annotated[
    str | None,
    typer.Option(
        "--outgoing-proxy",
        metavar="URL",
        envvar="OSP_OUTGOING_PROXY",
        help="HTTP proxy for webhooks, notifications and sign-in. Hosts in NO_PROXY are called directly.",
    ),
]


def proxy_of(url: str | None) -> OutgoingProxy | None:
    """Return the proxy that the option names, with the exceptions of the environment.

    Raises:
        InvalidOptionError: the URL is not valid.
    """
    from osprotocol.server.outbound.proxy import OutgoingProxy

    url = (url or "").strip()
    exceptions = os.environ.get("no_proxy") or os.environ.get("NO_PROXY", "")
    return OutgoingProxy(url if "://" in url else f"http://{url}", exceptions) if url else None
