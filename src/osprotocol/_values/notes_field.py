"""The `notes` field of an HTTP body: the annexes of its values, in a form that survives a rewrite of the JSON.

A gateway that parses a body and writes it again drops whitespace, and may sort keys. So the field has an entry for
each value with an annex, under the JSON Pointer of that value:

    {"input": {"outcome": {"cents": 5}}, "notes": {"/input": "ANNEX.ORDER"}}

ANNEX is the packed annex. ORDER follows only if a note goes by position. For each object in the value, outermost first,
it has the rank of each key among the sorted keys, as deflated 32-bit numbers. Both parts are base64.

An entry is made from the text that is sent, so it says nothing that the body does not. Its reader turns it back into
an annex, so it can do nothing that whitespace cannot.
"""

from __future__ import annotations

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
from osprotocol._values.annex import annex_of, contains_annex, notes_in, pack, spans_in, split_json, unpack
from osprotocol._values.serialization.restoration import may_depend_on_key_order
from osprotocol.errors import InvalidValueError, LimitExceededError

NOTES: Final = "notes"
"""The name of the field, and of the feature by which a server announces it."""
_VALUE_FIELDS: Final = ("input", "value", "payload", "answer", "result", "state")
"""The fields of a body that hold a user's value."""
LIST_FIELD: Final = "inputs"
"""The field that holds a list of them."""
_WHAT: Final = "the notes field"


def annexed_values(body: bytes) -> dict[str, str]:
    """By pointer, the texts of the values in a valid JSON object that have an annex."""
    if not contains_annex(body):
        return {}
    parts = split_json(body.decode())
    text_by_name: dict[str, Any] = dict(zip(map(json.loads, parts[::2]), parts[1::2], strict=True))
    if text_by_name.get(LIST_FIELD, "").startswith("["):
        text_by_name[LIST_FIELD] = split_json(text_by_name[LIST_FIELD])
    return {pointer: text for pointer, text in _values_in(text_by_name).items() if annex_of(text)}


def with_notes(body: bytes, text_by_pointer: Mapping[str, str | bytes]) -> bytes:
    """A JSON object with the `notes` for these values of it. It is unchanged if none of them has an annex."""
    entries = {}
    for pointer, text in text_by_pointer.items():
        if annex_of(text):
            with suppress(ValueError):  # a damaged annex must not make its run unreadable
                entries[pointer] = _entry_for(text)
    if not entries:
        return body
    fields, _, whitespace = body.rpartition(b"}")
    return b'%b,"notes":%b}%b' % (fields, to_json(entries), whitespace)


def without_notes(body: bytes) -> bytes:
    """A valid JSON object that has `notes`, as it would be written without them."""
    text = body.decode()
    spans = spans_in(text)
    keys = spans[::2]
    position = [json.loads(text[key]) for key in keys].index(NOTES)
    start = keys[position].start
    if position + 1 < len(keys):
        return (text[:start] + text[keys[position + 1].start :]).encode()
    if position > 0:
        start = text.rindex(",", 0, start)
    return (text[:start] + text[spans[-1].stop :]).encode()


def without_named_notes(fields: Mapping[str, Any]) -> Mapping[str, Any]:
    """A parsed response with only the notes of its values. An entry under a name, not a pointer, is no annex."""
    if not fields.get(NOTES):
        return fields
    return {**fields, NOTES: {key: entry for key, entry in fields[NOTES].items() if key.startswith("/")}}


def annexes_in(body: bytes, fields: Mapping[str, Any]) -> dict[str, str]:
    """By pointer, the annexes of a body's values: from its `notes`, or from its whitespace if it has none.

    Args:
        body: a valid JSON object.
        fields: the same, parsed. The keys in its values are put back in the order for which the notes were made.

    Raises:
        InvalidValueError: an entry is damaged, or does not fit the body.
        LimitExceededError: the annexes are longer than a body could hold as whitespace.
    """
    entries = fields.get(NOTES)
    if not entries:
        return {pointer: annex_of(text) for pointer, text in annexed_values(body).items()}
    # A character of base64 stands for six of whitespace.
    size = 6 * sum(len(entry.partition(".")[0]) for entry in entries.values())
    if size > limits.VALUE_BYTES:
        raise LimitExceededError(_WHAT, size, "VALUE_BYTES", limits.VALUE_BYTES)
    value_by_pointer = _values_in(fields)
    annex_by_pointer = {}
    for pointer, entry in entries.items():
        if pointer not in value_by_pointer:
            raise _invalid(pointer, "names no value of this body")
        try:
            annex_by_pointer[pointer] = _apply_entry(entry, value_by_pointer[pointer])
        except _OtherKeysError:
            raise _invalid(pointer, "is for a value with other keys; a gateway must not add or remove any") from None
        except (ValueError, zlib.error):
            raise _invalid(pointer, "is damaged; pass it on unchanged, or leave it out") from None
    return annex_by_pointer


class _OtherKeysError(Exception):
    """The objects in a value do not have as many keys as its entry says."""


def _invalid(pointer: str, message: str) -> InvalidValueError:
    return InvalidValueError(_WHAT, ((f"$.{NOTES}.{pointer:.40}", message),))


def _values_in(fields: Mapping[str, Any]) -> dict[str, Any]:
    found = {f"/{name}": fields[name] for name in _VALUE_FIELDS if name in fields}
    if isinstance(fields.get(LIST_FIELD), list | tuple):
        found |= {f"/{LIST_FIELD}/{position}": item for position, item in enumerate(fields[LIST_FIELD])}
    return found


def _entry_for(text: str | bytes) -> str:
    annex = annex_of(text)
    parts = [pack(annex)]
    if may_depend_on_key_order(notes_in(annex)):
        parts.append(_key_order_of(from_json(text)))
    return b".".join(map(b64encode, parts)).decode()


def _apply_entry(entry: str, value: Any) -> str:
    packed, _, order = entry.partition(".")
    annex = unpack(b64decode(packed, validate=True))
    if not notes_in(annex):
        raise ValueError("it has no notes")
    if order:
        _restore_key_order(value, b64decode(order, validate=True))
    return annex


def _key_order_of(value: Any) -> bytes:
    ranks: list[int] = []
    for fields in _objects_in(value):
        rank_by_key = {key: rank for rank, key in enumerate(sorted(fields))}
        ranks += map(rank_by_key.__getitem__, fields)
    return zlib.compress(struct.pack(f">{len(ranks)}I", *ranks))


def _restore_key_order(value: Any, order: bytes) -> None:
    numbers = struct.Struct(f">{sum(map(len, _objects_in(value)))}I")
    data = zlib.decompressobj().decompress(order, numbers.size + 1)  # the value bounds what is inflated
    if len(data) != numbers.size:
        raise _OtherKeysError
    remaining = iter(numbers.unpack(data))
    for fields in _objects_in(value):
        keys = sorted(fields)
        ranks = list(islice(remaining, len(keys)))
        if sorted(ranks) != list(range(len(keys))):
            raise _OtherKeysError
        for rank in ranks:
            fields[keys[rank]] = fields.pop(keys[rank])


def _objects_in(value: Any) -> Iterator[dict[str, Any]]:
    """The objects in JSON data, level by level. The caller may reorder each before its parts are visited."""
    level = [value]
    while level:
        below: list[Any] = []
        for part in level:
            if type(part) is dict:
                yield part
                below += part.values()
            elif type(part) is list:
                below += part
        level = below
