"""`Failover`: how long a process waits for a server that is gone, or that hangs after another has replaced it."""

from __future__ import annotations

import contextlib
import logging
import threading
from collections.abc import Callable
from math import inf
from typing import Final

from osprotocol._foundation.clock import monotonic_s, stand_still
from osprotocol._postgres.connections.connection import Connection, CutError, translated
from osprotocol._tracing.error_log import ErrorLog
from osprotocol.errors import EngineError, StoreError

_RETRY_WINDOW_S: Final = 60.0
"""How long to reconnect to a server that was reachable, without an error: longer than clusters take to fail over."""
_RETRY_EVERY_S: Final = 0.2
_SLOW_S: Final = 15.0
"""After this long without a response, check whether another server is the primary now."""
_CHECK_EVERY_S: Final = 2.0
_BEHIND_S: Final = 10.0
"""How long to reject a server that lacks commits this process has seen. After that, they count as lost."""

_log = logging.getLogger("osprotocol")


def open_first_connection(connect: Callable[[], Connection], set_up: Callable[[Connection], None]) -> Connection:
    """Return a new connection on which `set_up` has succeeded. If it is cut, start over within the retry window.

    A server that has never answered is reported at once, because the URL is probably wrong.
    """
    until: float | None = None
    while True:
        connection = None
        try:
            connection = connect()
            with connection.setting_up():
                set_up(connection)
        except EngineError as error:
            was_cut = isinstance(error.__cause__, CutError)
            if was_cut and until is None:
                until = monotonic_s() + _RETRY_WINDOW_S
                _log.warning("%s; reconnecting for up to %g s", error, _RETRY_WINDOW_S)
            may_recover = was_cut or connection is None  # another error of `set_up` would only repeat
            if until is None or not may_recover or monotonic_s() > until:
                raise
        else:
            return connection
        stand_still(_RETRY_EVERY_S)


class Failover:
    """Reopens lost connections, and cuts those that hang on a server that is no longer the primary.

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
        self._server: str | None = None
        self._switching = threading.Lock()
        self._connect = connect
        self._is_behind = is_behind
        self._behind_since = inf
        self._lock = threading.Lock()
        self._connections: list[Connection] = []
        self._until = inf
        self._ended = threading.Event()
        threading.Thread(target=self._watch, name="osprotocol-patience", daemon=True).start()

    def watched(self, connection: Connection) -> Connection:
        """Watch a connection, so that it is cut if it hangs, and return it.

        Connections to another server are cut now: that server may respond again, without the newer commits.

        Raises:
            StoreError: the connection's own server lacks the newest commits.
        """
        with translated(connection.shown):
            is_current = self._check_current(connection)
        with self._lock:
            others = [one for one in self._connections if not one.is_lost]
            self._connections = [*others, connection]
        for one in others:
            if one.server != connection.server:
                one.cut()
        with self._switching, translated(connection.shown):
            if not is_current or self._server not in (None, connection.server):
                self._on_new_server(connection)
            self._server = connection.server
        return connection

    def _check_current(self, connection: Connection) -> bool:
        # On the same server, the event was pruned while this process did not listen.
        if connection.server == self._server or not self._is_behind(connection):
            self._behind_since = inf
            return True
        self._behind_since = min(self._behind_since, monotonic_s())
        if monotonic_s() - self._behind_since < _BEHIND_S:
            connection.close()
            raise StoreError(connection.shown, "the server lacks the newest commits; another one is taking its place")
        return False

    def connect(self) -> Connection:
        """Return a watched connection, or raise at once if none can be opened."""
        return self.watched(self._connect())

    def reconnect(self) -> Connection:
        """Replace a lost connection, retrying while a standby takes over. Never call it on the event loop."""
        until = monotonic_s() + _RETRY_WINDOW_S
        while True:
            try:
                return self.connect()
            except EngineError:
                if monotonic_s() > min(until, self._until):
                    raise
            self._ended.wait(_RETRY_EVERY_S)

    def set_close_timeout(self, seconds: float) -> None:
        """Stop waiting for the server `seconds` from now."""
        self._until = monotonic_s() + seconds

    def end(self) -> None:
        """Stop all waiting, and the watching thread."""
        self._until = 0.0
        self._ended.set()

    def _watch(self) -> None:
        errors = ErrorLog()
        while not self._ended.wait(_CHECK_EVERY_S):
            with errors.guard("cannot check for a failover"):
                now = monotonic_s()
                hanging = [one for one in self._connections if now - one.asked_at > _SLOW_S]
                if hanging and (now > self._until or self._is_replaced(hanging[0])):
                    for connection in hanging:
                        connection.cut()

    def _is_replaced(self, connection: Connection) -> bool:
        """Return whether another server is the primary. If it is still the same one, it may only be slow."""
        with contextlib.closing(self._connect()) as primary:
            return primary.server != connection.server and not self._is_behind(primary)
