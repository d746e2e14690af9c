"""Reads the outcomes of child runs, in one query for all that an attempt needs."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import NamedTuple

from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Withdrawn
from osprotocol._runtime.core.pacing import FEW
from osprotocol._runtime.operations.lookups import look_up
from osprotocol._store.interface import Reader
from osprotocol._values.json import encode
from osprotocol._values.large import with_last_field
from osprotocol.protocol.run import RunStatus

WITHDRAWN = "another operation finished first"
"""The cancel reason of a child run that lost a `ctx.first`. It is stored, and only `_was_withdrawn` reads it."""
_INLINE_RUNS = 200
"""More runs than this are read off the event loop."""


class _Lookup(NamedTuple):
    """A branch's request for the outcome of a run."""

    run_id: str
    then: Callable[[str | None], None]  # gets the JSON of the outcome, or None if the run has not ended


class _Lookups(list[_Lookup]):
    """The lookups of an attempt's branches, collected until all are suspended. The agenda waits for the results."""


def request_outcome(attempt: Attempt, run_id: str, then: Callable[[str | None], None]) -> None:
    """Call `then` in a later loop iteration with the JSON of a run's outcome, or None if it has not ended."""
    pending = attempt.local(_Lookups)
    if not pending:
        done = attempt.scheduler.expect(attempt.pump, is_busy=True, for_outcome=True)
        attempt.worker.loop.call_soon(_send, attempt, done)
    pending.append(_Lookup(run_id, then))


def _send(attempt: Attempt, done: Callable[[], None]) -> None:
    if attempt.scheduler.runnable and not attempt.claim.is_over:
        attempt.worker.loop.call_soon(_send, attempt, done)
        return
    batch = _Lookups(attempt.local(_Lookups))
    attempt.local(_Lookups).clear()
    if not attempt.claim.is_over:
        query = partial(read_outcomes, [lookup.run_id for lookup in batch])
        look_up(attempt, query, partial(_deliver, attempt, batch), is_long=len(batch) > _INLINE_RUNS)
    done()


def _deliver(attempt: Attempt, batch: _Lookups, outcomes: dict[str, str]) -> None:
    if len(batch) > FEW:
        attempt.scheduler.pace(partial(then, outcomes.get(run_id)) for run_id, then in batch)
        return
    for run_id, then in batch:
        if not attempt.claim.is_over:
            then(outcomes.get(run_id))


def read_outcomes(run_ids: Sequence[str], reader: Reader) -> dict[str, str]:
    """Return the JSON of each run's outcome by run id, omitting runs that have not ended."""
    return {state.id: outcome_of(state, result, error) for state, result, error in reader.ended_among(run_ids)}


def lost_outcome(run_id: str) -> str:
    """Return the outcome that a child run which lost a `ctx.first` will have."""
    return outcome_of(RunState(id=run_id, status=RunStatus.CANCELLED, cancel_reason=WITHDRAWN), None, None)


def outcome_of(state: RunState, result: str | None, error: str | None) -> str:
    """Return the JSON of a child run's outcome, as its parent's journal records it."""
    facts = {"runId": state.id, "status": state.status.value}
    if _was_withdrawn(state):
        error = encode({"type": Withdrawn.__name__, "message": WITHDRAWN})
    elif state.status is RunStatus.CANCELLED:
        facts["reason"] = state.cancel_reason or "no reason given"
    head = encode(facts)
    return with_last_field(f'{head[:-1]},"error":{error or "null"},"result":', result or "null")


def _was_withdrawn(child: RunState) -> bool:
    return child.cancel_reason == WITHDRAWN
