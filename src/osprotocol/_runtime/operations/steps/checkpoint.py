"""Loads the checkpoint from which a step continues after an interruption or in a retry of its run.

A *checkpoint* is a value that a long step saves with `current_step().save_checkpoint`. It is stored outside the
journal, under the step's idempotency key. The step must not continue from it if it was saved by a different call
(another step, other arguments or other captured state), or if a later step may have undone the saved work.
`_runtime/core/pools/checkpoints.py` does the saving.
"""

from functools import partial

from osprotocol._foundation.clock import to_iso
from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.calls.compare import is_checkpoint_of
from osprotocol._runtime.core.pools.checkpoints import delete_stored
from osprotocol._runtime.operations.steps.call import StepCall
from osprotocol._runtime.operations.store_reads import await_read
from osprotocol._runtime.replay.undone_checkpoints import reason_to_start_over
from osprotocol._runtime.stored.markers import WHOLE_RUN, SavesCheckpoints
from osprotocol._store.checkpoints import CheckpointRow, checkpoints_of_step
from osprotocol._store.reader import Reader


async def load_checkpoint(call: StepCall) -> None:
    """Load a call's stored checkpoint into `call.checkpoints`, or delete the checkpoint if the call must not use it.

    The run's log says which has happened. This is called before the first try, so that reading
    `current_step().checkpoint` never waits for the database.

    Raises:
        Unwind, BranchStopped: the run leaves memory, or another branch has failed.
    """
    attempt = call.attempt
    if not attempt.history.markers.has(WHOLE_RUN, SavesCheckpoints(call.name)):
        return  # no step of this name has stored a checkpoint, in this run or in a run that it continues
    step_key = call.idempotency_key
    # Commit first, so that the query sees every step that has run since the checkpoint and may have undone it.
    await attempt.pass_boundary(call.branch, durable=True)
    query = partial(_read_checkpoints, step_key, attempt.claim.state)
    # `is_long`: the query may be slow, so it runs on a thread. Not `for_outcome`: other branches may receive their
    # outcomes meanwhile.
    rows, discard_reason = await await_read(attempt, call.branch, query, is_long=True, for_outcome=False)
    if not rows:
        return
    if not all(is_checkpoint_of(row, call) for row in rows):
        # The message names the usual cause. Another step or other captured state also leads here.
        discard_reason = "it was saved by a call with other arguments or defaults"
    description = f"its checkpoint of {to_iso(max(row.saved_at for row in rows))}"
    if discard_reason is None:
        # `call_key` distinguishes the tool calls within the step of an agent.
        call.begin_checkpoints({row.call_key: row.value for row in rows})
        attempt.claim.log("info", f"step {call.name} continues from {description}", (call.name, call.position))
    else:
        delete_stored(attempt.journal, step_key)
        text = f"step {call.name} starts over, and discards {description}: {discard_reason}"
        attempt.claim.log("warning", text, (call.name, call.position))


def _read_checkpoints(step_key: str, run: RunState, reader: Reader) -> tuple[list[CheckpointRow], str | None]:
    """Return the stored checkpoints of a step, and why their work may have been undone, or None if it still stands.

    There are several rows only for the step of an agent, which has a checkpoint for each tool call.
    """
    rows = checkpoints_of_step(reader, step_key)
    for row in rows:
        if reason := reason_to_start_over(reader, row, run):
            return rows, reason
    return rows, None
