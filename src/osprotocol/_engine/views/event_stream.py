"""The live stream behind `Engine.events`, which yields the stored events and then waits for new ones.

A commit only wakes the stream, which then reads from its own position in the journal. So a slow consumer needs no
buffer, and misses no event.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from functools import partial

from osprotocol._engine.views.events import EventCursor
from osprotocol._lifecycle.state import RunState
from osprotocol._store.reader_pool import ReaderPool
from osprotocol.errors import EngineClosedError, RunNotFoundError
from osprotocol.protocol.events import Event

_EVENTS_PER_READ = 500


async def follow_events(
    readers: ReaderPool,
    run_id: str | None,
    after: int,
    find: Callable[[str], Awaitable[RunState]],
    subscribe: Callable[[asyncio.Event], Callable[[], object]],
    is_closed: Callable[[], bool],
) -> AsyncIterator[Event]:
    """Yield the events of one run until that run ends, or the events of all runs without an end.

    Args:
        readers: runs the queries.
        run_id: the id of the run; None for all runs.
        after: where to begin, exclusively. For one run, that is an event's number in the run's journal; for all runs,
            an event's cursor, which orders the events of the whole store.
        find: returns the run with an id.
        subscribe: has an `asyncio.Event` set after each commit, and returns a function that ends the subscription.
        is_closed: returns whether the engine is closed.

    Raises:
        RunNotFoundError: the run does not exist, or was deleted meanwhile.
        EngineClosedError: the engine was closed while the stream waited.
    """
    run_key = None if run_id is None else (await find(run_id)).key
    cursor = EventCursor(run_key, after)
    committed = asyncio.Event()
    unsubscribe = subscribe(committed)
    try:
        while True:
            # Clear before reading, so that a commit during the read ends the wait below.
            committed.clear()
            # `cursor.read` also advances `cursor.after`. ``needs=()`` lets the read share round trips with other reads.
            events = await readers.read_small(partial(cursor.read, limit=_EVENTS_PER_READ), needs=())
            for event in events:
                yield event
            if len(events) == _EVENTS_PER_READ:
                await asyncio.sleep(0)  # or reading a long history would block the event loop
            if run_key is not None and not events:
                state = await readers.read_small(lambda reader: reader.load(run_key), needs=())
                if state is None:
                    raise RunNotFoundError(run_id or "")
                # `state.event` is the number of the run's last event, which may have been committed after the read
                # above.
                if state.is_final and cursor.after >= state.event:
                    return
            if not events:
                await committed.wait()
                if is_closed():
                    raise EngineClosedError()
    finally:
        unsubscribe()
