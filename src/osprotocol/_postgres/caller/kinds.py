"""Recognizes the kinds of connection that a start accepts as ``connection=``.

The application may use psycopg, SQLAlchemy or Django, each of which is optional. So this module imports none of them,
and recognizes a connection by its class. Test clients use it too, so that they reject the same connections as the
PostgreSQL store.

The blocking client runs each call as a task on a shared event loop, while the application's thread waits. In such a
task, `waiting_caller` returns a handle on that thread. Under the async client, it returns None.
"""

import inspect
import sys
from collections.abc import Callable
from typing import Any, Literal

from osprotocol._client.caller import waiting_caller
from osprotocol.errors import InvalidOptionError

ConnectionKind = Literal["psycopg", "async psycopg", "sqlalchemy", "async sqlalchemy", "django"]


def usable_kind_of(connection: object) -> ConnectionKind:
    """Return the kind of a connection, after checking that it suits the client that the current task serves.

    A Django connection needs the blocking client, and an async connection needs the async client.

    Raises:
        InvalidOptionError: the connection is of no supported kind, or does not suit the client.
    """
    kind, is_blocking = kind_of(connection), waiting_caller() is not None
    if kind == "django" and not is_blocking:
        raise InvalidOptionError("RunOptions.connection", "of Django needs osprotocol.start() or osprotocol.blocking()")
    if is_blocking:
        reject_async(kind)
    return kind


def reject_async(kind: ConnectionKind) -> None:
    """Raise `InvalidOptionError` if `kind` is async, because a blocking start cannot use such a connection."""
    if kind in ("async psycopg", "async sqlalchemy"):
        raise InvalidOptionError("RunOptions.connection", "is async; use 'await workflow.start(...)' with it")


def kind_of(connection: object) -> ConnectionKind:
    """Return the kind of a connection or of an SQLAlchemy session.

    Raises:
        InvalidOptionError: the object is of no supported kind.
    """
    # If psycopg has not been imported, the connection cannot be one of its own.
    psycopg = sys.modules.get("psycopg")
    if psycopg is not None and isinstance(connection, psycopg.Connection):
        return "psycopg"
    if psycopg is not None and isinstance(connection, psycopg.AsyncConnection):
        return "async psycopg"
    if _is_from("sqlalchemy.ext.asyncio", connection):
        return "async sqlalchemy"
    if _is_from("sqlalchemy", connection):
        return "sqlalchemy"
    if _is_from("django", connection):
        return "django"
    kinds = "a psycopg 3 connection, or an SQLAlchemy connection or session, or a connection of Django"
    raise InvalidOptionError("RunOptions.connection", f"must be {kinds}, not {connection!r:.80}")


def _is_from(package: str, connection: object) -> bool:
    """Return whether the connection's class, or one of its base classes, is defined in a submodule of `package`."""
    return any(base.__module__.startswith(f"{package}.") for base in type(connection).__mro__)


async def call_as_caller(function: Callable[[], Any]) -> Any:
    """Call a function that uses the application's connection, and return its result, awaited if necessary.

    Under the blocking client, the function runs on the application's waiting thread. The connection may belong to that
    thread, and a wait for another transaction must not block the event loop that all callers share.
    """
    if (caller := waiting_caller()) is not None:
        return await caller.run(function)
    outcome = function()
    return await outcome if inspect.isawaitable(outcome) else outcome
