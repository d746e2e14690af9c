"""Reports the cancelled runs whose cleanup did not finish, in the commit that ends them.

A run's *cleanup* is the code that it executes after a cancel, such as its ``finally`` blocks. If the cleanup fails or
runs out of time, a person has to complete it by hand, and so must learn of it.
"""

from collections.abc import Sequence

from osprotocol._lifecycle.completion import cleanup_problem
from osprotocol._lifecycle.state import RunState
from osprotocol._store.rows import LogRow
from osprotocol._store.tallies import Tally, add_tallies
from osprotocol._store.transaction import Transaction


def report_unfinished(transaction: Transaction, runs: Sequence[RunState]) -> list[None]:
    """Count an incident and log an error for each of these runs, whose cleanups did not finish.

    Returns a None for each run. `Completer` passes this function to `Grouped` (`_store/operations.py`), which calls it
    once for all runs of a commit, and needs one result per run.
    """
    now = transaction.now
    # A tally counts failures for the server's incidents. Its two times are the first and the last occurrence.
    add_tallies(transaction, [Tally("cleanup", run.workflow, now, now, reason=f"see run {run.id}") for run in runs])
    for run in runs:
        text = f"{cleanup_problem(run)}. Check what it has done, and do the rest by hand"
        transaction.log(LogRow(run.key, now, "error", text, run.attempt))
    return [None] * len(runs)
