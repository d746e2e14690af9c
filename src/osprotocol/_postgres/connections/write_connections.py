"""The small pool of connections on which a process commits.

Normally only the writer's thread commits, on one connection. The blocking client also commits starts on the
application's own thread, and a second connection is opened if both commit at the same time. The pool has no lock, and
relies on the atomic operations of `deque` and `set` instead. So `_opened` is copied before a loop over it, and an
`IndexError` means that `_idle` is empty, perhaps because another thread was quicker.

The store (`_postgres/store.py`) calls `take` before a commit and `release` after it. A connection is *lost* once it is
closed or broken. The pool drops lost connections when it next comes across them.
"""

from collections import deque
from collections.abc import Callable
from contextlib import suppress

from osprotocol._foundation.clock import monotonic_s
from osprotocol._postgres.connections.connection import Connection

_IDLE_S = 3.0
"""How long a spare connection may be idle before `close_spare` closes it."""


class WriteConnections:
    """A pool that opens connections on demand. Any thread may use it.

    Args:
        first: an open connection.
        connect: opens another connection.
    """

    def __init__(self, first: Connection, connect: Callable[[], Connection]) -> None:
        self._connect = connect
        self._idle = deque([(first, 0.0)])  # each with the monotonic time at which it was given back, oldest first
        # All connections, whether idle or taken.
        self._opened = {first}
        self._is_closed = False

    def backend_pids(self) -> set[int]:
        """Return the backend pids of the open connections, by which the listener recognizes our own notifications.

        Connections through a pooler are left out, because their backends also serve other processes.
        """
        return {
            connection.backend_pid
            for connection in self._opened.copy()
            if not (connection.is_pooled or connection.is_lost)
        }

    def take_idle(self) -> Connection | None:
        """Take the most recently used idle connection, so that the others can age; None if none is idle."""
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
            self._opened -= {opened for opened in self._opened.copy() if opened.is_lost}
            self._opened.add(connection := self._connect())
        return connection

    def release(self, connection: Connection) -> None:
        """Return a connection to the pool. If it is still in a transaction, as after an interrupt, it is closed."""
        if connection.in_transaction:
            connection.close()
        # Append before testing `_is_closed`, so that a concurrent `close` cannot miss the connection.
        self._idle.append((connection, monotonic_s()))
        if self._is_closed:
            self.close()

    def close_spare(self) -> None:
        """Close the longest-idle connection if it has been idle for a while and another is idle too."""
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
