"""Reports a cleanup that did not finish, in the commit that ends its run."""

from __future__ import annotations

from collections.abc import Sequence

from osprotocol._lifecycle.completion import cleanup_problem
from osprotocol._lifecycle.state import RunState
from osprotocol._store.rows import LogRow
from osprotocol._store.tallies import Tally, add_tallies
from osprotocol._store.transaction import Transaction


def report_unfinished(transaction: Transaction, runs: Sequence[RunState]) -> list[None]:
    """Count an incident and log an error for each of these runs. The result is that of a `Grouped` function."""
    now = transaction.now
    add_tallies(transaction, [Tally("cleanup", run.workflow, now, now, reason=f"see run {run.id}") for run in runs])
    for run in runs:
        text = f"{cleanup_problem(run)}. Check what it has done, and do the rest by hand"
        transaction.log(LogRow(run.key, now, "error", text, run.attempt))
    return [None] * len(runs)
