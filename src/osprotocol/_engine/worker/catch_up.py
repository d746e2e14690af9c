"""After its claim, an attempt catches up with a long journal, or with what happened while it was parked."""

from __future__ import annotations

from typing import TYPE_CHECKING

from osprotocol._engine.worker.journal_loader import pages_of
from osprotocol._lifecycle.state import Event, RunState
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.replay import read_journal
from osprotocol._runtime.signals import Unwind
from osprotocol._store.transaction import Change
from osprotocol.errors import CorruptDatabaseError, StoreError

if TYPE_CHECKING:
    from osprotocol._engine.worker.worker import Worker


def catch_up(worker: Worker, attempt: Attempt) -> None:
    """Read what the attempt of a claimed run does not know yet. Its code stands still until then."""
    attempt.unread = []
    attempt.runnable += 1
    worker.spawn(_catch_up(worker, attempt, attempt.state))


async def _catch_up(worker: Worker, attempt: Attempt, claimed: RunState) -> None:
    is_warm, missed = attempt.root is not None, list[Event]()
    try:
        if is_warm:
            missed = await _read_missed(worker, attempt, claimed)
        else:
            await _read_all(worker, attempt, claimed)
    except Exception as error:  # noqa: BLE001 - a damaged record may raise anything
        if isinstance(error, StoreError) and not isinstance(error, CorruptDatabaseError):
            attempt.refused(error)
        elif not attempt.unwinding:
            worker.hold_damaged(claimed, str(error))
            attempt.fence()
    missed += [event for event in attempt.unread or () if event.number > claimed.event]
    attempt.unread = None
    attempt.runnable -= 1
    if not attempt.unwinding:
        if not is_warm:
            worker.start_code(attempt)
        worker.on_changes({attempt.key: Change(attempt.state, missed)})
        worker.watch_timeout(attempt)
    elif not is_warm:
        attempt.has_ended(Unwind(), None)


async def _read_all(worker: Worker, attempt: Attempt, claimed: RunState) -> None:
    async for page in pages_of(worker.readers, claimed, claimed.chapter, is_near=worker.store.is_near):
        if attempt.unwinding:
            return
        read_journal(page, attempt.replay)
        attempt.last = page[-1]


async def _read_missed(worker: Worker, attempt: Attempt, claimed: RunState) -> list[Event]:
    """The events behind the last that a copy knows. If the journal has another in its place, the run is replayed."""
    last = attempt.last
    assert last is not None, "only such attempts are kept"
    pages = pages_of(worker.readers, claimed, last.number, is_near=worker.store.is_near)
    events = [event async for page in pages for event in page]
    if not events or (events[0].at, events[0].type) != (last.at, last.type):  # the database has lost commits
        worker.lost(attempt)
        attempt.fence()
    return events[1:]
