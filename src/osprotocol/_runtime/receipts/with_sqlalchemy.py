"""Runs a step with ``transaction=sessionmaker`` in the transaction of a new SQLAlchemy session.

The transaction also writes a *receipt*, a row with the step's result (`table.py`). A later try that finds the receipt
returns its result without calling the function, so the step's rows are committed only once. That requires a single real
transaction, so autocommit and commits by the step itself are rejected. An async session runs the same code through
``run_sync``.
"""

from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any

from sqlalchemy import Connection, Engine, event, text
from sqlalchemy.exc import DBAPIError, UnboundExecutionError
from sqlalchemy.orm import Session

from osprotocol._definition.transactions import OPTION, check_dialect, check_session_class
from osprotocol._runtime.receipts.table import CREATE_TABLE, MissingTableError, Receipt
from osprotocol.errors import InvalidOptionError


def new_session(step: str, factory: Callable[[], Any], *, is_async: bool) -> Any:
    """Return a new session from `factory`, without connecting. `step` is the step's name, for errors.

    Raises:
        InvalidOptionError: the session is sync for an async step or the reverse, has no engine, or its database is
            unsupported or set to autocommit.
    """
    session = factory()
    check_session_class(step, type(session), is_async=is_async)
    try:
        bind = session.get_bind()
    except UnboundExecutionError:
        advice = "pass one to the sessionmaker, or configure it in an @osprotocol.lifespan"
        raise InvalidOptionError(OPTION, f"of {step!r} makes sessions without an engine; {advice}") from None
    check_dialect(step, bind.dialect.name)
    if _is_set_to_autocommit(bind):
        raise _autocommit_error(step)
    return session


def _is_set_to_autocommit(bind: Engine | Connection) -> bool:
    """Return whether SQLAlchemy's options ask for autocommit.

    This needs no connection. `_check_not_autocommit` asks the driver later, once there is one.
    """
    # With a listener for the `begin` event, the application may send BEGIN itself.
    if bind.dialect.name == "sqlite" and bind.dispatch.begin:
        return False
    # SQLAlchemy keeps the `isolation_level` of `create_engine` in this private attribute. An execution option overrides
    # it.
    engine_isolation_level = getattr(bind.dialect, "_on_connect_isolation_level", None)
    return str(bind.get_execution_options().get("isolation_level", engine_isolation_level)).upper() == "AUTOCOMMIT"


def _autocommit_error(step: str) -> InvalidOptionError:
    return InvalidOptionError(OPTION, f"of {step!r} has no transactions; use an engine without AUTOCOMMIT")


def call_in_transaction(factory: Callable[[], Any], receipt: Receipt, function: Callable[[Any], Any]) -> Any:
    """Call `function` with a new session, commit, and return its result.

    If an earlier try has committed, return the result in its receipt instead.
    """
    with new_session(receipt.step, factory, is_async=False) as session:
        stored_result = _claim(session, receipt)
        if stored_result is not None:
            # The receipt was read with an UPDATE that changes nothing, so this commit waits until the earlier try's
            # receipt has been replicated.
            session.commit()
            return receipt.load(stored_result)
        with _without_commits(session, receipt):
            value = function(session)
        return _commit(session, receipt, value)


async def call_in_transaction_async(
    factory: Callable[[], Any], receipt: Receipt, function: Callable[[Any], Awaitable[Any]]
) -> Any:
    """Do the same as `call_in_transaction` with an async session and an async function."""
    async with new_session(receipt.step, factory, is_async=True) as session:
        stored_result = await session.run_sync(_claim, receipt)
        if stored_result is not None:
            await session.commit()
            return receipt.load(stored_result)
        with _without_commits(session.sync_session, receipt):
            value = await function(session)
        return await session.run_sync(_commit, receipt, value)


def _claim(session: Session, receipt: Receipt) -> str | None:
    """Insert the receipt and return None, or return the stored result of an earlier try.

    The inserted row is also a lock, on which an overlapping try waits; this is unrelated to a worker's claim of a run.
    If the table of receipts is missing, create it and insert once more.
    """
    creation_failure = None
    for may_create_table in (True, False):
        _check_not_autocommit(session.connection(), receipt)
        try:
            return receipt.claim(partial(_execute, session))
        except MissingTableError:
            session.rollback()
        if may_create_table:
            try:
                session.execute(text(CREATE_TABLE))
                session.commit()
            except DBAPIError as error:  # another step may have created it at the same time
                session.rollback()
                creation_failure = error
    raise receipt.creation_error(creation_failure) from creation_failure


def _check_not_autocommit(connection: Connection, receipt: Receipt) -> None:
    """Raise `InvalidOptionError` if the driver's connection would commit each statement on its own."""
    driver = connection.connection.dbapi_connection
    is_autocommit = getattr(driver, "autocommit", None) is True
    if connection.dialect.name == "sqlite":
        # Without an isolation level, the driver begins no transaction. That is fine if an event of the engine has begun
        # one. For an async driver, `dbapi_connection` is SQLAlchemy's adapter, and `driver_connection` the real
        # connection.
        driver_sends_no_begin = is_autocommit or getattr(driver, "isolation_level", "") is None
        is_autocommit = driver_sends_no_begin and not getattr(
            connection.connection.driver_connection, "in_transaction", False
        )
    if is_autocommit:
        raise _autocommit_error(receipt.step)


@contextmanager
def _without_commits(session: Session, receipt: Receipt) -> Iterator[None]:
    """Reject any commit in the block, because the receipt must be committed with all rows and the result.

    A rollback needs no listener: it removes the receipt, which `Receipt.complete` notices.
    """
    problem = "it must not commit, because its transaction commits when it returns; use flush()"
    connection = session.connection()

    def reject(_: Session) -> None:
        if not session.in_nested_transaction():  # releasing a savepoint is no commit
            raise receipt.misuse_error(problem)

    def reject_on_connection(_: Connection) -> None:
        # After a failed commit, SQLAlchemy would return the connection to the pool with its transaction still open.
        connection.connection.rollback()
        raise receipt.misuse_error(problem)

    event.listen(session, "before_commit", reject)
    event.listen(connection, "commit", reject_on_connection)
    try:
        yield
    finally:
        event.remove(session, "before_commit", reject)
        event.remove(connection, "commit", reject_on_connection)


def _commit(session: Session, receipt: Receipt, value: Any) -> Any:
    """Store the function's result in the receipt, commit, and return the result as it will be read back."""
    # Flush first, so that the result includes what the database generates, such as primary keys.
    session.flush()
    result = receipt.complete(partial(_execute, session), value)
    session.commit()
    return result


def _execute(session: Session, sql: str, parameters: dict[str, str]) -> list[Any]:
    return list(session.execute(text(sql), parameters))
