"""The one live connection of a client: opened while somebody listens, opened again whenever it was cut."""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import AsyncIterable, Callable
from typing import TYPE_CHECKING, Any

from pydantic_core import from_json

from osprotocol._foundation.tasks import cancel_all, start_task
from osprotocol._http.calls import Calls
from osprotocol._tracing.error_log import ErrorLog, describe
from osprotocol.errors import (
    EngineClosedError,
    NotPermittedError,
    NotSignedInError,
    UnreachableError,
)

if TYPE_CHECKING:
    from httpx2 import ServerSentEvent

_PAUSES_S = (0.05, 0.1, 0.2, 0.5, 1.0, 2.0)
# How long nobody has to listen before the connection is given up: handles come and go.
_LINGER_S = 5.0
_log = logging.getLogger("osprotocol")


class Stream:
    """Everything that happens on a server, as it happens.

    Args:
        calls: to the server.
        is_wanted: whether anybody listens.
        on_message: told each message.
        on_open: called whenever the stream begins to tell, and now and then while the server answers but gives no
            stream: what happened before has to be read.
        on_refused: called when the server does not let us listen any more.

    Attributes:
        is_open: what happens from now on is told.
        position: cursor of the newest event that was told, or of the one before the stream began.
    """

    def __init__(
        self,
        calls: Calls,
        is_wanted: Callable[[], bool],
        on_message: Callable[[str, Any], None],
        on_open: Callable[[], None],
        on_refused: Callable[[], None],
    ) -> None:
        self._calls = calls
        self._is_wanted = is_wanted
        self._on_message = on_message
        self._on_open = on_open
        self._on_refused = on_refused
        self._task: asyncio.Task[None] | None = None
        self._errors = ErrorLog()
        self._resumes = False
        self.is_open = False
        self.position = 0

    def ensure(self) -> None:
        """Listen, now that somebody wants to."""
        if self._task is None or self._task.done():
            self._task = start_task(self._listen(), name="osprotocol live stream")

    async def close(self) -> None:
        """Stop listening; no request is under way any more."""
        await cancel_all(self._task)

    async def _listen(self) -> None:
        failures = 0
        while self._is_wanted():
            told = ""
            try:
                await self._listen_once()
            except EngineClosedError:
                return
            except (NotSignedInError, NotPermittedError) as error:
                told = str(error)
                self._on_refused()
            except UnreachableError as error:
                told = str(error)
            except Exception as error:  # noqa: BLE001 - nothing must end it for good
                told = describe(error)
                self._errors.report("cannot read live events, trying again", error)
                self._on_open()  # there is a server, so it can be asked
            finally:
                was_open, self.is_open = self.is_open, False
            failures = 0 if was_open else failures + 1
            if failures == len(_PAUSES_S):
                _log.warning("no live events, still trying: %s", told or "the stream ends immediately")
            await asyncio.sleep(_PAUSES_S[min(failures, len(_PAUSES_S) - 1)])
        self._resumes = False  # who listens next has no use for what happened until then

    async def _listen_once(self) -> None:
        """Listen until the stream ends or nobody wants it any more."""
        if not self._resumes:
            newest = await self._calls.get("/events", {"newest": "true", "limit": 1}, patient=False)
            self.position = int(newest["nextCursor"] or 0)
        headers = {"Last-Event-ID": str(self.position)}
        with self._calls.cancel_scope() as scope:
            async with self._calls.stream("/events", headers) as messages:
                self.is_open = self._resumes = True
                self._on_open()
                leaving = start_task(self._leave_when_unwanted(scope.cancel))
                try:
                    await self._read(messages)
                finally:
                    leaving.cancel()

    async def _leave_when_unwanted(self, leave: Callable[[], None]) -> None:
        unwanted = 0
        while unwanted < 2:
            await asyncio.sleep(_LINGER_S / 2)
            unwanted = 0 if self._is_wanted() else unwanted + 1
        leave()

    async def _read(self, messages: AsyncIterable[ServerSentEvent]) -> None:
        async for message in messages:
            if message.event == "reset":
                self._resumes = False  # what was missed is not to be had here: read everything anew
                return
            if message.id:
                with contextlib.suppress(ValueError):
                    self.position = max(self.position, int(message.id))
            if message.data and message.event in ("message", "log"):  # a newer server may send other frames
                self._on_message(message.event, from_json(message.data))
