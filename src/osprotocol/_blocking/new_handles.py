"""Makes the handles of direct starts on SQLite follow their runs, shortly after the start.

A handle that follows its run receives the run's changes, so it still has the outcome after the run is deleted, as with
``keep=0``. Following must be set up on the event loop, which a direct start (see `direct.py`) avoids. So new handles
are queued here and set up in batches. A handle that the caller drops at once is skipped.
"""

import asyncio
import weakref
from collections import deque
from contextlib import suppress
from contextvars import Context
from typing import Any, Final, Protocol

from osprotocol.errors import OSProtocolError
lazy from osprotocol.client import Client

_BATCH_DELAY_S: Final = 0.05
"""How long new handles are collected, so that all starts in this time wake the event loop only once."""


class Handle(Protocol):
    """The part of `BlockingExecution` that is needed here. Calling `_source` makes the handle follow its run."""

    async def _source(self, client: Client) -> Any: ...


class NewHandleQueue:
    """A queue of weak references to the handles that do not follow their runs yet. Create it on the event loop."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self._loop = asyncio.get_running_loop()
        self._handles: deque[weakref.ref[Handle]] = deque()
        self._has_timer = False
        self._task: asyncio.Task[None] | None = None

    def add(self, handle: Handle) -> None:
        """Queue a handle, so that it follows its run soon.

        Any thread may call this. It takes no lock and leaves `_has_timer` to the loop, because a signal handler may
        raise at any point.
        """
        self._handles.append(weakref.ref(handle))
        if not self._has_timer and not self._loop.is_closed():
            self._loop.call_soon_threadsafe(self._set_timer, context=Context())

    def _set_timer(self) -> None:
        if not self._has_timer:
            self._has_timer = True
            self._loop.call_later(_BATCH_DELAY_S, self._on_timer)

    def _on_timer(self) -> None:
        # Reset the flag first, so that a handle which is added from now on sets the next timer.
        self._has_timer = False
        # While starts keep arriving, keep a timer set, so that `add` need not wake the loop.
        if self._handles:
            self._set_timer()
        # Discard dropped handles here, so that no task is created if none is left.
        while self._handles and self._handles[0]() is None:
            self._handles.popleft()
        is_following = self._task is not None and not self._task.done()
        if self._handles and not is_following:
            self._task = self._loop.create_task(self.follow_runs())

    async def follow_runs(self) -> None:
        """Make all queued handles that still exist follow their runs now.

        `BackgroundLoop.client` also calls this before every blocking call, since that call might delete the runs.
        """
        while self._handles:
            reference = self._handles.popleft()
            if (handle := reference()) is not None:
                # If this fails, the handle tries again when it is used, and raises the error then.
                with suppress(OSProtocolError):
                    await handle._source(self._client)
