"""The table of receipts, and the SQL that a transactional step runs on it with any database library.

A step with ``transaction=`` commits to the application's database, and the journal may be in another. After a crash
between the two commits, the step would write its rows again. So its transaction also writes a *receipt*, a row with the
step's result, and a later try that finds the receipt returns that result instead.

`_runtime/operations/steps/transactional.py` creates the `Receipt`. Within one transaction, `with_django.py` or
`with_sqlalchemy.py` calls `Receipt.claim`, then the step's function, and then `Receipt.complete`.
"""

from collections.abc import Callable
from typing import Any, Final, NamedTuple

from osprotocol.errors import WorkflowDefinitionError, _consequences

CREATE_TABLE: Final = """CREATE TABLE IF NOT EXISTS osp_receipts (
    key TEXT PRIMARY KEY,
    result TEXT,
    created_at TIMESTAMP WITH TIME ZONE NOT NULL DEFAULT CURRENT_TIMESTAMP
)"""
_INSERT: Final = "INSERT INTO osp_receipts (key) VALUES (:key) ON CONFLICT DO NOTHING RETURNING key"
_READ_RESULT: Final = "UPDATE osp_receipts SET result = result WHERE key = :key RETURNING result"
"""Reads a receipt's result with an update that changes nothing.

On PostgreSQL, a visible receipt may not be replicated yet, and a failover would lose it with the step's rows. Only a
commit that has written something waits for the standby, so a plain SELECT would not do.
"""
_STORE_RESULT: Final = "UPDATE osp_receipts SET result = :result WHERE key = :key RETURNING key"
_UNDEFINED_TABLE: Final = "42P01"
"""PostgreSQL's SQLSTATE for a table that does not exist."""

Execute = Callable[[str, dict[str, str]], list[Any]]
"""Executes SQL with ``:name`` parameters in the step's transaction, and returns its rows."""


class MissingTableError(Exception):
    """The table of receipts does not exist yet. Roll the transaction back before creating it."""


class Receipt(NamedTuple):
    """The receipt of one call of a step.

    Attributes:
        key: the primary key of the row. It is the step's idempotency key, and so the same for all tries of the call.
        step: the name of the step, for error messages.
        load: converts the stored text to the step's result.
        dump: returns the text to store for a result, and the result as it will be read back. It raises if the step must
            not commit, for example after a timeout.
    """

    key: str
    step: str
    load: Callable[[str], Any]
    dump: Callable[[Any], tuple[str, Any]]

    def claim(self, execute: Execute) -> str | None:
        """Insert the receipt and return None, or return the stored result if an earlier try has committed.

        Call this before the step's function, because the row is also a lock: an overlapping try waits here until the
        other transaction has ended.

        Raises:
            MissingTableError: the table does not exist.
            WorkflowDefinitionError: an earlier try committed in the middle of its function, so the receipt has no
                result.
        """
        try:
            # The insert returns a row only if the receipt is new.
            if execute(_INSERT, {"key": self.key}):
                return None
        except Exception as error:
            if _is_missing_table(error):
                raise MissingTableError from error
            raise
        [(result,)] = execute(_READ_RESULT, {"key": self.key})
        if result is None:
            # `_prices.FORK` is a text that says what a fork repeats.
            advice = f"check its rows, then fork the run ({_consequences.FORK})"
            raise self.misuse_error(f"an earlier try committed a part of its work; {advice}")
        return str(result)

    def complete(self, execute: Execute, value: Any) -> Any:
        """Store the function's result in the receipt, and return the result as it will be read back.

        Raises:
            WorkflowDefinitionError: the function has rolled back the transaction, so the receipt is gone.
        """
        text, result = self.dump(value)
        if not execute(_STORE_RESULT, {"key": self.key, "result": text}):
            raise self.misuse_error(
                "it must not roll back or close its transaction; raise an error, or use a savepoint"
            )
        return result

    def misuse_error(self, problem: str) -> WorkflowDefinitionError:
        """Return the error for a step that has misused its transaction. Such a step is not retried."""
        return WorkflowDefinitionError(f"step {self.step!r}", problem)

    def creation_error(self, error: Exception | None) -> RuntimeError:
        """Return the error for a table that is still missing after its creation has failed with `error`."""
        # SQLAlchemy keeps the driver's own error in `orig`.
        cause = str(getattr(error, "orig", error)).partition("\n")[0]
        statement = " ".join(CREATE_TABLE.split())
        return RuntimeError(f"cannot create the table osp_receipts: {cause}; create it yourself: {statement}")


def _is_missing_table(error: BaseException | None) -> bool:
    """Return whether an error or one of its causes says that the table is missing, on PostgreSQL or SQLite."""
    while error is not None:
        # psycopg 3 calls the code `sqlstate`, and psycopg2 calls it `pgcode`.
        state = getattr(error, "sqlstate", None) or getattr(error, "pgcode", None)
        if state == _UNDEFINED_TABLE or "no such table: osp_receipts" in str(error):
            return True
        error = error.__cause__
    return False
