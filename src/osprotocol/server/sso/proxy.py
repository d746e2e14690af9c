"""A reverse proxy that signs people in: whom it names, and from where it is believed."""

from __future__ import annotations

import ipaddress
import logging
import re
from collections.abc import Iterable

from starlette.requests import HTTPConnection

from osprotocol._lifecycle.votes import identity
from osprotocol._services.accounts.sso import Account
from osprotocol.errors import InvalidOptionError
from osprotocol.server.settings import ProxySettings

ISSUER = "proxy"
_SEPARATOR = re.compile(r"[,|]")  # authentik uses the second

_log = logging.getLogger("osprotocol.server")


class Proxy:
    """The trusted proxy.

    Args:
        settings: its headers and addresses.

    Raises:
        InvalidOptionError: one of the addresses is none, or is all of them.
    """

    def __init__(self, settings: ProxySettings) -> None:
        self._settings = settings
        self._networks = [network_of(source) for source in settings.sources]

    def account(self, connection: HTTPConnection) -> Account | None:
        """Whom the proxy names with a request; None if it names nobody, or the request did not come from there."""
        if not comes_from(connection, self._networks):
            return None
        name = _one(connection, self._settings.user)
        if not name:
            return None
        groups = None if self._settings.groups is None else _one(connection, self._settings.groups)
        listed = None if groups is None else tuple(one.strip() for one in _SEPARATOR.split(groups) if one.strip())
        return Account(ISSUER, identity(name), name, listed)


def comes_from(connection: HTTPConnection, networks: Iterable[ipaddress.IPv4Network | ipaddress.IPv6Network]) -> bool:
    """Whether the peer of a connection is in one of these networks."""
    try:
        peer = ipaddress.ip_address(connection.client.host if connection.client else "")
    except ValueError:
        return False
    if isinstance(peer, ipaddress.IPv6Address) and peer.ipv4_mapped is not None:
        peer = peer.ipv4_mapped
    return any(peer in network for network in networks)


def network_of(source: str) -> ipaddress.IPv4Network | ipaddress.IPv6Network:
    """The network in a value of ``--proxy-from``."""
    try:
        network = ipaddress.ip_network(source)
    except ValueError as error:
        raise InvalidOptionError("--proxy-from", f"{error}; use an address or a network of the proxy") from None
    if not network.prefixlen:
        raise InvalidOptionError("--proxy-from", f"{source} is every address, so anyone could sign in as anyone")
    return network


def _one(connection: HTTPConnection, header: str) -> str | None:
    values = connection.headers.getlist(header)
    if len(values) > 1:
        _log.warning("ignored the header %s, which came %d times; let the proxy replace it", header, len(values))
        return None
    # Proxies send UTF-8, and a header comes as Latin-1.
    return values[0].encode("latin-1").decode("utf-8", "replace").strip() if values else None
