"""`OutgoingProxy`: the HTTP proxy through which the server calls other systems."""

from __future__ import annotations

import ipaddress
from dataclasses import dataclass, field
from urllib.parse import urlsplit

from osprotocol._http.address import is_loopback
from osprotocol.errors import InvalidOptionError


@dataclass(frozen=True, slots=True)
class OutgoingProxy:
    """A forward proxy that the operator names.

    Attributes:
        url: ``http://[USER:PASSWORD@]HOST:PORT``.
        exceptions: as in ``NO_PROXY``: the domains, addresses and networks that are called directly.

    Raises:
        InvalidOptionError: the URL is not valid. The error does not repeat it.
    """

    url: str = field(repr=False)
    exceptions: str = ""

    def __post_init__(self) -> None:
        try:
            parts = urlsplit(self.url)
            is_valid = parts.scheme == "http" and bool(parts.hostname) and parts.port != 0
            is_valid = is_valid and parts.path in ("", "/") and not (parts.query or parts.fragment)
        except ValueError:
            is_valid = False
        if not is_valid or not self.url.isprintable() or " " in self.url:
            advice = "use http://HOST:PORT or http://USER:PASSWORD@HOST:PORT, with special characters percent-encoded"
            raise InvalidOptionError("--outgoing-proxy", f"is not the URL of an HTTP proxy; {advice}")

    @property
    def name(self) -> str:
        """Its host and port, without the password."""
        return urlsplit(self.url).netloc.rpartition("@")[2]


def proxy_for(proxy: OutgoingProxy | None, url: str) -> str | None:
    """Return the URL of the proxy through which to call a URL; None to call it directly."""
    if proxy is None:
        return None
    try:
        parts = urlsplit(url)
        host, port = (parts.hostname or "").rstrip("."), parts.port or (80 if parts.scheme == "http" else 443)
    except ValueError:
        return proxy.url  # the client reports what is wrong with it
    if is_loopback(host) and not is_loopback(urlsplit(proxy.url).hostname or ""):
        return None  # the proxy would call its own machine
    entries = proxy.exceptions.lower().replace(",", " ").split()
    return None if any(_covers(entry, host, port) for entry in entries) else proxy.url


def _covers(entry: str, host: str, port: int) -> bool:
    """Return whether an entry of ``NO_PROXY`` applies to a host."""
    try:
        return ipaddress.ip_address(host) in ipaddress.ip_network(entry.strip("[]"), strict=False)
    except ValueError:
        domain = entry.removesuffix(f":{port}").lstrip("*").strip(".[]")
        return entry == "*" or host == domain or host.endswith(f".{domain}")
