"""Wakes the rollbacks that wait for unfinished work, when that work may have ended unnoticed.

The rollback of a saga must not undo a step or child run that is still executing. If that work does not end in time, the
rollback asks a person, and continues by itself should the work end after all. The end of a thread or a child run wakes
the run anyway, but the loss of a thread's worker adds no event to the run. So `_engine/worker/membership.py` calls
these functions.
"""

from collections.abc import Callable

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.formats import FINISHED_WORK
from osprotocol._runtime.replay.reader import read_journal
from osprotocol._store.queries import scalar
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode


def wake_after_loss_of(transaction: Transaction, worker: int) -> None:
    """Wake the rollbacks that may be waiting for an abandoned thread of a worker that is gone. `worker` is its key.

    An *abandoned* thread still executes a step that timed out or was cancelled, because Python cannot stop it.
    """

    def has_its_thread(transaction: Transaction, run: int) -> bool:
        threads = read_journal(transaction.journal(run)).abandoned_threads.values()
        return any(decode(thread.value)["worker"] == worker for thread in threads)

    _wake(transaction, has_its_thread)


def wake_after_upgrade(transaction: Transaction) -> None:
    """Old releases only: wake the rollbacks that a worker of 0.5.0 has parked.

    That release waited for the person's answer even if the work had ended.
    """

    def has_old_claim(transaction: Transaction, run: int) -> bool:
        # A claim records the newest format that its worker knew. `FINISHED_WORK` came after 0.5.0.
        claim = decode(scalar(transaction.rows("last_claim", run), "{}"))
        return bool(claim.get("format", 0) < FINISHED_WORK)

    _wake(transaction, has_old_claim)


def _wake(transaction: Transaction, is_affected: Callable[[Transaction, int], bool]) -> None:
    """Wake each run that is rolling back, has an open attention request, and for whose key `is_affected` is true."""

    def wake(transaction: Transaction, run: int) -> None:
        with transaction.isolated(f"cannot continue the rollback of the run in row {run}"):
            if is_affected(transaction, run):
                transaction.apply(run, c.WakeRollback())

    # `keys` runs a named query, which returns a run's key once for each of its requests. Drop the duplicates.
    transaction.for_each(wake, list(dict.fromkeys(transaction.keys("asking_rollbacks"))))
