"""`Subscription`: the bounded buffer of events that wait to be sent on one live stream."""

from __future__ import annotations

import asyncio
from collections import deque
from contextlib import suppress

from osprotocol.server.auth.permissions import Principal
from osprotocol.server.streaming.frames import Batch

MAX_BUFFERED_EVENTS = 1_000
MAX_BUFFERED_BYTES = 1_048_576


class Subscription:
    """One stream's subscription to the hub.

    Attributes:
        principal: the subscriber.
        run_id: the run, if the stream is for one run.
        is_live: whether the stream has caught up with the store, and waits for new events.
        is_behind: whether the buffer overflowed, so that events are missing from it.
        finished: set when the stream has to end.
    """

    def __init__(self, principal: Principal, run_id: str | None) -> None:
        self.principal = principal
        self.run_id = run_id
        self.is_live = False
        self.is_behind = False
        self.finished = asyncio.Event()
        self._buffer: deque[Batch] = deque()
        self._wakeup = asyncio.Event()

    def put(self, batch: Batch) -> None:
        """Buffer a batch. On overflow, drop the buffer and end the stream if it is live."""
        if self.is_behind:
            return
        self._buffer.append(batch)
        events = sum(len(one.entries) for one in self._buffer)
        # A single batch of any size does not indicate a slow client.
        if len(self._buffer) > 1 and (
            events > MAX_BUFFERED_EVENTS or sum(one.size for one in self._buffer) > MAX_BUFFERED_BYTES
        ):
            self.is_behind = True
            self._buffer.clear()
            if self.is_live:
                self.finish()
        self._wakeup.set()

    def finish(self) -> None:
        """Signal the stream to end, and wake it if it waits for a batch."""
        self.finished.set()
        self._wakeup.set()

    def go_live(self) -> bool:
        """Mark the stream as caught up. Return False if the buffer overflowed meanwhile: read the store again."""
        self.is_live, self.is_behind = not self.is_behind, False
        return self.is_live

    async def next(self, timeout_s: float) -> Batch | None:
        """Return the next batch, waiting for it if necessary; None if none arrives."""
        if not self._buffer:
            self._wakeup.clear()
            with suppress(TimeoutError):
                async with asyncio.timeout(timeout_s):
                    await self._wakeup.wait()
        return self._buffer.popleft() if self._buffer else None
