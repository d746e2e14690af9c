"""Transactional steps: one transaction holds the application's rows and a receipt, so the rows are written once.

The key of the receipt has a random part, which is journaled before the first try. The idempotency key alone would not
do: a run that is deleted and started again with the same key has the same id, and so do the runs of two tests.
"""

from __future__ import annotations

import functools
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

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


def has_receipt_key(call: StepCall) -> bool:
    """Return whether an earlier try of this call was transactional. A fork has another root, and so writes again."""
    key = call.key or ""
    return key.startswith(f"{call.attempt.claim.state.root_of_steps}:") and RECEIPT_MARK in key


def add_receipt(call: StepCall) -> None:
    """Give the call the key of its receipt, and a function that runs in the transaction."""
    key, definition, source = call.key, call.definition, call.definition.options.transaction
    if key is None or not has_receipt_key(call):
        key = f"{call.attempt.claim.state.root_of_steps}:{call.position}{RECEIPT_MARK}{random_uuid()[-12:]}"
    assert source is not None
    receipt = Receipt(key, call.name, definition.result.load, functools.partial(_dump, call.attempt, definition))
    if isinstance(source, str):
        from osprotocol._runtime.receipts import with_django

        transact = functools.partial(with_django.call, source, receipt)
    else:
        from osprotocol._runtime.receipts import with_sqlalchemy

        run = with_sqlalchemy.call_async if definition.is_async else with_sqlalchemy.call
        transact = functools.partial(run, source, receipt)

    @functools.wraps(definition.function)
    def in_transaction(*args: Any, **kwargs: Any) -> Any:
        def call_function(transaction: Any) -> Any:
            transactions.current.set(transaction)  # in the step's own copy of the context variables
            return definition.function(*args, **kwargs)

        return transact(call_function)

    call.redefine(replace(definition, function=in_transaction), key)


def _dump(attempt: Attempt, definition: StepDefinition, value: Any) -> tuple[str, Any]:
    """Encode a result before the commit, so that one that cannot be stored rolls the rows back."""
    report = functools.partial(report_losses, attempt)
    data, result = definition.result.dump(definition.result.drain(value), report)
    if current_step().cancelled.is_set():
        raise RuntimeError("the step was cancelled or timed out, so its transaction was rolled back")
    return data.decode(), result


def check_declared_transactions() -> None:
    """Check the transaction of every step that was defined, without connecting.

    Raises:
        InvalidOptionError: one of them cannot work.
    """
    for step, (source, is_async) in transactions.declared.items():
        if isinstance(source, str):
            from osprotocol._runtime.receipts import with_django

            connection = with_django.connection_of(step, source)
            if connection.vendor == "sqlite":
                _check_file(step, connection.settings_dict["NAME"])
        else:
            from osprotocol._runtime.receipts import with_sqlalchemy

            engine = with_sqlalchemy.new_session(step, source, is_async=is_async).get_bind().engine
            if engine.driver in ("pysqlite", "aiosqlite") and engine.url.database:
                _check_file(step, engine.url.database)


def _check_file(step: str, path: str | Path) -> None:
    """Reject the SQLite file of the runs, which `sqlite3` may not open. This neither creates nor reads a file."""
    import sqlite3

    try:
        with suppress(sqlite3.Error):
            sqlite3.connect(f"{Path(path).absolute().as_uri()}?mode=ro", uri=True).close()
    except SecondLibraryError:
        problem = f"of {step!r} is {path}, the SQLite file of the runs; give the runs a file of their own"
        raise InvalidOptionError(transactions.OPTION, problem) from None
