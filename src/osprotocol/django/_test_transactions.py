"""Lets a test client follow Django's ``atomic()`` blocks, so that a start with ``connection=`` waits for the commit.

In production, such a start is written in the caller's PostgreSQL transaction. A test client has a database of its own,
so it holds the start back until the caller's transaction has committed. `testing/_caller_transactions.py` asks
PostgreSQL for the outcome where it can, and otherwise uses `AtomicTransaction`.
"""

from typing import TYPE_CHECKING, Any

from django.db import connections

from osprotocol._runtime.django_connections import open_blocks
from osprotocol.django.transactions import AfterCommit, _is_in_test, _needs_manual_commit, _register_on_commit
from osprotocol.errors import InvalidOptionError

if TYPE_CHECKING:
    from osprotocol._postgres.caller.status import CommitStatus


def can_ask_server(connection: Any) -> bool:
    """Return whether PostgreSQL can report the outcome of a connection's transaction.

    It cannot inside a Django test case, whose enclosing transaction never commits.
    """
    return connection.vendor == "postgresql" and not _is_in_test(connection)


class AtomicTransaction(AfterCommit):
    """Tracks whether the open ``atomic()`` blocks of a connection commit, by being their ``on_commit`` callback.

    The test client creates one when a run is started, and then polls `status`. This works without this library's Django
    app.

    The class extends `AfterCommit` only to pass two ``isinstance`` checks in `transactions.py`: `_register_on_commit`
    keeps it ahead of the application's callbacks, and `_check_deferred_keys` reads its `input_by_id`. It has no runs of
    its own, so it does not call the constructor of `AfterCommit`, and `input_by_id` is empty.

    Attributes:
        identity: the connection, by which the test client tells transactions apart.

    Raises:
        InvalidOptionError: autocommit is off, so Django does not report the commit.
    """

    def __init__(self, connection: Any) -> None:
        # The argument may be the proxy `django.db.connection`. Get the real connection of this thread.
        self._connection = connections[connection.alias]
        self.identity: object = self._connection
        self.input_by_id = {}
        if _needs_manual_commit(self._connection):
            problem = "has autocommit off, so the test client cannot tell whether it commits; use atomic() instead"
            raise InvalidOptionError("RunOptions.connection", problem)
        # Outside any block, every statement commits at once, so there is nothing to wait for.
        self._is_committed = not open_blocks(self._connection)
        if not self._is_committed:
            _register_on_commit(self._connection, self)

    def __call__(self) -> None:
        """Record that the transaction has committed."""
        self._is_committed = True

    def status(self) -> CommitStatus:
        """Return the transaction's current status.

        Django does not report a rollback, but it removes the callbacks of the blocks that were rolled back.
        """
        # The connection's thread may commit meanwhile, so copy the list, and read `_is_committed` only afterward.
        is_registered = any(callback is self for _, callback, _ in list(self._connection.run_on_commit))
        if self._is_committed:
            return "committed"
        return "in progress" if is_registered else "aborted"
