"""A step's transaction in a Django database."""

from __future__ import annotations

import re
import sys
from collections.abc import Callable
from functools import partial
from typing import Any

from osprotocol._definition.transactions import OPTION, check_dialect, check_source
from osprotocol._runtime.receipts.table import CREATE, MissingTableError, Receipt
from osprotocol.errors import InvalidOptionError


def connection_of(step: str, alias: str) -> Any:
    """Return this thread's connection for an alias, without connecting.

    Raises:
        InvalidOptionError: Django is not set up, or the database is unknown or not supported.
    """
    registry = sys.modules.get("django.apps")
    if registry is None or not registry.apps.ready:
        advice = "use 'manage.py osp worker' or call django.setup(); for SQLAlchemy, pass a sessionmaker"
        raise InvalidOptionError(OPTION, f"of {step!r} is the alias {alias!r}, but Django is not set up; {advice}")
    from django.db import connections

    check_source(step, alias, is_async=False)
    check_dialect(step, connections[alias].vendor)
    return connections[alias]


def call(alias: str, receipt: Receipt, function: Callable[[Any], Any]) -> Any:
    """Call the function with the connection in ``atomic()``, unless its receipt exists. Return its result."""
    connection = connection_of(receipt.step, alias)
    from django.db import DatabaseError, transaction

    execute, failure = partial(_execute, connection), None
    for is_first in (True, False):
        try:
            with transaction.atomic(alias):
                stored = receipt.claim(execute)
                if stored is not None:
                    return receipt.load(stored)
                value = function(connection)
                if connection.needs_rollback:
                    raise receipt.misuse(
                        "it returned although its transaction can only be rolled back; "
                        "raise an error, or put atomic() around the statement that may fail"
                    )
                return receipt.complete(execute, value)
        except MissingTableError:
            if is_first:
                try:
                    with transaction.atomic(alias), connection.cursor() as cursor:
                        cursor.execute(CREATE)
                except DatabaseError as error:  # another step may have created it at the same time
                    failure = error
    raise receipt.cannot_create(failure) from failure


def _execute(connection: Any, sql: str, parameters: dict[str, str]) -> list[Any]:
    with connection.cursor() as cursor:
        cursor.execute(re.sub(r":(\w+)", r"%(\1)s", sql), parameters)
        return list(cursor.fetchall())
