"""The one connection on which a client receives the events of all runs from a server.

`HttpEngine` uses it to learn when a run has changed. A background task keeps the connection open while anything
listens, and reconnects with backoff, resuming after the last event. The server's side is in `server/streaming/`.
"""

import asyncio
import contextlib
import logging
from collections.abc import AsyncIterable, Callable
from typing import TYPE_CHECKING, Any

from pydantic_core import from_json

from osprotocol._foundation.tasks import cancel_all, start_task
from osprotocol._http.transport import Transport
from osprotocol._tracing.error_log import ErrorLog, describe
from osprotocol.errors import (
    EngineClosedError,
    NotPermittedError,
    NotSignedInError,
    UnreachableError,
)

if TYPE_CHECKING:
    from httpx2 import ServerSentEvent

# The delay before reconnecting, by the number of consecutive failures.
_RECONNECT_DELAYS_S = (0.05, 0.1, 0.2, 0.5, 1.0, 2.0)
# About how long the connection stays open without a listener. Handles of runs come and go quickly.
_LINGER_S = 5.0
_log = logging.getLogger("osprotocol")


class EventStream:
    """The server-sent events of a whole server. Call `ensure_started` whenever a listener is added.

    Args:
        transport: sends the requests to the server.
        is_wanted: returns whether anything listens.
        on_message: called with the type (``message`` for an event, or ``log``) and the parsed data of each message.
        on_open: called when events may have been missed, so that listeners query the server: after each connect, and
            after each failure in which the server responds without a usable stream.
        on_refused: called when the server rejects the token or denies permission.

    Attributes:
        is_open: whether the stream is connected, so that new events will be delivered.
        position: the cursor of the last event received, or of the server's newest event when listening began.
    """

    def __init__(
        self,
        transport: Transport,
        is_wanted: Callable[[], bool],
        on_message: Callable[[str, Any], None],
        on_open: Callable[[], None],
        on_refused: Callable[[], None],
    ) -> None:
        self._transport = transport
        self._is_wanted = is_wanted
        self._on_message = on_message
        self._on_open = on_open
        self._on_refused = on_refused
        self._task: asyncio.Task[None] | None = None
        self._errors = ErrorLog()
        self._can_resume = False
        """Whether the next connection continues from `position`. Otherwise it starts at the server's newest event."""
        self.is_open = False
        self.position = 0

    def ensure_started(self) -> None:
        """Start the background task, unless it is running."""
        if self._task is None or self._task.done():
            self._task = start_task(self._listen(), name="osprotocol live stream")

    async def close(self) -> None:
        """Cancel the background task, and wait for it. Call `Transport.stop` first."""
        await cancel_all(self._task)

    async def _listen(self) -> None:
        """Connect, and reconnect after every failure, until nothing listens or the client closes."""
        failures = 0
        while self._is_wanted():
            failure_reason = ""
            try:
                await self._listen_once()
            except EngineClosedError:
                return
            except (NotSignedInError, NotPermittedError) as error:
                failure_reason = str(error)
                self._on_refused()
            except UnreachableError as error:
                failure_reason = str(error)
            # No error may end the listening.
            except Exception as error:  # noqa: BLE001
                failure_reason = describe(error)
                self._errors.report("cannot read live events, trying again", error)
                self._on_open()  # the server responds, so listeners can poll it
            finally:
                was_open = self.is_open
                self.is_open = False
            failures = 0 if was_open else failures + 1
            # Warn once per outage.
            if failures == len(_RECONNECT_DELAYS_S):
                _log.warning("no live events, still trying: %s", failure_reason or "the stream ends immediately")
            await asyncio.sleep(_RECONNECT_DELAYS_S[min(failures, len(_RECONNECT_DELAYS_S) - 1)])
        self._can_resume = False  # a later listener does not need the events in between

    async def _listen_once(self) -> None:
        """Connect once, and deliver messages until the stream ends or nothing listens any more."""
        if not self._can_resume:
            newest_page = await self._transport.get("/events", {"newest": "true", "limit": 1}, should_retry=False)
            self.position = int(newest_page["nextCursor"] or 0)
        headers = {"Last-Event-ID": str(self.position)}
        with self._transport.cancel_scope() as scope:
            async with self._transport.stream("/events", headers) as messages:
                self.is_open = self._can_resume = True
                self._on_open()
                idle_check = start_task(self._disconnect_when_idle(scope.cancel))
                try:
                    await self._deliver(messages)
                finally:
                    idle_check.cancel()

    async def _disconnect_when_idle(self, disconnect: Callable[[], None]) -> None:
        """Call `disconnect` once two consecutive checks have found no listener."""
        idle_checks = 0
        while idle_checks < 2:
            await asyncio.sleep(_LINGER_S / 2)
            idle_checks = 0 if self._is_wanted() else idle_checks + 1
        disconnect()

    async def _deliver(self, messages: AsyncIterable[ServerSentEvent]) -> None:
        async for message in messages:
            if message.event == "reset":
                self._can_resume = False  # the server cannot resume, so skip to its newest event
                return
            if message.id:
                with contextlib.suppress(ValueError):
                    self.position = max(self.position, int(message.id))
            if message.data and message.event in ("message", "log"):  # a newer server may send other frames
                self._on_message(message.event, from_json(message.data))
