"""Derives a run's progress from its maps and steps, if the workflow's code does not report progress itself.

While a `ctx.map` is running, the progress is the number of finished items. Otherwise it is the last report of a step.
Once the workflow's code reports progress, both sources are ignored. Every stored report is an event in the journal, so
reports are throttled, and the interval grows with the elapsed time.

Each `ctx.map` calls `begin_map`, then `count_item` for each finished item, and then `end_map`. A running step calls
`step_reported`. `ctx.report_progress` calls `disable` and `store`. `Eviction` calls `flush` before the run leaves.
"""

import asyncio
from typing import NamedTuple

from osprotocol._foundation import limits
from osprotocol._foundation.clock import US_PER_S, Timer
from osprotocol._lifecycle import commands as c
from osprotocol._runtime.core.write_buffer import WriteBuffer
from osprotocol._runtime.replay.cursor import ReplayCursor

_MIN_INTERVAL_US = US_PER_S // 4
"""The shortest interval between two throttled reports."""
_INTERVAL_DIVISOR = 100
"""The interval between reports is at least the elapsed time divided by this number: 36 seconds after an hour. That
keeps the number of reports small, however long a map takes."""
_UNTHROTTLED_EVENTS = 100
"""Until a run has this many events, each report of a step is stored at once. Later reports are throttled, so that they
do not fill the journal."""


class Progress(NamedTuple):
    """The progress that a step reports."""

    current: int
    total: int = 0
    message: str | None = None


class MapProgress:
    """Counts the items of all concurrent maps of an attempt, and stores their progress or that of a step."""

    def __init__(self, write_buffer: WriteBuffer, cursor: ReplayCursor) -> None:
        self._write_buffer, self._claim, self._cursor = write_buffer, write_buffer.claim, cursor
        self._clock = write_buffer.claim.owner.clock
        # The number of running maps, and the totals of all items since the first of these maps began.
        self._running_maps = self._total = self._done = 0
        self._began_at = 0  # When the first of these maps began.
        # The timer for the next report of the maps. It is set only while there are finished items to report.
        self._map_timer: Timer | None = None
        self._has_stored_map_count = False
        self._is_disabled = False
        self._created_at = self._clock.now()
        self._step_report_count = 0
        # The last report of a step that is not stored yet, and the timer that will store it.
        self._pending_step_report: Progress | None = None
        self._step_timer: asyncio.TimerHandle | None = None

    def disable(self) -> None:
        """Stop deriving progress from maps and steps, because the workflow's code reports its own."""
        self._is_disabled = True

    def store(self, current: int, total: int, message: str | None) -> None:
        """Store the run's progress without throttling, unless the attempt is over."""
        if not self._claim.is_over:
            text = None if message is None else str(message)[: limits.TEXT_CHARACTERS]
            self._write_buffer.send(c.SetProgress(self._claim.epoch, int(current), int(total), text))

    def begin_map(self, items: int) -> None:
        """Add a map with this many items. The counts start again from zero if no other map is running."""
        if not self._running_maps:
            self._total = self._done = 0
            self._began_at = self._clock.now()
            self._has_stored_map_count = False
            self.flush_step_report()
        self._running_maps += 1
        self._total += items

    def count_item(self) -> None:
        """Count a finished item, and schedule a report.

        Replayed items cause no report, and items that end because the run is unwound are not counted.
        """
        if self._claim.is_over:
            return
        self._done += 1
        # The cursor `is_over` once the replay has delivered every recorded outcome.
        if self._map_timer is None and not self._is_disabled and self._cursor.is_over:
            now = self._clock.now()
            interval_us = max(_MIN_INTERVAL_US, (now - self._began_at) // _INTERVAL_DIVISOR)
            self._map_timer = self._clock.call_at(now + interval_us, self.flush)

    def end_map(self) -> None:
        """Remove a map that has ended. After the last map, store the final count if an earlier count was stored.

        So maps that finish before their first report is due never report anything.
        """
        self._running_maps -= 1
        if self._running_maps:
            return
        # An earlier pass may have stored a lower count for the same maps, which are recognized by their total.
        state = self._claim.state
        has_outdated_count = state.progress_total == self._total and state.progress_current < self._done
        if self._has_stored_map_count or has_outdated_count:
            self.flush()
        self._cancel_map_timer()

    def step_reported(self, progress: Progress) -> None:
        """Use a step's report as the run's progress, unless a map is running or the workflow reports its own."""
        if self._is_disabled or self._running_maps:
            return
        self._pending_step_report = progress
        self._step_report_count += 1
        # `state.event` is the number of committed events. It lags behind the reports, so count those too.
        if max(self._claim.state.event, self._step_report_count) < _UNTHROTTLED_EVENTS:
            self.flush_step_report()
        elif self._step_timer is None:
            # Use the event loop's real time, because a timer of the engine's clock would make a test's virtual clock
            # jump.
            interval_us = max(_MIN_INTERVAL_US, (self._clock.now() - self._created_at) // _INTERVAL_DIVISOR)
            self._step_timer = self._claim.owner.loop.call_later(interval_us / US_PER_S, self.flush_step_report)

    def flush_step_report(self) -> None:
        """Store the last report of a step, if throttling has delayed it."""
        progress, self._pending_step_report = self._pending_step_report, None
        if self._step_timer is not None:
            self._step_timer.cancel()
            self._step_timer = None
        if progress is not None and not self._is_disabled:
            self.store(*progress)

    def flush(self) -> None:
        """Store all pending progress now, of steps and of maps."""
        self.flush_step_report()
        if self._map_timer is None:
            return  # No item has finished since the last report.
        self._cancel_map_timer()
        if not self._is_disabled:
            self._has_stored_map_count = True
            self.store(self._done, self._total, None)

    def _cancel_map_timer(self) -> None:
        if self._map_timer is not None:
            self._map_timer.cancel()
            self._map_timer = None
