"""`Operation`: a unit of work for the `Writer`, and the functions with which a store runs the operations of a batch.

An *operation* here is any write, such as a start or a vote, and not a call of `ctx`. A *batch* is the operations that
share one `Transaction`. Each has its own outcome:

1. The store calls `run_operation` for each operation. Its changes are first only *staged* in the transaction. If it
   raises, it is *rejected*: those changes are discarded, and the rest of the batch continues.
2. The store calls `run_grouped` once, and commits.
3. The `Writer` (`writer.py`) calls each operation's `finished`.

On PostgreSQL, an operation may first get *dry runs*: calls on a throwaway transaction, which only discover its reads.
After a conflict, the whole batch runs again.
"""

from collections.abc import Callable, Iterable, Sequence
from typing import Any, NamedTuple

from osprotocol._store.transaction import Transaction


class Operation:
    """A unit of work to run in a transaction, with a callback for its outcome.

    Attributes:
        error: why the operation was rejected or its batch failed; None after a success.
        result: what `run` returned.
        force_sync: sync the commit to disk even at durability ``normal``. Starts and people's decisions set this.
    """

    __slots__ = ("error", "result")
    error: BaseException | None
    result: Any
    force_sync = False

    @property
    def sequence(self) -> object:
        """Any object that identifies a series of operations which must stay in order.

        A store may reorder a batch to share round trips, but never two operations with the same sequence. None means
        that the operation gets no dry runs, and runs after everything that was queued before it.
        """
        return None

    def run(self, transaction: Transaction) -> Any:
        """Do the work and return its result. An exception rejects the operation. This may be called more than once."""

    def finished(self) -> None:
        """Handle `result` or `error`. Called on the event loop after the operation was committed or rejected."""


class FunctionOperation(Operation):
    """An operation that calls a function.

    Args:
        function: does the work in the transaction.
        done: called with the operation after it was committed or rejected.
        is_pure: the function changes nothing outside the transaction, so it may get dry runs.
    """

    __slots__ = ("_done", "_function", "_is_pure")

    def __init__(
        self,
        function: Callable[[Transaction], Any],
        done: Callable[[Operation], None] | None = None,
        *,
        is_pure: bool = False,
    ) -> None:
        self._function, self._done, self._is_pure = function, done, is_pure

    @property
    def sequence(self) -> object:
        # No other operation has `self` as its sequence, so a pure function depends on none.
        return self if self._is_pure else None

    def run(self, transaction: Transaction) -> Any:
        return self._function(transaction)

    def finished(self) -> None:
        if self._done is not None:
            self._done(self)


class Grouped(NamedTuple):
    """A result with which an operation defers its work, so that one call does it for many operations.

    After all operations of the batch have run, `run_grouped` calls each distinct function once.

    Attributes:
        function: takes the transaction and all items, and returns a result or an exception for each item.
        item: this operation's element in the list of items.
    """

    function: Callable[[Transaction, list[Any]], Sequence[Any]]
    item: Any


def run_operation(transaction: Transaction, operation: Operation) -> None:
    """Run an operation, and set its `result` or `error`. If it is rejected, discard its staged changes."""
    operation.error = operation.result = None  # an earlier try of the batch may have set them
    try:
        operation.result = operation.run(transaction)
        transaction.keep_staged()
    except transaction.batch_errors:  # such as `StoreError`, which fails the whole batch
        raise
    except Exception as error:  # noqa: BLE001 - one operation's error must not fail its whole batch
        transaction.drop_staged()
        operation.error = error


def run_grouped(transaction: Transaction, operations: Iterable[Operation]) -> None:
    """Do the work that operations have deferred by returning `Grouped`, and set their final outcomes."""
    groups: dict[Callable[..., Any], list[Operation]] = {}
    for operation in operations:
        if type(operation.result) is Grouped:
            groups.setdefault(operation.result.function, []).append(operation)
    if groups:  # Most batches have no groups.
        for function, group in groups.items():
            _run_group(transaction, function, group)


def _run_group(transaction: Transaction, function: Callable[..., Any], group: list[Operation]) -> None:
    """Call a `Grouped.function` with the items of the operations in `group`, and give each operation its outcome."""
    items = [member.result.item for member in group]
    group_operation = FunctionOperation(lambda transaction: function(transaction, items))
    run_operation(transaction, group_operation)
    # If the function itself has raised, every operation of the group gets that error.
    outcomes = group_operation.result or [group_operation.error] * len(group)
    for member, outcome in zip(group, outcomes, strict=True):
        if isinstance(outcome, Exception):
            member.result = None
            member.error = outcome
        else:
            member.result = outcome
            member.error = None
