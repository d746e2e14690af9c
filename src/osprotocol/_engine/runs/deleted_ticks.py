"""Records the ticks whose runs were deleted or pruned, so that nothing starts them again.

Evenly spaced ticks share one row. The rows do not depend on the schedule's rule, and outlive the schedule, as the
ids of its runs do.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import groupby

from osprotocol._lifecycle.schedules import tick_of
from osprotocol._lifecycle.state import RunState
from osprotocol._store.transaction import Transaction


def record(transaction: Transaction, deleted: Iterable[RunState]) -> None:
    """Record the ticks of runs that are being deleted."""
    ticks = sorted({tick for state in deleted if (tick := tick_of(state.seed, state.labels)) is not None})
    for name, of_schedule in groupby(ticks, lambda tick: tick.schedule):
        transaction.lock(f"schedule {name}")
        for tick in of_schedule:
            _add(transaction, name, tick.at)


def _add(transaction: Transaction, name: str, tick: int) -> None:
    if among(transaction, name, [tick]):
        return
    for first, last, step in transaction.rows("deleted_ticks_before", name, tick):
        if first == last or tick == last + step:
            transaction.execute("extend_deleted_ticks", name, first, last, tick)
            return
    transaction.execute("add_deleted_tick", name, tick)


def among(transaction: Transaction, name: str, ticks: Sequence[int]) -> set[int]:
    """Return those of a schedule's `ticks`, given in ascending order, whose run was deleted."""
    rows = transaction.rows("deleted_ticks_between", name, ticks[0], ticks[-1]) if ticks else []
    return {tick for first, last, step in rows for tick in ticks if first <= tick <= last and not (tick - first) % step}
