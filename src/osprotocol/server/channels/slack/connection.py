"""A Socket Mode client that notices at once when Slack has closed the connection.

On a closed connection, ``recv`` returns no bytes. The client of slack-sdk does not take that for the end, and keeps
reading in a busy loop for half a minute. This subclass turns the empty read into an error. Import this module only
after `require_extra("slack", ...)`.
"""

from ssl import SSLSocket
from typing import Any, cast

from slack_sdk.socket_mode.builtin.client import SocketModeClient


class _EofRaisingSocket:
    """A wrapper around a socket whose `recv` raises `ConnectionResetError` at the end of the stream."""

    def __init__(self, socket: SSLSocket) -> None:
        self._socket = socket

    def __getattr__(self, name: str) -> Any:
        return getattr(self._socket, name)

    def recv(self, size: int) -> bytes:
        data = self._socket.recv(size)
        if not data:
            raise ConnectionResetError("Slack has closed the connection")
        return data


class EofAwareClient(SocketModeClient):
    """The SDK's Socket Mode client, with the socket of each connection wrapped in `_EofRaisingSocket`."""

    def connect(self) -> None:
        """Open a new connection and wrap its socket. The SDK also calls this to reconnect."""
        super().connect()
        session = self.current_session
        if session is not None and session.sock is not None:
            session.sock = cast(SSLSocket, _EofRaisingSocket(session.sock))
