"""The end of a long run's timeline, which costs the same however long the run is."""

from __future__ import annotations

from osprotocol.engine import Engine
from osprotocol.protocol.snapshot import RunSnapshot
from osprotocol.server.console.timelines.timeline import Span, Timeline

LONG_EVENTS = 2_000
"""The page of a run with a longer chapter shows only its end, unless the reader asks for more."""
_SHOWN_EVENTS = 400
_STRIDE = 200
"""The first event moves in such strides, so that the rows of an active run stay in place."""


async def recent_timeline(engine: Engine, run: RunSnapshot) -> Timeline | None:
    """Return the timeline of a run's last events; None if the run is short."""
    if run.event - run.chapter_event < LONG_EVENTS:
        return None
    timeline = Timeline()
    timeline.feed(await engine.read_heads(run.id, run.chapter_event - 1, 1))
    timeline.skipped = (run.event - run.chapter_event - _SHOWN_EVENTS) // _STRIDE * _STRIDE
    heads = await engine.read_heads(run.id, run.chapter_event + timeline.skipped, _SHOWN_EVENTS + _STRIDE)
    attempts = (one.data.get("attempt") for one in heads if one.type in ("run.claimed", "run.retrying"))
    timeline.attempts.append(Span(str(next(filter(None, attempts), run.attempt)), run.created_at))
    timeline.feed(heads)
    return timeline
