"""Wakes the rollbacks that wait for unfinished work, when that work may have ended unnoticed.

The rollback of a saga must not undo a step or child run that is still executing. If that work does not end in time, the
rollback asks a person, and continues by itself should the work end after all. The end of a thread or a child run wakes
the run anyway, but the loss of a thread's worker adds no event to the run. So `_engine/worker/membership.py` calls
`wake_after_loss_of`.
"""

from osprotocol._lifecycle import commands as c
from osprotocol._runtime.replay.reader import read_journal
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode


def wake_after_loss_of(transaction: Transaction, worker: int) -> None:
    """Wake the rollbacks that may be waiting for an abandoned thread of a worker that is gone. `worker` is its key.

    An *abandoned* thread still executes a step that timed out or was cancelled, because Python cannot stop it.
    """

    def wake(transaction: Transaction, run: int) -> None:
        with transaction.isolated(f"cannot continue the rollback of the run in row {run}"):
            threads = read_journal(transaction.journal(run)).abandoned_threads.values()
            if any(decode(thread.value)["worker"] == worker for thread in threads):
                transaction.apply(run, c.WakeRollback())

    # `keys` runs a named query, which returns a run's key once for each of its requests. Drop the duplicates.
    transaction.for_each(wake, list(dict.fromkeys(transaction.keys("asking_rollbacks"))))
