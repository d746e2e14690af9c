"""`Lender`: lets steps use the connections of a test, so that they see its uncommitted rows."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from typing import Any
from unittest.mock import patch

from django.db import DatabaseError, connections, transaction

from osprotocol._runtime.django_connections import open_blocks
from osprotocol.django.transactions import AfterCommit


class Lender:
    """Has the connections of the thread that creates it. The caller sees to it that one thread uses them at a time."""

    def __init__(self) -> None:
        self._thread = threading.get_ident()
        self._connections = connections.all()

    @property
    def can_lend(self) -> bool:
        """Whether the calling thread owns the connections, and has no transaction of the application open on them."""
        return threading.get_ident() == self._thread and not any(map(open_blocks, self._connections))

    @contextmanager
    def lent(self) -> Iterator[None]:
        """Make them the connections of the calling thread."""
        with ExitStack() as stack:
            own = {one.alias: one for one in connections.all(initialized_only=True)}
            for connection in self._connections:
                connection.inc_thread_sharing()
                stack.callback(connection.dec_thread_sharing)
                connections[connection.alias] = connection
                stack.callback(_restore, connection.alias, own.get(connection.alias))
                if connection.in_atomic_block:
                    stack.enter_context(_keeping_transaction(connection))
            yield

    @contextmanager
    def committing_blocks(self, after_block: Callable[[], None]) -> Iterator[None]:
        """Store the starts of an ``atomic()`` block at its end, also inside a test's transaction, which never commits.

        Args:
            after_block: called when the connections can be lent again.
        """
        leave = transaction.Atomic.__exit__

        def leave_and_start(block: Any, *error: Any) -> None:
            leave(block, *error)
            connection = transaction.get_connection(block.using)
            if block._from_testcase or open_blocks(connection) or connection.needs_rollback:
                return
            for _, callback, _ in list(connection.run_on_commit):  # a rollback has removed those of its block
                if isinstance(callback, AfterCommit):
                    callback()
            if self.can_lend:
                after_block()

        with patch.object(transaction.Atomic, "__exit__", leave_and_start):
            yield


def _restore(alias: str, own: Any) -> None:
    if own is not None:
        connections[alias] = own
    else:
        with suppress(AttributeError):  # the step has removed it
            del connections[alias]


@contextmanager
def _keeping_transaction(connection: Any) -> Iterator[None]:
    """Keep the test's transaction alive, whether a step closes the connection or its SQL fails."""
    if connection.needs_rollback:
        yield
        return
    savepoint = transaction.atomic(connection.alias)
    savepoint._from_testcase = True
    savepoint.__enter__()
    try:
        with patch.object(connection, "close", lambda: None):
            yield
    finally:
        # The writes of a step that raises stay, as in production, unless the database has aborted the transaction.
        with suppress(DatabaseError):
            savepoint.__exit__(None, None, None)
