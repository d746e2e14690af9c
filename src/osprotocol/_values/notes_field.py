"""Sends type metadata in the ``notes`` field of an HTTP body, so that it survives a rewrite of the JSON.

Type metadata is whitespace after a value's JSON, and encodes *notes* such as "this list was a tuple". A gateway that
parses a body and writes it again drops whitespace, and may sort keys. So the field has an entry for each value with
metadata, under the JSON Pointer of that value:

    {"input": {"outcome": {"cents": 5}}, "notes": {"/input": "METADATA.ORDER"}}

METADATA is the deflated notes. ORDER follows only if a note depends on the order of keys. For each object in the value,
outermost first, it has the rank of each key among the sorted keys, as deflated 32-bit numbers. Both parts are base64.

The sender calls `with_notes`, and the receiver `metadata_in`; both `_http/transport.py` and `server/http/responses.py`
do each. A response may also have *named* entries, which are not type metadata; see `without_named_notes`.

An entry is made from the text that is sent, so it reveals nothing that the body does not. The receiver turns it back
into whitespace, so a sender can do nothing with an entry that it could not do without one.
"""

import json
import struct
import zlib
from base64 import b64decode, b64encode
from collections.abc import Iterator, Mapping
from contextlib import suppress
from itertools import islice
from typing import Any, Final

from pydantic_core import from_json, to_json

from osprotocol._foundation import limits
from osprotocol._values.serialization.restoration import may_depend_on_key_order
from osprotocol._values.type_metadata import (
    bytes_to_whitespace,
    contains_metadata,
    item_spans,
    metadata_of,
    notes_in,
    split_json,
    whitespace_to_bytes,
)
from osprotocol.errors import InvalidValueError, LimitExceededError

NOTES: Final = "notes"
"""The name of the field, and of the feature by which a server announces that it supports the field."""
_VALUE_FIELDS: Final = ("input", "value", "payload", "answer", "result", "state")
"""The fields of a body that hold a user's value.

A receiver rejects an entry for any other field, so an older server or client rejects the entry for a field that is
added here.
"""
LIST_FIELD: Final = "inputs"
"""The field of a body that holds a list of user values."""
_NAME_IN_ERRORS: Final = "the notes field"
"""How errors name the field."""


def values_with_metadata(body: bytes) -> dict[str, str]:
    """Return the text of each user value in a body that is followed by type metadata, by JSON Pointer.

    The body must be a valid JSON object.
    """
    if not contains_metadata(body):
        return {}
    texts = split_json(body.decode())
    key_texts, value_texts = texts[::2], texts[1::2]
    text_by_name: dict[str, Any] = dict(zip(map(json.loads, key_texts), value_texts, strict=True))
    if text_by_name.get(LIST_FIELD, "").startswith("["):
        text_by_name[LIST_FIELD] = split_json(text_by_name[LIST_FIELD])
    return {pointer: text for pointer, text in _values_in(text_by_name).items() if metadata_of(text)}


def with_notes(body: bytes, text_by_pointer: Mapping[str, str | bytes]) -> bytes:
    """Return a body with a ``notes`` field appended, or unchanged if none of its values has type metadata.

    Args:
        body: a JSON object with at least one field.
        text_by_pointer: the text of each user value in the body, including its metadata.
    """
    entries = {}
    for pointer, text in text_by_pointer.items():
        if metadata_of(text):
            with suppress(ValueError):  # damaged metadata must not make its run unreadable
                entries[pointer] = _entry_for(text)
    if not entries:
        return body
    head, _, whitespace = body.rpartition(b"}")
    return b'%b,"%b":%b}%b' % (head, NOTES.encode(), to_json(entries), whitespace)


def without_notes(body: bytes) -> bytes:
    """Return a body as it would have been written without its ``notes`` field. All other bytes stay the same.

    The server uses this to compare requests with the same ``Idempotency-Key``. The body must be a valid JSON object
    that has the field.
    """
    text = body.decode()
    spans = item_spans(text)
    key_spans = spans[::2]
    position = [json.loads(text[key]) for key in key_spans].index(NOTES)
    start = key_spans[position].start
    if position + 1 < len(key_spans):
        return (text[:start] + text[key_spans[position + 1].start :]).encode()
    # The field is the last, so the comma before it is removed too.
    if position > 0:
        start = text.rindex(",", 0, start)
    return (text[:start] + text[spans[-1].stop :]).encode()


