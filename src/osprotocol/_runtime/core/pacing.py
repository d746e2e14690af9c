"""Keeps the event loop responsive while an attempt replays a long journal."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING

from osprotocol._foundation.clock import loop_s

if TYPE_CHECKING:
    from osprotocol._runtime.core.attempt import Attempt

SLICE_S = 0.005
"""How long a replay holds the event loop at a time. Several runs may each use a slice in one loop iteration."""
FEW = 8
"""So many branches are resumed in one loop iteration, however long they take."""
_MOST = 256


class Pacer:
    """Resumes many branches in order, a few in each loop iteration.

    It counts as a runnable branch until it has finished, so no outcome is delivered meanwhile.
    """

    def __init__(self, attempt: Attempt, actions: Iterable[Callable[[], object]]) -> None:
        self.actions = deque(actions)
        self._attempt = attempt
        self._batch = FEW
        self._began_s: float | None = None
        attempt.runnable += 1
        self._handle: asyncio.Handle = attempt.loop.call_soon(self._next)

    def _next(self) -> None:
        attempt, now_s = self._attempt, loop_s(self._attempt.loop)
        if self._began_s is not None:  # the branches of the last batch have run since
            is_quick = now_s - self._began_s < SLICE_S
            self._batch = min(_MOST, self._batch * 2) if is_quick else max(FEW, self._batch // 2)
        self._began_s = now_s
        try:
            for _ in range(min(self._batch, len(self.actions))):
                if self.actions:  # one of them may make the run leave memory
                    self.actions.popleft()()
        finally:
            if attempt.pacer is self and self.actions:
                self._handle = attempt.loop.call_soon(self._next)
            elif attempt.pacer is self:
                self.close()
                attempt.pump()

    def close(self) -> None:
        """Drop the remaining actions."""
        self._handle.cancel()
        self.actions.clear()
        self._attempt.pacer = None
        self._attempt.runnable -= 1
