"""Rehearses a claimed run whose code has changed, and acts on the result. The worker keeps its claim meanwhile."""

from __future__ import annotations

from collections.abc import Iterator

from osprotocol._engine.worker.journal_loader import pages_of
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.state import Event, RunState
from osprotocol._runtime.calls.compare import Difference
from osprotocol._runtime.calls.describe import uses_patches
from osprotocol._runtime.core.attempt import Attempt, Host
from osprotocol._runtime.core.attention import stop_for
from osprotocol._runtime.replay_check import ReplayTrial, check_replay
from osprotocol._runtime.stored.events import PATCH
from osprotocol._runtime.stored.markers import OldCode
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode
from osprotocol.errors import StoreError


async def settle(attempt: Attempt, difference: Difference) -> None:
    """Record the patches with which the code fits, and release the run. If there are none, stop it."""
    claim = attempt.claim
    try:
        events = await _events_of(attempt.worker, claim.state)
        found = await check_replay(attempt.worker, claim.workflow, claim.state, events)
    except StoreError:
        claim.release()
        return
    keeps_old_code = difference.may_replace and not found.assumed
    entries = tuple(_old_code_markers(attempt) if keeps_old_code else _assumed_patches(attempt, found))

    def record_patches(transaction: Transaction) -> None:
        transaction.apply(claim.key, c.Record(claim.epoch, entries))
        claim.hand_over(transaction, to_others=False)

    if entries and not found.differences:
        attempt.write_buffer.transact(record_patches)
    else:
        stop_for(attempt.write_buffer, attempt.eviction, attempt.history, found.difference or difference)


def _assumed_patches(attempt: Attempt, trial: ReplayTrial) -> Iterator[c.Entry]:
    """Yield the missing records of the patches that a rehearsal had to take."""
    for position, name in trial.history.patches:
        if name in trial.assumed and (position, name) not in attempt.history.patches:
            yield c.Entry(PATCH, position, name)


def _old_code_markers(attempt: Attempt) -> Iterator[c.Entry]:
    """Yield the missing records which confirm that the declined patches stay false."""
    for name, position in attempt.cursor.declined.items():
        if not attempt.history.markers.has(position, OldCode(name)):
            yield c.Entry(PATCH, position, OldCode(name).name)


async def find_earlier_patches(attempt: Attempt) -> None:
    """Before a retry with other code begins, find the late patches whose new code the failed attempt took.

    Raises:
        StoreError: a journal cannot be read.
    """
    claim, worker = attempt.claim, attempt.worker
    is_edited = any(one.completed and not attempt.caller.has_written(one) for one in attempt.history.reusable)
    if not (is_edited and uses_patches(claim.workflow)):
        return
    state: RunState | None = claim.state
    events = await _events_of(worker, claim.state)
    if retries := [index for index, one in enumerate(events) if one.type == "run.retrying"]:
        events = events[: retries[-1]]
    elif state := await worker.readers.read_small(lambda reader: reader.find(decode(claim.state.origin)["runId"])):
        events = await _events_of(worker, state)
    if state is not None and not (found := await check_replay(worker, claim.workflow, state, events)).differences:
        attempt.history.note_earlier_patches(found.assumed)


async def _events_of(worker: Host, run: RunState) -> list[Event]:
    return [event async for page in pages_of(worker, run, run.chapter) for event in page]
