"""`Pulse`: notices when Celery's worker stops responding."""

from __future__ import annotations

import logging
from collections.abc import Callable

BEAT_S = 1
_SILENT_S = 5
"""From then on, the worker takes no tasks and sends no heartbeats."""
_FROZEN_S = 30
"""From then on, its probes fail."""

_log = logging.getLogger("osprotocol")


class Pulse:
    """Counts the beats that Celery's worker has missed. A clock would also count while this process is held up.

    Args:
        may_hold_gil: returns whether a task runs in Celery's main process, where it can keep the beats from being sent.

    Attributes:
        on_change: called when `is_silent` has changed.
    """

    def __init__(self, may_hold_gil: Callable[[], bool]) -> None:
        self._may_hold_gil = may_hold_gil
        self._silent_s = 0
        self.on_change: Callable[[], None] = lambda: None

    def hear(self) -> None:
        """Note a sign of life."""
        was_silent, self._silent_s = self.is_silent(), 0
        if was_silent:
            self.on_change()

    async def check(self) -> float:
        """Count a beat as due, and return when the next one is."""
        self._silent_s += BEAT_S
        if self._silent_s == _SILENT_S:
            self.on_change()
        if self._silent_s == _FROZEN_S:
            self._log_problem()
        return BEAT_S

    def _log_problem(self) -> None:
        if self._may_hold_gil():
            _log.warning("%s, so this worker takes no tasks; a running task may hold the GIL", self.readiness_problem())
        else:
            _log.error("%s, so this worker takes no tasks; restart it", self.readiness_problem())

    def is_silent(self) -> bool:
        """Return whether Celery's worker has missed several beats."""
        return self._silent_s >= _SILENT_S

    def liveness_problem(self) -> str | None:
        """Return why the worker should be restarted, if it should. From any thread."""
        return None if self._may_hold_gil() else self.readiness_problem()

    def readiness_problem(self) -> str | None:
        """Return why the worker is not ready, if it is not. From any thread."""
        return f"Celery's worker has not responded for {self._silent_s} s" if self._silent_s >= _FROZEN_S else None
