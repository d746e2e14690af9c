"""Runs steps with ``transaction=`` inside a transaction of the application's database, exactly once.

The journal may be in another database, so a crash can come between the application's commit and the step's record. The
transaction therefore also writes a *receipt*, a row with the step's result. A later try that finds the receipt returns
its result instead of writing the rows again. `_runtime/receipts/` implements that for Django and SQLAlchemy.

Before the first try, `execute.py` calls `add_receipt` and journals the receipt's key, so that later passes find the
receipt. The key is the usual idempotency key, followed by `RECEIPT_MARK` and a random part. The usual key alone would
not do: a run that is deleted and started again can have the same id, and so can the runs of two tests.

The engine calls `check_declared_transactions` separately, to report a wrong option before any step uses it.
"""

import functools
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any
lazy import sqlite3

from osprotocol._definition import transactions
from osprotocol._foundation.ids import random_uuid
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.operations.losses import report_losses
from osprotocol._runtime.operations.steps.call import StepCall
from osprotocol._runtime.receipts.table import Receipt
from osprotocol._runtime.stored.events import RECEIPT_MARK
from osprotocol.context import current_step
from osprotocol.errors import InvalidOptionError, SecondLibraryError
from osprotocol.workflow import StepDefinition
lazy from osprotocol._runtime.receipts import with_django


def has_receipt_key(call: StepCall) -> bool:
    """Return whether a call's idempotency key is that of a receipt, because an earlier try was transactional.

    The keys of a fork have another prefix, so a fork ignores its source's receipts and writes the rows again.
    """
    key = call.key or ""
    return key.startswith(f"{call.attempt.claim.state.step_key_prefix}:") and RECEIPT_MARK in key


def add_receipt(call: StepCall) -> None:
    """Wrap a call's function so that it runs in the transaction, and make the receipt's key its idempotency key."""
    key, definition, source = call.key, call.definition, call.definition.options.transaction
    # Keep the key of an earlier pass or attempt, because its receipt may exist.
    if key is None or not has_receipt_key(call):
        random_part = random_uuid()[-12:]
        key = f"{call.attempt.claim.state.step_key_prefix}:{call.position}{RECEIPT_MARK}{random_part}"
    assert source is not None
    receipt = Receipt(key, call.name, definition.result.load, functools.partial(_dump, call.attempt, definition))
    # A string is the alias of a Django database. Anything else creates SQLAlchemy sessions.
    if isinstance(source, str):
        transact = functools.partial(with_django.call_in_transaction, source, receipt)
    else:
        from osprotocol._runtime.receipts import with_sqlalchemy

        run = with_sqlalchemy.call_in_transaction_async if definition.is_async else with_sqlalchemy.call_in_transaction
        transact = functools.partial(run, source, receipt)

    @functools.wraps(definition.function)
    def in_transaction(*args: Any, **kwargs: Any) -> Any:
        def call_function(transaction: Any) -> Any:
            transactions.current.set(transaction)  # in the step's own copy of the context variables
            return definition.function(*args, **kwargs)

        return transact(call_function)

    call.redefine(replace(definition, function=in_transaction), key)


def _dump(attempt: Attempt, definition: StepDefinition, value: Any) -> tuple[str, Any]:
    """Return a result as it is stored, and as the workflow receives it.

    This is called before the commit, so the transaction is rolled back if the result cannot be stored, or if the step
    has been cancelled or has timed out.
    """
    report = functools.partial(report_losses, attempt)
    # `drain` consumes a lazy result, such as a generator. `report` is told of any parts that storing loses.
    data, result = definition.result.dump(definition.result.drain(value), report)
    if current_step().cancelled.is_set():
        raise RuntimeError("the step was cancelled or timed out, so its transaction was rolled back")
    return data.decode(), result


def check_declared_transactions() -> None:
    """Check the ``transaction=`` option of every step that has been defined, without connecting to a database.

    Raises:
        InvalidOptionError: the option of some step cannot work.
    """
    for step, (source, is_async) in transactions.source_by_step.items():
        if isinstance(source, str):
            connection = with_django.connection_of(step, source)
            if connection.vendor == "sqlite":
                _check_file(step, connection.settings_dict["NAME"])
        else:
            from osprotocol._runtime.receipts import with_sqlalchemy

            engine = with_sqlalchemy.new_session(step, source, is_async=is_async).get_bind().engine
            if engine.driver in ("pysqlite", "aiosqlite") and engine.url.database:
                _check_file(step, engine.url.database)


def _check_file(step: str, path: str | Path) -> None:
    """Reject an application database that is the SQLite file of the runs. This neither creates nor reads a file.

    The engine raises `SecondLibraryError` when `sqlite3` tries to open that file, so the check attempts just that.
    """
    try:
        with suppress(sqlite3.Error):
            sqlite3.connect(f"{Path(path).absolute().as_uri()}?mode=ro", uri=True).close()
    except SecondLibraryError:
        problem = f"of {step!r} is {path}, the SQLite file of the runs; give the runs a file of their own"
        raise InvalidOptionError(transactions.OPTION, problem) from None
