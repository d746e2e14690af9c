"""LargeValue: the digest and size of a value that is stored apart from its records."""

from __future__ import annotations

from typing import Any

from osprotocol._values.json import decode
from osprotocol._values.large import is_placeholder, large_value_in
from osprotocol.protocol._wire import Wire


class LargeValue(Wire):
    """A reference to a value over 64 KiB. `Execution.read_value` reads the value in full.

    The event, step or request that has the reference also has the value itself, or only a preview if it is over 1 MiB.

    Attributes:
        digest: SHA-256 of the value as JSON.
        size: size of the value as JSON, in bytes.
    """

    digest: str
    size: int


def preview(text: str | None) -> tuple[Any, LargeValue | None]:
    """What a record holds, with a preview in the place of a large value, and what to read that by.

    Raises:
        CorruptDatabaseError: the record is damaged.
    """
    data, found = decode(text), None if text is None else large_value_in(text)
    if text is None or found is None:
        return data, None
    if is_placeholder(text):
        data = data["preview"]
    else:
        last = next(reversed(data))
        data[last] = data[last]["preview"]
    return data, LargeValue(digest=found[0], size=found[1])
