"""The annex of a stored value: notes on what its JSON does not say, written as whitespace after that JSON.

Every reader of JSON ignores it, and it goes wherever the text goes. It is `_MARK`, followed by the bits of the notes'
deflated JSON, with a space for 0 and a tab for 1. JSON cannot have a tab in a string, so no value looks like an annex.
Stored values have this format, so it never changes. `serialization/restoration.py` defines the notes.
"""

from __future__ import annotations

import json
import re
import zlib
from functools import lru_cache
from typing import Any, AnyStr, Final, NamedTuple, TypeAlias

from pydantic_core import from_json, to_json

from osprotocol._foundation import limits
from osprotocol.errors import InvalidValueError

Notes: TypeAlias = dict[str, Any]

ANNEX_CHARACTERS: Final = " \t"
"""What an annex consists of, for SQL that separates it from the JSON."""
_LAST: Final = frozenset((" ", "\t", b" ", b"\t"))
"""What a text with an annex ends with."""
PROVENANCE: Final = "of"
"""The note on the classes that wrote a value; see `serialization/provenance.py`."""
_MARK: Final = "\t \t\t  \t \t   \t\t\t "
_MARK_BYTES: Final = _MARK.encode()
_WORDS: Final = b'"numpy":"<i8","array":true,"as":"tuple","zone":"Europe/America/{"items":[0,{"fields":{"":{"set":["'
"""The preset dictionary of the compression."""
_WINDOW: Final = -15
_CACHED_BYTES: Final = 512
_TO_BLANKS, _TO_BITS = str.maketrans("01", " \t"), str.maketrans(" \t", "01")
_WHITESPACE = re.compile(r"\s*")
_BETWEEN = re.compile(r"[\s,:]*")
_SKIPPING = json.JSONDecoder(parse_int=len, parse_float=len)


class Annexed(NamedTuple):
    """JSON data from outside, with the annex that came with it."""

    data: Any
    annex: str


def annex_for(notes: Notes | None) -> str:
    """The annex that holds these notes; empty if there are none."""
    if not notes:
        return ""
    text = to_json(notes)
    return _annex_with(text) if len(text) <= _CACHED_BYTES else _annex_with.__wrapped__(text)


@lru_cache(maxsize=256)  # the values of one type mostly have the same notes
def _annex_with(text: bytes) -> str:
    deflating = zlib.compressobj(wbits=_WINDOW, zdict=_WORDS)
    return unpack(deflating.compress(text) + deflating.flush())


def pack(annex: str) -> bytes:
    """The deflated notes that an annex spells.

    Raises:
        ValueError: the annex is damaged.
    """
    bits = annex[len(_MARK) :].translate(_TO_BITS)
    try:
        return int(bits, 2).to_bytes(len(bits) // 8)
    except OverflowError as error:
        raise ValueError(str(error)) from None


def unpack(data: bytes) -> str:
    """The annex that spells these deflated notes."""
    return _MARK + f"{int.from_bytes(data):0{8 * len(data)}b}".translate(_TO_BLANKS)


def has_annex(text: str | bytes) -> bool:
    """Whether a stored value has an annex. No other JSON that we write ends with whitespace."""
    return text[-1:] in _LAST


def contains_annex(text: str | bytes) -> bool:
    """Whether any value in a JSON text has an annex."""
    return _MARK in text if isinstance(text, str) else _MARK_BYTES in text


def annex_of(text: str | bytes | None) -> str:
    """The annex at the end of a JSON text; empty if it has none."""
    if text is None or text[-1:] not in _LAST:
        return ""
    blanks = text[len(text.rstrip()) :]
    found = blanks if isinstance(blanks, str) else blanks.decode()
    return found if found.startswith(_MARK) else ""


def without_annex(data: AnyStr) -> AnyStr:
    """The JSON alone."""
    return data.rstrip()


def notes_in(text: str | bytes) -> Notes:
    """The notes in the annex of a JSON text; empty if it has none.

    Raises:
        ValueError: the annex is damaged.
    """
    annex = annex_of(text)
    if len(annex) <= len(_MARK):
        return {}
    try:
        notes = from_json(zlib.decompressobj(_WINDOW, _WORDS).decompress(pack(annex), limits.VALUE_BYTES))
    except zlib.error as error:
        raise ValueError(str(error)) from None
    if not isinstance(notes, dict):
        raise ValueError("it is not an object")
    return notes


def annex_of_field(text: str, name: str) -> str:
    """The annex for one field of an object, from that of the object.

    Raises:
        InvalidValueError: that is damaged.
    """
    try:
        notes = notes_in(text)
        own = notes.get("fields", {}).get(name, {}) | {key: True for key in notes if key == "exact"}
        layout, *rest = notes.get(PROVENANCE, [{}])
        return annex_for(own | ({PROVENANCE: [layout["."][name], *rest]} if name in layout.get(".", ()) else {}))
    except (ValueError, AttributeError, TypeError) as error:
        raise InvalidValueError("answer", (("$", f"cannot be restored: {error}"),)) from None


def split_json(text: str) -> list[str]:
    """The items of a list, or the keys and values of an object, each with the whitespace after it."""
    return [text[span.start : _skip(_WHITESPACE, text, span.stop)] for span in spans_in(text)]


def spans_in(text: str) -> list[slice]:
    """Where the items of a list are, or the keys and values of an object."""
    spans: list[slice] = []
    end = _skip(_WHITESPACE, text, 0) + 1
    while True:
        start = _skip(_BETWEEN, text, end)
        if text[start] in "]}":
            return spans
        end = _SKIPPING.raw_decode(text, start)[1]
        spans.append(slice(start, end))


def _skip(pattern: re.Pattern[str], text: str, position: int) -> int:
    return pattern.match(text, position).end()  # type: ignore[union-attr]
