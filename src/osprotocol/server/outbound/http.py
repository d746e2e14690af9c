"""`Poster`: posts to URLs that people gave, and connects to no address where those should not lead."""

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

_ANSWER_S: Final = 15.0
_CONNECT_S: Final = 5.0
"""For each address of a name."""
_READ_BYTES: Final = 65_536
"""Of an answer; a longer one ends the connection."""
_GONE: Final = 410
_LONGEST_WAIT_S: Final = 86_400
_NAT64: Final = ipaddress.ip_network("64:ff9b::/96")
_COMPATIBLE: Final = ipaddress.ip_network("::/96")
_FAILURES: Final = (
    httpcore2.NetworkError,
    httpcore2.ProtocolError,
    httpcore2.UnsupportedProtocol,
    httpx2.InvalidURL,
    OSError,
    UnicodeError,  # a name that no name server takes
)

IpAddress = ipaddress.IPv4Address | ipaddress.IPv6Address


class ForbiddenAddressError(httpcore2.ConnectError):
    """The name leads to an address that is not called."""


class Poster:
    """Posts without following redirects, and without a proxy, which would connect in our place.

    Args:
        private: whether addresses in private networks and on this machine are called. Link-local ones never are: clouds
            give out credentials there.
    """

    def __init__(self, *, private: bool) -> None:
        self._pool = httpcore2.AsyncConnectionPool(
            ssl_context=ssl.create_default_context(),
            max_connections=None,  # who does not answer keeps nobody else waiting
            keepalive_expiry=30,
            network_backend=_Guarded(private),
        )

    async def post(self, url: str, headers: Mapping[str, str], body: bytes) -> SendResult:
        """Post once; gives what came of it, and keeps nothing of the answer but its status."""
        try:
            where = httpx2.URL(url)
            target = httpcore2.URL(scheme=where.raw_scheme, host=where.raw_host, port=where.port, target=where.raw_path)
            given = [(b"Host", where.netloc), *((name.encode(), value.encode()) for name, value in headers.items())]
            async with (
                asyncio.timeout(_ANSWER_S),
                self._pool.stream("POST", target, headers=given, content=body) as answer,
                aclosing(answer.aiter_stream()) as parts,
            ):
                received = 0
                async for part in parts:  # so that the connection can be used again
                    received += len(part)
                    if received > _READ_BYTES:
                        break
            told = next((value for name, value in answer.headers if name.lower() == b"retry-after"), b"")
            return _judged(answer.status, min(int(told), _LONGEST_WAIT_S) if told.isdigit() and len(told) < 9 else 0)
        except (TimeoutError, httpcore2.TimeoutException):
            return SendResult(f"no answer within {_ANSWER_S:g} s")
        except ForbiddenAddressError as error:
            return SendResult(str(error))
        except _FAILURES as error:
            return SendResult(f"no answer ({str(error) or type(error).__name__})")

    async def close(self) -> None:
        """Close all connections."""
        await self._pool.aclose()


class _Guarded(httpcore2.AsyncNetworkBackend):
    """Looks names up itself, and connects to the very addresses that it has judged."""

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
                return await self._inner.connect_tcp(address, port, _CONNECT_S, local_address, socket_options)
            except (httpcore2.ConnectError, httpcore2.ConnectTimeout):
                continue
        return await self._inner.connect_tcp(allowed[-1], port, _CONNECT_S, local_address, socket_options)

    async def sleep(self, seconds: float) -> None:
        await self._inner.sleep(seconds)


def _judged(status: int, wait_s: int) -> SendResult:
    if 200 <= status < 300:
        return SendResult()
    more = "; redirects are not followed" if 300 <= status < 400 else ""
    return SendResult(f"answered {status}{more}", is_gone=status == _GONE, wait_us=wait_s * US_PER_S)


def may_call(address: str, *, private: bool) -> bool:
    """Whether an address is one that URLs of people may lead to."""
    return all(_is_open(one, private) for one in _meant(ipaddress.ip_address(address)))


def _meant(address: IpAddress) -> list[IpAddress]:
    """The address and the one inside it: some networks carry IPv4 in IPv6."""
    if isinstance(address, ipaddress.IPv4Address):
        return [address]
    if address.ipv4_mapped is not None:
        return [address.ipv4_mapped]
    inner = [address.sixtofour, *(address.teredo or ())]
    if address in _NAT64 or address in _COMPATIBLE:
        inner.append(ipaddress.IPv4Address(int(address) & 0xFFFFFFFF))
    return [address, *(one for one in inner if one is not None)]


def _is_open(address: IpAddress, private: bool) -> bool:
    if address.is_link_local or address.is_multicast or address.is_unspecified:
        return False
    return private or address.is_global
