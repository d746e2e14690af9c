"""A step's transaction in a SQLAlchemy session. An async session runs the same code through ``run_sync``."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any

from sqlalchemy import Connection, Engine, event, text
from sqlalchemy.exc import DBAPIError, UnboundExecutionError
from sqlalchemy.orm import Session

from osprotocol._definition.transactions import OPTION, check_dialect, check_session_class
from osprotocol._runtime.receipts.table import CREATE, MissingTableError, Receipt
from osprotocol.errors import InvalidOptionError


def new_session(step: str, factory: Callable[[], Any], *, is_async: bool) -> Any:
    """Return a new session, without connecting.

    Raises:
        InvalidOptionError: it is of the wrong kind, has no database, or has one without the transactions that we need.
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
        raise _has_no_transactions(step)
    return session


def _is_set_to_autocommit(bind: Engine | Connection) -> bool:
    """Return what the options say. `_check_isolation` asks the driver, which needs a connection."""
    if bind.dialect.name == "sqlite" and bind.dispatch.begin:  # the application may send BEGIN itself
        return False
    of_create_engine = getattr(bind.dialect, "_on_connect_isolation_level", None)
    return str(bind.get_execution_options().get("isolation_level", of_create_engine)).upper() == "AUTOCOMMIT"


def _has_no_transactions(step: str) -> InvalidOptionError:
    return InvalidOptionError(OPTION, f"of {step!r} has no transactions; use an engine without AUTOCOMMIT")


def call(factory: Callable[[], Any], receipt: Receipt, function: Callable[[Any], Any]) -> Any:
    """Call the function with a session and commit, unless its receipt exists. Return its result."""
    with new_session(receipt.step, factory, is_async=False) as session:
        stored = _claim(session, receipt)
        if stored is not None:
            session.commit()
            return receipt.load(stored)
        with _without_commits(session, receipt):
            value = function(session)
        return _commit(session, receipt, value)


async def call_async(factory: Callable[[], Any], receipt: Receipt, function: Callable[[Any], Awaitable[Any]]) -> Any:
    """As `call`, with an async session."""
    async with new_session(receipt.step, factory, is_async=True) as session:
        stored = await session.run_sync(_claim, receipt)
        if stored is not None:
            await session.commit()
            return receipt.load(stored)
        with _without_commits(session.sync_session, receipt):
            value = await function(session)
        return await session.run_sync(_commit, receipt, value)


def _claim(session: Session, receipt: Receipt) -> str | None:
    failure = None
    for is_first in (True, False):
        _check_isolation(session.connection(), receipt)
        try:
            return receipt.claim(partial(_execute, session))
        except MissingTableError:
            session.rollback()
        if is_first:
            try:
                session.execute(text(CREATE))
                session.commit()
            except DBAPIError as error:  # another step may have created it at the same time
                session.rollback()
                failure = error
    raise receipt.cannot_create(failure) from failure


def _check_isolation(connection: Connection, receipt: Receipt) -> None:
    driver = connection.connection.dbapi_connection
    is_autocommit = getattr(driver, "autocommit", None) is True
    if connection.dialect.name == "sqlite":
        # Without an isolation level, the driver begins no transaction. An event of the engine may have begun one.
        is_manual = is_autocommit or getattr(driver, "isolation_level", "") is None
        is_autocommit = is_manual and not getattr(connection.connection.driver_connection, "in_transaction", False)
    if is_autocommit:
        raise _has_no_transactions(receipt.step)


@contextmanager
def _without_commits(session: Session, receipt: Receipt) -> Iterator[None]:
    """Reject a commit by the function: the receipt must be committed with all rows, and with the result."""
    problem = "it must not commit, because its transaction commits when it returns; use flush()"
    connection = session.connection()

    def reject(_: Session) -> None:
        if not session.in_nested_transaction():  # releasing a savepoint is no commit
            raise receipt.misuse(problem)

    def reject_on_connection(_: Connection) -> None:
        connection.connection.rollback()  # after a failed commit, SQLAlchemy would return it to the pool as it is
        raise receipt.misuse(problem)

    event.listen(session, "before_commit", reject)
    event.listen(connection, "commit", reject_on_connection)
    try:
        yield
    finally:
        event.remove(session, "before_commit", reject)
        event.remove(connection, "commit", reject_on_connection)


def _commit(session: Session, receipt: Receipt, value: Any) -> Any:
    session.flush()
    result = receipt.complete(partial(_execute, session), value)
    session.commit()
    return result


def _execute(session: Session, sql: str, parameters: dict[str, str]) -> list[Any]:
    return list(session.execute(text(sql), parameters))
