"""Counts the runs that ended in a period: as a histogram over time, and as failures grouped by reason.

The entries are `read_histogram` and `read_failures`. The period is divided into *columns* of equal width, one for each
bar of a chart. A *reason* is what similar errors of one workflow have in common; see `Reason`. A run is *continued* if
it has a retry or fork, its `successor`.

Both results read a bounded number of rows. If the period has more runs, they cover only its newest part, and their
start says where that part begins.
"""

from dataclasses import replace
from typing import Any, NamedTuple

from osprotocol._engine.views.filters import conditions, ended_bounds, one_of
from osprotocol._foundation import limits
from osprotocol._foundation.clock import US_PER_MS, to_datetime
from osprotocol._lifecycle.snapshot import failure_reason_of
from osprotocol._store.interface import Reader
from osprotocol._store.queries import Dialect
from osprotocol.engine import Filter, page_size, to_retry
from osprotocol.errors import InvalidOptionError
from osprotocol.protocol.failures import Failure, Failures, Histogram, HistogramColumn, Reason
from osprotocol.protocol.run import RunStatus

_DAY_US = 86_400_000_000
_MAX_EXAMPLES = 5
"""How many run ids are listed for each reason."""
_MAX_SCANNED_RUNS = 20_000
"""How many rows of runs a histogram reads at most for a filter that no index covers."""


class Period(NamedTuple):
    """A period that is divided into columns of equal width.

    Each column starts on a whole millisecond, because the wire format has no finer precision.

    Attributes:
        start: the first instant of the period, in microseconds.
        width: the length of a column, in microseconds.
        columns: the number of columns.
    """

    start: int
    width: int
    columns: int

    @property
    def end(self) -> int:
        """The first instant after the period."""
        return self.start + self.width * self.columns

    def without_first(self, columns: int) -> Period:
        """Return the period without its first `columns` columns."""
        return Period(self.start + self.width * columns, self.width, self.columns - columns)


def period_of(filter: Filter, columns: int, now: int) -> Period:
    """Return the period between a filter's `ended_after` and `ended_before`, divided into `columns` columns.

    The end defaults to now, and the start to one day before the end. The width of a column is rounded up, so the period
    may end slightly later than the filter asks.

    Raises:
        InvalidOptionError: the period is empty, or the number of columns is out of range.
    """
    # This only validates the number.
    page_size(columns, "columns")
    after, before = ended_bounds(filter)
    # The end is exclusive, so the default is the millisecond after now.
    end_ms = now // US_PER_MS + 1 if filter.ended_before is None else _divide_rounding_up(before, US_PER_MS)
    start_ms = end_ms - _DAY_US // US_PER_MS if filter.ended_after is None else after // US_PER_MS
    if start_ms >= end_ms:
        raise InvalidOptionError("ended_after", "must be before ended_before, which is now if you leave it out")
    width_ms = _divide_rounding_up(end_ms - start_ms, columns)
    return Period(start_ms * US_PER_MS, width_ms * US_PER_MS, columns)


