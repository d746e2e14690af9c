"""Keeps the runs of paused queues and workflows from taking slots under a limit, and admits them on a resume.

Pausing a worker queue or a workflow changes one setting and no run. So admission checks each queued run against that
setting, and skips a paused run, which keeps its order. A resume changes no run either, so nothing would fill the slots
that stayed free. Therefore a skip is noted in the setting `_SKIPPED_SETTING`, and `refill_queues` then visits the queue
of every limit.
"""

from __future__ import annotations

from functools import partial

from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.peers import declared_queues
from osprotocol._store.pauses import Pauses
from osprotocol._store.queries import scalar
from osprotocol._store.transaction import Transaction
from osprotocol._store.writer import Writer

PAUSES_SETTING = "pauses"
"""The name of the setting that stores all pauses, and of the lock that guards it."""
_SKIPPED_SETTING = "skipped under pauses"
"""A setting that exists while skipped runs may wait beside a free slot. Its value is the `Pauses.version` under which a
run was last skipped."""
_MAX_QUEUES_PER_COMMIT = 250
"""How many limit queues one commit refills."""


class PausedRuns:
    """Finds out which queued runs are paused. Each transaction has one instance; see `paused_runs`.

    Attributes:
        pauses: the paused queues and workflows, as last read.
        lanes: the lane of each paused run that was met so far. A *lane* is a workflow's name, followed by a space and
            the worker queue if the start chose one. With these, a query can skip all other runs of those lanes and
            their descendants.
    """

    def __init__(self, transaction: Transaction) -> None:
        self.pauses = Pauses(scalar(transaction.rows("find_setting", PAUSES_SETTING)))
        self.lanes: set[str] = set()
        self._declared_queues = declared_queues(transaction.rows("living_workers")) if self.pauses else {}

    def should_skip(self, transaction: Transaction, run: RunState) -> bool:
        """Return whether the queue or workflow of a run or of one of its ancestors is paused.

        The first such run in a transaction also writes `_SKIPPED_SETTING`, so that the resume is certain to admit it.
        """
        paused = self.pauses.find_paused(run, transaction.state_if_any, self._declared_queues.get)
        if paused and not self.lanes:  # This is the first paused run of the transaction.
            # Read the pauses again under their lock. A concurrent resume has then either committed, and is seen here,
            # or commits later, and finds `_SKIPPED_SETTING`.
            transaction.lock(PAUSES_SETTING)
            self.pauses = Pauses(scalar(transaction.rows("find_setting", PAUSES_SETTING)))
            if paused := self.pauses.find_paused(run, transaction.state_if_any, self._declared_queues.get):
                transaction.execute("put_setting", _SKIPPED_SETTING, self.pauses.version)
        if paused:
            workflow, queue = paused.run.workflow, paused.run.queue  # `paused.run` may be an ancestor.
            self.lanes.add(f"{workflow} {queue}" if queue else workflow)
        return paused is not None


def paused_runs(transaction: Transaction) -> PausedRuns:
    """Return the `PausedRuns` of a transaction, which is created on first use."""
    if not isinstance(transaction.paused_runs, PausedRuns):
        transaction.paused_runs = PausedRuns(transaction)
    return transaction.paused_runs


def paused_lanes(transaction: Transaction) -> list[str]:
    """Return the sorted lanes of the paused runs that a transaction has met so far. This reads nothing."""
    return sorted(transaction.paused_runs.lanes) if isinstance(transaction.paused_runs, PausedRuns) else []


async def refill_queues(writer: Writer) -> None:
    """Admit the runs that were skipped under pauses that have ended, with one commit for each batch of queues.

    Survives a crash: `_SKIPPED_SETTING` stays until all queues are done, and each worker that joins calls this
    function.
    """
    settings = dict(
        await writer.execute(
            lambda transaction: transaction.rows("find_two_settings", _SKIPPED_SETTING, PAUSES_SETTING)
        )
    )
    if _SKIPPED_SETTING not in settings:
        return
    # While any pause lasts, the refill may skip runs again, so it must leave `_SKIPPED_SETTING` for a later refill.
    has_pauses = bool(Pauses(settings.get(PAUSES_SETTING)))
    version = None if has_pauses else settings[_SKIPPED_SETTING]
    after: str | None = ""
    while after is not None:
        after = await writer.execute(partial(_refill_batch, version=version, after=after))


def _refill_batch(transaction: Transaction, version: str | None, after: str) -> str | None:
    """Mark a batch of limit queues as changed, so that the end of this commit admits their runs.

    Args:
        transaction: the commit.
        version: after the last batch, `_SKIPPED_SETTING` is deleted if it still has this value. None keeps it.
        after: the last queue of the previous batch; "" for the first batch.

    Returns:
        The last queue of this batch; None if no queues were left.
    """
    if queues := [queue for (queue,) in transaction.rows("lines_with_queued_runs", after, _MAX_QUEUES_PER_COMMIT)]:
        transaction.changed_queues.update(dict.fromkeys(queues, True))
        return str(queues[-1])
    transaction.lock(PAUSES_SETTING)
    if scalar(transaction.rows("find_setting", _SKIPPED_SETTING)) == version:
        transaction.execute("forget_setting", _SKIPPED_SETTING)
    return None
