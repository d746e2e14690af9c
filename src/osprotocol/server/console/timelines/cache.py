"""A cache of the timelines of recently viewed runs, so that a page reads only new events.

Reading ten thousand events takes half a second, and the page of an active run is rendered again after each event.
"""

from __future__ import annotations

from collections import OrderedDict
from datetime import datetime

from osprotocol.engine import Engine
from osprotocol.server.console.timelines.timeline import Timeline

_MAX_TIMELINES = 64
_MAX_BARS = 200_000
_EVENTS_PER_READ = 1_000


class TimelineCache:
    """Loads timelines and caches the most recently used ones, bounded by their number and their total bars."""

    def __init__(self) -> None:
        self._timeline_by_key: OrderedDict[tuple[str, datetime, bool, frozenset[str] | None], Timeline] = OrderedDict()

    async def read(
        self,
        engine: Engine,
        run_id: str,
        created_at: datetime,
        *,
        after: int = 0,
        fully: bool = False,
        workflows: frozenset[str] | None = None,
    ) -> Timeline:
        """Return the up-to-date timeline of a run's chapter.

        Args:
            engine: the engine to read the events from.
            run_id: the full id.
            created_at: when the run was created; it distinguishes runs that reuse an id.
            after: the number of the last event before the chapter.
            fully: whether `engine` redacts fully, as it does for viewers.
            workflows: the workflows whose child runs `engine` includes; None for all.
        """
        key = run_id, created_at, fully, workflows
        timeline = self._timeline_by_key.get(key)
        if timeline is None or timeline.event < after:
            timeline = self._timeline_by_key[key] = Timeline(after)
        self._timeline_by_key.move_to_end(key)
        while heads := await engine.read_heads(run_id, timeline.event, _EVENTS_PER_READ):
            timeline.feed(heads)
            if len(heads) < _EVENTS_PER_READ:
                break
        while len(self._timeline_by_key) > _MAX_TIMELINES or (
            len(self._timeline_by_key) > 1 and sum(len(one.bars) for one in self._timeline_by_key.values()) > _MAX_BARS
        ):
            self._timeline_by_key.popitem(last=False)
        return timeline
