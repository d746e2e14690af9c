"""`Prefetch`: lets steps begin ahead of the pool during a burst of quick tasks, so that they share commits."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

_PERIOD_S = 0.25
_BURST = 10
"""The outcomes per process and period from which commits, not tasks, set the pace."""
_MOST = 32
"""After a crash, nobody knows whether a prefetched task had begun, so each may cost a question."""


class Prefetch:
    """Chooses the number of steps that execute at once, and passes it to `resize`."""

    def __init__(self, pool_size: int, resize: Callable[[int], None]) -> None:
        self._pool_size, self._resize = pool_size, resize
        self._outcomes = self._earlier = 0
        self._is_ticking = False

    def count(self, *, has_begun: bool) -> None:
        """Note the outcome of a delivery. One that found the pool busy for too long ends the burst."""
        self._outcomes += 1
        if not has_begun:
            self._outcomes = self._earlier = 0
            self._resize(self._pool_size)
        self._tick_later()

    def _tick_later(self) -> None:
        if not self._is_ticking:
            self._is_ticking = True
            asyncio.get_running_loop().call_later(_PERIOD_S, self._tick)

    def _tick(self) -> None:
        is_burst = min(self._outcomes, self._earlier) >= _BURST * self._pool_size
        self._resize(self._pool_size + (min(self._outcomes // 3, _MOST) if is_burst else 0))
        self._outcomes, self._earlier, self._is_ticking = 0, self._outcomes, False
        if self._earlier:
            self._tick_later()
