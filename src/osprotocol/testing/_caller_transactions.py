"""`CallerTransactions`: finds the transaction of a connection that a start gets as ``connection=``."""

from __future__ import annotations

import threading
from contextlib import ExitStack
from functools import partial
from typing import TYPE_CHECKING, Any, Protocol

from osprotocol._foundation.extras import require_extra
from osprotocol._postgres.caller.kinds import call_as_caller, kind_of, reject_async, usable_kind_of

if TYPE_CHECKING:
    from osprotocol._postgres.caller.status import CallerServer, CommitStatus


class CallerTransaction(Protocol):
    """What a caller's transaction does from one start on.

    Attributes:
        identity: equal for all starts in one transaction.
    """

    identity: object

    def status(self) -> CommitStatus:
        """Return the status now, in any thread. It is ``aborted`` also after a rollback to an earlier savepoint."""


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
            InvalidOptionError: PostgreSQL's engine would reject the connection as well.
            EngineError: its server cannot be asked about the transaction.
        """
        found: CallerTransaction
        kind = usable_kind_of(connection)
        if kind == "async psycopg":
            from osprotocol._postgres.caller.status import parameters_of, read_transaction_ids

            position = await read_transaction_ids(connection)
            found = self._server(parameters_of(connection)).transaction_from_ids(position)
        elif kind == "async sqlalchemy":
            is_scoped_session = callable(connection)
            found = await (connection() if is_scoped_session else connection).run_sync(self._of_sqlalchemy)
        else:
            found = await call_as_caller(partial(self.find_blocking, connection))
        return found

    def find_blocking(self, connection: Any) -> CallerTransaction:
        """As `find`, in the thread that owns a connection that is not async."""
        kind = kind_of(connection)
        reject_async(kind)
        if kind == "sqlalchemy":
            return self._of_sqlalchemy(connection)
        if kind == "django":
            return self._of_django(connection)
        return self._on_server(connection, connection)

    def _of_sqlalchemy(self, given: Any) -> CallerTransaction:
        from osprotocol.testing._with_sqlalchemy import ObservedTransaction, connection_of, parameters_in_url

        connection, session = connection_of(given)
        if connection.dialect.name != "postgresql" or session is not None:
            return ObservedTransaction(connection, session, self._cleanups)
        driver_connection = connection.connection.driver_connection
        is_psycopg = hasattr(driver_connection, "info")
        return self._on_server(connection, driver_connection if is_psycopg else parameters_in_url(connection))

    def _of_django(self, connection: Any) -> CallerTransaction:
        from osprotocol.django._test_transactions import AtomicTransaction, can_ask_server

        if not can_ask_server(connection):
            return AtomicTransaction(connection)
        connection.ensure_connection()
        return self._on_server(connection, connection.connection)

    def _on_server(self, connection: Any, way_in: Any) -> CallerTransaction:
        """Let PostgreSQL follow the transaction. `way_in` is the driver's connection, or the parameters of one."""
        require_extra("postgres", "a start in a transaction of PostgreSQL")
        from osprotocol._postgres.caller.status import parameters_of, read_transaction_ids

        position = read_transaction_ids(connection)
        return self._server(way_in if isinstance(way_in, dict) else parameters_of(way_in)).transaction_from_ids(
            position
        )

    def _server(self, parameters: dict[str, Any]) -> CallerServer:
        from osprotocol._postgres.caller.status import CallerServer

        name = repr(parameters)
        with self._lock:
            if name not in self._server_by_parameters:
                server = self._server_by_parameters[name] = CallerServer(parameters)
                self._cleanups.callback(server.close)
            return self._server_by_parameters[name]
