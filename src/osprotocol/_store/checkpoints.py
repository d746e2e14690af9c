"""Reads and writes the table ``checkpoints``, which records how far unfinished steps have got.

A *checkpoint* is a value that a long step saves, so that its next try can continue from there. Frequent saves would
fill the journal, so each checkpoint is one row that is overwritten. A row is identified by `step_key` and `call_key`,
and not by its run, so a retry of the run finds it too. A parameter `run` is a run's key.

`_runtime/core/pools/checkpoints.py` writes and deletes the rows. `_runtime/operations/steps/checkpoint.py` loads them,
and decides whether they are still valid.
"""

from collections.abc import Mapping
from typing import NamedTuple

from osprotocol._store.reader import Reader
from osprotocol._store.transaction import Transaction


class CheckpointOwner(NamedTuple):
    """The call of a step that a checkpoint belongs to. A later call is compared with it before it gets the value.

    Attributes:
        step_key: the call's idempotency key.
        position: the call's position in the run.
        step: the step's name.
        arguments: the call's fingerprint, with the names of its arguments, as in the journal's column ``digest``.
        defaults: JSON of the digests of the default values that the call uses, by parameter.
    """

    step_key: str
    position: str
    step: str
    arguments: str
    defaults: str


class CheckpointRow(NamedTuple):
    """A stored checkpoint, with its fields in the order of the columns in ``sql/checkpoints.sql``.

    The fields that it shares with `CheckpointOwner` identify its step call.

    Attributes:
        call_key: the idempotency key of an agent's tool call, of which one step may have several; empty for the step's
            own checkpoint.
        run, epoch: the key of the run that stored the checkpoint, and the epoch of that run's claim.
        event: the number of that run's newest event at the time.
        value: JSON of the saved value.
    """

    step_key: str
    call_key: str
    run: int
    epoch: int
    event: int
    position: str
    step: str
    arguments: str
    defaults: str
    saved_at: int
    value: str


def checkpoints_of_step(reader: Reader, step_key: str) -> list[CheckpointRow]:
    """Return the checkpoints under a step's idempotency key, whichever run has stored them."""
    return list(map(CheckpointRow._make, reader.query("checkpoints_of_step", step_key)))


def checkpoints_of_run(reader: Reader, run: int) -> list[CheckpointRow]:
    """Return the checkpoints that a run has stored, valid or not. They are for display, so damaged text is replaced."""
    return list(map(CheckpointRow._make, reader.rows_for_display("checkpoints_of_run", (run,))))


def put_checkpoints(
    transaction: Transaction,
    run: int,
    epoch: int,
    owner: CheckpointOwner,
    value_by_key: Mapping[str, str],
    saved_at: int,
) -> None:
    """Store the checkpoints of a step. Do nothing if the claim with that epoch no longer owns the run.

    `value_by_key` has the JSON of each value by its `CheckpointRow.call_key`.
    """
    state = transaction.state_if_any(run)
    if state is None or not state.is_owned(epoch):
        return
    shared_fields = {**owner._asdict(), "run": run, "epoch": epoch, "event": state.event, "saved_at": saved_at}
    rows = [
        CheckpointRow(**shared_fields, call_key=call_key, value=value)
        for call_key, value in sorted(value_by_key.items())
    ]
    transaction.execute_many("put_checkpoint", rows)


def delete_checkpoints(transaction: Transaction, run: int, epoch: int, step_key: str | None) -> None:
    """Delete the checkpoints of a step, or all those of the run if `step_key` is None.

    Do nothing if the claim with that epoch no longer owns the run.
    """
    state = transaction.state_if_any(run)
    if state is None or not state.is_owned(epoch):
        return
    if step_key is None:
        transaction.execute("delete_checkpoints_of_run", run)
    else:
        transaction.execute("delete_checkpoints_of_step", step_key)
