"""Statistics of the runs that ended in a period: a histogram, and the failures by reason."""

from __future__ import annotations

from dataclasses import replace
from typing import Any, NamedTuple

from osprotocol._engine.views.lists import conditions, ended_bounds, one_of
from osprotocol._foundation import limits
from osprotocol._foundation.clock import US_PER_MS, to_datetime
from osprotocol._lifecycle.snapshot import reason_in
from osprotocol._store.interface import Reader
from osprotocol._store.queries import Dialect
from osprotocol.engine import Filter, page_size, to_retry
from osprotocol.errors import InvalidOptionError
from osprotocol.protocol.failures import Failure, Failures, Histogram, HistogramColumn, Reason
from osprotocol.protocol.run import RunStatus

_DAY_US = 86_400_000_000
_EXAMPLES = 5
_READ_RUNS = 20_000
"""At most so many rows of runs are read for a filter that no index covers."""


class Period(NamedTuple):
    """A period in columns of equal width, in microseconds. Each starts on a millisecond, the precision of the wire.

    Attributes:
        start: when it begins.
        width: of a column.
        columns: how many there are.
    """

    start: int
    width: int
    columns: int

    @property
    def end(self) -> int:
        """When it ends."""
        return self.start + self.width * self.columns

    def after(self, columns: int) -> Period:
        """Return the period without its first columns."""
        return Period(self.start + self.width * columns, self.width, self.columns - columns)


