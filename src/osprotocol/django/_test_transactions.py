"""Lets a test client follow Django's ``atomic()`` blocks, so that a start with ``connection=`` waits for them."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from django.db import connections

from osprotocol._runtime.django_connections import open_blocks
from osprotocol.django.transactions import AfterCommit, _is_committed_by_hand, _is_in_test, _register
from osprotocol.errors import InvalidOptionError

if TYPE_CHECKING:
    from osprotocol._postgres.caller.status import CommitStatus


def can_ask_server(connection: Any) -> bool:
    """Return whether PostgreSQL knows the outcome of a connection's transaction. That of a test never commits."""
    return connection.vendor == "postgresql" and not _is_in_test(connection)


class AtomicTransaction(AfterCommit):
    """Follows the open ``atomic()`` blocks of a connection as their callback, for a project that lacks our app.

    Raises:
        InvalidOptionError: autocommit is off, so nothing tells of the commit.
    """

    def __init__(self, given: Any) -> None:
        self._connection = connections[given.alias]
        self.identity: object = self._connection
        self.input_by_id = {}
        if _is_committed_by_hand(self._connection):
            problem = "has autocommit off, so the test client cannot tell whether it commits; use atomic() instead"
            raise InvalidOptionError("RunOptions.connection", problem)
        self._is_committed = not open_blocks(self._connection)
        if not self._is_committed:
            _register(self._connection, self)

    def __call__(self) -> None:
        """Note the commit."""
        self._is_committed = True

    def status(self) -> CommitStatus:
        """Return the status now. A rollback removes the callbacks of its blocks."""
        is_registered = any(callback is self for _, callback, _ in list(self._connection.run_on_commit))
        if self._is_committed:
            return "committed"
        return "in progress" if is_registered else "aborted"
