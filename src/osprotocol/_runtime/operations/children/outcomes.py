"""Reads the outcomes of child runs from the store, and formats them for the parent's journal.

An *outcome* is a JSON object with a child's ``runId``, ``status``, ``error`` and ``result``. A parent that is claimed
again may wait for thousands of children, so the lookups of all its branches are answered by one query: `run_child.py`
adds each with `request_outcome`, `_send_batch` queries them together, and `_deliver_batch` calls their callbacks.
"""

from collections.abc import Callable, Sequence
from functools import partial
from typing import NamedTuple

from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Withdrawn
from osprotocol._runtime.core.pacing import MIN_BATCH_SIZE
from osprotocol._runtime.operations.store_reads import start_read
from osprotocol._store.interface import Reader
from osprotocol._values.json import encode
from osprotocol._values.large import with_last_field
from osprotocol.protocol.run import RunStatus

WITHDRAWN_REASON = "another operation finished first"
"""The cancel reason of a child run that has lost a `ctx.first`. Stored runs are recognized by this exact text."""
_MAX_INLINE_RUNS = 200
"""The largest batch that may be read on the event loop."""


class _Lookup(NamedTuple):
    """A run whose outcome a branch needs, and the callback that receives it."""

    run_id: str
    callback: Callable[[str | None], None]  # receives the JSON of the outcome, or None if the run has not ended


class _PendingLookups(list[_Lookup]):
    """The lookups of one attempt that have not been sent yet."""


def request_outcome(attempt: Attempt, run_id: str, callback: Callable[[str | None], None]) -> None:
    """Read a run's outcome, and pass its JSON to `callback` in a later loop iteration.

    The callback receives None if the run has not ended. It is not called if the attempt is over by then.
    """
    pending = attempt.local(_PendingLookups)
    # The first lookup schedules the batch. Until `done` is called, the run is not parked (`is_busy`), and the outcome
    # queue delivers nothing (`for_outcome`), because the batch may contain an earlier outcome.
    if not pending:
        done = attempt.scheduler.track_work(attempt.pump, is_busy=True, for_outcome=True)
        attempt.worker.loop.call_soon(_send_batch, attempt, done)
    pending.append(_Lookup(run_id, callback))


def _send_batch(attempt: Attempt, done: Callable[[], None]) -> None:
    """Query the collected lookups once all branches are suspended, and then call `done`."""
    # `runnable` counts the branches that can still run, and so may add lookups.
    if attempt.scheduler.runnable and not attempt.claim.is_over:
        attempt.worker.loop.call_soon(_send_batch, attempt, done)
        return
    batch = _PendingLookups(attempt.local(_PendingLookups))
    attempt.local(_PendingLookups).clear()
    if not attempt.claim.is_over:
        query = partial(read_outcomes, [lookup.run_id for lookup in batch])
        start_read(attempt, query, partial(_deliver_batch, attempt, batch), is_long=len(batch) > _MAX_INLINE_RUNS)
    # `start_read` holds back the outcome queue itself while its read is in flight.
    done()


def _deliver_batch(attempt: Attempt, batch: _PendingLookups, outcome_by_run_id: dict[str, str]) -> None:
    """Call the callback of each lookup. A large batch is spread over several iterations of the event loop."""
    if len(batch) > MIN_BATCH_SIZE:
        attempt.scheduler.pace(partial(callback, outcome_by_run_id.get(run_id)) for run_id, callback in batch)
        return
    for run_id, callback in batch:
        if not attempt.claim.is_over:
            callback(outcome_by_run_id.get(run_id))


def read_outcomes(run_ids: Sequence[str], reader: Reader) -> dict[str, str]:
    """Return the JSON of each run's outcome by run id, without the runs that have not ended."""
    return {state.id: outcome_of(state, result, error) for state, result, error in reader.find_ended(run_ids)}


def lost_race_outcome(run_id: str) -> str:
    """Return the outcome that a child run will have once it is cancelled for losing a `ctx.first`."""
    return outcome_of(RunState(id=run_id, status=RunStatus.CANCELLED, cancel_reason=WITHDRAWN_REASON), None, None)


def outcome_of(state: RunState, result: str | None, error: str | None) -> str:
    """Return the JSON of a child run's outcome, as its parent's journal records it.

    `result` and `error` are the child's stored JSON texts, or None if it has none.
    """
    fields = {"runId": state.id, "status": state.status.value}
    if _was_withdrawn(state):
        error = encode({"type": Withdrawn.__name__, "message": WITHDRAWN_REASON})
    elif state.status is RunStatus.CANCELLED:
        fields["reason"] = state.cancel_reason or "no reason given"
    head = encode(fields)
    # Splice in the stored texts without decoding them, which would drop the result's type metadata. `head[:-1]` removes
    # the closing brace, and `with_last_field` adds it again.
    return with_last_field(f'{head[:-1]},"error":{error or "null"},"result":', result or "null")


def _was_withdrawn(child: RunState) -> bool:
    """Return whether a child run was cancelled because it lost a `ctx.first`."""
    return child.cancel_reason == WITHDRAWN_REASON
