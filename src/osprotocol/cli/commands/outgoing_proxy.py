"""The option ``--outgoing-proxy``, for networks that reach the internet only through an HTTP proxy.

`osp serve`, `osp reach --test` and `osp webhook test` share it, because they call other systems.
"""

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
    """Return the proxy that the option names, or None if the option is missing or blank.

    A URL without a scheme means ``http://``. The hosts in ``no_proxy`` or ``NO_PROXY`` bypass the proxy.

    Raises:
        InvalidOptionError: the URL is not valid.
    """
    from osprotocol.server.outbound.proxy import OutgoingProxy

    url = (url or "").strip()
    no_proxy_hosts = os.environ.get("no_proxy") or os.environ.get("NO_PROXY", "")
    return OutgoingProxy(url if "://" in url else f"http://{url}", no_proxy_hosts) if url else None
