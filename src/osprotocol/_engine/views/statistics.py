"""Counts over all runs. Final runs are counted when they end; the others are few enough to count here."""

from __future__ import annotations

import statistics
from collections import Counter, defaultdict
from collections.abc import Callable, Container, Iterable
from typing import Any, NamedTuple

from osprotocol._foundation.clock import US_PER_MS, US_PER_S, to_datetime
from osprotocol._store.interface import Reader
from osprotocol._store.queries import scalar
from osprotocol._store.reader import Need
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.statistics import Statistics, WorkflowStatistics

_HOUR_US = 3_600_000_000
_NEWEST = 1_000
"""Medians cover the newest so many decisions, and the completed ones among the newest so many runs."""


def count(reader: Reader, now: int, workflows: Container[str] | None = None) -> Statistics:
    """Count the runs and open requests at an instant, with median durations, for some workflows or for all."""

    def rows(query: str, *arguments: int) -> list[tuple[Any, ...]]:
        found = reader.rows(query, arguments)
        return found if workflows is None else [(name, *columns) for name, *columns in found if name in workflows]

    queries: list[tuple[Any, ...]] = [("count_runs",), ("newest_answers", _NEWEST), ("newest_lengths", _NEWEST)]
    queries.append(("count_requests" if workflows is None else "count_requests_by_workflow", now + _HOUR_US))
    queries.append(("count_failed" if workflows is None else "count_failed_by_workflow", now - 24 * _HOUR_US))
    counts, answers, lengths, requests, failures = reader.map(lambda one: rows(*one), queries)
    waits = _waits_ms(answers)
    if workflows is None:  # without looking up the run of each
        [(waiting, oldest, expiring)], [(failed,)] = requests, failures
    else:
        waiting, expiring = sum(number for _, number, _, _ in requests), sum(number for *_, number in requests)
        oldest = min((opened_at for _, _, opened_at, _ in requests), default=None)
        failed = sum(number for _, number in failures)
    return Statistics(
        at=to_datetime(now),
        runs={status.value: sum(n for _, found, n, _ in counts if found == status) for status in RunStatus},
        failed_last_day=failed,
        open_requests=waiting,
        oldest_request_at=None if oldest is None else to_datetime(oldest),
        expiring_within_hour=expiring,
        median_ms=_median(lengths),
        median_wait_ms=_median(waits),
        workflows=tuple(_by_workflow(counts, waits, lengths)),
    )


def count_workflow(reader: Reader, workflow: str) -> WorkflowStatistics | None:
    """Return what `count` has about one workflow; None if it has no runs."""
    needs: list[Need] = [
        ("count_runs_of_workflow", (workflow, workflow)),
        ("newest_answers", (_NEWEST,)),
        ("newest_lengths", (_NEWEST,)),
    ]
    counts, answers, lengths = reader.map(lambda need: reader.rows(*need), needs)
    return next(iter(_by_workflow(counts, _waits_ms(answers), lengths)), None)


def _waits_ms(answers: list[tuple[Any, ...]]) -> list[tuple[Any, ...]]:
    """Return the workflow of each answered request, and how long the request was open."""
    return [(workflow, (closed_at - opened_at) // US_PER_MS) for workflow, opened_at, closed_at in answers]


def _median(rows: list[tuple[Any, ...]], workflow: str | None = None) -> int | None:
    """Return the median of the durations of one workflow, or of all."""
    found = [time_ms for name, time_ms in rows if workflow in (None, name)]
    return round(statistics.median(found)) if found else None


def _by_workflow(
    counts: list[tuple[Any, ...]], waits: list[tuple[Any, ...]], lengths: list[tuple[Any, ...]]
) -> Iterable[WorkflowStatistics]:
    for workflow in sorted({name for name, *_ in counts}):
        yield WorkflowStatistics(
            workflow=workflow,
            runs={status: number for name, status, number, _ in counts if name == workflow},
            continued=sum(number for name, status, _, number in counts if (name, status) == (workflow, "failed")),
            median_ms=_median(lengths, workflow),
            median_wait_ms=_median(waits, workflow),
        )


def count_owned(reader: Reader, is_counted: Callable[[str], bool]) -> Counter[str]:
    """Count the runs of some workflows that each worker holds, by worker id."""
    return Counter(worker_id for worker_id, workflow in reader.rows("owned_workflows") if is_counted(workflow))


class Decisions(NamedTuple):
    """How promptly people decide requests.

    Attributes:
        waits_s: the median time until requests were decided, by workflow and outcome.
        late: how many open requests are past half of their time.
    """

    waits_s: dict[tuple[str, str], float]
    late: int


def count_decisions(reader: Reader, now: int) -> Decisions:
    """Return how promptly people decide requests, as of `now`."""
    waits = defaultdict[tuple[str, str], list[int]](list)
    for workflow, outcome, wait_us in reader.rows("newest_decisions", (_NEWEST,)):
        waits[workflow, outcome].append(wait_us)
    medians = {one: statistics.median(took) / US_PER_S for one, took in waits.items()}
    return Decisions(medians, scalar(reader.rows("count_late", (now,))))
