"""Lets the steps of a test use the test's Django connections, so that they see its uncommitted rows.

A Django test case runs in a transaction that never commits, and each thread has its own connections. A step runs in
another thread, so it would not see the test's data. `testing/blocking.py` therefore creates a `Lender` in the test's
thread, and runs each step inside `Lender.lent`. It also enters `Lender.committing_blocks`.

There are two kinds of ``atomic()`` blocks: the test case's, which Django marks with ``_from_testcase``, and the
application's. `open_blocks` returns only the application's.
"""

import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from typing import Any
from unittest.mock import patch

from django.db import DatabaseError, connections, transaction

from osprotocol._runtime.django_connections import open_blocks
from osprotocol.django.transactions import AfterCommit


class Lender:
    """Lends the Django connections of the thread that creates it to other threads.

    The caller must ensure that only one thread uses the connections at a time, which `testing/turns.py` does.
    """

    def __init__(self) -> None:
        self._thread = threading.get_ident()
        self._connections = connections.all()

    @property
    def can_lend(self) -> bool:
        """Whether the calling thread owns the connections, and the application has no transaction open on them."""
        return threading.get_ident() == self._thread and not any(map(open_blocks, self._connections))

    @contextmanager
    def lent(self) -> Iterator[None]:
        """Make the test's connections those of the calling thread, for the duration of the block."""
        with ExitStack() as stack:
            previous_by_alias = {existing.alias: existing for existing in connections.all(initialized_only=True)}
            for connection in self._connections:
                # Without this, Django rejects the use of a connection in another thread than the one that created it.
                connection.inc_thread_sharing()
                stack.callback(connection.dec_thread_sharing)
                connections[connection.alias] = connection
                stack.callback(_restore, connection.alias, previous_by_alias.get(connection.alias))
                if connection.in_atomic_block:
                    stack.enter_context(_protecting_transaction(connection))
            yield

    @contextmanager
    def committing_blocks(self, after_block: Callable[[], None]) -> Iterator[None]:
        """Treat the end of the application's outermost ``atomic()`` block as a commit for the runs that it has started.

        Such starts wait for ``on_commit`` (see `transactions.py`), which Django never calls inside a test's
        transaction. So this patches `Atomic.__exit__` to store them. The application's own callbacks are not called.

        Args:
            after_block: called after each such block, if the connections can be lent again.
        """
        original_exit = transaction.Atomic.__exit__

        def leave_and_start(block: Any, *error: Any) -> None:
            original_exit(block, *error)
            connection = transaction.get_connection(block.using)
            # Nothing would commit here in production: the block is the test case's own, is nested, or must be rolled
            # back.
            if block._from_testcase or open_blocks(connection) or connection.needs_rollback:
                return
            # If the block was rolled back, Django has already removed its callbacks.
            for _, callback, _ in list(connection.run_on_commit):
                # This stores the deferred runs. The callback stays in the list, but a second call has no effect.
                if isinstance(callback, AfterCommit):
                    callback()
            if self.can_lend:
                after_block()

        with patch.object(transaction.Atomic, "__exit__", leave_and_start):
            yield


def _restore(alias: str, previous: Any) -> None:
    """Give the calling thread its previous connection for `alias` back, or none if `previous` is None."""
    if previous is not None:
        connections[alias] = previous
    else:
        with suppress(AttributeError):  # The step may have removed the connection already.
            del connections[alias]


@contextmanager
def _protecting_transaction(connection: Any) -> Iterator[None]:
    """Keep the test's transaction usable, even if a step closes the connection or its SQL fails.

    The step runs in a savepoint, and `close` does nothing meanwhile.
    """
    # The transaction is already broken, so it cannot have a savepoint.
    if connection.needs_rollback:
        yield
        return
    savepoint = transaction.atomic(connection.alias)
    # Mark the block as Django marks those of a test case, so that it does not count as the application's transaction.
    savepoint._from_testcase = True
    savepoint.__enter__()
    try:
        with patch.object(connection, "close", lambda: None):
            yield
    finally:
        # Exit as if there were no exception. The writes of a step that raises then stay, as in production, unless the
        # database has aborted the transaction.
        with suppress(DatabaseError):
            savepoint.__exit__(None, None, None)
