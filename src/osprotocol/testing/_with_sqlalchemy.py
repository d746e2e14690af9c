"""Follows a transaction of SQLAlchemy through its events, where no PostgreSQL server can tell how it ended."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import ExitStack
from typing import TYPE_CHECKING, Any

from sqlalchemy import event, select
from sqlalchemy.engine import Connection
from sqlalchemy.orm import Session, scoped_session
from sqlalchemy.sql.expression import SavepointClause

if TYPE_CHECKING:
    from osprotocol._postgres.caller.status import CommitStatus


def connection_of(given: Any) -> tuple[Connection, Session | None]:
    """Return the connection of a session or connection, in a transaction as after any start.

    The second item is the session if its commit counts as the commit, although it only releases a savepoint. That is
    how SQLAlchemy recommends running a test inside a transaction that never commits.
    """
    given.execute(select(1)).close()
    if isinstance(given, Connection):
        return given, None
    session = given() if isinstance(given, scoped_session) else given
    mode = getattr(session, "join_transaction_mode", None)  # SQLAlchemy 1.4 has none
    is_in_test = mode == "create_savepoint" and isinstance(session.get_bind(), Connection)
    return session.connection(), session if is_in_test else None


def parameters_in_url(connection: Connection) -> dict[str, Any]:
    """Return the parameters for a second connection, beside one of a driver that does not tell them."""
    url = connection.engine.url
    parameters = url.translate_connect_args(username="user", database="dbname")
    return parameters | {name: url.query[name] for name in ("host", "port") if name in url.query}


class ObservedTransaction:
    """The transaction of a connection, from now on. A rollback to an earlier savepoint aborts it too.

    Args:
        connection: it is in a transaction.
        session: a session whose commit counts as well.
        cleanups: gets the removal of the listeners.
    """

    def __init__(self, connection: Connection, session: Session | None, cleanups: ExitStack) -> None:
        self._connection, self._cleanups = connection, cleanups
        self._transaction: Any = connection.get_transaction()
        self.identity: object = self._transaction
        self._later_savepoints: set[str] = set()
        self._is_committing = False
        self._status: CommitStatus = "committed" if connection._is_autocommit_isolation() else "in progress"
        self._listen(connection, "after_execute", self._on_statement)
        self._listen(connection, "rollback_savepoint", self._on_rollback_to)
        self._listen(connection, "rollback", lambda _: self._end("aborted"))
        self._listen(connection, "commit", self._on_commit)
        self._listen(connection.engine, "handle_error", self._on_error)
        if session is not None:
            self._listen(session, "after_commit", self._on_session_commit)

    def status(self) -> CommitStatus:
        """Return the status now, in any thread."""
        # The event precedes the commit, which may still fail. Afterwards, the transaction is no longer active.
        if self._is_committing and not self._transaction.is_active and self._status == "in progress":
            self._status = "committed"
        return self._status

    def _listen(self, target: object, name: str, listener: Callable[..., None]) -> None:
        event.listen(target, name, listener)
        self._cleanups.callback(event.remove, target, name, listener)

    def _end(self, status: CommitStatus) -> None:
        if self.status() == "in progress":
            self._status = status

    def _on_statement(
        self, connection: object, statement: object, rows: object, values: object, options: object, result: object
    ) -> None:
        if isinstance(statement, SavepointClause):
            self._later_savepoints.add(statement.ident)

    def _on_rollback_to(self, connection: object, savepoint: str, context: object) -> None:
        if savepoint not in self._later_savepoints:
            self._end("aborted")

    def _on_commit(self, connection: object) -> None:
        self._is_committing = True

    def _on_error(self, context: Any) -> None:
        if self._is_committing and context.connection is self._connection:
            self._end("aborted")

    def _on_session_commit(self, session: Session) -> None:
        if not session.in_nested_transaction():
            self._end("committed")
