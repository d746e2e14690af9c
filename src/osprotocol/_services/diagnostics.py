"""`Diagnostics`: reads across all runs for a server's metrics and overview page."""

from __future__ import annotations

from osprotocol._engine.runs.deadlocks import Holder, all_cycles
from osprotocol._engine.views.backlog import Backlog, count_by_chosen_queue, read_backlog
from osprotocol._engine.views.statistics import Decisions, count_decisions
from osprotocol._store.database import Database


class Diagnostics:
    """Unfiltered figures: the caller removes the workflows that a user may not see."""

    def __init__(self, database: Database) -> None:
        self._database = database

    async def decision_statistics(self) -> Decisions:
        """Return statistics on how promptly requests are answered."""
        return await self._database.read(lambda reader: count_decisions(reader, self._database.clock.now()))

    async def backlog(self) -> Backlog:
        """Return the work that waits for a worker, and the workers for it."""
        database = self._database
        return await database.read(lambda reader: read_backlog(reader, database.clock.now(), database.is_worker_alive))

    async def chosen_queues(self) -> list[tuple[str, str, int, bool]]:
        """Return what `count_by_chosen_queue` does."""
        return await self._database.read(count_by_chosen_queue)

    async def deadlocks(self) -> list[tuple[Holder, ...]]:
        """Return the cycles of runs that wait for each other's slots."""
        return await self._database.read(all_cycles)
