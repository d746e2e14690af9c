"""An HTTP client for user-supplied URLs that does not connect to forbidden addresses.

The URL of a webhook or a push service could point at the server's own network (server-side request forgery). So
`Poster` resolves each host name itself, and connects only to addresses that `is_allowed_address` allows. Through a
proxy, which resolves the name again, it can only check in advance. `webhooks.py` and `push.py` use it.

The check is in `_CheckedBackend.connect_tcp` for a direct connection, and in `_check_for_proxy` otherwise.
Throughout this file, `private` says whether private and loopback addresses are allowed.
"""

import asyncio
import ipaddress
import socket
import ssl
from collections.abc import AsyncIterable, Iterable, Mapping
from contextlib import aclosing
from functools import partial
from typing import Any, Final
from urllib.parse import unquote_to_bytes, urlsplit

import httpcore2
import httpx2

from osprotocol._foundation.clock import SystemClock
from osprotocol._foundation.retry_after import retry_after_us
from osprotocol._services.background import SendResult
from osprotocol.server.outbound.proxy import OutgoingProxy, proxy_for

_RESPONSE_TIMEOUT_S: Final = 15.0
_CONNECT_TIMEOUT_S: Final = 5.0
"""The timeout for connecting to each of the addresses that a host name resolves to."""
_MAX_BODY_BYTES: Final = 65_536
"""How much of a response body is read. After a longer body, the connection is closed instead of reused."""
_NOT_FOUND: Final = 404
_GONE: Final = 410
_LOOKUP_TIMEOUT_S: Final = 3.0
"""The timeout of a DNS lookup behind a proxy, where the name server may not answer for public names at all."""
_INTERNAL_DOMAINS: Final = (".internal", ".local", ".localhost", ".localdomain", ".home.arpa")
_NAT64: Final = ipaddress.ip_network("64:ff9b::/96")
"""In this IPv6 network and the next, the last 32 bits of an address are an IPv4 address."""
_IPV4_COMPATIBLE: Final = ipaddress.ip_network("::/96")
_DELIVERY_ERRORS: Final = (
    httpcore2.NetworkError,
    httpcore2.ProtocolError,
    httpcore2.UnsupportedProtocol,
    httpx2.InvalidURL,
    OSError,
    UnicodeError,  # a host name that is invalid in DNS
)
"""The exceptions that mean a failed delivery, as opposed to a bug."""

IpAddress = ipaddress.IPv4Address | ipaddress.IPv6Address


class ForbiddenAddressError(httpcore2.ConnectError):
    """The host name resolves only to addresses that may not be called."""


