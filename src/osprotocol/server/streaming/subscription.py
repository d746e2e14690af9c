"""`Subscription`: the events that wait to be sent on one live stream, bounded."""

from __future__ import annotations

import asyncio
from collections import deque
from contextlib import suppress

from osprotocol.server.auth.permissions import Principal
from osprotocol.server.streaming.frames import Batch

EVENTS_BEHIND = 1_000
BYTES_BEHIND = 1_048_576


class Subscription:
    """One stream's part in the hub.

    Attributes:
        who: for whom.
        run_id: the run, for the stream of one.
        is_live: whether the stream has read all that the store held, and waits for what comes.
        is_behind: whether more came than is kept for a stream, so that something is missing here.
        over: set when the stream has to end.
    """

    def __init__(self, who: Principal, run_id: str | None) -> None:
        self.who = who
        self.run_id = run_id
        self.is_live = False
        self.is_behind = False
        self.over = asyncio.Event()
        self._waiting: deque[Batch] = deque()
        self._wake = asyncio.Event()

    def put(self, batch: Batch) -> None:
        """Keep what comes. A client that is more than the bounds behind loses its place."""
        if self.is_behind:
            return
        self._waiting.append(batch)
        events = sum(len(one.entries) for one in self._waiting)
        # A single batch of any size is no sign of a slow client.
        if len(self._waiting) > 1 and (events > EVENTS_BEHIND or sum(one.size for one in self._waiting) > BYTES_BEHIND):
            self.is_behind = True
            self._waiting.clear()
            if self.is_live:
                self.finish()
        self._wake.set()

    def finish(self) -> None:
        """The stream ends when what waits is sent."""
        self.over.set()
        self._wake.set()

    def go_live(self) -> bool:
        """The store was read to its end. False if more came meanwhile than is kept: it has to be read again."""
        self.is_live, self.is_behind = not self.is_behind, False
        return self.is_live

    async def next(self, timeout_s: float) -> Batch | None:
        """What is to be sent next, if need be waited for; None when nothing came."""
        if not self._waiting:
            self._wake.clear()
            with suppress(TimeoutError):
                async with asyncio.timeout(timeout_s):
                    await self._wake.wait()
        return self._waiting.popleft() if self._waiting else None
