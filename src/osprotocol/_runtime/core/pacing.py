"""Keeps the event loop responsive while an attempt replays a long journal.

A replay does not wait for I/O, so resuming thousands of branches at once would block the other runs of the worker.
`Pacer` spreads such work over several iterations of the event loop; use it through `Scheduler.pace`.
`Journal.try_replay` applies the same time slice to a single branch.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Iterable

from osprotocol._foundation.clock import loop_s

SLICE_S = 0.005
"""How long a replay may hold the event loop at a time. Several runs may each use a slice in one loop iteration."""
MIN_BATCH_SIZE = 8
"""The smallest batch, and the first. This many branches are resumed in one loop iteration, however long they take."""
_MAX_BATCH_SIZE = 256


class Pacer:
    """Calls a queue of actions in order, one batch in each loop iteration, and then calls `on_done`.

    Each action starts or resumes a branch. The batch size doubles while a batch takes less than `SLICE_S`, and is
    halved otherwise.

    Attributes:
        actions: the actions that are still to be called. More may be appended until `on_done` is called.
    """

    def __init__(self, actions: Iterable[Callable[[], object]], on_done: Callable[[], None]) -> None:
        self.actions = deque(actions)
        self._loop, self._on_done = asyncio.get_running_loop(), on_done
        self._batch_size = MIN_BATCH_SIZE
        self._batch_began_s: float | None = None
        self._handle = self._loop.call_soon(self._run_batch)

    def _run_batch(self) -> None:
        """Call the next batch of actions, and schedule the following batch."""
        now_s = loop_s(self._loop)
        if self._batch_began_s is not None:
            # The branches of the previous batch have run by now, so their time is included.
            if now_s - self._batch_began_s < SLICE_S:
                self._batch_size = min(_MAX_BATCH_SIZE, self._batch_size * 2)
            else:
                self._batch_size = max(MIN_BATCH_SIZE, self._batch_size // 2)
        self._batch_began_s = now_s
        try:
            for _ in range(min(self._batch_size, len(self.actions))):
                if self.actions:  # An action may unwind the run, which calls `close` and empties the queue.
                    self.actions.popleft()()
        finally:
            if self.actions:
                self._handle = self._loop.call_soon(self._run_batch)
            elif not self._handle.cancelled():  # `close` cancels the handle.
                self._on_done()

    def close(self) -> None:
        """Drop the remaining actions, without calling `on_done`."""
        self._handle.cancel()
        self.actions.clear()
