"""Keeps the runs of paused queues and workflows from taking slots under a limit, and admits them on a resume.

Two kinds of queue meet here. A *worker queue* selects the workers of a run, and can be paused. In a *limit queue*
(``line`` in SQL), runs wait for a slot under a limit; giving them one is *admission*.

1. A pause changes one row of the table of settings, and no run.
2. `admission.py` and `step_queue.py` ask `PausedRuns.should_skip` about each waiting run. A skipped run keeps its
   order, and the skip is noted in `_SKIPPED_SETTING`.
3. A resume changes no run either, so nothing would fill the slots that stayed free. So `refill_queues` looks for that
   note, and then visits every limit queue that has waiting runs.
"""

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
        # The worker queue of each workflow, for runs whose start chose none. An empty `Pauses` is false.
        self._declared_queues = declared_queues(transaction.rows("living_workers")) if self.pauses else {}

    def should_skip(self, transaction: Transaction, run: RunState) -> bool:
        """Return whether a run or an ancestor has a paused worker queue or workflow, and if so, note the skip.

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
    # The attribute is None at first. Its declared type is `object`, since the store may not import the engine.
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
    version_to_clear = None if has_pauses else settings[_SKIPPED_SETTING]
    last_queue: str | None = ""
    while last_queue is not None:
        last_queue = await writer.execute(partial(_refill_batch, version=version_to_clear, after=last_queue))


def _refill_batch(transaction: Transaction, version: str | None, after: str) -> str | None:
    """Mark a batch of limit queues as changed, so that the end of this commit admits their runs.

    Args:
        transaction: the commit.
        version: after the last batch, `_SKIPPED_SETTING` is deleted if it still has this value. None keeps it.
        after: the last queue of the previous batch; "" for the first batch.

    Returns:
        The last queue of this batch; None if no queues were left.
    """
    if limit_queues := [
        queue for (queue,) in transaction.rows("lines_with_queued_runs", after, _MAX_QUEUES_PER_COMMIT)
    ]:
        # True means that more has changed than the arrival of new runs, so the older runs are considered too.
        transaction.changed_queues.update(dict.fromkeys(limit_queues, True))
        return str(limit_queues[-1])
    transaction.lock(PAUSES_SETTING)
    # Another value means that a run was skipped under a newer pause meanwhile, which needs a refill of its own.
    if scalar(transaction.rows("find_setting", _SKIPPED_SETTING)) == version:
        transaction.execute("forget_setting", _SKIPPED_SETTING)
    return None
