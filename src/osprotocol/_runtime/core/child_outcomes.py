"""Reads the outcomes of child runs, in one query for all that an attempt needs."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING

from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.core.branches import Withdrawn
from osprotocol._runtime.core.lookups import look_up
from osprotocol._runtime.core.pacing import FEW
from osprotocol._values.json import encode
from osprotocol._values.large import with_last_field
from osprotocol.protocol.run import RunStatus

if TYPE_CHECKING:
    from osprotocol._runtime.core.attempt import Attempt
    from osprotocol._store.interface import Reader

WITHDRAWN = "another operation finished first"
"""The cancel reason of a child run that lost a `ctx.first`."""
_INLINE_RUNS = 200
"""More runs than this are read off the event loop."""


class ChildOutcomes:
    """Collects the lookups of an attempt's branches until all are suspended. The agenda waits for the results."""

    def __init__(self, attempt: Attempt) -> None:
        self.pending: list[tuple[str, Callable[[str | None], None]]] = []
        self._attempt = attempt
        attempt.busy += 1
        attempt.pending_lookups += 1
        attempt.loop.call_soon(self._send)

    def _send(self) -> None:
        attempt = self._attempt
        if attempt.runnable and not attempt.unwinding:
            attempt.loop.call_soon(self._send)
            return
        attempt.child_outcomes = None
        if not attempt.unwinding:
            ids = [run_id for run_id, _ in self.pending]
            look_up(attempt, partial(read_outcomes, ids), self._deliver, is_long=len(ids) > _INLINE_RUNS)
        attempt.busy -= 1
        attempt.pending_lookups -= 1
        attempt.pump()

    def _deliver(self, outcomes: dict[str, str]) -> None:
        if len(self.pending) > FEW:
            self._attempt.pace(partial(then, outcomes.get(run_id)) for run_id, then in self.pending)
            return
        for run_id, then in self.pending:
            if not self._attempt.unwinding:
                then(outcomes.get(run_id))


def request_outcome(attempt: Attempt, run_id: str, then: Callable[[str | None], None]) -> None:
    """Call `then` in a later loop iteration with the JSON of a run's outcome, or None if it has not ended."""
    if attempt.child_outcomes is None:
        attempt.child_outcomes = ChildOutcomes(attempt)
    attempt.child_outcomes.pending.append((run_id, then))


def read_outcomes(run_ids: Sequence[str], reader: Reader) -> dict[str, str]:
    """Return the JSON of each run's outcome by run id, omitting runs that have not ended."""
    return {state.id: outcome_of(state, result, error) for state, result, error in reader.ended_among(run_ids)}


def lost_outcome(run_id: str) -> str:
    """Return the outcome that a child run which lost a `ctx.first` will have."""
    return outcome_of(RunState(id=run_id, status=RunStatus.CANCELLED, cancel_reason=WITHDRAWN), None, None)


def outcome_of(state: RunState, result: str | None, error: str | None) -> str:
    """Return the JSON of a child run's outcome, as its parent's journal records it."""
    if state.cancel_reason == WITHDRAWN:
        error = encode({"type": Withdrawn.__name__, "message": WITHDRAWN})
    head = encode({"runId": state.id, "status": state.status.value})
    return with_last_field(f'{head[:-1]},"error":{error or "null"},"result":', result or "null")
