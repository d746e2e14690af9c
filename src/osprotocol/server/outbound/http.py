"""`Poster`: an HTTP client for user-supplied URLs that does not connect to forbidden addresses."""

from __future__ import annotations

import asyncio
import ipaddress
import socket
import ssl
from collections.abc import Iterable, Mapping
from contextlib import aclosing
from typing import Any, Final

import httpcore2
import httpx2

from osprotocol._clock import US_PER_S
from osprotocol._services.background import SendResult

_RESPONSE_TIMEOUT_S: Final = 15.0
_CONNECT_TIMEOUT_S: Final = 5.0
"""For each address that a host name resolves to."""
_MAX_BODY_BYTES: Final = 65_536
"""Of a response body; a longer one closes the connection."""
_GONE: Final = 410
_MAX_RETRY_AFTER_S: Final = 86_400
_NAT64: Final = ipaddress.ip_network("64:ff9b::/96")
_IPV4_COMPATIBLE: Final = ipaddress.ip_network("::/96")
_FAILURES: Final = (
    httpcore2.NetworkError,
    httpcore2.ProtocolError,
    httpcore2.UnsupportedProtocol,
    httpx2.InvalidURL,
    OSError,
    UnicodeError,  # a host name that is invalid in DNS
)

IpAddress = ipaddress.IPv4Address | ipaddress.IPv6Address


class ForbiddenAddressError(httpcore2.ConnectError):
    """The host name resolves only to addresses that may not be called."""


class Poster:
    """Posts without following redirects, and without a proxy, which would bypass the address check.

    Args:
        private: whether private and loopback addresses may be called. Link-local ones never may: clouds serve
            credentials there.
    """

    def __init__(self, *, private: bool) -> None:
        self._pool = httpcore2.AsyncConnectionPool(
            ssl_context=ssl.create_default_context(),
            max_connections=None,  # an unresponsive endpoint must not delay the others
            keepalive_expiry=30,
            network_backend=_CheckedBackend(private),
        )

    async def post(self, url: str, headers: Mapping[str, str], body: bytes) -> SendResult:
        """Post once and return the result. Only the response's status and ``Retry-After`` are used."""
        try:
            parsed = httpx2.URL(url)
            target = httpcore2.URL(
                scheme=parsed.raw_scheme, host=parsed.raw_host, port=parsed.port, target=parsed.raw_path
            )
            raw_headers = [
                (b"Host", parsed.netloc),
                *((name.encode(), value.encode()) for name, value in headers.items()),
            ]
            async with (
                asyncio.timeout(_RESPONSE_TIMEOUT_S),
                self._pool.stream("POST", target, headers=raw_headers, content=body) as response,
                aclosing(response.aiter_stream()) as parts,
            ):
                received = 0
                async for part in parts:  # drain the body, so that the connection can be reused
                    received += len(part)
                    if received > _MAX_BODY_BYTES:
                        break
            retry_after = next((value for name, value in response.headers if name.lower() == b"retry-after"), b"")
            return _result_of(
                response.status,
                min(int(retry_after), _MAX_RETRY_AFTER_S) if retry_after.isdigit() and len(retry_after) < 9 else 0,
            )
        except (TimeoutError, httpcore2.TimeoutException):
            return SendResult(f"no answer within {_RESPONSE_TIMEOUT_S:g} s")
        except ForbiddenAddressError as error:
            return SendResult(str(error))
        except _FAILURES as error:
            return SendResult(f"no answer ({str(error) or type(error).__name__})")

    async def close(self) -> None:
        """Close all connections."""
        await self._pool.aclose()


class _CheckedBackend(httpcore2.AsyncNetworkBackend):
    """Resolves host names itself, and connects to exactly the addresses that it has checked."""

    def __init__(self, private: bool) -> None:
        self._private = private
        self._inner = httpcore2.AnyIOBackend()

    async def connect_tcp(
        self,
        host: str,
        port: int,
        timeout: float | None = None,
        local_address: str | None = None,
        socket_options: Iterable[Any] | None = None,
    ) -> httpcore2.AsyncNetworkStream:
        found = await asyncio.get_running_loop().getaddrinfo(host, port, type=socket.SOCK_STREAM)
        addresses = list(dict.fromkeys(str(one[4][0]) for one in found))
        allowed = [one for one in addresses if may_call(one, private=self._private)]
        if not allowed:
            advice = "" if self._private else "; to allow it, run 'osp webhook add' with --private"
            raise ForbiddenAddressError(f"{host} is at {addresses[0]}, which is not a public address{advice}")
        for address in allowed[:-1]:
            try:
                return await self._inner.connect_tcp(address, port, _CONNECT_TIMEOUT_S, local_address, socket_options)
            except (httpcore2.ConnectError, httpcore2.ConnectTimeout):
                continue
        return await self._inner.connect_tcp(allowed[-1], port, _CONNECT_TIMEOUT_S, local_address, socket_options)

    async def sleep(self, seconds: float) -> None:
        await self._inner.sleep(seconds)


def _result_of(status: int, wait_s: int) -> SendResult:
    if 200 <= status < 300:
        return SendResult()
    note = "; redirects are not followed" if 300 <= status < 400 else ""
    return SendResult(f"answered {status}{note}", is_gone=status == _GONE, wait_us=wait_s * US_PER_S)


def may_call(address: str, *, private: bool) -> bool:
    """Return whether a user-supplied URL may lead to an address."""
    return all(_is_allowed(one, private) for one in _with_embedded(ipaddress.ip_address(address)))


def _with_embedded(address: IpAddress) -> list[IpAddress]:
    """Return the addresses to check, including an embedded one: some networks carry IPv4 in IPv6."""
    if isinstance(address, ipaddress.IPv4Address):
        return [address]
    if address.ipv4_mapped is not None:
        return [address.ipv4_mapped]
    inner = [address.sixtofour, *(address.teredo or ())]
    if address in _NAT64 or address in _IPV4_COMPATIBLE:
        inner.append(ipaddress.IPv4Address(int(address) & 0xFFFFFFFF))
    return [address, *(one for one in inner if one is not None)]


def _is_allowed(address: IpAddress, private: bool) -> bool:
    if address.is_link_local or address.is_multicast or address.is_unspecified:
        return False
    return private or address.is_global
