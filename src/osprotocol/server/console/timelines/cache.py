"""A cache of the timelines of recently viewed runs, so that a page reads only new events.

Reading ten thousand events takes half a second, and the page of an active run is rendered again after each event. A
`Timeline` remembers the number of its last event, and is extended in place. It has a *bar* for each operation, so the
number of bars measures its size. The server has one cache for all users, which ``pages/run.py`` reads.
"""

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
        """Return the up-to-date timeline of a run's chapter. The object is shared, so callers must not change it.

        Args:
            engine: the engine to read the events from.
            run_id: the full id.
            created_at: when the run was created; it distinguishes runs that reuse an id.
            after: the number of the last event before the chapter.
            fully: whether `engine` redacts fully, as it does for viewers.
            workflows: the workflows whose child runs `engine` includes; None for all.
        """
        # `fully` and `workflows` are in the key so that no user gets a timeline that was read with other permissions.
        key = run_id, created_at, fully, workflows
        timeline = self._timeline_by_key.get(key)
        # If the cached timeline ends before this chapter, start again instead of reading the events in between.
        if timeline is None or timeline.event < after:
            timeline = self._timeline_by_key[key] = Timeline(after)
        self._timeline_by_key.move_to_end(key)
        # A head is an event without its values, such as a step's result, which a timeline does not need.
        while heads := await engine.read_heads(run_id, timeline.event, _EVENTS_PER_READ):
            timeline.feed(heads)
            if len(heads) < _EVENTS_PER_READ:
                break
        self._evict()
        return timeline

    def _evict(self) -> None:
        """Drop the least recently used timelines while the cache is too large. The newest always stays."""
        while len(self._timeline_by_key) > 1 and self._is_too_large():
            self._timeline_by_key.popitem(last=False)

    def _is_too_large(self) -> bool:
        timelines = self._timeline_by_key.values()
        return len(timelines) > _MAX_TIMELINES or sum(len(timeline.bars) for timeline in timelines) > _MAX_BARS
