"""Loads the checkpoint from which a step continues. It belongs to the step's idempotency key and arguments."""

from __future__ import annotations

from functools import partial

from osprotocol._foundation.clock import to_iso
from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.calls.compare import is_checkpoint_of
from osprotocol._runtime.core.pools.checkpoints import delete_stored
from osprotocol._runtime.operations.lookups import find
from osprotocol._runtime.operations.steps.call import StepCall
from osprotocol._runtime.replay.undone_checkpoints import reason_to_start_over
from osprotocol._runtime.stored.markers import WHOLE_RUN, SavesCheckpoints
from osprotocol._store.checkpoints import CheckpointRow, checkpoints_of_step
from osprotocol._store.reader import Reader


async def load_checkpoint(call: StepCall) -> None:
    """Give a call its stored checkpoint, or delete one that it must not use. The run's log says which.

    This precedes the first try, so that reading `checkpoint` never waits for the database.

    Raises:
        Unwind, BranchStopped: as `Attempt.pass_boundary`.
    """
    attempt = call.attempt
    if not attempt.history.markers.has(WHOLE_RUN, SavesCheckpoints(call.name)):
        return  # no step of this name has stored one, in this run or in one that it continues
    step_key = call.idempotency_key
    await attempt.pass_boundary(call.branch, durable=True)  # so that the read finds all that has run since
    query = partial(_read, step_key, attempt.claim.state)
    rows, reason = await find(attempt, call.branch, query, is_long=True, for_outcome=False)
    if not rows:
        return
    if not all(is_checkpoint_of(row, call) for row in rows):
        reason = "it was saved by a call with other arguments or defaults"
    checkpoint = f"its checkpoint of {to_iso(max(row.saved_at for row in rows))}"
    if reason is None:
        call.begin_checkpoints({row.call_key: row.value for row in rows})
        attempt.claim.log("info", f"step {call.name} continues from {checkpoint}", (call.name, call.position))
    else:
        delete_stored(attempt.journal, step_key)
        text = f"step {call.name} starts over, and discards {checkpoint}: {reason}"
        attempt.claim.log("warning", text, (call.name, call.position))


def _read(step_key: str, run: RunState, reader: Reader) -> tuple[list[CheckpointRow], str | None]:
    """Return the stored checkpoints of a step, and why their work may have been undone."""
    rows = checkpoints_of_step(reader, step_key)
    return rows, next(filter(None, (reason_to_start_over(reader, row, run) for row in rows)), None)
