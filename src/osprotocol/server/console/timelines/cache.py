"""Timelines of the runs that people look at now: kept, so that a page only reads the events that are new.

Reading ten thousand events takes half a second, and the page of a living run is drawn again with each of them.
"""

from __future__ import annotations

from collections import OrderedDict
from datetime import datetime

from osprotocol.engine import Engine
from osprotocol.server.console.timelines.timeline import Timeline

_RUNS = 64
_BARS = 200_000
_EVENTS_AT_ONCE = 1_000


class Histories:
    """Reads timelines and remembers the newest ones, bounded by number and size."""

    def __init__(self) -> None:
        self._known: OrderedDict[tuple[str, datetime, bool, frozenset[str] | None], Timeline] = OrderedDict()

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
        """The timeline of a run's chapter, up to now.

        Args:
            engine: where its events are.
            run_id: the whole id.
            created_at: of the run; another one means another run of the same id.
            after: number of the event before the one with which the chapter began.
            fully: the engine blacks out secrets as for somebody who may only look.
            workflows: the engine leaves out the child runs of all others.
        """
        key = run_id, created_at, fully, workflows
        timeline = self._known.get(key)
        if timeline is None or timeline.event < after:
            timeline = self._known[key] = Timeline(after)
        self._known.move_to_end(key)
        while heads := await engine.read_heads(run_id, timeline.event, _EVENTS_AT_ONCE):
            timeline.feed(heads)
        while len(self._known) > _RUNS or (
            len(self._known) > 1 and sum(len(one.bars) for one in self._known.values()) > _BARS
        ):
            self._known.popitem(last=False)
        return timeline
