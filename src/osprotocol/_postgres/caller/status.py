"""Finds out whether the application's PostgreSQL transaction has committed, without storing anything there.

Test clients need this for starts with ``connection=``: their runs are in another database, and must begin only if the
application commits. Not every driver has a hook for its commit. So the id of the transaction is read on the
application's connection, and its status is queried on a second connection. An id is only meaningful together with the
server's start time, which distinguishes that server from others and from itself after a restart.

`testing/_caller_transactions.py` calls `read_transaction_ids`, passes the result to
`CallerServer.transaction_from_ids`, and then polls `ServerTransaction.status`.
"""

import threading
from collections.abc import Iterable, Mapping
from typing import Any, Literal

import psycopg

from osprotocol._postgres.caller.transaction import execute_on
from osprotocol._store.queries import read_queries
from osprotocol.errors import EngineError

CommitStatus = Literal["in progress", "committed", "aborted"]
_SQL = read_queries("_postgres", "start.sql")
_CONNECT_TIMEOUT_S = 10


def read_transaction_ids(connection: Any) -> Any:
    """Identify the current transaction of `connection`, as a text for `CallerServer.transaction_from_ids`.

    The text has the server's start time, the id of the top-level transaction, and the id of its innermost
    subtransaction. For an async connection, an awaitable of the text is returned.
    """
    # The query also writes: it creates and removes a large object, which gives the subtransaction an id.
    return execute_on(connection, _SQL["position"], {})


def parameters_of(driver_connection: Any) -> dict[str, Any]:
    """Return the parameters for a second connection to the database of a psycopg or psycopg2 connection."""
    info = driver_connection.info
    # psycopg2 has no `get_parameters`.
    explicit_parameters = info.get_parameters() if hasattr(info, "get_parameters") else {}
    return explicit_parameters | {name: getattr(info, name) for name in ("host", "port", "dbname", "user", "password")}


class CallerServer:
    """Queries the status of transactions on the application's server, from any thread.

    Its connection is open only while a queried transaction is in progress, so that it never keeps a test from dropping
    its database.
    """

    def __init__(self, parameters: Mapping[str, Any]) -> None:
        self._parameters = {**parameters, "connect_timeout": _CONNECT_TIMEOUT_S}
        self._lock = threading.Lock()
        self._connection: psycopg.Connection | None = None
        self._in_progress: set[int] = set()
        """The ids of the transactions that were in progress when they were last queried."""

    def transaction_from_ids(self, ids: str | bytes) -> ServerTransaction:
        """Return a handle on the transaction that `ids`, a result of `read_transaction_ids`, identifies.

        Raises:
            EngineError: the status of the transaction cannot be queried.
        """
        server_started_at, top_level_id, subtransaction_id = (ids.decode() if isinstance(ids, bytes) else ids).split()
        transaction = ServerTransaction(self, server_started_at, int(top_level_id), int(subtransaction_id))
        transaction.status()  # Query once, so that the start itself fails if a second connection is impossible.
        return transaction

    def status_of(self, transaction_id: int, server_started_at: str) -> CommitStatus:
        """Return the status of a transaction or subtransaction.

        Raises:
            EngineError: the query failed, or reached a server with another start time than `server_started_at`.
        """
        with self._lock:
            self._in_progress.discard(transaction_id)
            try:
                status = self._read_status(transaction_id, server_started_at)
                if status == "in progress":
                    self._in_progress.add(transaction_id)
                return status
            finally:
                if not self._in_progress:
                    self._disconnect()

    def _read_status(self, transaction_id: int, server_started_at: str) -> CommitStatus:
        try:
            if self._connection is None or self._connection.closed:
                self._connection = psycopg.connect(autocommit=True, prepare_threshold=None, **self._parameters)
            rows: Iterable[tuple[CommitStatus | None]] = self._connection.execute(
                _SQL["status"], {"id": transaction_id, "started_at": server_started_at}
            )
            [(status,)] = rows
        except psycopg.Error as error:
            raise self._unknown_status_error(f"a second connection to it failed ({str(error).strip()})") from error
        if status is None:
            raise self._unknown_status_error("a second connection led to another server, or this one has restarted")
        return status

    def _unknown_status_error(self, reason: str) -> EngineError:
        """Return the error to raise when the status of a transaction cannot be determined."""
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
    """The subtransaction in which the application has started a run; without a savepoint, its whole transaction.

    The status is also ``aborted`` if the application only rolls back to the savepoint.

    Attributes:
        identity: equal for all subtransactions of one top-level transaction.
    """

    def __init__(self, server: CallerServer, server_started_at: str, top_level_id: int, subtransaction_id: int) -> None:
        self.identity: object = (server_started_at, top_level_id)
        self._server, self._server_started_at, self._id = server, server_started_at, subtransaction_id
        self._status: CommitStatus = "in progress"

    def status(self) -> CommitStatus:
        """Return the current status. The server is queried only until the transaction has ended.

        Raises:
            EngineError: the status cannot be queried.
        """
        if self._status == "in progress":
            self._status = self._server.status_of(self._id, self._server_started_at)
        return self._status
