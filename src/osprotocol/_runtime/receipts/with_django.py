"""Runs a step with ``transaction="alias"`` in a transaction of that Django database.

The transaction also writes a *receipt*, a row with the step's result (`table.py`). A later try that finds the receipt
returns its result without calling the function, so the step's rows are committed only once.
"""

import re
import sys
from collections.abc import Callable
from functools import partial
from typing import Any

from osprotocol._definition.transactions import OPTION, check_dialect, check_source
from osprotocol._runtime.receipts.table import CREATE_TABLE, MissingTableError, Receipt
from osprotocol.errors import InvalidOptionError


def connection_of(step: str, alias: str) -> Any:
    """Return this thread's connection for a database alias, without connecting. `step` is the step's name, for errors.

    Raises:
        InvalidOptionError: Django is not set up, or the database is unknown or not supported.
    """
    # Django is optional, and cannot be set up unless the program has imported it.
    registry = sys.modules.get("django.apps")
    if registry is None or not registry.apps.ready:
        advice = "use 'manage.py osp worker' or call django.setup(); for SQLAlchemy, pass a sessionmaker"
        raise InvalidOptionError(OPTION, f"of {step!r} is the alias {alias!r}, but Django is not set up; {advice}")
    from django.db import connections

    # These two reject an unknown alias and an unsupported kind of database.
    check_source(step, alias, is_async=False)
    check_dialect(step, connections[alias].vendor)
    return connections[alias]


def call_in_transaction(alias: str, receipt: Receipt, function: Callable[[Any], Any]) -> Any:
    """Call `function` with the connection inside ``atomic()``, and return its result.

    If an earlier try has committed, return the result in its receipt instead. The table of receipts is created on first
    use.
    """
    connection = connection_of(receipt.step, alias)
    from django.db import DatabaseError, transaction

    execute, creation_failure = partial(_execute, connection), None
    # If the table is missing, create it and try once more. The function has not been called at that point.
    for is_first in (True, False):
        try:
            with transaction.atomic(alias):
                stored_result = receipt.claim(execute)
                if stored_result is not None:
                    return receipt.load(stored_result)
                value = function(connection)
                # The function has caught a database error, so `atomic()` would roll its rows back without raising.
                if connection.needs_rollback:
                    raise receipt.misuse_error(
                        "it returned although its transaction can only be rolled back; "
                        "raise an error, or put atomic() around the statement that may fail"
                    )
                return receipt.complete(execute, value)
        except MissingTableError:
            if is_first:
                try:
                    with transaction.atomic(alias), connection.cursor() as cursor:
                        cursor.execute(CREATE_TABLE)
                except DatabaseError as error:  # another step may have created it at the same time
                    creation_failure = error
    # The table was missing both times.
    raise receipt.creation_error(creation_failure) from creation_failure


def _execute(connection: Any, sql: str, parameters: dict[str, str]) -> list[Any]:
    """Execute SQL and return its rows, converting ``:name`` parameters to Django's ``%(name)s``."""
    with connection.cursor() as cursor:
        cursor.execute(re.sub(r":(\w+)", r"%(\1)s", sql), parameters)
        return list(cursor.fetchall())
