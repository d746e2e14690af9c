"""A clock that follows the time of the PostgreSQL server, so that all machines agree on what is due.

Querying the server for every reading would be too slow. Instead, each heartbeat reads the server's time and corrects an
offset from the local clock (`changes/heartbeat.py`). A correction may move the clock backward. All times are in
microseconds.
"""

from osprotocol._foundation.clock import SystemClock


class ServerClock(SystemClock):
    """The wall clock of this machine, plus an offset that `correct` keeps in step with the server."""

    def __init__(self) -> None:
        self._offset_us = 0

    def now(self) -> int:
        return super().now() + self._offset_us

    def local_now(self) -> int:
        """Return the time of this machine's clock, without the offset."""
        return super().now()

    def correct(self, sent_at: int, server_time: int, received_at: int) -> None:
        """Adjust the offset as little as possible, so that it agrees with a reading of the server's clock.

        The server read its clock at an unknown moment of the round trip, so the true offset lies between
        ``server_time - received_at`` and ``server_time - sent_at``. An offset in that range is left alone, which keeps
        network jitter from moving the clock.

        Args:
            sent_at: the value of `local_now` before the query was sent.
            server_time: the time that the server returned.
            received_at: the value of `local_now` after the response arrived.
        """
        self._offset_us = min(max(self._offset_us, server_time - received_at), server_time - sent_at)
