"""`WriteConnections`: the connections on which a process commits."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from contextlib import suppress

from osprotocol._foundation.clock import monotonic_s
from osprotocol._postgres.connections.connection import Connection

_IDLE_S = 3.0


class WriteConnections:
    """A pool without a lock. It has one connection, and a second while the writer and a blocking caller both commit.

    Args:
        first: an open connection.
        connect: opens another.
    """

    def __init__(self, first: Connection, connect: Callable[[], Connection]) -> None:
        self._connect = connect
        self._idle = deque([(first, 0.0)])  # each with the monotonic time at which it was given back, oldest first
        self._opened = {first}
        self._is_closed = False

    def backends(self) -> set[int]:
        """Return the server processes whose notifications are this process's own."""
        return {one.backend for one in self._opened.copy() if not (one.is_pooled or one.is_lost)}

    def take_idle(self) -> Connection | None:
        """Take the connection that was used last, if any is idle."""
        with suppress(IndexError):
            while True:
                connection, _ = self._idle.pop()
                if not connection.is_lost:
                    return connection
        return None

    def take(self) -> Connection:
        """Take an idle connection, or open one."""
        connection = self.take_idle()
        if connection is None:
            self._opened -= {one for one in self._opened.copy() if one.is_lost}
            self._opened.add(connection := self._connect())
        return connection

    def give_back(self, connection: Connection) -> None:
        """Return a connection. One that is still in a transaction, as after an interrupt, is closed."""
        if connection.in_transaction:
            connection.close()
        self._idle.append((connection, monotonic_s()))
        if self._is_closed:
            self.close()

    def close_spare(self) -> None:
        """Close a second connection that has been idle for a while."""
        with suppress(IndexError):
            _, idle_since_s = self._idle[0]
            if len(self._idle) > 1 and monotonic_s() - idle_since_s > _IDLE_S:
                spare, _ = self._idle.popleft()
                spare.close()

    def close(self) -> None:
        """Close the idle connections now, and the others when they are given back."""
        self._is_closed = True
        while (connection := self.take_idle()) is not None:
            connection.close()