def _divide_rounding_up(dividend: int, divisor: int) -> int:
    return -(-dividend // divisor)


# ------------------------------------------------------------------------ histogram


def read_histogram(reader: Reader, run_filter: Filter, columns: int, dialect: Dialect, now: int) -> Histogram:
    """Count by status the runs that match a filter and ended in each column of the filter's period.

    Child runs are not counted, nor are failed or cancelled runs that a retry or fork continues. An index covers filters
    by workflow and status. Any other filter has to read each row, so the result may have only the newest columns.
    """
    period = period_of(run_filter, columns, now)
    if run_filter.failure is not None:
        return _histogram_of_reason(reader, run_filter, period, dialect, now)
    # `_count` applies the workflow and status itself. It also leaves out children and continued failures, so ``or
    # None`` drops a False for those two fields.
    unindexed_filter = replace(
        run_filter,
        workflow=None,
        workflows=None,
        status=(),
        children=run_filter.children or None,
        continued=run_filter.continued or None,
    )
    where, values = _conditions_without_period(unindexed_filter, dialect)
    # This count needs only the index. If there are further conditions, it says how many rows they would have to read.
    counts = _count(reader, period, run_filter, where=[], values=[])
    if where:
        period = _readable_period(period, counts)
        counts = _count(reader, period, run_filter, where, values)
    return _histogram_of(period, counts)


def _conditions_without_period(filter: Filter, dialect: Dialect) -> tuple[list[str], list[Any]]:
    """Return the SQL conditions of a filter and their values, without the conditions on the period.

    Raises:
        InvalidOptionError: the filter searches for text. The number of matches would let a caller guess redacted
            secrets.
    """
    if filter.text or filter.arguments:
        raise InvalidOptionError(
            "text" if filter.text else "arguments", "can only be used to list runs, not to count them"
        )
    return conditions(replace(filter, ended_after=None, ended_before=None), dialect)


def _count(
    reader: Reader, period: Period, run_filter: Filter, where: list[str], values: list[Any]
) -> dict[tuple[int, str], int]:
    """Count the ended runs of a filter's workflows and statuses, by the start of their column and their status.

    `where` has further conditions on the run ``r``, and `values` their parameters. The query counts each combination of
    column, workflow and status separately, because the runs of one combination are adjacent in an index.
    """
    statuses = tuple(status.value for status in run_filter.status or RunStatus)
    selection_sql = one_of("status", statuses)
    selection_values = list(statuses)
    if run_filter.workflow is not None:
        selection_sql += " AND workflow = ?"
        selection_values.append(run_filter.workflow)
    if run_filter.workflows is not None:
        selection_sql += f" AND {one_of('workflow', run_filter.workflows)}"
        selection_values += run_filter.workflows
    # Only fixed text is joined here; the caller's values are bound.
    count_sql = " AND ".join(
        (
            "SELECT count(*) FROM runs r WHERE r.workflow = e.workflow AND r.status = e.status AND r.parent IS NULL",
            "r.ended_at >= s.since AND r.ended_at < s.until",
            *where,
        )
    )
    # ``s`` has the start and end of each column. ``e`` has the pairs of workflow and status, from the small table of
    # counters ``ended_runs``. The second count leaves out the continued runs.
    sql = f"""
WITH RECURSIVE spans (since, until) AS (
  SELECT CAST(? AS bigint), CAST(? AS bigint)
  UNION ALL SELECT until, until + CAST(? AS bigint) FROM spans WHERE until < CAST(? AS bigint)
)
SELECT s.since, e.status, sum(
  CASE e.status WHEN 'completed' THEN ({count_sql}) ELSE ({count_sql} AND coalesce(r.successor, '') = '') END
) FROM spans s, (SELECT DISTINCT workflow, status FROM ended_runs WHERE {selection_sql}) e GROUP BY s.since, e.status
"""  # noqa: S608
    # The placeholders of ``spans``: the first column's start and end, the width, and the end of the period.
    bounds = (period.start, period.start + period.width, period.width, period.end)
    # The subquery occurs twice in the SQL, so its values are bound twice.
    rows = reader.rows(sql, (*bounds, *values, *values, *selection_values))
    return {(since, status): int(run_count) for since, status, run_count in rows}


def _readable_period(period: Period, counts: dict[tuple[int, str], int]) -> Period:
    """Return the newest columns that together have at most `_MAX_SCANNED_RUNS` runs, but at least one column."""
    remaining_rows = _MAX_SCANNED_RUNS
    for column in reversed(range(period.columns)):
        column_start = period.start + column * period.width
        remaining_rows -= sum(counts.get((column_start, status.value), 0) for status in RunStatus)
        if remaining_rows < 0:
            return period.without_first(min(column + 1, period.columns - 1))
    return period


def _histogram_of(period: Period, counts: dict[tuple[int, str], int]) -> Histogram:
    def number(start: int, status: RunStatus) -> int:
        return counts.get((start, status.value), 0)

    return Histogram(
        columns=tuple(
            HistogramColumn(
                start=to_datetime(start),
                end=to_datetime(start + period.width),
                completed=number(start, RunStatus.COMPLETED),
                failed=number(start, RunStatus.FAILED),
                cancelled=number(start, RunStatus.CANCELLED),
            )
            for start in range(period.start, period.end, period.width)
        )
    )


def _histogram_of_reason(reader: Reader, run_filter: Filter, period: Period, dialect: Dialect, now: int) -> Histogram:
    """Return the histogram of the runs that failed for the reason in `run_filter.failure`.

    SQL cannot compute reasons, so this relies on `read_failures`. Columns whose failed runs were not all read are
    dropped, except for the last column.
    """
    grouped = read_failures(reader, run_filter, period.columns, dialect, now)
    # The filter names one reason, so there is at most one item.
    column_counts = grouped.items[0].columns if grouped.items else (0,) * period.columns
    starts = range(period.start, period.end, period.width)
    counts = {
        (start, RunStatus.FAILED.value): run_count for start, run_count in zip(starts, column_counts, strict=True)
    }
    incomplete_columns = sum(to_datetime(start) < grouped.start for start in starts)
    return _histogram_of(period.without_first(min(incomplete_columns, period.columns - 1)), counts)


# ------------------------------------------------------------------------- failures


class _FailedRun(NamedTuple):
    id: str
    workflow: str
    error: str | None
    ended_at: int


class _FailureGroup:
    """Accumulates the runs that failed for one reason. They must be added newest first.

    Attributes:
        reason: the reason, in which the parts that differ between the runs are replaced by a placeholder.
        first_at, last_at: when the oldest and the newest of the runs ended.
        example_ids: the ids of the newest runs.
        column_counts: how many of the runs ended in each column.
    """

    def __init__(self, reason: Reason, workflow: str, last_at: int, columns: int) -> None:
        self.reason, self.workflow = reason, workflow
        self.last_at = self.first_at = last_at
        self.example_ids: list[str] = []
        self.column_counts = [0] * columns

    def add(self, reason: Reason, run_id: str, ended_at: int, column: int) -> None:
        self.reason = self.reason.joined(reason)
        self.first_at = ended_at
        self.column_counts[column] += 1
        if len(self.example_ids) < _MAX_EXAMPLES:
            self.example_ids.append(run_id)

    @property
    def runs(self) -> int:
        return sum(self.column_counts)

    def to_wire(self) -> Failure:
        return Failure(
            id=self.reason.id,
            workflow=self.workflow,
            type=self.reason.type,
            message=self.reason.message,
            runs=self.runs,
            first_at=to_datetime(self.first_at),
            last_at=to_datetime(self.last_at),
            run_ids=tuple(self.example_ids),
            columns=tuple(self.column_counts),
        )


def read_failures(reader: Reader, run_filter: Filter, columns: int, dialect: Dialect, now: int) -> Failures:
    """Group the failed runs of a filter's period by reason, the most frequent reason first.

    These are the runs that `retry_many` selects with the same filter. At most the newest `limits.FAILURES` runs are
    read. If there are more, the `start` of the result is moved forward to where the runs are complete.
    """
    period = period_of(run_filter, columns, now)
    # `to_retry` narrows the filter to the runs that `retry_many` would select.
    where, values = _conditions_without_period(to_retry(run_filter), dialect)
    condition = " AND ".join(("r.status = 'failed'", "r.ended_at >= ?", "r.ended_at < ?", *where))
    # Only fixed text is joined here; the caller's values are bound.
    sql = (
        f"SELECT r.id, r.workflow, r.error, r.ended_at FROM runs r WHERE {condition} "  # noqa: S608
        f"ORDER BY r.ended_at DESC, r.key DESC LIMIT {limits.FAILURES + 1}"
    )
    start = period.start
    rows = list(map(_FailedRun._make, reader.rows_for_display(sql, (start, period.end, *values))))
    if len(rows) > limits.FAILURES:
        # Older runs were not read. `start` must be a whole millisecond, so it becomes the first after the oldest row.
        start = (rows[-1].ended_at // US_PER_MS + 1) * US_PER_MS
        rows = [row for row in rows if row.ended_at >= start]
    group_by_reason: dict[str, _FailureGroup] = {}
    for run_id, workflow, error, ended_at in rows:
        reason = failure_reason_of(run_id, workflow, error)
        if run_filter.failure in (None, reason.id):
            if reason.id not in group_by_reason:
                group_by_reason[reason.id] = _FailureGroup(reason, workflow, ended_at, columns)
            group_by_reason[reason.id].add(reason, run_id, ended_at, (ended_at - period.start) // period.width)
    groups = sorted(group_by_reason.values(), key=lambda group: (-group.runs, -group.last_at))
    return Failures(
        start=to_datetime(start),
        end=to_datetime(period.end),
        runs=sum(group.runs for group in groups),
        items=tuple(group.to_wire() for group in groups[: limits.PAGE_SIZE]),
    )
