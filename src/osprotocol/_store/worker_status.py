"""`WorkerStatusCheck`: spares a worker the query for its own status and the pauses before most claims."""

from __future__ import annotations


class WorkerStatusCheck:
    """Says whether the worker must read its status and the pauses again before it claims a run.

    An evicted worker must claim nothing, and no worker may claim a paused run. A needless check costs one query, so
    whoever is in doubt calls `request`, from any thread:

    - SQLite's store, after any commit of another process.
    - PostgreSQL's store, after a notification about workers, a scan, a heartbeat that finds the worker reaped, and a
      failover.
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
