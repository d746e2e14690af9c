"""Accepts connections on asyncio's proactor event loop, which is the default on Windows.

On that loop, asyncio's own server does not survive clients that reset their connections, as browsers do. After a reset
during the accept, it closes the listening socket for good (a known bug in CPython). After a later reset, it logs a
traceback and never finishes closing that connection. So `serve.py` runs `accept_forever` there instead.
"""

import asyncio
import logging
import socket
from asyncio.proactor_events import BaseProactorEventLoop
from collections.abc import Callable
from contextlib import suppress

_RETRY_DELAY_S = 0.1
"""The delay after a failed accept, so that a persistent failure does not cause a busy loop."""

_log = logging.getLogger("osprotocol.server")


class _ResetTolerantSocket(socket.socket):
    """A socket whose `shutdown` never fails, so that asyncio can finish closing a connection that was reset."""

    def shutdown(self, how: int, /) -> None:
        with suppress(OSError):  # The client has already closed the connection.
            super().shutdown(how)


def is_proactor() -> bool:
    """Return whether the running loop needs `accept_forever`."""
    return isinstance(asyncio.get_running_loop(), BaseProactorEventLoop)


async def accept_forever(listening: socket.socket, new_protocol: Callable[[], asyncio.Protocol]) -> None:
    """Accept connections until cancelled, and attach a protocol object from `new_protocol` to each."""
    loop = asyncio.get_running_loop()
    while True:
        try:
            client_socket, _ = await loop.sock_accept(listening)
            # Move the descriptor into an `_ResetTolerantSocket`. With IPPROTO_TCP named, asyncio turns Nagle's
            # algorithm off.
            accepted = _ResetTolerantSocket(
                client_socket.family, client_socket.type, socket.IPPROTO_TCP, client_socket.detach()
            )
            await loop.connect_accepted_socket(new_protocol, accepted)
        except OSError as error:
            _log.info("a connection was not accepted: %s", error)
            await asyncio.sleep(_RETRY_DELAY_S)