class Poster:
    """Sends POST requests to user-supplied URLs, without following redirects. Call `close` when done.

    It ignores the proxy settings of the environment, which would bypass the address check.

    Args:
        private: whether private and loopback addresses may be called. Link-local addresses never may, because clouds
            serve credentials there.
        proxy: the proxy that the operator has configured; None to connect directly.
        is_for_push: whether the URLs belong to push services. Their 404 is final like a 410, and error texts omit the
            advice that applies only to webhooks.
    """

    def __init__(self, *, private: bool, proxy: OutgoingProxy | None = None, is_for_push: bool = False) -> None:
        self._is_for_push = is_for_push
        self._private = private
        self._proxy = proxy
        new_pool = partial(
            httpcore2.AsyncConnectionPool,
            ssl_context=ssl.create_default_context(),
            max_connections=None,  # an unresponsive endpoint must not delay the others
            keepalive_expiry=30,
        )
        self._pool = new_pool(network_backend=_CheckedBackend(private))
        self._proxy_pool = None if proxy is None else new_pool(proxy=_core_proxy(proxy))

    async def post(self, url: str, headers: Mapping[str, str], body: bytes) -> SendResult:
        """Post once, and return the result. A network failure or a forbidden address is a result, not an exception.

        Only the response's status and its ``Retry-After`` header are used.
        """
        # `via` is the phrase that error texts add for a proxy. It is empty exactly if the connection is direct.
        via = ""
        pool = self._pool
        # `proxy_for` returns None for a URL that is to be called directly despite the proxy.
        if self._proxy is not None and self._proxy_pool is not None and proxy_for(self._proxy, url):
            via = f" through the proxy {self._proxy.name}"
            pool = self._proxy_pool
        try:
            parsed = httpx2.URL(url)
            if via:
                await _check_for_proxy(parsed.raw_host.decode(), self._private)
            target = httpcore2.URL(
                scheme=parsed.raw_scheme, host=parsed.raw_host, port=parsed.port, target=parsed.raw_path
            )
            raw_headers = [
                (b"Host", parsed.netloc),
                *((name.encode(), value.encode()) for name, value in headers.items()),
            ]
            async with (
                asyncio.timeout(_RESPONSE_TIMEOUT_S),
                pool.stream("POST", target, headers=raw_headers, content=body) as response,
                aclosing(response.aiter_stream()) as chunks,
            ):
                await _drain(chunks)
            response_headers = {name.decode("latin-1"): value.decode("latin-1") for name, value in response.headers}
            # HTTPS is tunneled, so the response is the endpoint's own. With plain HTTP, it may be the proxy's.
            response_via = via if parsed.scheme == "http" else ""
            wait_us = retry_after_us(response_headers, SystemClock().now()) or 0
            return self._result_of(response.status, wait_us, response_via)
        except TimeoutError, httpcore2.TimeoutException:
            return SendResult(f"no answer within {_RESPONSE_TIMEOUT_S:g} s{via}")
        except ForbiddenAddressError as error:
            advice = "" if self._private else self._advice("to allow it, run 'osp webhook add' with --private")
            return SendResult(f"{error}{advice}")
        except httpcore2.ProxyError as error:
            # Report only the status code. The rest of the error's text comes from the proxy.
            return SendResult(f"no connection{via}, which answered {str(error)[:3]}")
        except _DELIVERY_ERRORS as error:
            return SendResult(f"no answer{via} ({str(error) or type(error).__name__})")

    def _result_of(self, status: int, wait_us: int, via: str) -> SendResult:
        """Return the result for a response's status.

        Args:
            status: the HTTP status. 2xx is a success, and 410 means that further tries are useless.
            wait_us: how long ``Retry-After`` asks to wait; 0 without that header.
            via: the phrase that names the proxy if the response may be the proxy's own; otherwise "".
        """
        if 200 <= status < 300:
            return SendResult()
        is_not_found = status == _NOT_FOUND and not via  # a proxy's 404 says nothing about the endpoint
        is_gone = status == _GONE or (is_not_found and self._is_for_push)
        note = self._advice("redirects are not followed") if 300 <= status < 400 else ""
        return SendResult(f"answered {status}{via}{note}", is_gone=is_gone, wait_us=wait_us)

    def _advice(self, text: str) -> str:
        """Return advice as a suffix for a webhook's error text; "" for a push service."""
        return "" if self._is_for_push else f"; {text}"

    async def close(self) -> None:
        """Close all connections."""
        await self._pool.aclose()
        if self._proxy_pool is not None:
            await self._proxy_pool.aclose()


def _core_proxy(proxy: OutgoingProxy) -> httpcore2.Proxy:
    """Convert the proxy setting to httpcore2's form, which takes the credentials separately from the URL."""
    parts = urlsplit(proxy.url)
    auth = (unquote_to_bytes(parts.username), unquote_to_bytes(parts.password or "")) if parts.username else None
    return httpcore2.Proxy(f"http://{proxy.name}", auth=auth)


async def _drain(body: AsyncIterable[bytes]) -> None:
    """Read a response to its end, so that the connection can be reused, unless it is too long."""
    received = 0
    async for part in body:
        received += len(part)
        if received > _MAX_BODY_BYTES:
            break


