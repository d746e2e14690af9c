"""`NewHandles`: lets the handles of direct starts on SQLite follow their runs, unless the caller drops them at once."""

from __future__ import annotations

import asyncio
import weakref
from collections import deque
from contextlib import suppress
from contextvars import Context
from typing import TYPE_CHECKING, Any, Final, Protocol

from osprotocol._foundation.clock import monotonic_s
from osprotocol.errors import OSProtocolError

if TYPE_CHECKING:
    from osprotocol.client import Client

_DELAY_S: Final = 0.025
"""The starts of this time wake the event loop only once."""


class Handle(Protocol):
    """A `BlockingExecution`, which follows its run once it has a source."""

    async def _source(self, client: Client) -> Any: ...


class NewHandles:
    """A handle that follows its run still has the outcome after that run is deleted. Created on the event loop."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self._loop = asyncio.get_running_loop()
        self._handles: deque[weakref.ref[Handle]] = deque()
        self._due_at_s = 0.0
        self._task: asyncio.Task[None] | None = None

    def add(self, handle: Handle) -> None:
        """Let a handle follow its run soon. From any thread; a signal handler may raise at any point."""
        self._handles.append(weakref.ref(handle))
        now_s = monotonic_s()
        if now_s >= self._due_at_s and not self._loop.is_closed():
            self._loop.call_soon_threadsafe(self._loop.call_later, _DELAY_S, self._on_due, context=Context())
            self._due_at_s = now_s + 0.9 * _DELAY_S  # a timer may fire a little early

    def _on_due(self) -> None:
        if self._task is None or self._task.done():
            self._task = self._loop.create_task(self.follow())

    async def follow(self) -> None:
        """Let those handles that still exist follow their runs now."""
        while self._handles:
            if (handle := self._handles.popleft()()) is not None:
                with suppress(OSProtocolError):  # the handle tries again when it is used, and raises that error
                    await handle._source(self._client)
