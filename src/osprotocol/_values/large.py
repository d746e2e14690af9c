"""Builds and recognizes the placeholders of large values.

A value over `LARGE_BYTES` is stored once, in a separate table under its digest (`_store/large_values.py`). A *record*,
the JSON text in a column such as an event's value, holds only a *placeholder* with the value's digest, size and
preview. The placeholder is JSON too, so that SQL can read it.

A record with a large value has one of two forms, and both begin with a space (shown here as ``_``):

    _{"digest":"…","size":70000,"preview":…}                           the placeholder alone
    _{"message":7,"value":_{"digest":"…","size":70000,"preview":…}}    the placeholder as the last field

No other JSON that we write has a space before a value, so user data that looks like a placeholder is never taken for
one. In memory, either form may be *loaded*: it is then a `LoadedRecord`, which also carries the value's JSON. *Type
metadata* is whitespace that follows a value's JSON (`type_metadata.py`).
"""

import re
from typing import Any, Final, NamedTuple, TypeGuard

from pydantic_core import from_json

from osprotocol._values.json import decode, digest, encode
from osprotocol._values.redaction import mask_declared_secrets, secrets_schema_of
from osprotocol._values.type_metadata import metadata_of

LARGE_BYTES: Final = 65_536
"""A value with longer JSON is stored separately, and only once, however many records refer to it."""
MAX_INLINE_BYTES: Final = 1_048_576
"""Up to this size, the API includes a large value in full in runs, steps, events and requests. Above it, a preview."""
HAS_LARGE_VALUE_SQL: Final = "substr(value, 1, 1) = ' '"
"""The test of `has_large_value` as an SQL condition on the column ``value``."""
_PREVIEW_BYTES = 512
_PLACEHOLDER_PREFIX = ' {"digest":"'
_PLACEHOLDER = re.compile(r' \{"digest":"([0-9a-f]{64})","size":([0-9]+),"preview":')
_TRUNCATED_NUMBER = re.compile(r"(?<![-+.0-9eE])[-+.0-9eE]{1,40}\Z")
"""Matches a number at the end of a preview, which is dropped because it may have lost digits."""


class LoadedRecord(str):
    """The text of a record with its large value attached, so that the value need not be read from the store.

    String operations return a plain `str`, and so drop the value.

    Attributes:
        data: the JSON of the large value, with its type metadata.
    """

    __slots__ = ("data",)
    data: bytes


def with_loaded_value(text: str, data: bytes) -> LoadedRecord:
    """Return the text of a record with the JSON of its large value attached."""
    record = LoadedRecord(text)
    record.data = data
    return record


def placeholder_for(data: bytes) -> LoadedRecord:
    """Return the placeholder for a value's JSON, with that JSON attached. The preview masks declared secrets."""
    return with_loaded_value(
        format_placeholder(digest(data), len(data), mask_declared_secrets(preview_of(data), secrets_schema_of(data))),
        data,
    )


def is_large(text: str) -> bool:
    """Return whether a value's JSON is large enough to be stored separately."""
    # A character takes at most four bytes, so the first test avoids encoding short texts.
    return 4 * len(text) > LARGE_BYTES and len(text.encode()) > LARGE_BYTES


def format_placeholder(value_digest: str, size: int, preview: Any) -> str:
    """Return the placeholder for a value with this digest, size and preview."""
    return f'{_PLACEHOLDER_PREFIX}{value_digest}","size":{size},"preview":{encode(preview)}}}'


def preview_of(data: bytes) -> Any:
    """Parse the first `_PREVIEW_BYTES` of a value's JSON, or return None if they cannot be parsed.

    Open lists, objects and strings are closed, so the preview has the same shape as the value.
    """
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
    return text is not None and text[:1] == " " and type(text) is not LoadedRecord


class LargeValue(NamedTuple):
    """What a placeholder says about the large value for which it stands."""

    digest: str  # under which the value is stored
    size: int  # of its JSON, in bytes


def large_value_in(text: str) -> LargeValue | None:
    """Return the digest and size of the large value in a record; None if it has none."""
    match = _PLACEHOLDER.search(text) if text[:1] == " " else None
    return None if match is None else LargeValue(match[1], int(match[2]))


def is_placeholder(text: str) -> bool:
    """Return whether a record consists of a placeholder alone, as opposed to having one as its last field."""
    return text.startswith(_PLACEHOLDER_PREFIX)


def with_last_field(head: str, value: str) -> str:
    """Complete a record by appending the value of its last field and the closing brace.

    If the value is a placeholder, the record gets the leading space too, and keeps the loaded value.

    Args:
        head: the JSON up to where the value begins, such as ``{"message":7,"value":``.
        value: the value's JSON, or its placeholder.
    """
    text = f"{head}{value}}}"
    # The value is an ordinary one, and no placeholder.
    if value[:1] != " ":
        return text
    return with_loaded_value(f" {text}", value.data) if isinstance(value, LoadedRecord) else f" {text}"


def has_head(text: str, head: str) -> bool:
    """Return whether a record that `with_last_field` built begins with `head`, after any leading space."""
    return text.startswith(head, 1 if has_large_value(text) else 0)


def placeholder_in(text: str) -> str:
    """Return the placeholder in a record that `with_last_field` built."""
    # The last character is the record's own closing brace.
    return text[text.index(_PLACEHOLDER_PREFIX) : -1]


def value_in(text: str, name: str) -> str | bytes:
    """Return the JSON of the value in a record that `with_last_field` built, with its type metadata.

    `name` is the key of the record's last field. A large value must already be loaded.
    """
    # Decoding drops the type metadata, which stands just before the record's closing brace.
    return text.data if isinstance(text, LoadedRecord) else encode(decode(text)[name]) + metadata_of(text[:-1])


def expand_placeholder(text: str) -> str | bytes:
    """Return a record's JSON with its large value in place of the placeholder.

    A record without a loaded value is returned unchanged.
    """
    if not isinstance(text, LoadedRecord):
        return text
    if is_placeholder(text):
        return text.data
    # The head without the record's leading space, then the value, then the closing brace.
    return b"%b%b}" % (text[1 : text.index(_PLACEHOLDER_PREFIX)].encode(), text.data)
