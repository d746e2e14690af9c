"""`Diagnostics`: statistics across all runs, for a server's metrics and overview page.

Each method runs a function of the engine on a reader thread. Most of those functions, with the details of their
results, are in `_engine/views/`.
"""

from collections.abc import Collection, Mapping
from datetime import datetime

from osprotocol._engine.runs.deadlocks import SlotHolder, all_cycles
from osprotocol._engine.views.durations import BucketTotal, DurationHistory, read_buckets, read_history
from osprotocol._engine.views.period_medians import (
    AnswerTimes,
    DashboardFigures,
    Median,
    answers_since,
    figures_beside,
    median_duration,
)
from osprotocol._engine.views.schedules import read_skipping_since
from osprotocol._engine.views.statistics import DecisionTimes, read_decision_times, read_workflow_statistics
from osprotocol._foundation.clock import from_datetime
from osprotocol._store.database import Database
from osprotocol._store.reader import Reader
from osprotocol.protocol.failures import Histogram
from osprotocol.protocol.statistics import WorkflowStatistics


class Diagnostics:
    """Statistics that ignore permissions. The caller must remove the workflows that a user may not see."""

    def __init__(self, database: Database) -> None:
        self._database = database

    async def decision_statistics(self) -> DecisionTimes:
        """Return statistics on how promptly requests are answered."""
        return await self._database.read(lambda reader: read_decision_times(reader, self._database.clock.now()))

    async def skipping_since(self) -> dict[str, int]:
        """Return, by name, the first skipped tick of each schedule whose latest ticks were all skipped."""
        return await self._database.read(read_skipping_since)

    async def duration_buckets(self) -> dict[tuple[str, str, int], BucketTotal]:
        """Return the counters of the histogram of run durations, by workflow, status and bucket number."""
        return await self._database.read(read_buckets)

    async def statistics_of(self, workflow: str) -> WorkflowStatistics | None:
        """Return the statistics of a workflow; None if it has no runs."""
        return await self._database.read(lambda reader: read_workflow_statistics(reader, workflow))

    async def figures_beside(self, histogram: Histogram, workflows: Collection[str] | None) -> DashboardFigures:
        """Return the numbers to show beside a histogram, such as the median duration. None means all workflows."""
        return await self._database.read(lambda reader: figures_beside(reader, histogram, workflows))

    async def median_durations(self, histogram_by_workflow: Mapping[str, Histogram]) -> dict[str, Median | None]:
        """Return the median duration of the runs in each workflow's histogram."""
        names = list(histogram_by_workflow)

        def read(reader: Reader) -> list[Median | None]:
            return reader.read_all(lambda name: median_duration(reader, histogram_by_workflow[name], [name]), names)

        return dict(zip(names, await self._database.read(read), strict=True))

    async def answers_since(self, since: datetime) -> AnswerTimes:
        """Return how long the requests that were answered since an instant had waited."""
        return await self._database.read(lambda reader: answers_since(reader, from_datetime(since)))

    async def history(self, workflow: str) -> DurationHistory:
        """Return the durations of a workflow's runs and steps in the last 48 hours."""
        return await self._database.read(lambda reader: read_history(reader, workflow, self._database.clock.now()))

    async def deadlocks(self) -> list[tuple[SlotHolder, ...]]:
        """Return the cycles of runs that wait for each other's slots."""
        return await self._database.read(all_cycles)
