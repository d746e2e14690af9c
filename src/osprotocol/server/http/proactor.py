"""Accepts connections on a proactor loop, which is Windows' default.

There, asyncio's own server does not survive clients that reset their connections, as browsers do. After a reset during
the accept, it closes the listening socket for good (CPython issue 93821). After a later one, it logs a traceback and
never finishes closing that connection.
"""

from __future__ import annotations

import asyncio
import logging
import socket
from asyncio.proactor_events import BaseProactorEventLoop
from collections.abc import Callable
from contextlib import suppress

_PAUSE_S = 0.1
"""After a failure, which may last."""

_log = logging.getLogger("osprotocol.server")


class _Accepted(socket.socket):
    def shutdown(self, how: int, /) -> None:
        with suppress(OSError):  # the client has done so
            super().shutdown(how)


def is_proactor() -> bool:
    """Return whether the running loop needs `accept_forever`."""
    return isinstance(asyncio.get_running_loop(), BaseProactorEventLoop)


async def accept_forever(listening: socket.socket, new_protocol: Callable[[], asyncio.Protocol]) -> None:
    """Give each new connection a protocol, until this is cancelled."""
    loop = asyncio.get_running_loop()
    while True:
        try:
            plain, _ = await loop.sock_accept(listening)
            accepted = _Accepted(plain.family, plain.type, socket.IPPROTO_TCP, plain.detach())
            await loop.connect_accepted_socket(new_protocol, accepted)
        except OSError as error:
            _log.info("a connection was not accepted: %s", error)
            await asyncio.sleep(_PAUSE_S)
