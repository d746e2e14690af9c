"""`Pruner`: deletes old runs in the background, for the option ``--keep``."""

from __future__ import annotations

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
    """Prunes at its start, and then every hour or every tenth of `keep`, whichever is shorter.

    Several processes may run one each.

    Args:
        database: has the runs.
        prune: `Engine.prune`.
        keep: how long a run stays after its end.
    """

    def __init__(self, database: Database, prune: Callable[[timedelta], Awaitable[int]], keep: timedelta) -> None:
        super().__init__(database, "pruning", min_pause_s=_MIN_INTERVAL_US / US_PER_S)
        self._prune, self._keep = prune, keep
        part_us = round(keep.total_seconds() * US_PER_S / _PRUNES_PER_PERIOD)
        self._interval_us = min(max(part_us, _MIN_INTERVAL_US), _MAX_INTERVAL_US)
        self._due_at = 0

    async def work(self) -> int:
        """Prune if that is due, and return when it is due next."""
        if self._database.clock.now() >= self._due_at:
            await self._prune(self._keep)
            self._due_at = self._database.clock.now() + self._interval_us
        return self._due_at
