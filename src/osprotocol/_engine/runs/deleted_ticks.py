"""Records the ticks of schedules whose runs were deleted, so that those runs are never started again.

A *tick* is an instant at which a schedule starts a run. The run's id derives from the tick, which prevents a second
start only while the run exists. After a deletion, a backfill would repeat the run. So `retention.py` calls `record`
when it deletes runs, and `schedules.py` asks `find_deleted` before it starts the run of a tick.

Evenly spaced ticks share one row, a `_TickRange`. The rows do not depend on the schedule's rule, and outlive the
schedule, as the ids of its runs do.
"""

from collections.abc import Iterable, Sequence
from itertools import groupby
from typing import NamedTuple

from osprotocol._lifecycle.schedules import tick_of
from osprotocol._lifecycle.state import RunState
from osprotocol._store.transaction import Transaction


class _TickRange(NamedTuple):
    """A row of ``deleted_ticks``, in microseconds. For example, (10, 30, 10) stands for the ticks 10, 20 and 30."""

    first_at: int
    last_at: int  # inclusive
    step_us: int = 1  # the distance between two ticks; meaningless for a single tick

    def includes(self, tick: int) -> bool:
        """Return whether a tick belongs to this range."""
        return self.first_at <= tick <= self.last_at and (tick - self.first_at) % self.step_us == 0

    def can_append(self, tick: int) -> bool:
        """Return whether `tick` follows the range and keeps it evenly spaced. A second tick sets the step."""
        is_single = self.first_at == self.last_at
        return self.last_at < tick and (is_single or tick == self.last_at + self.step_us)


def record(transaction: Transaction, deleted: Iterable[RunState]) -> None:
    """Record the ticks of runs that are being deleted. Runs that no schedule has started are ignored."""
    # A `Tick` is a schedule's name and an instant, `at`. Everywhere else in this file, a tick is only the instant.
    ticks = sorted({tick for state in deleted if (tick := tick_of(state.seed, state.labels)) is not None})
    ticks_by_schedule = {
        name: [tick.at for tick in group] for name, group in groupby(ticks, lambda tick: tick.schedule)
    }
    transaction.lock(*(f"schedule {name}" for name in ticks_by_schedule))

    def add_schedule(transaction: Transaction, schedule: str) -> None:
        _add_ticks(transaction, schedule, ticks_by_schedule[schedule])

    # `for_each` is a plain loop, except that the store may add dry runs to fetch the reads of all items together.
    transaction.for_each(add_schedule, list(ticks_by_schedule))


def _add_ticks(transaction: Transaction, schedule: str, ticks: list[int]) -> None:
    """Append each of a schedule's ascending `ticks` to the nearest range before it, or else begin a new range."""

    def read_range_before(transaction: Transaction, tick: int) -> _TickRange | None:
        # The query returns the range that ends last before `tick`, if any.
        return next(map(_TickRange._make, transaction.rows("deleted_ticks_before", schedule, tick)), None)

    already_recorded = find_deleted(transaction, schedule, ticks)
    new_ticks = [tick for tick in ticks if tick not in already_recorded]
    stored_ranges = transaction.for_each(read_range_before, new_ticks)
    # All ranges were read before the first write, so `stored_ranges` does not show the range that this loop wrote last.
    last_written: _TickRange | None = None
    for tick, stored_range in zip(new_ticks, stored_ranges, strict=True):
        nearest = max(filter(None, (last_written, stored_range)), key=lambda earlier: earlier.last_at, default=None)
        if nearest is not None and nearest.can_append(tick):
            # This makes `tick` the end of the range, and its distance from the previous end the step.
            transaction.execute("extend_deleted_ticks", schedule, nearest.first_at, nearest.last_at, tick)
            last_written = _TickRange(nearest.first_at, tick, step_us=tick - nearest.last_at)
        else:
            transaction.execute("add_deleted_tick", schedule, tick)
            last_written = _TickRange(tick, tick)


def find_deleted(transaction: Transaction, schedule: str, ticks: Sequence[int]) -> set[int]:
    """Return the `ticks` of a schedule whose runs were deleted. The ticks must be in ascending order."""
    if not ticks:
        return set()
    ranges = map(_TickRange._make, transaction.rows("deleted_ticks_between", schedule, ticks[0], ticks[-1]))
    return {tick for tick_range in ranges for tick in ticks if tick_range.includes(tick)}
