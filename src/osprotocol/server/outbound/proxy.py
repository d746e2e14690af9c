"""The operator's ``--outgoing-proxy`` setting, and the rule for which URLs go through that proxy.

The server's calls to other systems, such as webhooks, Slack and single sign-on, each ask `proxy_for`. `http.py` assumes
that the proxy itself is reached over plain HTTP.
"""

import ipaddress
from dataclasses import dataclass, field
from urllib.parse import urlsplit

from osprotocol._http.address import is_loopback
from osprotocol.errors import InvalidOptionError


@dataclass(frozen=True, slots=True)
class OutgoingProxy:
    """A forward HTTP proxy that the operator has configured.

    Attributes:
        url: ``http://[USER:PASSWORD@]HOST:PORT``.
        exceptions: the domains, addresses and networks that are called directly, in the format of ``NO_PROXY``.

    Raises:
        InvalidOptionError: the URL is not valid. The error does not quote the URL, which may contain a password.
    """

    url: str = field(repr=False)
    exceptions: str = ""

    def __post_init__(self) -> None:
        try:
            parts = urlsplit(self.url)
            has_address = parts.scheme == "http" and bool(parts.hostname) and parts.port != 0
            has_nothing_else = parts.path in ("", "/") and not parts.query and not parts.fragment
            is_valid = has_address and has_nothing_else
        except ValueError:  # The port or the IPv6 address is malformed.
            is_valid = False
        if not is_valid or not self.url.isprintable() or " " in self.url:
            advice = "use http://HOST:PORT or http://USER:PASSWORD@HOST:PORT, with special characters percent-encoded"
            raise InvalidOptionError("--outgoing-proxy", f"is not the URL of an HTTP proxy; {advice}")

    @property
    def name(self) -> str:
        """The proxy's host and port, without the credentials."""
        return urlsplit(self.url).netloc.rpartition("@")[2]


def proxy_for(proxy: OutgoingProxy | None, url: str) -> str | None:
    """Return the URL of the proxy through which to call a URL; None to call it directly."""
    if proxy is None:
        return None
    try:
        parts = urlsplit(url)
        host = (parts.hostname or "").rstrip(".")
        port = parts.port or (80 if parts.scheme == "http" else 443)
    except ValueError:
        return proxy.url  # The HTTP client will report the invalid URL.
    if is_loopback(host) and not is_loopback(urlsplit(proxy.url).hostname or ""):
        return None  # A remote proxy would connect to its own machine.
    entries = proxy.exceptions.lower().replace(",", " ").split()
    return None if any(_matches_entry(entry, host, port) for entry in entries) else proxy.url


def _matches_entry(entry: str, host: str, port: int) -> bool:
    """Return whether an entry of ``NO_PROXY`` applies to a host.

    An entry is an IP address or network, ``*`` for all hosts, or a domain with an optional port. A domain includes its
    subdomains.
    """
    try:
        return ipaddress.ip_address(host) in ipaddress.ip_network(entry.strip("[]"), strict=False)
    except ValueError:  # The host or the entry is a name, not an IP address.
        domain = entry.removesuffix(f":{port}").lstrip("*").strip(".[]")
        return entry == "*" or host == domain or host.endswith(f".{domain}")
