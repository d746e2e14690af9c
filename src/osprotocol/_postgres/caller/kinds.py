"""The kinds of connections that a start accepts as ``connection=``. This module loads no driver."""

from __future__ import annotations

import inspect
import sys
from collections.abc import Callable
from typing import Any, Literal

from osprotocol._client.caller import waiting_caller
from osprotocol.errors import InvalidOptionError

ConnectionKind = Literal["psycopg", "async psycopg", "sqlalchemy", "async sqlalchemy", "django"]


def usable_kind_of(connection: object) -> ConnectionKind:
    """Return the kind of a connection that the calling task passes to a start.

    Raises:
        InvalidOptionError: it has no such kind, or cannot be used from this kind of client.
    """
    kind, is_blocking = kind_of(connection), waiting_caller() is not None
    if kind == "django" and not is_blocking:
        raise InvalidOptionError("RunOptions.connection", "of Django needs osprotocol.start() or osprotocol.blocking()")
    if is_blocking:
        reject_async(kind)
    return kind


def reject_async(kind: ConnectionKind) -> None:
    """Reject an async connection in a blocking start."""
    if kind in ("async psycopg", "async sqlalchemy"):
        raise InvalidOptionError("RunOptions.connection", "is async; use 'await workflow.start(...)' with it")


def kind_of(connection: object) -> ConnectionKind:
    """Return the kind of a connection, or of an SQLAlchemy session.

    Raises:
        InvalidOptionError: it has none.
    """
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
    return any(one.__module__.startswith(f"{package}.") for one in type(connection).__mro__)


async def call_as_caller(job: Callable[[], Any]) -> Any:
    """Call a function that uses the caller's connection, and return its result, awaited if need be.

    For the blocking client, it runs in the caller's thread: the connection may belong to that thread, and a wait for
    another transaction must not stop the loop that all callers share.
    """
    if (caller := waiting_caller()) is not None:
        return await caller.run(job)
    outcome = job()
    return await outcome if inspect.isawaitable(outcome) else outcome
