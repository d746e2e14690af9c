"""`Pruner`: deletes old runs in the background, for the option ``--keep``. `cli/retention.py` creates it."""

from collections.abc import Awaitable, Callable
from datetime import timedelta
from typing import Final

from osprotocol._foundation.clock import US_PER_S
from osprotocol._services.background import BackgroundService
from osprotocol._store.database import Database

_MIN_INTERVAL_US: Final = US_PER_S
_MAX_INTERVAL_US: Final = 3_600 * US_PER_S
_PRUNES_PER_PERIOD: Final = 10


class Pruner(BackgroundService):
    """Prunes when it starts, and then every hour or every tenth of `keep`, whichever is shorter.

    Several processes may each run a pruner on the same database.

    Args:
        database: the database with the runs.
        prune: deletes the runs that ended longer ago than its argument, as `Engine.prune` does.
        keep: how long a run is kept after it has ended.
    """

    def __init__(self, database: Database, prune: Callable[[timedelta], Awaitable[int]], keep: timedelta) -> None:
        super().__init__(database, "pruning", min_pause_s=_MIN_INTERVAL_US / US_PER_S)
        self._prune, self._keep = prune, keep
        tenth_of_keep_us = round(keep.total_seconds() * US_PER_S / _PRUNES_PER_PERIOD)
        self._interval_us = min(max(tenth_of_keep_us, _MIN_INTERVAL_US), _MAX_INTERVAL_US)
        self._due_at = 0

    async def work(self) -> int:
        """Prune if the interval has passed, and return when to prune next."""
        # Every commit also causes a call, so most calls come too early.
        if self._database.clock.now() >= self._due_at:
            await self._prune(self._keep)
            self._due_at = self._database.clock.now() + self._interval_us
        return self._due_at
