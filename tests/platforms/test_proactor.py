"""The server's own way to accept connections survives clients that reset theirs. Any loop can show that."""

import asyncio
import socket
from unittest.mock import AsyncMock

import pytest

from osprotocol.server.http.proactor import accept_forever


async def accepted_after(monkeypatch, *failures):
    """Return the socket that the loop gets for a client that is gone."""
    loop, gone = asyncio.get_running_loop(), socket.socket()
    monkeypatch.setattr(loop, "sock_accept", AsyncMock(side_effect=[*failures, (gone, None), asyncio.CancelledError]))
    monkeypatch.setattr(loop, "connect_accepted_socket", AsyncMock())
    with pytest.raises(asyncio.CancelledError):
        await accept_forever(None, asyncio.Protocol)
    return loop.connect_accepted_socket.call_args.args[1]


async def test_a_failed_accept_is_not_the_last(monkeypatch):
    with await accepted_after(monkeypatch, OSError(22, "network name deleted")) as accepted:
        assert accepted.fileno() >= 0


async def test_a_lost_connection_can_be_shut_down(monkeypatch):
    with await accepted_after(monkeypatch) as accepted:
        with pytest.raises(OSError, match="not connected"):
            socket.socket.shutdown(accepted, socket.SHUT_RDWR)
        accepted.shutdown(socket.SHUT_RDWR)
