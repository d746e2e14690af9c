"""`ServerClock`: the database's time, so that all machines agree about what is due."""

from __future__ import annotations

from osprotocol._foundation.clock import SystemClock


class ServerClock(SystemClock):
    """The wall clock of this machine, corrected by what the server says now and then."""

    def __init__(self) -> None:
        self._ahead = 0

    def now(self) -> int:
        return super().now() + self._ahead

    def own(self) -> int:
        """What this machine's clock says."""
        return super().now()

    def correct(self, before: int, server: int, after: int) -> None:
        """The server's time was read between two instants of `own`: go no further from it than the question took."""
        self._ahead = min(max(self._ahead, server - after), server - before)
