"""Keeps the event loop responsive while an attempt replays a long journal."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Iterable

from osprotocol._foundation.clock import loop_s

SLICE_S = 0.005
"""How long a replay holds the event loop at a time. Several runs may each use a slice in one loop iteration."""
FEW = 8
"""So many branches are resumed in one loop iteration, however long they take."""
_MOST = 256


class Pacer:
    """Resumes many branches in order, a few in each loop iteration, and then calls `on_done`."""

    def __init__(self, actions: Iterable[Callable[[], object]], on_done: Callable[[], None]) -> None:
        self.actions = deque(actions)
        self._loop, self._on_done = asyncio.get_running_loop(), on_done
        self._batch = FEW
        self._began_s: float | None = None
        self._handle = self._loop.call_soon(self._next)

    def _next(self) -> None:
        now_s = loop_s(self._loop)
        if self._began_s is not None:  # the branches of the last batch have run since
            is_quick = now_s - self._began_s < SLICE_S
            self._batch = min(_MOST, self._batch * 2) if is_quick else max(FEW, self._batch // 2)
        self._began_s = now_s
        try:
            for _ in range(min(self._batch, len(self.actions))):
                if self.actions:  # one of them may make the run leave memory
                    self.actions.popleft()()
        finally:
            if self.actions:
                self._handle = self._loop.call_soon(self._next)
            elif not self._handle.cancelled():
                self._on_done()

    def close(self) -> None:
        """Drop the remaining actions."""
        self._handle.cancel()
        self.actions.clear()
