"""Runs of paused queues and workflows take no slot under a limit. They keep their order, and a resume admits them."""

from __future__ import annotations

from functools import partial

from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.versions import declared_queues
from osprotocol._store.pauses import Pauses
from osprotocol._store.queries import scalar
from osprotocol._store.transaction import Transaction
from osprotocol._store.writer import Writer

PAUSES = "pauses"
"""The name of their setting, and of their lock."""
_SKIPPED = "skipped under pauses"
"""A setting that exists while runs may wait beside a free slot: the version of the pauses that last skipped one."""
_AT_ONCE = 250


class PausedRuns:
    """Says which queued runs are paused, for one transaction.

    Attributes:
        lanes: those of the paused runs that it has met, so that a query can skip their other runs and descendants.
    """

    def __init__(self, transaction: Transaction) -> None:
        self.pauses = Pauses(scalar(transaction.rows("find_setting", PAUSES)))
        self.lanes: set[str] = set()
        self._queues = declared_queues(transaction.rows("living_workers")) if self.pauses else {}

    def skips(self, transaction: Transaction, run: RunState) -> bool:
        """Return whether a run is paused. If it is, the resume is certain to find it."""
        paused = self.pauses.find_paused(run, transaction.state_if_any, self._queues.get)
        if paused and not self.lanes:
            transaction.lock(PAUSES)
            self.pauses = Pauses(scalar(transaction.rows("find_setting", PAUSES)))
            if paused := self.pauses.find_paused(run, transaction.state_if_any, self._queues.get):
                transaction.execute("put_setting", _SKIPPED, self.pauses.version)
        if paused:
            self.lanes.add(" ".join(filter(None, (paused.run.workflow, paused.run.queue))))
        return paused is not None


def paused_runs(transaction: Transaction) -> PausedRuns:
    """Return the `PausedRuns` of a transaction."""
    if not isinstance(transaction.paused_runs, PausedRuns):
        transaction.paused_runs = PausedRuns(transaction)
    return transaction.paused_runs


def paused_lanes(transaction: Transaction) -> list[str]:
    """Return the lanes of the paused runs that a transaction has met so far."""
    return sorted(transaction.paused_runs.lanes) if isinstance(transaction.paused_runs, PausedRuns) else []


async def refill_queues(writer: Writer) -> None:
    """Admit, in batches, the runs that were skipped under pauses which have ended.

    Survives a crash: the setting stays until all queues are done, and each worker that joins looks for it.
    """
    found = dict(await writer.execute(lambda transaction: transaction.rows("find_two_settings", _SKIPPED, PAUSES)))
    # A pass that begins during a pause may skip runs again, so it must leave the setting to a later one.
    version = None if Pauses(found.get(PAUSES)) else found.get(_SKIPPED)
    queue = "" if _SKIPPED in found else None
    while queue is not None:
        queue = await writer.execute(partial(_refill_some, version=version, after=queue))


def _refill_some(transaction: Transaction, version: str | None, after: str) -> str | None:
    """Make this commit admit the runs of a batch of queues. Returns the queue to continue after."""
    if queues := [queue for (queue,) in transaction.rows("lines_with_queued_runs", after, _AT_ONCE)]:
        transaction.changed_queues.update(dict.fromkeys(queues, True))
        return str(queues[-1])
    transaction.lock(PAUSES)
    if scalar(transaction.rows("find_setting", _SKIPPED)) == version:
        transaction.execute("forget_setting", _SKIPPED)
    return None
