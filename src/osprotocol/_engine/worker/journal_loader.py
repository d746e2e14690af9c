"""Reads the journal of a claimed run after the commit of its claim.

A short journal is read in the claim's transaction. A long one would hold up that commit, so `Worker` calls `catch_up`,
which reads it in pages between which the event loop runs. There are two cases:

- A new attempt loads the run's whole current chapter into its history.
- A warm attempt still has its history and its suspended code. It needs only the events since its run was parked.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from functools import partial
from typing import Any

from osprotocol._lifecycle.state import Event, RunState
from osprotocol._runtime.core.attempt import Attempt, Host
from osprotocol._store.reader import Reader
from osprotocol._store.rows import checksum, event_of_row
from osprotocol.errors import CorruptDatabaseError, StoreError

_PAGE_SIZE = 200
"""How many events are processed before the event loop gets a turn."""
_REMOTE_ROWS_PER_QUERY = 10_000
"""How many rows one query reads from a database server, where each query is a round trip that a thread waits for."""


async def catch_up(
    attempt: Attempt,
    claimed: RunState,
    on_damaged: Callable[[RunState, str], None],
    on_loaded: Callable[[Attempt], Awaitable[None]],
) -> list[Event]:
    """Read the events that an attempt does not have yet.

    An error is not raised, but ends the attempt's claim, so the caller must check `Claim.is_over` afterwards.

    Args:
        attempt: a new attempt, whose history is loaded here, or a warm one.
        claimed: the run's state as of the claim.
        on_damaged: called with that state and the problem if the journal is damaged. It must release the run.
        on_loaded: awaited when a new attempt has loaded its whole journal.

    Returns:
        The events that the caller must still pass to the attempt: those that a warm attempt missed, and those that were
        committed during the read.
    """
    is_warm = attempt.scheduler.root is not None  # Only code that has started has a root branch.
    missed: list[Event] = []
    try:
        if is_warm:
            missed = await _read_missed(attempt, claimed)
        else:
            await _load_history(attempt, claimed, on_loaded)
    except Exception as error:  # noqa: BLE001 - a damaged record may raise anything
        # A failure of the store may pass, so the run is only given up. Any other error counts as damage.
        if isinstance(error, StoreError) and not isinstance(error, CorruptDatabaseError):
            attempt.claim.lose(error)
        elif not attempt.claim.is_over:
            on_damaged(claimed, str(error))
            attempt.eviction.fence()
    # The attempt has collected the commits that arrived during the read, which went only up to `claimed.event`.
    missed += [event for event in attempt.journal.unread_events if event.number > claimed.event]
    return missed


async def _load_history(attempt: Attempt, claimed: RunState, on_loaded: Callable[[Attempt], Awaitable[None]]) -> None:
    """Load the current chapter into a new attempt, and await `on_loaded`. Give up if the claim ends meanwhile."""
    reader = attempt.journal.new_reader()
    # `claimed.chapter` is the number of the chapter's first event.
    async for page in read_pages(attempt.worker, claimed, claimed.chapter):
        if attempt.claim.is_over:
            return
        attempt.journal.load(reader, page)
    await on_loaded(attempt)


async def _read_missed(attempt: Attempt, claimed: RunState) -> list[Event]:
    """Return the events after the last one that a warm attempt has.

    That last event is read again too. If the stored one differs, the attempt is discarded and the run is released for a
    replay.
    """
    last = attempt.journal.last_event
    assert last is not None, "only such attempts are kept"
    events = [event async for page in read_pages(attempt.worker, claimed, last.number) for event in page]
    # A difference means that the database has lost commits that the attempt has seen, as after a failover.
    if not events or (events[0].at, events[0].type) != (last.at, last.type):
        attempt.claim.release()
        attempt.eviction.fence()
    return events[1:]


async def read_pages(host: Host, run: RunState, first: int) -> AsyncIterator[list[Event]]:
    """Yield pages of a run's events, from number `first` up to the last event of the given state.

    Raises:
        CorruptDatabaseError: a row does not match its checksum, or a number is missing.
        StoreError: the read failed.
    """
    while first <= run.event:
        limit = min(run.event - first + 1, _PAGE_SIZE if host.store.is_local else _REMOTE_ROWS_PER_QUERY)
        # The empty tuple lets the read share a snapshot with others.
        rows = await host.readers.read_small(partial(_read_rows, run.key, first, limit), ())
        if not rows:
            raise CorruptDatabaseError(f"journal of run {run.key}", f"records after number {first - 1} are missing")
        for start in range(0, len(rows), _PAGE_SIZE):
            page = [
                _verified_event(run.key, number, row)
                for number, row in enumerate(rows[start : start + _PAGE_SIZE], first)
            ]
            first += len(page)
            yield page
            if first <= run.event:
                await asyncio.sleep(0)


def _read_rows(key: int, first: int, limit: int, reader: Reader) -> list[tuple[Any, ...]]:
    # The query begins after the number that it gets.
    return reader.rows("events_of_run", (key, first - 1, limit))


def _verified_event(key: int, number: int, row: tuple[Any, ...]) -> Event:
    """Return the event in a row, after verifying its checksum and that it has the expected number."""
    _id, _run, *columns, stored_checksum = row
    event = event_of_row(columns)
    if event.number != number or checksum(key, columns) != stored_checksum:
        raise CorruptDatabaseError(f"journal of run {key}", f"record {event.number} is damaged")
    return event
