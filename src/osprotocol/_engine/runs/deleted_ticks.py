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
    by_schedule = [(name, [tick.at for tick in own]) for name, own in groupby(ticks, lambda tick: tick.schedule)]
    transaction.lock(*(f"schedule {name}" for name, _ in by_schedule))
    transaction.for_each(lambda one, item: _add(one, *item), by_schedule)


def _add(transaction: Transaction, name: str, ticks: list[int]) -> None:
    known = among(transaction, name, ticks)
    new = [tick for tick in ticks if tick not in known]
    stored = transaction.for_each(lambda one, tick: one.rows("deleted_ticks_before", name, tick), new)
    written: list[tuple[int, ...]] = []
    for tick, rows in zip(new, stored, strict=True):
        first, last, step = max(written + rows, key=lambda row: row[1], default=(0, tick, 1))
        if last < tick and (first == last or tick == last + step):
            transaction.execute("extend_deleted_ticks", name, first, last, tick)
            written = [(first, tick, tick - last)]
        else:
            transaction.execute("add_deleted_tick", name, tick)
            written = [(tick, tick, 1)]


def among(transaction: Transaction, name: str, ticks: Sequence[int]) -> set[int]:
    """Return those of a schedule's `ticks`, given in ascending order, whose run was deleted."""
    rows = transaction.rows("deleted_ticks_between", name, ticks[0], ticks[-1]) if ticks else []
    return {tick for first, last, step in rows for tick in ticks if first <= tick <= last and not (tick - first) % step}
