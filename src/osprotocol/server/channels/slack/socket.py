"""Socket Mode: the server opens a connection on which Slack tells what people press. It needs no public address."""

from __future__ import annotations

import asyncio
import logging
import socket
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from typing import TYPE_CHECKING, Any, Final

from osprotocol._error_log import ErrorLog
from osprotocol._tasks import cancel_all
from osprotocol.server.channels.slack.api import Slack
from osprotocol.server.channels.slack.interactions import Clicks
from osprotocol.server.channels.slack.message_sync import Board
from osprotocol.server.channels.threads import in_thread
from osprotocol.server.state import Serving

if TYPE_CHECKING:
    from slack_sdk.socket_mode.client import BaseSocketModeClient
    from slack_sdk.socket_mode.request import SocketModeRequest

_LOOK_S: Final = 10.0
_GRACE_S: Final = 5.0
_BUFFER_BYTES: Final = 16_384
_THREAD: Final = "osprotocol-slack"

_log = logging.getLogger("osprotocol.server")


class Socket:
    """The connection.

    Args:
        slack: the app.
        take: does what somebody pressed.
    """

    def __init__(self, slack: Slack, take: Callable[[dict[str, Any]], Awaitable[None]]) -> None:
        from osprotocol.server.channels.slack.connection import Connection

        self._take, self._loop = take, asyncio.get_running_loop()
        self._errors = ErrorLog("osprotocol.server", handles_credentials=True)
        self._taking = set[asyncio.Task[None]]()
        self._client = Connection(
            slack.settings.app, logger=slack.logger, web_client=slack.web, receive_buffer_size=_BUFFER_BYTES
        )
        self._client.socket_mode_request_listeners.append(self._hear)

    async def keep_open(self) -> None:
        """Connect, and connect again whenever that is necessary."""
        is_troubled = False
        while True:
            is_open = False
            with self._errors.guard("cannot connect to Slack"):
                is_open = self._client.is_connected() or await in_thread(self._connect, _THREAD)
            if not is_open and not is_troubled:
                _log.warning("no connection to Slack, so buttons in messages do nothing; check OSP_SLACK_APP")
            is_troubled = not is_open
            await asyncio.sleep(_LOOK_S)

    def _connect(self) -> bool:
        self._client.connect_to_new_endpoint()
        return self._client.is_connected()

    def _hear(self, client: BaseSocketModeClient, request: SocketModeRequest) -> None:
        """In a thread of the client. Slack sends again what is not confirmed within three seconds."""
        with self._errors.guard("cannot confirm a click in Slack"):  # the client's own logger is off
            client.send_socket_mode_response({"envelope_id": request.envelope_id})
            if request.type == "interactive":
                with suppress(RuntimeError):  # the loop is closed
                    self._loop.call_soon_threadsafe(self._begin, request.payload)

    def _begin(self, told: dict[str, Any]) -> None:
        async def take() -> None:
            with self._errors.guard("cannot handle a click in Slack"):
                await self._take(told)

        task = asyncio.create_task(take())
        self._taking.add(task)
        task.add_done_callback(self._taking.discard)

    async def close(self) -> None:
        """Finish what people pressed, and close the connection."""
        if self._taking:
            await asyncio.wait(self._taking, timeout=_GRACE_S)
        await in_thread(self._close, _THREAD)

    def _close(self) -> None:
        session = self._client.current_session
        if session is not None and session.sock is not None:
            with suppress(OSError):  # else the thread that reads would be waited for
                session.sock.shutdown(socket.SHUT_RDWR)
        self._client.close()


@asynccontextmanager
async def voting_in_slack(serving: Serving, board: Board | None, address: str) -> AsyncIterator[None]:
    """Take votes from Slack, and keep its messages up to date, while the block lasts; without Slack, do nothing."""
    if board is None:
        yield
        return
    connection = Socket(board.slack, Clicks(board, serving, address).take)
    connecting = asyncio.create_task(connection.keep_open())
    try:
        async with board:
            yield
    finally:
        await cancel_all(connecting)
        await connection.close()
