"""Keeps a store working through a restart or failover of the PostgreSQL server.

`PostgresStore` gets its first connection from `open_first_connection`, and passes that and all later ones through
`Failover.register`. A server is identified by its start time (`Connection.server`), so a restart counts as a new
server. There are three dangers:

- While a standby takes over, new connections fail for a while. `reconnect` retries.
- Connections to the former primary may hang without an error. They are aborted once another server has taken over, by
  `register` or by a background thread.
- A server may be *behind*: it lacks commits that this process has seen. It may be an outdated primary, so it is
  rejected at first. If no better one appears, it is accepted and those commits count as lost.

The two callbacks that detect and handle lost commits are methods of `Follower` (`_postgres/changes/follower.py`).
"""

import contextlib
import logging
import threading
from collections.abc import Callable
from math import inf
from typing import Final

from osprotocol._foundation.clock import blocking_sleep, monotonic_s
from osprotocol._postgres.connections.connection import Connection, CutError, translating_errors
from osprotocol._tracing.error_log import ErrorLog
from osprotocol.errors import EngineError, StoreError

_RETRY_WINDOW_S: Final = 60.0
"""How long to keep reconnecting to a server that was reachable before. Clusters take less time to fail over."""
_RETRY_EVERY_S: Final = 0.2
_HANGING_AFTER_S: Final = 15.0
"""After a connection has waited this long for a response, the thread checks whether there is a new primary."""
_CHECK_EVERY_S: Final = 2.0
_REJECT_BEHIND_S: Final = 10.0
"""How long to reject a server that lacks commits which this process has seen. After that, they count as lost."""

_log = logging.getLogger("osprotocol")


def open_first_connection(connect: Callable[[], Connection], set_up: Callable[[Connection], None]) -> Connection:
    """Return a new connection on which `set_up` has succeeded.

    If the connection is lost during the setup, start over for up to `_RETRY_WINDOW_S`. A server that has never
    responded is reported at once, because the URL is probably wrong.
    """
    deadline: float | None = None
    while True:
        connection = None
        try:
            connection = connect()
            with connection.setting_up():
                set_up(connection)
        except EngineError as error:
            # `setting_up` gives the error this cause if the server had responded before the connection was lost.
            was_lost = isinstance(error.__cause__, CutError)
            if was_lost and deadline is None:
                deadline = monotonic_s() + _RETRY_WINDOW_S
                _log.warning("%s; reconnecting for up to %g s", error, _RETRY_WINDOW_S)
            may_recover = was_lost or connection is None  # Any other error of `set_up` would only happen again.
            if deadline is None or not may_recover or monotonic_s() > deadline:
                raise
        else:
            return connection
        blocking_sleep(_RETRY_EVERY_S)


class Failover:
    """Opens a store's connections, and aborts those that hang on a server that is no longer the primary.

    Args:
        connect: opens a connection to the current primary.
        is_behind: returns whether the server of a connection lacks commits that this process has seen.
        on_new_server: called with the first connection after a failover or restart, before any other is used.
    """

    def __init__(
        self,
        connect: Callable[[], Connection],
        is_behind: Callable[[Connection], bool],
        on_new_server: Callable[[Connection], None],
    ) -> None:
        self._on_new_server = on_new_server
        # The `Connection.server` of the newest connection.
        self._server: str | None = None
        # Makes other new connections wait until `on_new_server` has returned, and guards `_server`.
        self._switch_lock = threading.Lock()
        self._connect = connect
        self._is_behind = is_behind
        # Since when new connections have led to a server that is behind; infinity if the last one did not.
        self._behind_since = inf
        self._lock = threading.Lock()  # guards the replacement of `_connections`, which is never changed in place
        self._connections: list[Connection] = []
        # When to stop waiting for the server, because the store is closing.
        self._close_deadline = inf
        self._closed = threading.Event()
        threading.Thread(target=self._watch, name="osprotocol-patience", daemon=True).start()

    def register(self, connection: Connection) -> Connection:
        """Register a new connection, so that it is aborted if it hangs, and return it.

        Connections to any other server are aborted at once, because that server may respond again without the newer
        commits.

        Raises:
            StoreError: the connection's own server lacks the newest commits, and is still being rejected.
        """
        with translating_errors(connection.display_url):
            is_current = self._check_current(connection)
        with self._lock:
            others = [other for other in self._connections if not other.is_lost]
            self._connections = [*others, connection]
        for other in others:
            if other.server != connection.server:
                other.abort()
        with self._switch_lock, translating_errors(connection.display_url):
            has_server_changed = self._server not in (None, connection.server)
            if not is_current or has_server_changed:
                self._on_new_server(connection)
            self._server = connection.server
        return connection

    def _check_current(self, connection: Connection) -> bool:
        """Return True if a connection's server is not behind, and False if it is behind but is accepted by now.

        Raises:
            StoreError: the server is behind, and `_REJECT_BEHIND_S` has not passed yet. The connection is then closed.
        """
        # The same server cannot be behind. If it lacks an event, that was pruned while this process did not listen.
        if connection.server == self._server or not self._is_behind(connection):
            self._behind_since = inf
            return True
        self._behind_since = min(self._behind_since, monotonic_s())
        if monotonic_s() - self._behind_since < _REJECT_BEHIND_S:
            connection.close()
            raise StoreError(
                connection.display_url, "the server lacks the newest commits; another one is taking its place"
            )
        return False

    def connect(self) -> Connection:
        """Open and register a connection, or raise at once if that fails."""
        return self.register(self._connect())

    def reconnect(self) -> Connection:
        """Open and register a connection, retrying while a standby takes over. Never call this on the event loop."""
        deadline = monotonic_s() + _RETRY_WINDOW_S
        while True:
            try:
                return self.connect()
            except EngineError:
                if monotonic_s() > min(deadline, self._close_deadline):
                    raise
            self._closed.wait(_RETRY_EVERY_S)

    def set_close_timeout(self, seconds: float) -> None:
        """Stop waiting for the server `seconds` from now."""
        self._close_deadline = monotonic_s() + seconds

    def close(self) -> None:
        """Stop all retries, and end the background thread."""
        self._close_deadline = 0.0
        self._closed.set()

    def _watch(self) -> None:
        """Regularly abort hanging connections if their server was replaced, or the close timeout has passed."""
        errors = ErrorLog()
        while not self._closed.wait(_CHECK_EVERY_S):
            with errors.guard("cannot check for a failover"):
                now = monotonic_s()
                # `waiting_since` is infinite for a connection that awaits no response.
                hanging = [
                    connection for connection in self._connections if now - connection.waiting_since > _HANGING_AFTER_S
                ]
                if hanging and (now > self._close_deadline or self._is_replaced(hanging[0])):
                    for connection in hanging:
                        connection.abort()

    def _is_replaced(self, connection: Connection) -> bool:
        """Return whether another server, which is not behind, has become the primary. The same one may only be slow."""
        with contextlib.closing(self._connect()) as primary:
            return primary.server != connection.server and not self._is_behind(primary)
