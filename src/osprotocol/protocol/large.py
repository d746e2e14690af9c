"""The wire model that refers to a large value, and the decoding of stored records that may have one.

A value over 64 KiB is stored once, under its digest. A *record*, such as the JSON of an event, then holds only a
placeholder with the value's digest, size and a short preview (`_values/large.py`).
"""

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
    """Decode a stored record, with the preview in place of a large value.

    Returns:
        The decoded data, and the reference by which the whole value can be read. The reference is None if the record
        has no large value.

    Raises:
        CorruptDatabaseError: the record is damaged.
    """
    data, reference = decode(text), None if text is None else large_value_in(text)
    if text is None or reference is None:
        return data, None
    # The placeholder is either the whole record or its last field.
    if is_placeholder(text):
        data = data["preview"]
    else:
        last_key = next(reversed(data))
        data[last_key] = data[last_key]["preview"]
    # `reference` is the (digest, size) tuple of `_values/large.py`, and not yet the wire model.
    return data, LargeValue(digest=reference[0], size=reference[1])
