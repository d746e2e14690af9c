"""Deletes the streamed parts of workers that stopped or died before they could do so themselves.

Parts are the live output of a step, stored in rows whose numbers ascend within a run. They stay for `ENDED_PARTS_MS`
after the step, so that readers can finish, and then their worker deletes them. A *leftover* is the range of rows, from
`first` to `last`, that a run's finished claims still have.

`Membership` calls `begin` when the worker registers. It then calls `check` periodically, on the oldest live worker
only.
"""

from osprotocol._engine.worker.worker import Worker
from osprotocol._foundation import limits
from osprotocol._foundation.clock import loop_s
from osprotocol._store import expired_parts
from osprotocol._store.expired_parts import Deletion
from osprotocol._store.transaction import Transaction


class LeftoverParts:
    """Sweeps leftover parts.

    Parts have no timestamp, so each sweep deletes those that the previous sweep saw, which are at least
    `ENDED_PARTS_MS` old.
    """

    def __init__(self, worker: Worker) -> None:
        self._worker = worker
        self._last_seen_by_run: dict[int, int] = {}
        """The number of the last leftover row that the previous sweep saw, by run key."""
        self._swept_s = loop_s(worker.loop)
        """The loop time of the last sweep, or of the registration."""

    def begin(self, transaction: Transaction) -> None:
        """Note the leftovers that exist when this worker registers, so that its first sweep can delete them."""
        self._last_seen_by_run = {leftover.run: leftover.last for leftover in expired_parts.find_leftovers(transaction)}
        self._swept_s = loop_s(self._worker.loop)

    async def check(self) -> None:
        """Sweep, if `ENDED_PARTS_MS` have passed since the last sweep."""
        worker = self._worker
        if loop_s(worker.loop) - self._swept_s < limits.ENDED_PARTS_MS / 1_000:
            return
        with worker.errors.guard("cannot delete the streamed parts that other workers have left"):
            self._last_seen_by_run = await worker.writer.execute(self._sweep)
        self._swept_s = loop_s(worker.loop)

    def _sweep(self, transaction: Transaction) -> dict[int, int]:
        """Delete the leftovers that the previous sweep saw, and return the next value of `_last_seen_by_run`."""
        leftovers = expired_parts.find_leftovers(transaction)
        deletions = []
        for leftover in leftovers:
            # Rows after `last_seen` are newer than the previous sweep, and stay. The default of 0 keeps all rows.
            last_seen = self._last_seen_by_run.get(leftover.run, 0)
            if leftover.first <= last_seen:
                # None selects all steps of the run. The rows up to and including `last_seen` are deleted.
                deletions.append(Deletion(leftover.run, None, last_seen))
        expired_parts.delete_parts(transaction, deletions)
        return {leftover.run: leftover.last for leftover in leftovers}
