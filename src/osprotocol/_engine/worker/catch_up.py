"""After its claim, an attempt catches up with a long journal, or with the events since it was parked."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable

from osprotocol._lifecycle.state import Event, RunState
from osprotocol._runtime.core.attempt import Attempt
from osprotocol.errors import CorruptDatabaseError, StoreError

Pages = Callable[[int], AsyncIterator[list[Event]]]
"""Returns the journal of the claimed run in pages, starting at an event number."""


async def catch_up(
    attempt: Attempt, claimed: RunState, pages_from: Pages, on_damaged: Callable[[RunState, str], None]
) -> list[Event]:
    """Read the events that an attempt does not know yet. Returns those that still have to be passed to it."""
    is_warm, missed = attempt.scheduler.root is not None, list[Event]()
    try:
        if is_warm:
            missed = await _read_missed(attempt, pages_from)
        else:
            await _read_all(attempt, claimed, pages_from)
    except Exception as error:  # noqa: BLE001 - a damaged record may raise anything
        if isinstance(error, StoreError) and not isinstance(error, CorruptDatabaseError):
            attempt.claim.lose(error)
        elif not attempt.claim.is_over:
            on_damaged(claimed, str(error))
            attempt.residence.fence()
    missed += [event for event in attempt.journal.unread if event.number > claimed.event]
    return missed


async def _read_all(attempt: Attempt, claimed: RunState, pages_from: Pages) -> None:
    async for page in pages_from(claimed.chapter):
        if attempt.claim.is_over:
            return
        attempt.journal.load(page)


async def _read_missed(attempt: Attempt, pages_from: Pages) -> list[Event]:
    """Return the events after the last that a warm attempt knows. If that one differs, the run is replayed."""
    last = attempt.journal.last
    assert last is not None, "only such attempts are kept"
    events = [event async for page in pages_from(last.number) for event in page]
    if not events or (events[0].at, events[0].type) != (last.at, last.type):  # the database has lost commits
        attempt.claim.release()
        attempt.residence.fence()
    return events[1:]
