"""Keeps the checkpoints that a running step saves, and writes them to the store.

A *checkpoint* is a value from which a long step continues after a failure or a crash. Its life is:

1. `save` only changes memory, because a step may save very often and from any thread.
2. `store` writes the newest value. `running_steps.py` calls it on the event loop: periodically, when a try fails, and
   before the run leaves the worker.
3. `_runtime/operations/steps/checkpoint.py` loads the value for a later pass.
4. `delete` removes it when the step no longer needs it.

Checkpoints are rows outside the journal, which gets only a *marker*: a record which says that steps of this name have
checkpoints to look for.
"""

import threading
from collections.abc import Mapping
from contextlib import suppress

from osprotocol._runtime.core.journal import Journal
from osprotocol._runtime.signals import Unwind
from osprotocol._runtime.stored.markers import WHOLE_RUN, SavesCheckpoints
from osprotocol._store.checkpoints import CheckpointOwner, delete_checkpoints, put_checkpoints
from osprotocol._store.operations import FunctionOperation, Operation
from osprotocol._store.transaction import Transaction
from osprotocol.errors import EngineClosedError


class Checkpoints:
    """The checkpoints of one call of a step, as JSON, shared by all its tries.

    An ordinary step has one checkpoint, whose `call_key` is empty. In the step of an agent, each tool call has its own,
    under the idempotency key of that tool call.

    Args:
        journal: the journal of the step's run.
        owner: identifies the call of the step in the stored rows.
        loaded: the stored values from which the step continues. They are stored again, so that they belong to this run.

    Attributes:
        _unstored: the values that have changed since the last `store`.
        _has_rows: the store may have rows that `delete` must remove.
        _has_advanced: the step has saved a value that differs from the loaded one.
    """

    def __init__(self, journal: Journal, owner: CheckpointOwner, loaded: Mapping[str, str]) -> None:
        self._journal, self._owner = journal, owner
        self._lock = threading.Lock()
        self._value_by_key = dict(loaded)
        self._unstored = dict(loaded)
        self._has_rows = bool(loaded)
        self._has_advanced = False

    def get(self, call_key: str) -> str | None:
        """Return the last saved value; None if there is none."""
        return self._value_by_key.get(call_key)

    def save(self, call_key: str, value: str) -> None:
        """Replace a value in memory. This may be called from any thread."""
        with self._lock:
            if self._value_by_key.get(call_key) != value:
                self._value_by_key[call_key] = self._unstored[call_key] = value
                self._has_advanced = True

    def store(self) -> None:
        """Queue a write of the changed values, ahead of the attempt's later records. Nothing waits for its commit."""
        claim = self._journal.claim
        if not self._unstored or claim.is_over:
            return
        with self._lock:
            values, self._unstored = self._unstored, {}
        self._has_rows = True
        self._mark_run()
        epoch, now = claim.epoch, claim.owner.clock.now()

        def put(transaction: Transaction) -> None:
            put_checkpoints(transaction, claim.key, epoch, self._owner, values, now)

        def done(operation: Operation) -> None:
            # After a failed write, the next `store` writes all values again.
            if operation.error is not None:
                with self._lock:
                    self._unstored = dict(self._value_by_key)

        # This bypasses the attempt's write buffer, where a failed write would end the attempt and interrupt the step.
        with suppress(EngineClosedError):
            # `is_pure`: `put` changes nothing outside the transaction, so the writer may also call it in a dry run.
            claim.owner.writer.put(FunctionOperation(put, done, is_pure=True))
        # Otherwise the next record could join a write that was queued earlier, and so overtake the checkpoint.
        self._journal.write_buffer.close_open_write()

    def _mark_run(self) -> None:
        """Journal the marker that makes later passes look for checkpoints of this step.

        After a crash, the marker is written again once the step has saved something new. Any new record resets the
        run's count of crashes, so a run that keeps advancing is not stopped for crashing too often.
        """
        journal, marker = self._journal, SavesCheckpoints(self._owner.step)
        # `deaths` counts the workers in a row that have died while they executed the run.
        has_survived_crash = journal.claim.state.deaths > 0 and self._has_advanced
        if has_survived_crash or not journal.history.markers.has(WHOLE_RUN, marker):
            with suppress(Unwind):  # the journal is full, and the run has stopped
                # `mark` skips a marker whose value is unchanged, so the epoch allows one record for each claim.
                journal.mark(WHOLE_RUN, marker, str(journal.claim.epoch))

    def delete(self) -> None:
        """Delete the stored checkpoints of the step, in the same commit as the attempt's next record."""
        if self._has_rows:
            delete_stored(self._journal, self._owner.step_key)


def delete_stored(journal: Journal, step_key: str | None) -> None:
    """Delete the stored checkpoints of the step with the idempotency key `step_key`, or with None those of the run."""
    run_key, epoch = journal.claim.key, journal.claim.epoch
    # "Unseen" means that no effect of the code waits for this commit.
    journal.write_buffer.transact_unseen(lambda transaction: delete_checkpoints(transaction, run_key, epoch, step_key))


def delete_leftovers(journal: Journal) -> None:
    """Delete all checkpoints of a run whose chapter has ended, since none of that chapter's steps executes again."""
    markers = journal.history.markers
    # The first test is a shortcut for a run without any markers.
    if markers.stored and any(markers.of_class(SavesCheckpoints)):
        delete_stored(journal, step_key=None)
