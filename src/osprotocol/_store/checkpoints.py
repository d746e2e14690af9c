"""The rows of the table ``checkpoints``: how far the unfinished steps have got."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from osprotocol._store.reader import Reader
from osprotocol._store.transaction import Transaction


class CheckpointOwner(NamedTuple):
    """The call of a step, as its checkpoint describes it.

    Attributes:
        step_key: its idempotency key.
        step: its name.
        arguments: its fingerprint, with the names of its arguments, as in the column ``digest`` of the journal.
        defaults: JSON of the digests of the default values that it uses, by parameter.
    """

    step_key: str
    position: str
    step: str
    arguments: str
    defaults: str


class CheckpointRow(NamedTuple):
    """A stored checkpoint. The fields of `CheckpointOwner` say whose it is.

    Attributes:
        call_key: the idempotency key of an agent's tool call, of which one step may have several; otherwise empty.
        run, epoch: of the claim that stored it.
        event: the number of that run's newest event at the time.
        value: its JSON.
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
    """Return what is stored under the idempotency key of a step, whichever run has stored it."""
    return list(map(CheckpointRow._make, reader.query("checkpoints_of_step", step_key)))


def checkpoints_of_run(reader: Reader, run: int) -> list[CheckpointRow]:
    """Return what the steps of a run have stored, whether or not it is still valid."""
    return list(map(CheckpointRow._make, reader.rows_for_display("checkpoints_of_run", (run,))))


def put_checkpoints(
    transaction: Transaction, run: int, epoch: int, owner: CheckpointOwner, value_by_key: Mapping[str, str], at: int
) -> None:
    """Store the checkpoints of a step, unless the claim with that epoch has lost its run."""
    state = transaction.state_if_any(run)
    if state is None or not state.is_owned(epoch):
        return
    common = {**owner._asdict(), "run": run, "epoch": epoch, "event": state.event, "saved_at": at}
    rows = [CheckpointRow(**common, call_key=key, value=value) for key, value in sorted(value_by_key.items())]
    transaction.change_many("put_checkpoint", rows)


def delete_checkpoints(transaction: Transaction, run: int, epoch: int, step_key: str | None) -> None:
    """Delete the checkpoints of a step, or with None all of the run, unless the claim with that epoch has lost it."""
    state = transaction.state_if_any(run)
    if state is None or not state.is_owned(epoch):
        return
    if step_key is None:
        transaction.execute("delete_checkpoints_of_run", run)
    else:
        transaction.execute("delete_checkpoints_of_step", step_key)
