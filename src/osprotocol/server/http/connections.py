"""Limits on connections before authentication: how many, for how long, and what is logged about them.

A connection is *waiting* while its client has not sent a complete request, or is not reading the response. Such
connections cost an attacker nothing, so they are evicted first when the server is at capacity.
"""

from __future__ import annotations

import logging
from collections import Counter
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Generic, TypeVar, cast

import h11
from uvicorn.protocols.http.h11_impl import H11Protocol

from osprotocol._foundation.clock import monotonic_s
from osprotocol._foundation.platform import DESCRIPTORS as DESCRIPTORS  # released here, like the next
from osprotocol._foundation.platform import raise_descriptor_limit as raise_descriptor_limit
from osprotocol._foundation.platform import system
from osprotocol.server.auth.rate_limit import address_of
from osprotocol.server.http.middleware import ON_DISCONNECT

if TYPE_CHECKING:
    import asyncio

CONNECTIONS = 1_000
"""The maximum number of open connections. It is lower with few file descriptors, and higher with many live streams."""
CLIENT_TIMEOUT_S = 40.0
"""How long a connection may wait for its client. The middleware's timeout and the idle timeout are shorter."""
LOG_INTERVAL_S = 60.0

_DESCRIPTION_BY_MESSAGE = {
    "socket.accept() out of system resource": "not accepted: no more file descriptors",
    "Invalid HTTP request received.": "sent something that is not HTTP",
}
"""The messages that asyncio and uvicorn log once per connection, and the text that each is counted under."""

C = TypeVar("C")
_log = logging.getLogger("osprotocol.server")


class ConnectionTable(Generic[C]):
    """Tracks the open connections, which of them wait for their client, and which one to evict. Pure.

    Args:
        capacity: the maximum number of open connections.
        timeout_s: how long a connection may wait for its client.
    """

    def __init__(self, capacity: int, timeout_s: float = CLIENT_TIMEOUT_S) -> None:
        self.capacity = capacity
        self._timeout_s = timeout_s
        self._address_by_connection: dict[C, str] = {}
        self._waiting_by_address: dict[str, dict[C, float]] = {}  # per address, the longest wait first

    def __len__(self) -> int:
        return len(self._address_by_connection)

    def admit(self, connection: C, address: str, now: float) -> C | None:
        """Add a new connection, which waits for its request. Return the connection to evict, if any.

        That is the longest-waiting connection of the address with the most waiting ones. If none is waiting, it is the
        new connection.
        """
        evicted: C | None = None
        if len(self) >= self.capacity:
            busiest = max(self._waiting_by_address.values(), key=len, default=None)
            if busiest is None:
                return connection
            evicted = next(iter(busiest))
            self.remove(evicted)
        self._address_by_connection[connection] = address
        self.mark_waiting(connection, now)
        return evicted

    def mark_waiting(self, connection: C, now: float) -> None:
        """Start or restart the time that a connection waits for its client."""
        address = self._address_by_connection.get(connection)
        if address is not None:
            self.mark_serving(connection)
            self._waiting_by_address.setdefault(address, {})[connection] = now

    def mark_serving(self, connection: C) -> None:
        """Stop the wait of a connection: the server has to act next."""
        address = self._address_by_connection.get(connection, "")
        waiting = self._waiting_by_address.get(address, {})
        waiting.pop(connection, None)
        if not waiting:
            self._waiting_by_address.pop(address, None)

    def remove(self, connection: C) -> None:
        """Remove a connection."""
        self.mark_serving(connection)
        self._address_by_connection.pop(connection, None)

    def timed_out(self, now: float) -> list[C]:
        """Return the connections that have waited too long for their client."""
        expired: list[C] = []
        for waiting in self._waiting_by_address.values():
            for connection, since in waiting.items():
                if now - since < self._timeout_s:
                    break
                expired.append(connection)
        return expired


