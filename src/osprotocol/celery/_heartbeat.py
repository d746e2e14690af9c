"""Notices when Celery's worker stops responding.

Celery's worker is a child process that sends a heartbeat every second (see `_consumer.py`). If it freezes, this process
would still look healthy and keep claiming tasks. So after a short silence the worker stops taking tasks, and after a
longer one its health probes fail.
"""

import logging
from collections.abc import Callable

HEARTBEAT_INTERVAL_S = 1
"""The interval between two heartbeats of Celery's worker."""
_SILENT_S = 5
"""After this long without a heartbeat from Celery, the worker takes no tasks and sends no heartbeats of its own."""
_FROZEN_S = 30
"""After this long without a heartbeat from Celery, the worker's health probes fail."""

_log = logging.getLogger("osprotocol")


class HeartbeatMonitor:
    """Counts the heartbeats that Celery's worker has missed.

    It counts calls of `check` instead of reading a clock, so that a stall of this process is not blamed on Celery.

    Args:
        may_hold_gil: returns whether a task is running in Celery's main process, where it can block the heartbeats.

    Attributes:
        on_change: called when the result of `is_silent` has changed.
    """

    def __init__(self, may_hold_gil: Callable[[], bool]) -> None:
        self._may_hold_gil = may_hold_gil
        self._silent_s = 0
        self.on_change: Callable[[], None] = lambda: None

    def record_heartbeat(self) -> None:
        """Record that a heartbeat or any other message has arrived from Celery's worker."""
        was_silent, self._silent_s = self.is_silent(), 0
        if was_silent:
            self.on_change()

    async def check(self) -> float:
        """Add one interval to the silence, and return the seconds until `_bridge.py` must call this again."""
        self._silent_s += HEARTBEAT_INTERVAL_S
        if self._silent_s == _SILENT_S:
            self.on_change()
        if self._silent_s == _FROZEN_S:
            self._log_problem()
        return HEARTBEAT_INTERVAL_S

    def _log_problem(self) -> None:
        if self._may_hold_gil():
            _log.warning("%s, so this worker takes no tasks; a running task may hold the GIL", self.readiness_problem())
        else:
            _log.error("%s, so this worker takes no tasks; restart it", self.readiness_problem())

    def is_silent(self) -> bool:
        """Return whether Celery's worker has missed so many heartbeats that no tasks should be taken."""
        return self._silent_s >= _SILENT_S

    def liveness_problem(self) -> str | None:
        """Return why the worker should be restarted, or None if it should not. Any thread may call this.

        A silence is no reason for a restart while a running task may be holding the GIL.
        """
        return None if self._may_hold_gil() else self.readiness_problem()

    def readiness_problem(self) -> str | None:
        """Return why the worker is not ready, or None if it is ready. Any thread may call this."""
        return f"Celery's worker has not responded for {self._silent_s} s" if self._silent_s >= _FROZEN_S else None
