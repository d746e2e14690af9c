"""Encodes and decodes the JSON of osprotocol's own records, and computes digests.

These records are plain data that the engine wrote itself, so a failure to read one means that the database is corrupt.
User values go through `serialization/` instead, and JSON from outside through `parsing.py`.
"""

import hashlib
from collections.abc import Callable
from functools import wraps
from typing import Any

from pydantic_core import from_json, to_json

from osprotocol.errors import (
    CorruptDatabaseError,
    OSProtocolError,
)


def digest(data: bytes) -> str:
    """Return the SHA-256 digest in hexadecimal."""
    return hashlib.sha256(data).hexdigest()


def decode_or[T](data: str | None, expected_type: type[T], default: T) -> T:
    """Decode a record for display. Return `default` if the record is corrupt or not an instance of `expected_type`."""
    try:
        decoded = decode(data)
    except CorruptDatabaseError:
        return default
    return decoded if isinstance(decoded, expected_type) else default


def reads_stored[**P, T](function: Callable[P, T]) -> Callable[P, T]:
    """Decorate a function that parses stored records, so that its errors are reported as corruption.

    Records are validated when they are written, so an error such as a `KeyError` means that one is damaged. An
    `OSProtocolError` passes through unchanged.

    Raises:
        CorruptDatabaseError: from the decorated function, if a record has an unexpected shape.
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
    """Return the JSON text of an internal record, which is known to be plain data."""
    return to_json(value).decode()


def decode(data: str | bytes | None) -> Any:
    """Decode what `encode` wrote; return None for None.

    Raises:
        CorruptDatabaseError: the data is not JSON.
    """
    try:
        return None if data is None else from_json(data)
    except ValueError as error:
        raise CorruptDatabaseError("a record", f"is not JSON: {error}") from None
