"""Single sign-on through a reverse proxy that authenticates people and passes their names and groups in headers.

Any client can send such headers, so they are trusted only on connections from the proxy's addresses (``--proxy-from``).
`single_sign_on.py` calls `AuthenticatingProxy.account` for each request. `auth/authenticator.py` also uses `comes_from`
to decide whether to trust ``X-Forwarded-For``.
"""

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
"""The issuer under which the accounts from a proxy are stored."""
_GROUP_SEPARATOR = re.compile(r"[,|]")  # between group names; the proxy authentik uses "|"

_log = logging.getLogger("osprotocol.server")


class AuthenticatingProxy:
    """Reads accounts from the headers of a trusted proxy.

    Raises:
        InvalidOptionError: a source in the settings is not an address or network, or covers all addresses.
    """

    def __init__(self, settings: ProxySettings) -> None:
        self._settings = settings
        self._networks = [parse_network(source) for source in settings.sources]

    def account(self, connection: HTTPConnection) -> Account | None:
        """Return the account in a request's headers; None if they name nobody or are not from the proxy."""
        if not comes_from(connection, self._networks):
            return None
        name = _single_header(connection, self._settings.user)
        if not name:
            return None
        groups_header = None if self._settings.groups is None else _single_header(connection, self._settings.groups)
        group_names = None  # unknown, as opposed to no groups
        if groups_header is not None:
            group_names = tuple(group.strip() for group in _GROUP_SEPARATOR.split(groups_header) if group.strip())
        # A proxy sends no separate id. So the normalized name is the account's subject, and the name is its address.
        return Account(issuer=ISSUER, subject=identity(name), address=name, groups=group_names)


def comes_from(connection: HTTPConnection, networks: Iterable[ipaddress.IPv4Network | ipaddress.IPv6Network]) -> bool:
    """Return whether the direct peer of a connection is in any of the networks."""
    try:
        peer = ipaddress.ip_address(connection.client.host if connection.client else "")
    except ValueError:
        return False
    # A dual-stack socket reports an IPv4 peer as "::ffff:a.b.c.d".
    if isinstance(peer, ipaddress.IPv6Address) and peer.ipv4_mapped is not None:
        peer = peer.ipv4_mapped
    return any(peer in network for network in networks)


def parse_network(source: str) -> ipaddress.IPv4Network | ipaddress.IPv6Network:
    """Parse a value of ``--proxy-from``, which is an address or a network.

    Raises:
        InvalidOptionError: the value is malformed, or covers all addresses.
    """
    try:
        network = ipaddress.ip_network(source)
    except ValueError as error:
        raise InvalidOptionError("--proxy-from", f"{error}; use an address or a network of the proxy") from None
    if not network.prefixlen:
        raise InvalidOptionError("--proxy-from", f"{source} is every address, so anyone could sign in as anyone")
    return network


def _single_header(connection: HTTPConnection, header: str) -> str | None:
    """Return a header's value; None if it is missing, or repeated, since a copy may be the client's own."""
    values = connection.headers.getlist(header)
    if len(values) > 1:
        _log.warning("ignored the header %s, which came %d times; let the proxy replace it", header, len(values))
        return None
    # Proxies send UTF-8, but Starlette decodes headers as Latin-1.
    return values[0].encode("latin-1").decode("utf-8", "replace").strip() if values else None
