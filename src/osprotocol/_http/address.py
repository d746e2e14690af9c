"""Validates the URL of a server, and finds the token that authenticates the client.

The checks keep the token secret: a URL may not hold credentials, and plain HTTP to another machine is rejected unless
``OSP_ALLOW_HTTP=1`` is set.
"""

import ipaddress
import os
from dataclasses import dataclass, field
from urllib.parse import urlsplit

from osprotocol._foundation.encodings import read_text_file
from osprotocol._foundation.urls import PASSWORD_SETTING
from osprotocol.errors import InvalidOptionError


@dataclass(frozen=True, slots=True)
class Address:
    """The validated address of a server.

    Attributes:
        url: the scheme, host, port and path, without a trailing slash.
        is_local: whether the host is this machine.
        is_unencrypted: whether the scheme is ``http``, so that traffic is not encrypted.
    """

    url: str
    is_local: bool
    is_unencrypted: bool


@dataclass(frozen=True, slots=True)
class Token:
    """A bearer token for the server's API. The secret is left out of the repr, so it appears in no log or error."""

    secret: str = field(repr=False)

    def __post_init__(self) -> None:
        if not self.secret.isascii() or not self.secret.isprintable() or not self.secret or " " in self.secret:
            raise InvalidOptionError("token", "is not a token from 'osp token create'")


def parse_address(url: str) -> Address:
    """Validate the URL of a server, and return its address.

    Raises:
        InvalidOptionError: the URL is not valid, has credentials, or would send the token unencrypted to another
            machine.
    """
    # No error quotes the whole URL, because any part of a malformed URL may be a password.
    if _has_credentials(url):
        raise InvalidOptionError("url", "contains a user name or password; set a token in OSP_TOKEN instead")
    try:
        parts = urlsplit(url)
        port = parts.port
    except ValueError:
        raise InvalidOptionError("url", "the host or port is not valid; use http://HOST:PORT") from None
    if not parts.hostname or not url.isprintable() or " " in url:
        raise InvalidOptionError("url", "has no host, or has a space; use http://HOST:PORT")
    if parts.query or parts.fragment or PASSWORD_SETTING.search(url):
        raise InvalidOptionError("url", "has a query or fragment; use http://HOST:PORT")
    # `urlsplit` has removed the brackets of an IPv6 address, so put them back.
    host = f"[{parts.hostname}]" if ":" in parts.hostname else parts.hostname
    is_local = is_loopback(parts.hostname)
    is_unencrypted = parts.scheme == "http"
    if is_unencrypted and not is_local and os.environ.get("OSP_ALLOW_HTTP") != "1":
        raise InvalidOptionError(
            "url",
            f"http://{host} would send the token unencrypted to another machine; "
            f"use https, or set OSP_ALLOW_HTTP=1 if you trust the network",
        )
    host_and_port = host if port is None else f"{host}:{port}"
    return Address(f"{parts.scheme}://{host_and_port}{parts.path.rstrip('/')}", is_local, is_unencrypted)


def _has_credentials(url: str) -> bool:
    """Return whether a URL has a user name or password.

    `urlsplit` is not enough: in ``http://ann:pass/word@host``, it takes the end of the password for a path. So an "@"
    after a slash also counts if ":", "?" or "#" comes before it.
    """
    after_scheme = url.partition(":")[2].lstrip("/")
    before_at = after_scheme.rpartition("@")[0]
    return "@" in after_scheme.partition("/")[0] or any(character in before_at for character in ":?#")


def is_loopback(host: str) -> bool:
    """Return whether a host is ``localhost`` or a loopback address. An IPv6 address may be in brackets."""
    try:
        address = ipaddress.ip_address(host.strip("[]"))
    except ValueError:
        return host.lower() == "localhost"
    # An IPv6 address can wrap an IPv4 address, as ``::ffff:127.0.0.1`` does.
    mapped_ipv4 = address.ipv4_mapped if isinstance(address, ipaddress.IPv6Address) else None
    return (mapped_ipv4 or address).is_loopback


def find_token(explicit_token: str | None) -> Token | None:
    """Return the token from the argument, ``OSP_TOKEN`` or the file that ``OSP_TOKEN_FILE`` names, in that order.

    Return None if there is no token. An empty `explicit_token` skips ``OSP_TOKEN``, but not the file.

    Raises:
        InvalidOptionError: the text is not a valid token, or the file cannot be read.
    """
    secret = explicit_token if explicit_token is not None else os.environ.get("OSP_TOKEN")
    if secret:
        return Token(secret.strip())
    token_path = os.environ.get("OSP_TOKEN_FILE")
    if not token_path:
        return None
    return Token(read_text_file(token_path, "OSP_TOKEN_FILE").strip())
