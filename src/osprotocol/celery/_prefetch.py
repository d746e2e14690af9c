"""Lets a worker take more tasks than Celery's pool can execute, during a burst of very quick tasks.

Normally the worker has one thread for each pool slot. With quick tasks, the pool then mostly waits for commits. Extra
threads let further steps begin early, so that they share commits, while their messages wait in `_consumer.py` for a
slot.
"""

import asyncio
from collections.abc import Callable

_PERIOD_S = 0.25
"""The interval in which outcomes are counted."""
_MIN_BURST_OUTCOMES = 10
"""The number of outcomes per pool process and period above which commits limit the pace, rather than the tasks."""
_MAX_EXTRA_THREADS = 32
"""The maximum number of extra threads.

After a crash, nobody knows whether a prefetched task had begun, so each may need a person's decision.
"""


class Prefetch:
    """Chooses how many steps execute at once, and passes that number to `resize`.

    A burst is two busy periods in a row. For example, a pool of 4 that ends 60 tasks in each period gets 20 extra
    threads. If the tasks then turn out to be slow, a prefetched delivery comes back as busy, which ends the burst.
    """

    def __init__(self, pool_size: int, resize: Callable[[int], None]) -> None:
        self._pool_size, self._resize = pool_size, resize
        self._current_count = self._previous_count = 0
        self._is_ticking = False

    def count(self, *, has_begun: bool) -> None:
        """Count the outcome of a delivery.

        `has_begun` is False if the delivery waited too long for a pool slot, which ends the burst.
        """
        self._current_count += 1
        if not has_begun:
            self._current_count = self._previous_count = 0
            self._resize(self._pool_size)
        self._tick_later()

    def _tick_later(self) -> None:
        if not self._is_ticking:
            self._is_ticking = True
            asyncio.get_running_loop().call_later(_PERIOD_S, self._tick)

    def _tick(self) -> None:
        """End a period: set the number of threads, and start another period unless this one had no outcomes."""
        is_burst = min(self._current_count, self._previous_count) >= _MIN_BURST_OUTCOMES * self._pool_size
        self._resize(self._pool_size + (min(self._current_count // 3, _MAX_EXTRA_THREADS) if is_burst else 0))
        self._current_count, self._previous_count, self._is_ticking = 0, self._current_count, False
        if self._previous_count:
            self._tick_later()
