"""Encodes type metadata, the facts about a stored value that JSON cannot express, as whitespace after the JSON.

JSON does not say that a list was a tuple, or which time zone a datetime had. Such facts are collected in a dict of
*notes*, whose keys `serialization/restoration.py` defines. The encoded notes are the value's *type metadata*. Every
JSON parser ignores trailing whitespace, so the metadata needs no column and goes wherever the text goes.

The metadata is `_PREFIX`, followed by the bits of the notes' deflated JSON, with a space for 0 and a tab for 1. JSON
cannot have a literal tab in a string, so no user data looks like metadata. Stored values have this format, so it must
never change.

    metadata_for(notes)        encodes notes as metadata
    metadata_of(text)          returns the metadata at the end of a text, still encoded
    notes_in(text)             returns that metadata decoded
    has_metadata(text)         whether the text ends with metadata
    contains_metadata(text)    whether there is metadata anywhere in the text

`split_json` takes a JSON list or object apart without parsing its items, which would drop their metadata.
"""

import json
import re
import zlib
from functools import lru_cache
from typing import Any, Final, NamedTuple, TypeAlias

from pydantic_core import from_json, to_json

from osprotocol._foundation import limits
from osprotocol.errors import InvalidValueError

Notes: TypeAlias = dict[str, Any]
"""Decoded type metadata: a tree shaped like the value, such as ``{"fields": {"size": {"as": "tuple"}}}``."""

METADATA_CHARACTERS: Final = " \t"
"""The characters that type metadata consists of, for SQL that separates the metadata from the JSON."""
_LAST_CHARACTERS: Final = frozenset((" ", "\t", b" ", b"\t"))
"""The possible last characters of a text with type metadata, as `str` and as `bytes`."""
PROVENANCE: Final = "of"
"""The key of the note that names the classes in a value; see `serialization/provenance.py`."""
_PREFIX: Final = "\t \t\t  \t \t   \t\t\t "
"""The 16 characters with which type metadata begins."""
_PREFIX_BYTES: Final = _PREFIX.encode()
_ZLIB_DICTIONARY: Final = (
    b'"numpy":"<i8","array":true,"as":"tuple","zone":"Europe/America/{"items":[0,{"fields":{"":{"set":["'
)
"""The preset dictionary for zlib, with frequent pieces of notes. Stored notes cannot be inflated without it."""
_ZLIB_WBITS: Final = -15
"""The ``wbits`` for zlib. A negative number selects raw deflate, without a header or checksum."""
_MAX_CACHED_BYTES: Final = 512
"""The encoding of notes is cached if their JSON is at most this long."""
_TO_BLANKS, _TO_BITS = str.maketrans("01", " \t"), str.maketrans(" \t", "01")
_WHITESPACE = re.compile(r"\s*")
_SEPARATORS = re.compile(r"[\s,:]*")
_SKIPPING_DECODER = json.JSONDecoder(parse_int=len, parse_float=len)
"""A decoder that only finds where a value ends. It does not convert numbers, which can be slow or fail for long
ones."""


class ValueWithMetadata(NamedTuple):
    """Parsed JSON data from an HTTP request, together with the encoded type metadata that came with it."""

    data: Any
    metadata: str


def metadata_for(notes: Notes | None) -> str:
    """Encode notes as type metadata, to append to a value's JSON. Return an empty string if there are no notes."""
    if not notes:
        return ""
    notes_json = to_json(notes)
    # Long notes bypass the cache, which would keep them in memory.
    if len(notes_json) > _MAX_CACHED_BYTES:
        return _encode_metadata.__wrapped__(notes_json)
    return _encode_metadata(notes_json)


@lru_cache(maxsize=256)  # values of one type mostly have the same notes
def _encode_metadata(notes_json: bytes) -> str:
    """Compress the JSON of notes, and encode the result as whitespace."""
    compressor = zlib.compressobj(wbits=_ZLIB_WBITS, zdict=_ZLIB_DICTIONARY)
    return bytes_to_whitespace(compressor.compress(notes_json) + compressor.flush())


