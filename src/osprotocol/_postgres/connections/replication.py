"""Waits until the synchronous standby has the rows that were read, so that a failover cannot take them back.

A commit can be visible without being replicated if its wait for the standby was cancelled or terminated, or if the
primary has restarted. The write-ahead log is replicated in order, so any later commit that does wait covers it. Code
that acts on rows without committing anything must wait explicitly. Outside this store, it calls
`Reader.require_durable`, and the end of the reader's snapshot then calls `Replication.wait_until_durable`.
"""

from typing import Final, NamedTuple

from osprotocol._foundation.clock import monotonic_s
from osprotocol._postgres.connections.connection import Connection

_NO_STANDBY_TTL_S: Final = 3.0
"""How long to rely on having seen no synchronous standby.

Reloading the server's configuration can add one. Each heartbeat checks again.
"""


class _WithoutStandby(NamedTuple):
    """The server that had no synchronous standby when this process last checked."""

    server: str  # as `Connection.server`; empty, which matches no server, if it had a standby or is unchecked
    seen_at_s: float  # on the monotonic clock


class Replication:
    """Remembers that a server has no synchronous standby, so that `wait_until_durable` costs nothing there."""

    def __init__(self) -> None:
        self._without_standby = _WithoutStandby("", 0.0)

    def record_standby(self, connection: Connection, has_standby: bool) -> None:
        """Record whether the server of a connection currently has a synchronous standby."""
        self._without_standby = _WithoutStandby("" if has_standby else connection.server, monotonic_s())

    def wait_until_durable(self, connection: Connection) -> None:
        """Wait until everything that a connection has read is as durable as a commit.

        The connection must not be in a transaction.
        """
        server, seen_at = self._without_standby
        if server != connection.server or monotonic_s() - seen_at > _NO_STANDBY_TTL_S:
            # `wait_for_standby` does the waiting, and returns whether the server has a synchronous standby.
            self.record_standby(connection, connection.wait_for_standby())
