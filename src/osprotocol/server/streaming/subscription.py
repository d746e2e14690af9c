"""The bounded buffer between the hub and a single live stream.

The hub (`hub.py`) calls `put` and never waits, so a slow client cannot delay other streams. The stream (`stream.py`)
first reads older events from the store, then calls `go_live`, and from then on takes batches with `next`.

If the buffer overflows before `go_live`, the stream reads the dropped events from the store. If it overflows
afterwards, the client is too slow, and the stream ends.
"""

import asyncio
from collections import deque
from contextlib import suppress

from osprotocol.server.auth.permissions import Principal
from osprotocol.server.streaming.frames import EventBatch

MAX_BUFFERED_EVENTS = 1_000
MAX_BUFFERED_BYTES = 1_048_576


class Subscription:
    """One stream's subscription to the hub.

    Attributes:
        principal: the authenticated user or token that reads the stream.
        run_id: the run that the stream follows; None for all runs.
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
        self._buffer: deque[EventBatch] = deque()
        self._wakeup = asyncio.Event()

    def put(self, batch: EventBatch) -> None:
        """Buffer a batch. On overflow, drop the buffer and end the stream if it is live."""
        if self.is_behind:
            return
        self._buffer.append(batch)
        event_count = sum(len(buffered.entries) for buffered in self._buffer)
        # A single batch of any size does not indicate a slow client.
        if len(self._buffer) > 1 and (
            event_count > MAX_BUFFERED_EVENTS or sum(buffered.size for buffered in self._buffer) > MAX_BUFFERED_BYTES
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
        """Mark the stream as caught up with the store, and return True.

        If the buffer has overflowed, clear `is_behind` and return False instead. The caller must then read the store
        again, and repeat this call.
        """
        self.is_live, self.is_behind = not self.is_behind, False
        return self.is_live

    async def next(self, timeout_s: float) -> EventBatch | None:
        """Return the next batch, waiting for it if necessary.

        Return None after the timeout, or if `finish` or an overflow interrupts the wait.
        """
        if not self._buffer:
            self._wakeup.clear()
            with suppress(TimeoutError):
                async with asyncio.timeout(timeout_s):
                    await self._wakeup.wait()
        return self._buffer.popleft() if self._buffer else None
