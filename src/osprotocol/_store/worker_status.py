"""`WorkerStatusCheck`: a flag that saves a worker one query before most claims.

Before a worker claims a run, it must know which queues and workflows are paused, and that its own status is still
``alive``: it has been neither *reaped* (declared dead) nor *evicted* (reaped by an operator). Both rarely change, so
`_engine/worker/claimer.py` reads them again only when this flag is set.
"""


class WorkerStatusCheck:
    """Says whether the worker must read its status and the pauses again before it claims a run.

    An evicted worker must claim nothing, and no worker may claim a paused run. A needless check costs one query, so
    these call `request`, from any thread, whenever either may have changed:

    - SQLite's store, after any commit of another process.
    - PostgreSQL's store, after a notification about workers, a scan for commits that were not notified, a heartbeat
      that finds the worker reaped, and a failover.
    - The engine, when this process evicts a worker or suspects that the pauses have changed.

    Only the claimer calls `mark_done`, in the transaction in which it has read that the worker is alive. A rollback
    undoes neither call: what the claimer has read stays true.

    Attributes:
        is_due: the status or the pauses may have changed since the last check, or were never read.
    """

    __slots__ = ("is_due",)

    def __init__(self) -> None:
        self.is_due = True

    def request(self) -> None:
        """Make the next transaction that claims runs read the worker's status and the pauses first."""
        self.is_due = True

    def mark_done(self) -> None:
        """Let claims skip the check until the next `request`."""
        self.is_due = False
