"""Receives button presses from Slack over Socket Mode.

In Socket Mode the server opens a WebSocket to Slack, so it needs no public address. The SDK reads that connection in
threads of its own. This module acknowledges each *interaction* (a button press or a submitted dialog) there, and
handles it as a task on the event loop. `server/serve.py` enters `voting_in_slack` for as long as the server runs.
"""

import asyncio
import logging
import socket
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from typing import TYPE_CHECKING, Any, Final

from osprotocol._foundation.tasks import cancel_all, start_task
from osprotocol._tracing.error_log import ErrorLog
from osprotocol.server.channels.slack.api import SlackClient
from osprotocol.server.channels.slack.interactions import InteractionHandler
from osprotocol.server.channels.slack.message_sync import MessageSync
from osprotocol.server.channels.threads import run_in_daemon_thread
from osprotocol.server.state import AppState

if TYPE_CHECKING:
    from slack_sdk.socket_mode.client import BaseSocketModeClient
    from slack_sdk.socket_mode.request import SocketModeRequest

_CHECK_INTERVAL_S: Final = 10.0
_CLOSE_GRACE_S: Final = 5.0
"""How long closing waits for the interactions that are being handled."""
_BUFFER_BYTES: Final = 16_384
_THREAD_NAME: Final = "osprotocol-slack"

_log = logging.getLogger("osprotocol.server")


class SocketModeListener:
    """The Socket Mode connection.

    Create it on the event loop and run `keep_open` as a task. To stop, cancel that task and then call `close`.

    Args:
        slack: the API client.
        handle: called on the event loop with the payload of each interaction.
    """

    def __init__(self, slack: SlackClient, handle: Callable[[dict[str, Any]], Awaitable[None]]) -> None:
        # That module imports slack-sdk, which is an optional dependency.
        from osprotocol.server.channels.slack.connection import EofAwareClient

        self._handle, self._loop = handle, asyncio.get_running_loop()
        self._errors = ErrorLog("osprotocol.server", handles_credentials=True)
        self._tasks = set[asyncio.Task[None]]()
        self._client = EofAwareClient(
            slack.settings.app, logger=slack.logger, web_client=slack.web, receive_buffer_size=_BUFFER_BYTES
        )
        self._client.proxy = slack.web.proxy
        self._client.socket_mode_request_listeners.append(self._on_request)

    async def keep_open(self) -> None:
        """Connect, and reconnect whenever the connection is lost, until cancelled. Log one warning for each outage."""
        has_warned = False
        while True:
            is_open = False
            with self._errors.guard("cannot connect to Slack"):
                is_open = self._client.is_connected() or await run_in_daemon_thread(self._connect, _THREAD_NAME)
            if not is_open and not has_warned:
                _log.warning("no connection to Slack, so buttons in messages do nothing; check OSP_SLACK_APP")
            has_warned = not is_open
            await asyncio.sleep(_CHECK_INTERVAL_S)

    def _connect(self) -> bool:
        """Open a new connection, blocking, and return whether that succeeded."""
        self._client.connect_to_new_endpoint()
        return self._client.is_connected()

    def _on_request(self, client: BaseSocketModeClient, request: SocketModeRequest) -> None:
        """Acknowledge a request from Slack, and pass an interaction on to the event loop.

        The SDK calls this in one of its threads. The acknowledgment comes first, because Slack resends a request that
        has none after three seconds.
        """
        with self._errors.guard("cannot confirm a click in Slack"):  # the SDK's own logger is disabled
            client.send_socket_mode_response({"envelope_id": request.envelope_id})
            if request.type == "interactive":
                with suppress(RuntimeError):  # the loop is closed
                    self._loop.call_soon_threadsafe(self._dispatch, request.payload)

    def _dispatch(self, payload: dict[str, Any]) -> None:
        """Start a task that handles an interaction. This runs on the event loop."""

        async def handle() -> None:
            with self._errors.guard("cannot handle a click in Slack"):
                await self._handle(payload)

        task = start_task(handle())
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def close(self) -> None:
        """Wait briefly for the interactions in progress, and close the connection."""
        if self._tasks:
            await asyncio.wait(self._tasks, timeout=_CLOSE_GRACE_S)
        await run_in_daemon_thread(self._close, _THREAD_NAME)

    def _close(self) -> None:
        session = self._client.current_session
        if session is not None and session.sock is not None:
            with suppress(OSError):  # otherwise closing would wait for the reader thread
                session.sock.shutdown(socket.SHUT_RDWR)
        self._client.close()


@asynccontextmanager
async def voting_in_slack(app_state: AppState, sync: MessageSync | None, address: str) -> AsyncIterator[None]:
    """Record votes from Slack and keep its messages up to date while the block runs; without Slack, do nothing."""
    if sync is None:
        yield
        return
    connection = SocketModeListener(sync.slack, InteractionHandler(sync, app_state, address).handle)
    connecting = start_task(connection.keep_open())
    try:
        async with sync:
            yield
    finally:
        await cancel_all(connecting)
        await connection.close()