def whitespace_to_bytes(metadata: str) -> bytes:
    """Convert type metadata from whitespace to bytes, which are the deflated notes.

    Raises:
        ValueError: the metadata is damaged.
    """
    bits = metadata[len(_PREFIX) :].translate(_TO_BITS)
    try:
        return int(bits, 2).to_bytes(len(bits) // 8)
    except OverflowError as error:
        raise ValueError(str(error)) from None


def bytes_to_whitespace(deflated: bytes) -> str:
    """Convert deflated notes to type metadata in its whitespace form. This reverses `whitespace_to_bytes`."""
    return _PREFIX + f"{int.from_bytes(deflated):0{8 * len(deflated)}b}".translate(_TO_BLANKS)


def has_metadata(text: str | bytes) -> bool:
    """Return whether a stored value has type metadata. No other JSON that we write ends with whitespace."""
    return text[-1:] in _LAST_CHARACTERS


def contains_metadata(text: str | bytes) -> bool:
    """Return whether any value in a JSON text has type metadata, including a value nested in an object or list."""
    return _PREFIX in text if isinstance(text, str) else _PREFIX_BYTES in text


def metadata_of(text: str | bytes | None) -> str:
    """Return the type metadata at the end of a JSON text, or an empty string if there is none."""
    if text is None or text[-1:] not in _LAST_CHARACTERS:
        return ""
    trailing = text[len(text.rstrip()) :]
    whitespace = trailing if isinstance(trailing, str) else trailing.decode()
    return whitespace if whitespace.startswith(_PREFIX) else ""


def without_metadata[S: (str, bytes)](data: S) -> S:
    """Return a stored value's JSON without its type metadata."""
    return data.rstrip()


def notes_in(text: str | bytes) -> Notes:
    """Decode the type metadata at the end of a JSON text. Return an empty dict if there is none.

    Raises:
        ValueError: the metadata is damaged.
    """
    metadata = metadata_of(text)
    if len(metadata) <= len(_PREFIX):
        return {}
    try:
        # Metadata can come from outside, so the size that it may inflate to is limited.
        notes = from_json(
            zlib.decompressobj(_ZLIB_WBITS, _ZLIB_DICTIONARY).decompress(
                whitespace_to_bytes(metadata), limits.VALUE_BYTES
            )
        )
    except zlib.error as error:
        raise ValueError(str(error)) from None
    if not isinstance(notes, dict):
        raise ValueError("it is not an object")
    return notes


def metadata_of_field(text: str, name: str) -> str:
    """Return the type metadata that one field of a stored answer needs to be stored as a value of its own.

    Args:
        text: the JSON of an object, with its type metadata.
        name: the key of the field.

    Raises:
        InvalidValueError: the object's metadata is damaged.
    """
    try:
        notes = notes_in(text)
        field_notes = notes.get("fields", {}).get(name, {})
        # Two notes exist only on a whole value, so the field inherits them. "exact" selects the validator to read with.
        if "exact" in notes:
            field_notes = field_notes | {"exact": True}
        # The provenance is a list that begins with the layout, a tree that says which class was where. Under ".", that
        # tree has a subtree for each key of the outermost dict. The field's subtree becomes its whole layout.
        layout, *other_provenance = notes.get(PROVENANCE, [{}])
        if name in layout.get(".", ()):
            field_notes = field_notes | {PROVENANCE: [layout["."][name], *other_provenance]}
        return metadata_for(field_notes)
    except (ValueError, AttributeError, TypeError) as error:
        raise InvalidValueError("answer", (("$", f"cannot be restored: {error}"),)) from None


def split_json(text: str) -> list[str]:
    """Split a valid JSON list into the texts of its items, or an object into alternating keys and values.

    Each text includes the whitespace after it, so a value keeps its type metadata.
    """
    return [text[span.start : _skip(_WHITESPACE, text, span.stop)] for span in item_spans(text)]


def item_spans(text: str) -> list[slice]:
    """Return the spans of the items of a valid JSON list, or of the alternating keys and values of an object."""
    spans: list[slice] = []
    # Start after the opening bracket.
    end = _skip(_WHITESPACE, text, 0) + 1
    while True:
        start = _skip(_SEPARATORS, text, end)
        if text[start] in "]}":
            return spans
        _, end = _SKIPPING_DECODER.raw_decode(text, start)
        spans.append(slice(start, end))


def _skip(pattern: re.Pattern[str], text: str, position: int) -> int:
    """Return the position after the match of a pattern that can be empty, and so always matches."""
    return pattern.match(text, position).end()  # type: ignore[union-attr]