class ConnectionLog(logging.Filter):
    """Counts events that unauthenticated clients can repeat at will, and logs them in at most one line per minute.

    As a logging filter, it also absorbs such messages from other loggers.
    """

    def __init__(self, now: Callable[[], float] = monotonic_s) -> None:
        super().__init__()
        self._now = now
        self._counts: Counter[str] = Counter()
        self._logged_at: float | None = None

    def filter(self, record: logging.LogRecord) -> bool:
        """Count and drop a known per-connection message. Return whether the record is logged."""
        description = _DESCRIPTION_BY_MESSAGE.get(record.getMessage().partition("\n")[0])
        if description is not None:
            self.count(description)
        return description is None

    def count(self, description: str) -> None:
        """Count one connection under a description."""
        self._counts[description] += 1
        self.flush()

    def flush(self) -> None:
        """Log the counts, unless a line was logged within the last minute."""
        now = self._now()
        if self._counts and (self._logged_at is None or now - self._logged_at >= LOG_INTERVAL_S):
            summary = "; ".join(f"{number:,} {description}" for description, number in self._counts.items())
            self._counts.clear()
            self._logged_at = now
            _log.warning("connections: %s", summary)


class Connections:
    """All connections of a running server.

    Args:
        capacity: the maximum number of open connections.
        now: a monotonic clock, in seconds.
    """

    def __init__(self, capacity: int, now: Callable[[], float] = monotonic_s) -> None:
        self.now = now
        self.table: ConnectionTable[Connection] = ConnectionTable(capacity)
        self.log = ConnectionLog(now)

    def protocol(self, **options: Any) -> Connection:
        """Create the protocol object for a new connection. uvicorn calls this."""
        return Connection(self, **options)

    def abort_timed_out(self) -> None:
        """Abort the connections that have waited too long for their client. Call it about once per second."""
        for connection in self.table.timed_out(self.now()):
            self._abort(connection)
        self.log.flush()

    def admit(self, new: Connection) -> None:
        """Admit a connection, evicting another if needed. Abort it if the server is full and none is waiting."""
        evicted = self.table.admit(new, address_of({"client": new.client}, False), self.now())
        if evicted is not None:
            self._abort(evicted)
            self.log.count(
                "closed to make room for others" if evicted is not new else "rejected because the limit is reached"
            )

    def _abort(self, connection: Connection) -> None:
        self.table.remove(connection)
        connection.transport.abort()


class Connection(H11Protocol):
    """One connection. It reports to the `ConnectionTable` whether it waits for the client or for the server.

    The parser is always h11, which a test checks; uvicorn alone would use whichever parser is installed.
    """

    def __init__(self, connections: Connections, **options: Any) -> None:
        super().__init__(**options)
        self._connections = connections
        self._is_idle = False

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        """Admit the connection if there is capacity or another one can be evicted."""
        super().connection_made(transport)
        self._connections.admit(self)

    def connection_lost(self, exc: Exception | None) -> None:
        """Free the connection's capacity, and cancel a read-only request that is still in progress."""
        self._connections.table.remove(self)
        super().connection_lost(exc)
        scope = cast("dict[str, Any] | None", self.scope)  # None before the first request
        if scope is not None and ON_DISCONNECT in scope:
            scope[ON_DISCONNECT]()

    def data_received(self, data: bytes) -> None:
        """Parse received bytes. The timeout of a request starts with its first byte."""
        if self._is_idle:
            self._is_idle = False
            self._connections.table.mark_waiting(self, self._connections.now())
        super().data_received(data)
        if self._has_whole_request():
            self._connections.table.mark_serving(self)

    def on_response_complete(self) -> None:
        """Wait for the next request, unless it has already arrived."""
        super().on_response_complete()
        if not self._has_whole_request():
            self._is_idle = self.conn.their_state is h11.IDLE
            self._connections.table.mark_waiting(self, self._connections.now())

    def pause_writing(self) -> None:
        """Start waiting for the client, which reads more slowly than the server writes."""
        super().pause_writing()
        self._connections.table.mark_waiting(self, self._connections.now())

    def resume_writing(self) -> None:
        """Stop waiting for the client, which has caught up."""
        super().resume_writing()
        if self._has_whole_request():
            self._connections.table.mark_serving(self)

    def _unsupported_upgrade_warning(self) -> None:
        self._connections.log.count("asked for another protocol than HTTP/1.1")

    def _has_whole_request(self) -> bool:
        return self.conn.their_state not in (h11.IDLE, h11.SEND_BODY, h11.ERROR) and not self.transport.is_closing()


def max_connections(extra_streams: int = 0) -> int:
    """Return how many connections the process can hold while leaving descriptors for its files."""
    descriptors = system.descriptor_limit()
    wanted = CONNECTIONS + max(extra_streams, 0)  # live streams beyond the default take no room from requests
    return wanted if descriptors is None else min(wanted, descriptors // 2)
