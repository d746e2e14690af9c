"""The table of receipts, and what a step's transaction does with it through any database library."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final, NamedTuple

from osprotocol.errors import WorkflowDefinitionError, _prices

CREATE: Final = """CREATE TABLE IF NOT EXISTS osp_receipts (
    key TEXT PRIMARY KEY,
    result TEXT,
    created_at TIMESTAMP WITH TIME ZONE NOT NULL DEFAULT CURRENT_TIMESTAMP
)"""
_INSERT: Final = "INSERT INTO osp_receipts (key) VALUES (:key) ON CONFLICT DO NOTHING RETURNING key"
_REWRITE: Final = "UPDATE osp_receipts SET result = result WHERE key = :key RETURNING result"
"""A visible receipt may not be replicated yet, and only a commit that has written waits for the standby."""
_UPDATE: Final = "UPDATE osp_receipts SET result = :result WHERE key = :key RETURNING key"
_UNDEFINED_TABLE: Final = "42P01"

Execute = Callable[[str, dict[str, str]], list[Any]]
"""Executes SQL with ``:name`` parameters in the step's transaction, and returns its rows."""


class MissingTableError(Exception):
    """The table does not exist yet. The transaction must be rolled back before it is created."""


class Receipt(NamedTuple):
    """The receipt of one call of a step.

    Attributes:
        key: the same for all tries of the call.
        step: its name, for errors.
        load: returns the result that a receipt has.
        dump: returns a result as the receipt stores it, and as it comes back. Raises if the step must not commit.
    """

    key: str
    step: str
    load: Callable[[str], Any]
    dump: Callable[[Any], tuple[str, Any]]

    def claim(self, execute: Execute) -> str | None:
        """Insert the receipt, or return the stored result if an earlier try has committed.

        This comes before the function, because the row is also the lock: a try that overlaps this one waits here.

        Raises:
            MissingTableError: the table does not exist.
            WorkflowDefinitionError: an earlier try committed before its end.
        """
        try:
            if execute(_INSERT, {"key": self.key}):
                return None
        except Exception as error:
            if _is_missing_table(error):
                raise MissingTableError from error
            raise
        [(result,)] = execute(_REWRITE, {"key": self.key})
        if result is None:
            advice = f"check its rows, then fork the run ({_prices.FORK})"
            raise self.misuse(f"an earlier try committed a part of its work; {advice}")
        return str(result)

    def complete(self, execute: Execute, value: Any) -> Any:
        """Store the function's result in the receipt, and return it as it will come back from there.

        Raises:
            WorkflowDefinitionError: the function has rolled the receipt back.
        """
        text, result = self.dump(value)
        if not execute(_UPDATE, {"key": self.key, "result": text}):
            raise self.misuse("it must not roll back or close its transaction; raise an error, or use a savepoint")
        return result

    def misuse(self, problem: str) -> WorkflowDefinitionError:
        """Return an error that no retry would repair."""
        return WorkflowDefinitionError(f"step {self.step!r}", problem)

    def cannot_create(self, error: Exception | None) -> RuntimeError:
        """Return the error for a table that is still missing after we tried to create it."""
        cause = str(getattr(error, "orig", error)).partition("\n")[0]
        statement = " ".join(CREATE.split())
        return RuntimeError(f"cannot create the table osp_receipts: {cause}; create it yourself: {statement}")


def _is_missing_table(error: BaseException | None) -> bool:
    while error is not None:
        state = getattr(error, "sqlstate", None) or getattr(error, "pgcode", None)
        if state == _UNDEFINED_TABLE or "no such table: osp_receipts" in str(error):
            return True
        error = error.__cause__
    return False