def without_named_notes(fields: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return a parsed response without the entries in ``notes`` whose key is a name instead of a JSON Pointer.

    `protocol/_request_notes.py` writes and reads the only named entry, ``"interrupt": "true"``, which tells the Python
    client that a request is an interrupt. `metadata_in` would reject it.
    """
    if not fields.get(NOTES):
        return fields
    return {**fields, NOTES: {key: entry for key, entry in fields[NOTES].items() if key.startswith("/")}}


def metadata_in(body: bytes, fields: Mapping[str, Any]) -> dict[str, str]:
    """Restore the order of keys in a received body's values, and return their type metadata by JSON Pointer.

    The metadata comes from the ``notes`` field, or from the whitespace after each value if that field is absent or
    empty.

    Args:
        body: a valid JSON object.
        fields: the parsed body. The dicts in its values are changed in place, to restore the sender's order of keys.

    Raises:
        InvalidValueError: an entry is damaged, or does not fit the body.
        LimitExceededError: the metadata is longer than a body could hold as whitespace.
    """
    entries = fields.get(NOTES)
    if not entries:
        return {pointer: metadata_of(text) for pointer, text in values_with_metadata(body).items()}
    # A base64 character holds six bits, and each bit becomes a character of whitespace.
    size = 6 * sum(len(entry.partition(".")[0]) for entry in entries.values())
    if size > limits.VALUE_BYTES:
        raise LimitExceededError(_NAME_IN_ERRORS, size, "VALUE_BYTES", limits.VALUE_BYTES)
    value_by_pointer = _values_in(fields)
    metadata_by_pointer = {}
    for pointer, entry in entries.items():
        if pointer not in value_by_pointer:
            raise _invalid_entry_error(pointer, "names no value of this body")
        try:
            metadata_by_pointer[pointer] = _apply_entry(entry, value_by_pointer[pointer])
        except _KeyMismatchError:
            raise _invalid_entry_error(
                pointer, "is for a value with other keys; a gateway must not add or remove any"
            ) from None
        except ValueError, zlib.error:
            raise _invalid_entry_error(pointer, "is damaged; pass it on unchanged, or leave it out") from None
    return metadata_by_pointer


class _KeyMismatchError(Exception):
    """The objects in a value do not have as many keys as the value's entry says."""


def _invalid_entry_error(pointer: str, message: str) -> InvalidValueError:
    return InvalidValueError(_NAME_IN_ERRORS, ((f"$.{NOTES}.{pointer:.40}", message),))


def _values_in(fields: Mapping[str, Any]) -> dict[str, Any]:
    """Return the user values among a body's fields, by JSON Pointer."""
    value_by_pointer = {f"/{name}": fields[name] for name in _VALUE_FIELDS if name in fields}
    if isinstance(fields.get(LIST_FIELD), list | tuple):
        value_by_pointer |= {f"/{LIST_FIELD}/{position}": item for position, item in enumerate(fields[LIST_FIELD])}
    return value_by_pointer


def _entry_for(text: str | bytes) -> str:
    """Build the entry, ``METADATA`` or ``METADATA.ORDER``, for the text of a value that has type metadata."""
    metadata = metadata_of(text)
    sections = [whitespace_to_bytes(metadata)]
    if may_depend_on_key_order(notes_in(metadata)):
        sections.append(_key_order_of(from_json(text)))
    return b".".join(map(b64encode, sections)).decode()


def _apply_entry(entry: str, value: Any) -> str:
    """Return the type metadata in an entry, and restore the order of the keys in `value` if the entry has one."""
    packed, _, order = entry.partition(".")
    metadata = bytes_to_whitespace(b64decode(packed, validate=True))
    if not notes_in(metadata):
        raise ValueError("it has no notes")
    if order:
        _restore_key_order(value, b64decode(order, validate=True))
    return metadata


def _key_order_of(value: Any) -> bytes:
    """Encode the order of the keys in JSON data. For example, ``{"b": 1, "a": 2}`` has the ranks 1, 0."""
    ranks: list[int] = []
    for fields in _objects_in(value):
        rank_by_key = {key: rank for rank, key in enumerate(sorted(fields))}
        ranks += map(rank_by_key.__getitem__, fields)
    return zlib.compress(struct.pack(f">{len(ranks)}I", *ranks))


def _restore_key_order(value: Any, order: bytes) -> None:
    """Reorder the keys of the objects in JSON data in place, to the order that `_key_order_of` encoded."""
    rank_format = struct.Struct(f">{sum(map(len, _objects_in(value)))}I")
    # The order is untrusted, so inflate only one byte more than the value's keys need.
    inflated = zlib.decompressobj().decompress(order, rank_format.size + 1)
    if len(inflated) != rank_format.size:
        raise _KeyMismatchError
    remaining = iter(rank_format.unpack(inflated))
    for fields in _objects_in(value):
        keys = sorted(fields)
        ranks = list(islice(remaining, len(keys)))
        if sorted(ranks) != list(range(len(keys))):
            raise _KeyMismatchError
        for rank in ranks:
            # Inserting a key again moves it to the end.
            fields[keys[rank]] = fields.pop(keys[rank])


def _objects_in(value: Any) -> Iterator[dict[str, Any]]:
    """Yield the objects in JSON data, level by level. The caller may reorder each before its parts are visited."""
    level = [value]
    while level:
        next_level: list[Any] = []
        for part in level:
            if type(part) is dict:
                yield part
                next_level += part.values()
            elif type(part) is list:
                next_level += part
        level = next_level
