"""Asks PostgreSQL whether a caller's transaction has committed, without storing anything in its database.

Test clients use it, because their runs are in another database, and because not every driver has a hook for its commit.
"""

from __future__ import annotations

import threading
from collections.abc import Mapping
from typing import Any, Literal

import psycopg

from osprotocol._postgres.caller.transaction import execute_on
from osprotocol._store.queries import read_queries
from osprotocol.errors import EngineError

Status = Literal["in progress", "committed", "aborted"]
_SQL = read_queries("_postgres", "start.sql")
_CONNECT_TIMEOUT_S = 10


def read_position(connection: Any) -> Any:
    """Return the text that `Server.transaction_at` takes; for an async connection, an awaitable of it."""
    return execute_on(connection, _SQL["position"], {})


def parameters_of(driver_connection: Any) -> dict[str, Any]:
    """Return the parameters for a second connection beside one of psycopg or psycopg2."""
    info = driver_connection.info
    given = info.get_parameters() if hasattr(info, "get_parameters") else {}
    return given | {name: getattr(info, name) for name in ("host", "port", "dbname", "user", "password")}


class Server:
    """A connection to a caller's server, for any thread.

    It is open only while transactions are in progress, so that it never keeps a test from dropping its database.
    """

    def __init__(self, parameters: Mapping[str, Any]) -> None:
        self._parameters = {**parameters, "connect_timeout": _CONNECT_TIMEOUT_S}
        self._lock = threading.Lock()
        self._connection: psycopg.Connection | None = None
        self._in_progress: set[int] = set()

    def transaction_at(self, position: str | bytes) -> ServerTransaction:
        """Return the transaction, or the part of it after a savepoint, that `read_position` has found.

        Raises:
            EngineError: the server cannot be asked about it.
        """
        started_at, outermost, innermost = (position.decode() if isinstance(position, bytes) else position).split()
        transaction = ServerTransaction(self, started_at, int(outermost), int(innermost))
        transaction.status()  # so that the start itself fails if no second connection is possible
        return transaction

    def status_of(self, transaction_id: int, started_at: str) -> Status:
        """Return the status of a transaction on the server that started at that time."""
        with self._lock:
            self._in_progress.discard(transaction_id)
            try:
                status = self._read_status(transaction_id, started_at)
                if status == "in progress":
                    self._in_progress.add(transaction_id)
                return status
            finally:
                if not self._in_progress:
                    self._disconnect()

    def _read_status(self, transaction_id: int, started_at: str) -> Status:
        try:
            if self._connection is None or self._connection.closed:
                self._connection = psycopg.connect(autocommit=True, prepare_threshold=None, **self._parameters)
            status: Status | None
            [(status,)] = self._connection.execute(_SQL["status"], {"id": transaction_id, "started_at": started_at})
        except psycopg.Error as error:
            raise self._unknown(f"a second connection to it failed ({str(error).strip()})") from error
        if status is None:
            raise self._unknown("a second connection led to another server, or this one has restarted")
        return status

    def _unknown(self, reason: str) -> EngineError:
        problem = f"the test client cannot tell whether your transaction commits, because {reason}"
        advice = "allow that connection, or test with connect(url)"
        return EngineError(f"database {self._parameters.get('dbname')}", f"{problem}; {advice}")

    def close(self) -> None:
        """Close the connection."""
        with self._lock:
            self._disconnect()

    def _disconnect(self) -> None:
        if self._connection is not None:
            self._connection.close()
            self._connection = None


class ServerTransaction:
    """A caller's transaction, from its newest savepoint on. A rollback to that savepoint aborts it too.

    Attributes:
        identity: equal for all parts of one transaction.
    """

    def __init__(self, server: Server, started_at: str, outermost: int, innermost: int) -> None:
        self.identity: object = (started_at, outermost)
        self._server, self._started_at, self._id = server, started_at, innermost
        self._status: Status = "in progress"

    def status(self) -> Status:
        """Return the status now.

        Raises:
            EngineError: the server cannot be asked.
        """
        if self._status == "in progress":
            self._status = self._server.status_of(self._id, self._started_at)
        return self._status