def period_of(filter: Filter, columns: int, now: int) -> Period:
    """Return the period in which the runs of a filter ended; by default the last day, up to now.

    Raises:
        InvalidOptionError: the period is empty, or there are too many columns.
    """
    page_size(columns, "columns")
    after, before = ended_bounds(filter)
    end = now // US_PER_MS + 1 if filter.ended_before is None else -(-before // US_PER_MS)
    start = end - _DAY_US // US_PER_MS if filter.ended_after is None else after // US_PER_MS
    if start >= end:
        raise InvalidOptionError("ended_after", "must be before ended_before, which is now if you leave it out")
    width = -(-(end - start) // columns)
    return Period(start * US_PER_MS, width * US_PER_MS, columns)


# ------------------------------------------------------------------------ histogram


def histogram(reader: Reader, chosen: Filter, columns: int, dialect: Dialect, now: int) -> Histogram:
    """Count the runs that ended in each column of a period.

    An index covers filters by workflow and status. Any other filter reads each row, of the newest columns only.
    """
    period = period_of(chosen, columns, now)
    if chosen.failure is not None:
        return _of_failure(reader, chosen, period, dialect, now)
    # Children, and failures that another run continues, are never counted anyway.
    rest = replace(chosen, workflow=None, workflows=None, status=())
    rest = replace(rest, children=chosen.children or None, continued=chosen.continued or None)
    where, values = _other_conditions(rest, dialect)
    counts = _count(reader, period, chosen, [], [])
    if where:
        period = _readable_period(period, counts)
        counts = _count(reader, period, chosen, where, values)
    return _histogram_of(period, counts)


def _other_conditions(filter: Filter, dialect: Dialect) -> tuple[list[str], list[Any]]:
    """Return the SQL conditions of a filter, except for the period.

    Raises:
        InvalidOptionError: it has a text. The number of matches would let a caller guess redacted secrets.
    """
    if filter.text or filter.arguments:
        raise InvalidOptionError(
            "text" if filter.text else "arguments", "can only be used to list runs, not to count them"
        )
    return conditions(replace(filter, ended_after=None, ended_before=None), dialect)


def _count(
    reader: Reader, period: Period, chosen: Filter, where: list[str], values: list[Any]
) -> dict[tuple[int, str], int]:
    """Count the ended runs of the chosen workflows and statuses, by column start and status.

    The runs of one column, status and workflow are adjacent in an index.
    """
    statuses = tuple(status.value for status in chosen.status or RunStatus)
    is_selected, names = f"status IN ({', '.join('?' * len(statuses))})", statuses
    if chosen.workflow is not None:
        is_selected, names = f"{is_selected} AND workflow = ?", (*statuses, chosen.workflow)
    if chosen.workflows is not None:
        is_selected, names = f"{is_selected} AND {one_of('workflow', chosen.workflows)}", (*names, *chosen.workflows)
    # Only fixed text is joined here; the caller's values are bound.
    ended = " AND ".join(
        (
            "SELECT count(*) FROM runs r WHERE r.workflow = e.workflow AND r.status = e.status AND r.parent IS NULL",
            "r.ended_at >= s.since AND r.ended_at < s.until",
            *where,
        )
    )
    sql = f"""
WITH RECURSIVE spans (since, until) AS (
  SELECT CAST(? AS bigint), CAST(? AS bigint)
  UNION ALL SELECT until, until + CAST(? AS bigint) FROM spans WHERE until < CAST(? AS bigint)
)
SELECT s.since, e.status, sum(
  CASE e.status WHEN 'completed' THEN ({ended}) ELSE ({ended} AND coalesce(r.successor, '') = '') END
) FROM spans s, (SELECT DISTINCT workflow, status FROM ended_runs WHERE {is_selected}) e GROUP BY s.since, e.status
"""  # noqa: S608
    bounds = (period.start, period.start + period.width, period.width, period.end)
    rows = reader.rows(sql, (*bounds, *values, *values, *names))
    return {(since, status): int(number) for since, status, number in rows}


def _readable_period(period: Period, counts: dict[tuple[int, str], int]) -> Period:
    """Return the newest columns whose rows can all be read, and at least one."""
    left = _READ_RUNS
    for column in reversed(range(period.columns)):
        since = period.start + column * period.width
        left -= sum(counts.get((since, status.value), 0) for status in RunStatus)
        if left < 0:
            return period.after(min(column + 1, period.columns - 1))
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


def _of_failure(reader: Reader, chosen: Filter, period: Period, dialect: Dialect, now: int) -> Histogram:
    """Count the runs that failed for one reason, in the columns whose failed runs were all read."""
    found = failures(reader, chosen, period.columns, dialect, now)
    numbers = found.items[0].columns if found.items else (0,) * period.columns
    starts = range(period.start, period.end, period.width)
    counts = {(start, RunStatus.FAILED.value): number for start, number in zip(starts, numbers, strict=True)}
    missing = sum(to_datetime(start) < found.start for start in starts)
    return _histogram_of(period.after(min(missing, period.columns - 1)), counts)


# ------------------------------------------------------------------------- failures


class _FailedRun(NamedTuple):
    id: str
    workflow: str
    error: str | None
    ended_at: int


class _FailureGroup:
    """The runs that failed for one reason. They are added newest first."""

    def __init__(self, reason: Reason, workflow: str, last_at: int, columns: int) -> None:
        self.reason, self.workflow = reason, workflow
        self.last_at = self.first_at = last_at
        self.examples: list[str] = []
        self.numbers = [0] * columns

    def add(self, reason: Reason, run_id: str, ended_at: int, column: int) -> None:
        self.reason = self.reason.joined(reason)
        self.first_at = ended_at
        self.numbers[column] += 1
        if len(self.examples) < _EXAMPLES:
            self.examples.append(run_id)

    @property
    def runs(self) -> int:
        return sum(self.numbers)

    def shown(self) -> Failure:
        return Failure(
            id=self.reason.id,
            workflow=self.workflow,
            type=self.reason.type,
            message=self.reason.message,
            runs=self.runs,
            first_at=to_datetime(self.first_at),
            last_at=to_datetime(self.last_at),
            run_ids=tuple(self.examples),
            columns=tuple(self.numbers),
        )


def failures(reader: Reader, chosen: Filter, columns: int, dialect: Dialect, now: int) -> Failures:
    """Group the failed runs of a period by reason. They are those that `retry_many` selects with the same filter."""
    period = period_of(chosen, columns, now)
    where, values = _other_conditions(to_retry(chosen), dialect)
    condition = " AND ".join(("r.status = 'failed'", "r.ended_at >= ?", "r.ended_at < ?", *where))
    # Only fixed text is joined here; the caller's values are bound.
    sql = (
        f"SELECT r.id, r.workflow, r.error, r.ended_at FROM runs r WHERE {condition} "  # noqa: S608
        f"ORDER BY r.ended_at DESC, r.key DESC LIMIT {limits.FAILURES + 1}"
    )
    start = period.start
    rows = list(map(_FailedRun._make, reader.rows_for_display(sql, (start, period.end, *values))))
    if len(rows) > limits.FAILURES:  # omit the oldest run, and with it all runs of its millisecond
        start = (rows[-1].ended_at // US_PER_MS + 1) * US_PER_MS
        rows = [row for row in rows if row.ended_at >= start]
    found: dict[str, _FailureGroup] = {}
    for run_id, workflow, error, ended_at in rows:
        reason = reason_in(run_id, workflow, error)
        if chosen.failure in (None, reason.id):
            if reason.id not in found:
                found[reason.id] = _FailureGroup(reason, workflow, ended_at, columns)
            found[reason.id].add(reason, run_id, ended_at, (ended_at - period.start) // period.width)
    ordered = sorted(found.values(), key=lambda one: (-one.runs, -one.last_at))
    return Failures(
        start=to_datetime(start),
        end=to_datetime(period.end),
        runs=sum(one.runs for one in ordered),
        items=tuple(one.shown() for one in ordered[: limits.PAGE_SIZE]),
    )