async def _check_for_proxy(host: str, private: bool) -> None:
    """Check a host before it is called through the proxy, as far as the local DNS allows.

    The proxy resolves the name again and may use any of its addresses, so all of them must be allowed. A name that does
    not resolve here is judged by its spelling.

    Raises:
        ForbiddenAddressError: an address may not be called, or the name does not resolve and looks internal or numeric.
    """
    try:
        async with asyncio.timeout(_LOOKUP_TIMEOUT_S):
            addresses = await _resolve(host, port=0)  # any port
    except socket.gaierror, TimeoutError:
        addresses = []
    for address in addresses:
        if not is_allowed_address(address, private=private):
            raise ForbiddenAddressError(f"{host} is at {address}, which is not a public address")
    name = host.rstrip(".")
    is_internal = "." not in name or name.endswith(_INTERNAL_DOMAINS)
    # No top-level domain begins with a digit, so the proxy might read such a name as an IP address.
    _, _, top_level_domain = name.rpartition(".")
    is_number = top_level_domain[:1].isdigit()
    # Any other name that does not resolve here is left to the proxy.
    if not addresses and (is_number or (is_internal and not private)):
        raise ForbiddenAddressError(f"{host} is not a public name")


async def _resolve(host: str, port: int) -> list[str]:
    """Return the distinct IP addresses of a host, in the resolver's order."""
    address_infos = await asyncio.get_running_loop().getaddrinfo(host, port, type=socket.SOCK_STREAM)
    # Each entry ends with the socket address, which begins with the IP address.
    return list(dict.fromkeys(str(socket_address[0]) for *_, socket_address in address_infos))


class _CheckedBackend(httpcore2.AsyncNetworkBackend):
    """The network backend through which httpcore2 opens direct connections, restricted to allowed addresses.

    It connects to the very addresses that it has checked, so a second DNS lookup cannot return a different one.
    """

    def __init__(self, private: bool) -> None:
        self._private = private
        self._backend = httpcore2.AnyIOBackend()

    async def connect_tcp(
        self,
        host: str,
        port: int,
        timeout: float | None = None,
        local_address: str | None = None,
        socket_options: Iterable[Any] | None = None,
    ) -> httpcore2.AsyncNetworkStream:
        addresses = await _resolve(host, port)
        allowed = [candidate for candidate in addresses if is_allowed_address(candidate, private=self._private)]
        if not allowed:
            raise ForbiddenAddressError(f"{host} is at {addresses[0]}, which is not a public address")
        # Try the addresses in order. Only the last one's failure is raised.
        for address in allowed[:-1]:
            try:
                return await self._backend.connect_tcp(address, port, _CONNECT_TIMEOUT_S, local_address, socket_options)
            except httpcore2.ConnectError, httpcore2.ConnectTimeout:
                continue
        return await self._backend.connect_tcp(allowed[-1], port, _CONNECT_TIMEOUT_S, local_address, socket_options)

    async def sleep(self, seconds: float) -> None:
        await self._backend.sleep(seconds)


def is_allowed_address(address: str, *, private: bool) -> bool:
    """Return whether the server may connect to an IP address on behalf of a user-supplied URL."""
    return all(_is_allowed(candidate, private) for candidate in _with_embedded(ipaddress.ip_address(address)))


def _with_embedded(address: IpAddress) -> list[IpAddress]:
    """Return the addresses to check for an address, including any IPv4 address that is embedded in an IPv6 address.

    For example, NAT64 routes ``64:ff9b::a00:1`` to ``10.0.0.1``. 6to4 and Teredo embed addresses too.
    """
    if isinstance(address, ipaddress.IPv4Address):
        return [address]
    if address.ipv4_mapped is not None:
        return [address.ipv4_mapped]
    # `sixtofour` is an IPv4 address or None. `teredo` is the pair of a server's and a client's IPv4 address, or None.
    embedded = [address.sixtofour, *(address.teredo or ())]
    if address in _NAT64 or address in _IPV4_COMPATIBLE:
        embedded.append(ipaddress.IPv4Address(int(address) & 0xFFFFFFFF))
    return [address, *(ipv4 for ipv4 in embedded if ipv4 is not None)]


def _is_allowed(address: IpAddress, private: bool) -> bool:
    """Return whether one address may be called. Link-local, multicast and unspecified addresses never may."""
    if address.is_link_local or address.is_multicast or address.is_unspecified:
        return False
    return private or address.is_global
