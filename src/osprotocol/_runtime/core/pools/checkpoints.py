"""`Checkpoints`: what the tries of one step have saved. They save in memory, and the event loop stores the newest."""

from __future__ import annotations

import threading
from collections.abc import Mapping
from contextlib import suppress

from osprotocol._runtime.core.journal import Journal
from osprotocol._runtime.signals import Unwind
from osprotocol._runtime.stored.markers import WHOLE_RUN, SavesCheckpoints
from osprotocol._store.checkpoints import CheckpointOwner, delete_checkpoints, put_checkpoints
from osprotocol._store.transaction import FunctionOperation, Operation, Transaction
from osprotocol.errors import EngineClosedError


class Checkpoints:
    """The checkpoint of one call of a step, as JSON. In the step of an agent, each tool call has its own, by its key.

    Args:
        journal: of the step's run.
        owner: the call.
        loaded: the stored values from which it continues. They are stored again, as those of this run.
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
        """Replace the value, from any thread."""
        with self._lock:
            if self._value_by_key.get(call_key) != value:
                self._value_by_key[call_key] = self._unstored[call_key] = value
                self._has_advanced = True

    def store(self) -> None:
        """Write what has changed, ahead of the attempt's later records. Nothing waits for that."""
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
            if operation.error is not None:
                with self._lock:
                    self._unstored = dict(self._value_by_key)

        # Not through the attempt's buffer: a failed write there would cut the step off.
        with suppress(EngineClosedError):
            claim.owner.writer.put(FunctionOperation(put, done, is_pure=True))
        self._journal.write_buffer.end_group()

    def _mark_run(self) -> None:
        """Tell later passes to look for checkpoints. After a crash, a new record also shows that the run advances."""
        journal, marker = self._journal, SavesCheckpoints(self._owner.step)
        has_survived_crash = journal.claim.state.deaths > 0 and self._has_advanced
        if has_survived_crash or not journal.history.markers.has(WHOLE_RUN, marker):
            with suppress(Unwind):  # the journal is full, and the run has stopped
                journal.mark(WHOLE_RUN, marker, str(journal.claim.epoch))

    def delete(self) -> None:
        """Delete what is stored, in the commit of the attempt's next record."""
        if self._has_rows:
            delete_stored(self._journal, self._owner.step_key)


def delete_stored(journal: Journal, step_key: str | None) -> None:
    """Delete the stored checkpoints of a step, or with None all of the run."""
    run, epoch = journal.claim.key, journal.claim.epoch
    journal.write_buffer.transact_aside(lambda transaction: delete_checkpoints(transaction, run, epoch, step_key))


def delete_leftovers(journal: Journal) -> None:
    """Delete the checkpoints of a chapter that has come to its end, so that none of its steps executes again."""
    markers = journal.history.markers
    if markers.stored and any(markers.of(SavesCheckpoints)):
        delete_stored(journal, None)
