"""The progress of a run whose own code reports none: the finished items of its maps, else what a step reports."""

from __future__ import annotations

import asyncio
from typing import NamedTuple

from osprotocol._foundation import limits
from osprotocol._foundation.clock import US_PER_S, Timer
from osprotocol._lifecycle import commands as c
from osprotocol._runtime.core.write_buffer import WriteBuffer
from osprotocol._runtime.replay.cursor import ReplayCursor

_PAUSE_US = US_PER_S // 4
_SHARE = 100
"""Reports are at least the elapsed time divided by this apart, which bounds their number however long maps take."""
_UNTHROTTLED_EVENTS = 100
"""Until a run has this many events, each report of a step is stored at once. Later ones must not fill the journal."""


class Progress(NamedTuple):
    """The progress that a step reports."""

    current: int
    total: int = 0
    message: str | None = None


class MapProgress:
    """Counts the items of all concurrent maps of an attempt, and reports them a few times a second."""

    def __init__(self, write_buffer: WriteBuffer, cursor: ReplayCursor) -> None:
        self._write_buffer, self._claim, self._cursor = write_buffer, write_buffer.claim, cursor
        self._clock = write_buffer.claim.owner.clock
        self._maps = self._total = self._done = 0
        self._began_at = 0
        self._timer: Timer | None = None
        self._is_reported = False
        self._is_replaced = False
        self._created_at = self._clock.now()
        self._reports = 0
        self._pending: Progress | None = None
        self._throttle: asyncio.TimerHandle | None = None

    def replace(self) -> None:
        """Stop reporting, because the run's code reports progress of its own."""
        self._is_replaced = True

    def store(self, current: int, total: int, message: str | None) -> None:
        """Store the progress of the run."""
        if not self._claim.is_over:
            text = None if message is None else str(message)[: limits.TEXT_CHARACTERS]
            self._write_buffer.send(c.SetProgress(self._claim.epoch, int(current), int(total), text))

    def begin(self, items: int) -> None:
        """Add a map with this many items."""
        if not self._maps:
            self._total = self._done = 0
            self._began_at, self._is_reported = self._clock.now(), False
            self.flush_report()
        self._maps += 1
        self._total += items

    def count(self) -> None:
        """Count a finished item. Replayed items, and items that end because the run unwinds, cause no report."""
        if self._claim.is_over:
            return
        self._done += 1
        if self._timer is None and not self._is_replaced and self._cursor.is_over:
            now = self._clock.now()
            self._timer = self._clock.call_at(now + max(_PAUSE_US, (now - self._began_at) // _SHARE), self.flush)

    def end(self) -> None:
        """Remove a map that has ended. If all maps were quick, nothing is ever reported."""
        self._maps -= 1
        if self._maps:
            return
        shown = self._claim.state  # an earlier attempt may have reported them
        if self._is_reported or (shown.progress_total == self._total and shown.progress_current < self._done):
            self.flush()
        self._disarm()

    def step_reported(self, progress: Progress) -> None:
        """Make the progress of a step that of the run, unless the run has another source for it."""
        if self._is_replaced or self._maps:
            return
        self._pending = progress
        self._reports += 1
        if max(self._claim.state.event, self._reports) < _UNTHROTTLED_EVENTS:
            self.flush_report()
        elif self._throttle is None:
            # In real time: a timer would make a virtual clock jump.
            pause_us = max(_PAUSE_US, (self._clock.now() - self._created_at) // _SHARE)
            self._throttle = self._claim.owner.loop.call_later(pause_us / US_PER_S, self.flush_report)

    def flush_report(self) -> None:
        """Store the last report of a step, if it was held back."""
        progress, self._pending = self._pending, None
        if self._throttle is not None:
            self._throttle.cancel()
            self._throttle = None
        if progress is not None and not self._is_replaced:
            self.store(*progress)

    def flush(self) -> None:
        """Report all pending progress now."""
        self.flush_report()
        if self._timer is None:
            return
        self._disarm()
        if not self._is_replaced:
            self._is_reported = True
            self.store(self._done, self._total, None)

    def _disarm(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
