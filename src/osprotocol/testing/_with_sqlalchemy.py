"""Follows a SQLAlchemy transaction through its events, where no PostgreSQL server can report how it ended.

In a test, a start with ``connection=`` is held until the application's transaction commits. `_caller_transactions.py`
uses this module if the application's database is not PostgreSQL, or if the test runs inside a transaction that never
commits.
"""

from collections.abc import Callable
from contextlib import ExitStack
from typing import TYPE_CHECKING, Any

from sqlalchemy import event, select
from sqlalchemy.engine import Connection
from sqlalchemy.orm import Session, scoped_session
from sqlalchemy.sql.expression import SavepointClause

if TYPE_CHECKING:
    from osprotocol._postgres.caller.status import CommitStatus


def connection_of(session_or_connection: Any) -> tuple[Connection, Session | None]:
    """Return the underlying connection, with a transaction begun, and the session whose commit counts as the commit.

    The session is None unless it has the mode ``create_savepoint``, which SQLAlchemy recommends for a test inside an
    outer transaction that never commits. The commit of such a session only releases a savepoint.
    """
    # SQLAlchemy begins a transaction at the first statement, as it would at a real start.
    session_or_connection.execute(select(1)).close()
    if isinstance(session_or_connection, Connection):
        return session_or_connection, None
    session = session_or_connection() if isinstance(session_or_connection, scoped_session) else session_or_connection
    mode = getattr(session, "join_transaction_mode", None)  # SQLAlchemy 1.4 has none
    is_in_test = mode == "create_savepoint" and isinstance(session.get_bind(), Connection)
    return session.connection(), session if is_in_test else None


def parameters_in_url(connection: Connection) -> dict[str, Any]:
    """Return the parameters for a second connection from the engine's URL, for drivers that do not expose them."""
    url = connection.engine.url
    parameters = url.translate_connect_args(username="user", database="dbname")
    return parameters | {name: url.query[name] for name in ("host", "port") if name in url.query}


class ObservedTransaction:
    """The current transaction of a connection, observed from one start on. It implements `CallerTransaction`.

    A rollback to a savepoint from before the start also counts as an abort, because it would undo the start.

    Args:
        connection: a connection that is in a transaction.
        session: a session whose commit also counts as the commit; None if only the connection's commit counts.
        cleanups: receives the callbacks that remove the event listeners.
    """

    def __init__(self, connection: Connection, session: Session | None, cleanups: ExitStack) -> None:
        self._connection, self._cleanups = connection, cleanups
        self._transaction: Any = connection.get_transaction()
        self.identity: object = self._transaction
        self._later_savepoints: set[str] = set()
        """The names of the savepoints that were created after the start. A rollback to one of them keeps the start."""
        self._is_committing = False
        """Whether the connection has begun to commit. `status` explains why that is not yet a success."""
        self._status: CommitStatus = "committed" if connection._is_autocommit_isolation() else "in progress"
        self._listen(connection, "after_execute", self._on_statement)
        self._listen(connection, "rollback_savepoint", self._on_rollback_to)
        self._listen(connection, "rollback", lambda _: self._end("aborted"))
        self._listen(connection, "commit", self._on_commit)
        self._listen(connection.engine, "handle_error", self._on_error)
        if session is not None:
            self._listen(session, "after_commit", self._on_session_commit)

    def status(self) -> CommitStatus:
        """Return ``in progress``, ``committed`` or ``aborted``. This may be called from any thread."""
        # SQLAlchemy fires "commit" before the commit, which may still fail. The commit has succeeded once the
        # transaction is inactive and `_on_error` has not been called.
        if self._is_committing and not self._transaction.is_active and self._status == "in progress":
            self._status = "committed"
        return self._status

    def _listen(self, target: object, name: str, listener: Callable[..., None]) -> None:
        event.listen(target, name, listener)
        self._cleanups.callback(event.remove, target, name, listener)

    def _end(self, status: CommitStatus) -> None:
        """Set the final status, unless the transaction already has one."""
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
        """Count an error during this connection's commit as an abort. The engine reports those of all connections."""
        if self._is_committing and context.connection is self._connection:
            self._end("aborted")

    def _on_session_commit(self, session: Session) -> None:
        # SQLAlchemy also fires "after_commit" when a `begin_nested()` block ends.
        if not session.in_nested_transaction():
            self._end("committed")
