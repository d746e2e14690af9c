"""Builds a timeline from only the last events of a long run, at a cost that does not grow with the run.

``pages/run.py`` tries this first. It falls back to the whole chapter (see ``cache.py``) if the run is short, or if the
user requests something that the last events do not have.
"""

from osprotocol.engine import Engine
from osprotocol.protocol.snapshot import RunSnapshot
from osprotocol.server.console.timelines.timeline import Span, Timeline

LONG_EVENTS = 2_000
"""The page of a run with a longer chapter shows only its end, unless the reader asks for more."""
_SHOWN_EVENTS = 400
"""The least number of events shown. Up to `_STRIDE` more are shown, because the start is rounded down."""
_STRIDE = 200
"""The first shown event advances in steps of this many events, so that the rows of an active run stay in place."""


async def recent_timeline(engine: Engine, run: RunSnapshot) -> Timeline | None:
    """Return the timeline of a run's last events; None if the run is short."""
    if run.event - run.chapter_event < LONG_EVENTS:
        return None
    timeline = Timeline()
    # Read the chapter's first event, for its start time. `read_heads` takes the number of the event to start after and
    # a limit, and returns events without their values.
    timeline.feed(await engine.read_heads(run.id, run.chapter_event - 1, 1))
    timeline.skipped = (run.event - run.chapter_event - _SHOWN_EVENTS) // _STRIDE * _STRIDE
    heads = await engine.read_heads(run.id, run.chapter_event + timeline.skipped, _SHOWN_EVENTS + _STRIDE)
    # The event that began the attempt may be among those skipped, and the timeline would then take the steps for
    # inherited ones. So open an attempt here, with the first number that the events mention, or else the current one.
    attempt_numbers = (head.data.get("attempt") for head in heads if head.type in ("run.claimed", "run.retrying"))
    timeline.attempts.append(Span(str(next(filter(None, attempt_numbers), run.attempt)), run.created_at))
    timeline.feed(heads)
    return timeline
