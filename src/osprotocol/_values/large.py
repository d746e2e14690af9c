"""Large values: a record holds a placeholder, and the value's JSON is stored separately under its digest.

The placeholder is JSON too (digest, size and preview), so that SQL can read it. It begins with a space, and so does
a record that contains it. No other JSON that we write has a space before a value, and user data cannot produce one:
a value that looks like a placeholder is stored without the space.

Some records hold more than the value, for example how a child run ended. The value is then their last field.
"""

from __future__ import annotations

import re
from typing import Any, Final, TypeGuard

from pydantic_core import from_json

from osprotocol._values.annex import annex_of
from osprotocol._values.json import decode, digest, encode
from osprotocol._values.redaction import hide, mark_of

LARGE_BYTES: Final = 65_536
"""Longer JSON is stored once, however many records refer to it."""
WHOLE_BYTES: Final = 1_048_576
"""Up to this size, runs, steps, events and requests show programs a large value in full; above it, a preview."""
HAS_LARGE_VALUE_SQL: Final = "substr(value, 1, 1) = ' '"
"""`has_large_value` as a condition on the column ``value``."""
_PREVIEW_BYTES = 512
_PLACEHOLDER_PREFIX = ' {"digest":"'
_PLACEHOLDER = re.compile(r' \{"digest":"([0-9a-f]{64})","size":([0-9]+),"preview":')
_TRUNCATED_NUMBER = re.compile(r"(?<![-+.0-9eE])[-+.0-9eE]{1,40}\Z")


class Large(str):
    """The text of a record with its large value loaded, so that no read is needed."""

    __slots__ = ("data",)
    data: bytes


def with_loaded_value(text: str, data: bytes) -> Large:
    """Return the text of a record with the JSON of its large value attached."""
    record = Large(text)
    record.data = data
    return record


def placeholder_for(data: bytes) -> Large:
    """Return the placeholder for a value's JSON, with that JSON attached. Its preview has no declared secret."""
    return with_loaded_value(text_of(digest(data), len(data), hide(preview_of(data), mark_of(data))), data)


def is_large(text: str) -> bool:
    """Return whether a value's JSON is large enough to be stored separately."""
    return 4 * len(text) > LARGE_BYTES and len(text.encode()) > LARGE_BYTES


def text_of(value_digest: str, size: int, preview: Any) -> str:
    """Return the placeholder for a value with this digest, size and preview."""
    return f'{_PLACEHOLDER_PREFIX}{value_digest}","size":{size},"preview":{encode(preview)}}}'


def preview_of(data: bytes) -> Any:
    """Return as much of the start of a value as fits in a preview. A truncated string stays a string."""
    prefix = data[:_PREVIEW_BYTES].decode("utf-8", "ignore")
    try:
        return from_json(_TRUNCATED_NUMBER.sub("", prefix), allow_partial="trailing-strings")
    except ValueError:
        return None


def has_large_value(text: str | None) -> TypeGuard[str]:
    """Return whether a record refers to a large value, loaded or not."""
    return text is not None and text[:1] == " "


def needs_loading(text: str | None) -> bool:
    """Return whether a record refers to a large value that is not loaded."""
    return text is not None and text[:1] == " " and type(text) is not Large


def large_value_in(text: str) -> tuple[str, int] | None:
    """Return the digest and size of the large value in a record; None if it has none."""
    found = _PLACEHOLDER.search(text) if text[:1] == " " else None
    return None if found is None else (found[1], int(found[2]))


def is_placeholder(text: str) -> bool:
    """Return whether a record is only a placeholder."""
    return text.startswith(_PLACEHOLDER_PREFIX)


def with_last_field(head: str, value: str) -> str:
    """Complete a JSON object with a last field whose value may be large. `head` ends where the value begins."""
    text = f"{head}{value}}}"
    if value[:1] != " ":
        return text
    return with_loaded_value(f" {text}", value.data) if isinstance(value, Large) else f" {text}"


def has_head(text: str, head: str) -> bool:
    """Return whether a record that `with_last_field` built begins with `head`."""
    return text.startswith(head, 1 if has_large_value(text) else 0)


def placeholder_in(text: str) -> str:
    """Return the placeholder in a record that `with_last_field` built."""
    return text[text.index(_PLACEHOLDER_PREFIX) : -1]


def value_in(text: str, name: str) -> str | bytes:
    """Return the JSON and annex of the value in a record of `with_last_field`. A large value must be loaded."""
    return text.data if isinstance(text, Large) else encode(decode(text)[name]) + annex_of(text[:-1])


def expanded(text: str) -> str | bytes:
    """Return a record's JSON with its large value in place of the placeholder. That value must be loaded."""
    if not isinstance(text, Large):
        return text
    if is_placeholder(text):
        return text.data
    return b"%b%b}" % (text[1 : text.index(_PLACEHOLDER_PREFIX)].encode(), text.data)
