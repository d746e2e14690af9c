"""`NewHandles`: lets the handles of direct starts on SQLite follow their runs, unless the caller drops them at once."""

from __future__ import annotations

import asyncio
import weakref
from collections import deque
from contextlib import suppress
from contextvars import Context
from typing import TYPE_CHECKING, Any, Final, Protocol

from osprotocol.errors import OSProtocolError

if TYPE_CHECKING:
    from osprotocol.client import Client

_DELAY_S: Final = 0.05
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
        self._has_timer = False
        self._task: asyncio.Task[None] | None = None

    def add(self, handle: Handle) -> None:
        """Let a handle follow its run soon. From any thread; a signal handler may raise at any point."""
        self._handles.append(weakref.ref(handle))
        if not self._has_timer and not self._loop.is_closed():
            self._loop.call_soon_threadsafe(self._set_timer, context=Context())

    def _set_timer(self) -> None:
        if not self._has_timer:
            self._has_timer = True
            self._loop.call_later(_DELAY_S, self._on_timer)

    def _on_timer(self) -> None:
        self._has_timer = False  # first, so that a handle that is added now sets the next one
        if self._handles:
            self._set_timer()
        while self._handles and self._handles[0]() is None:
            self._handles.popleft()
        is_following = self._task is not None and not self._task.done()
        if self._handles and not is_following:
            self._task = self._loop.create_task(self.follow())

    async def follow(self) -> None:
        """Let those handles that still exist follow their runs now."""
        while self._handles:
            if (handle := self._handles.popleft()()) is not None:
                with suppress(OSProtocolError):  # the handle tries again when it is used, and raises that error
                    await handle._source(self._client)
