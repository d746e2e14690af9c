"""`Failover`: how long a process waits for a server that is gone, or that hangs while another has taken its place."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable
from math import inf
from typing import Final

from osprotocol._clock import monotonic_s
from osprotocol._error_log import ErrorLog
from osprotocol._postgres.connection import Connection
from osprotocol.errors import EngineError, StoreError

_PATIENCE_S: Final = 60.0
"""With a server that was there: longer than clusters take to replace it. Until then nobody gets an error."""
_AGAIN_S: Final = 0.2
_SLOW_S: Final = 15.0
"""After so long without an answer we look whether another server leads now."""
_LOOK_S: Final = 2.0
_BEHIND_S: Final = 10.0
"""So long a server is refused that lacks what this process was told. Then it has lost that, and leads all the same."""


class Failover:
    """Opens a connection again where one was cut, and cuts those that hang at a server that does not lead any more.

    Args:
        connect: opens a connection to the server that leads now.
        is_behind: whether the server of a connection lacks what this process was told.
    """

    def __init__(self, connect: Callable[[], Connection], is_behind: Callable[[Connection], bool]) -> None:
        self._connect = connect
        self._is_behind = is_behind
        self._behind_since = inf
        self._lock = threading.Lock()
        self._connections: list[Connection] = []
        self._until = inf
        self._ended = threading.Event()
        threading.Thread(target=self._watch, name="osprotocol-patience", daemon=True).start()

    def watched(self, connection: Connection) -> Connection:
        """The same connection, which is cut if it hangs.

        Those to another server are cut now: it may answer again, and does not know what happened since.

        Raises:
            StoreError: its own server is such a one.
        """
        self._check_current(connection)
        with self._lock:
            others = [one for one in self._connections if not one.is_lost]
            self._connections = [*others, connection]
        for one in others:
            if one.server != connection.server:
                one.cut()
        return connection

    def _check_current(self, connection: Connection) -> None:
        if not self._is_behind(connection):
            self._behind_since = inf
            return
        self._behind_since = min(self._behind_since, monotonic_s())
        if monotonic_s() - self._behind_since < _BEHIND_S:
            connection.close()
            raise StoreError(connection.shown, "the server lacks the newest commits; another one is taking its place")

    def connect(self) -> Connection:
        """A connection, or the error that there is none now."""
        return self.watched(self._connect())

    def reconnect(self) -> Connection:
        """A connection in place of one that was cut; a standby may need some time to take over. Never on the loop."""
        until = monotonic_s() + _PATIENCE_S
        while True:
            try:
                return self.connect()
            except EngineError:
                if monotonic_s() > min(until, self._until):
                    raise
            self._ended.wait(_AGAIN_S)

    def set_close_timeout(self, seconds: float) -> None:
        """Wait no longer than that from now on."""
        self._until = monotonic_s() + seconds

    def end(self) -> None:
        """Nobody waits any more."""
        self._until = 0.0
        self._ended.set()

    def _watch(self) -> None:
        errors = ErrorLog()
        while not self._ended.wait(_LOOK_S):
            with errors.guard("cannot check for a failover"):
                now = monotonic_s()
                hanging = [one for one in self._connections if now - one.asked_at > _SLOW_S]
                if hanging and (now > self._until or self._is_replaced(hanging[0])):
                    for connection in hanging:
                        connection.cut()

    def _is_replaced(self, connection: Connection) -> bool:
        """Whether another server leads; the same one may only be slow, and so it stays."""
        with contextlib.closing(self._connect()) as leader:
            return leader.server != connection.server and not self._is_behind(leader)
