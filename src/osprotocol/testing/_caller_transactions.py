"""Finds the open transaction of the connection that an application passes to a start as ``connection=``.

In a test, `_pending_starts.py` holds such a start until that transaction commits, so it must learn how the transaction
ends. Where possible, the PostgreSQL server is queried through a second connection (`_postgres/caller/status.py`). For
other databases, and for tests that run inside a transaction that never commits, SQLAlchemy's events
(`_with_sqlalchemy.py`) or Django's ``atomic()`` blocks (`django/_test_transactions.py`) are observed instead. Those
modules need optional packages, so they are imported on first use.
"""

import threading
from contextlib import ExitStack
from functools import partial
from typing import TYPE_CHECKING, Any, Protocol

from osprotocol._foundation.extras import require_extra
from osprotocol._postgres.caller.kinds import call_as_caller, kind_of, reject_async, usable_kind_of

if TYPE_CHECKING:
    from osprotocol._postgres.caller.status import CallerServer, CommitStatus


class CallerTransaction(Protocol):
    """The application's transaction, observed from the moment of one start.

    Attributes:
        identity: a value that is equal for all starts in the same transaction.
    """

    identity: object

    def status(self) -> CommitStatus:
        """Return ``in progress``, ``committed`` or ``aborted``. This may be called from any thread.

        A rollback to a savepoint from before the start also counts as ``aborted``.
        """


class CallerTransactions:
    """Finds transactions, and owns the listeners and connections that follow them."""

    def __init__(self) -> None:
        self._cleanups = ExitStack()
        self._server_by_parameters: dict[str, CallerServer] = {}
        self._lock = threading.Lock()

    def close(self) -> None:
        """Stop following all transactions."""
        self._cleanups.close()

    async def find(self, connection: Any) -> CallerTransaction:
        """Return the current transaction of a connection that the calling task passes to a start.

        Raises:
            InvalidOptionError: the PostgreSQL engine would reject this connection as well.
            EngineError: the connection's server cannot be queried about the transaction.
        """
        transaction: CallerTransaction
        kind = usable_kind_of(connection)
        if kind == "async psycopg":
            from osprotocol._postgres.caller.status import parameters_of, read_transaction_ids

            transaction_ids = await read_transaction_ids(connection)
            transaction = self._server_for(parameters_of(connection)).transaction_from_ids(transaction_ids)
        elif kind == "async sqlalchemy":
            # Calling an `async_scoped_session` returns its session. `run_sync` passes the underlying sync object.
            is_scoped_session = callable(connection)
            transaction = await (connection() if is_scoped_session else connection).run_sync(self._find_for_sqlalchemy)
        else:
            transaction = await call_as_caller(partial(self.find_blocking, connection))
        return transaction

    def find_blocking(self, connection: Any) -> CallerTransaction:
        """Return the current transaction of a sync connection. Call this in the thread that owns the connection."""
        kind = kind_of(connection)
        reject_async(kind)
        if kind == "sqlalchemy":
            return self._find_for_sqlalchemy(connection)
        if kind == "django":
            return self._find_for_django(connection)
        return self._follow_on_server(connection, connection)

    def _find_for_sqlalchemy(self, session_or_connection: Any) -> CallerTransaction:
        """Return the current transaction of a sync SQLAlchemy session or connection."""
        from osprotocol.testing._with_sqlalchemy import ObservedTransaction, connection_of, parameters_in_url

        connection, test_session = connection_of(session_or_connection)
        # The commit of a `test_session` only releases a savepoint, so the server would never report a commit.
        if connection.dialect.name != "postgresql" or test_session is not None:
            return ObservedTransaction(connection, test_session, self._cleanups)
        driver_connection = connection.connection.driver_connection
        is_psycopg = hasattr(driver_connection, "info")
        return self._follow_on_server(connection, driver_connection if is_psycopg else parameters_in_url(connection))

    def _find_for_django(self, connection: Any) -> CallerTransaction:
        from osprotocol.django._test_transactions import AtomicTransaction, can_ask_server

        if not can_ask_server(connection):
            return AtomicTransaction(connection)
        connection.ensure_connection()
        return self._follow_on_server(connection, connection.connection)

    def _follow_on_server(self, connection: Any, parameter_source: Any) -> CallerTransaction:
        """Return the current transaction of `connection` as an object that queries PostgreSQL for its status.

        The queries need a second connection. `parameter_source` is a dict of its parameters, or a psycopg connection
        from which to copy them.
        """
        require_extra("postgres", "a start in a transaction of PostgreSQL")
        from osprotocol._postgres.caller.status import parameters_of, read_transaction_ids

        transaction_ids = read_transaction_ids(connection)
        return self._server_for(
            parameter_source if isinstance(parameter_source, dict) else parameters_of(parameter_source)
        ).transaction_from_ids(transaction_ids)

    def _server_for(self, parameters: dict[str, Any]) -> CallerServer:
        """Return the shared `CallerServer` for these connection parameters, and create it on first use."""
        from osprotocol._postgres.caller.status import CallerServer

        cache_key = repr(parameters)
        with self._lock:
            if cache_key not in self._server_by_parameters:
                server = self._server_by_parameters[cache_key] = CallerServer(parameters)
                self._cleanups.callback(server.close)
            return self._server_by_parameters[cache_key]
