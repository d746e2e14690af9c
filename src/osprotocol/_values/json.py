"""The JSON of our own records, and digests."""

from __future__ import annotations

import hashlib
from collections.abc import Callable
from functools import wraps
from typing import Any, ParamSpec, TypeVar

from pydantic_core import from_json, to_json

from osprotocol.errors import (
    CorruptDatabaseError,
    OSProtocolError,
)

T = TypeVar("T")
P = ParamSpec("P")


def digest(data: bytes) -> str:
    """SHA-256, hexadecimal."""
    return hashlib.sha256(data).hexdigest()


def decode_or(data: str | None, kind: type[T], otherwise: T) -> T:
    """What `encode` wrote, for people to look at; something else where that is damaged."""
    try:
        found = decode(data)
    except CorruptDatabaseError:
        return otherwise
    return found if isinstance(found, kind) else otherwise


def reads_stored(function: Callable[P, T]) -> Callable[P, T]:
    """A function that makes something of stored records, which were checked when they were written.

    Raises:
        CorruptDatabaseError: nobody wrote them like that.
    """

    @wraps(function)
    def read(*args: P.args, **kwargs: P.kwargs) -> T:
        try:
            return function(*args, **kwargs)
        except OSProtocolError:
            raise
        except (LookupError, TypeError, AttributeError, ValueError, ArithmeticError) as error:
            detail = f"a record is damaged ({function.__name__}: {type(error).__name__})"
            raise CorruptDatabaseError("the database", detail) from error

    return read


def encode(value: Any) -> str:
    """JSON text of our own records, which are known to be plain."""
    return to_json(value).decode()


def decode(data: str | bytes | None) -> Any:
    """What `encode` wrote; None for None.

    Raises:
        CorruptDatabaseError: it is something else.
    """
    try:
        return None if data is None else from_json(data)
    except ValueError as error:
        raise CorruptDatabaseError("a record", f"is not JSON: {error}") from None
