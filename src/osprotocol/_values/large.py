"""Large values in records: the text that stands for one, whose JSON is kept elsewhere by the digest of its bytes.

That text is JSON too: the digest, the size and a preview, so that SQL can read it. It begins with a space, and so does
the object in it. JSON that we write never has a space before a value, and nothing that a user gives can make one:
a value that looks like the text of a large one is stored without the space.

Some records hold more than the value, for example how a child run ended. Then the value is their last field.
"""

from __future__ import annotations

import re
from typing import Any, Final

from pydantic_core import from_json

from osprotocol._values.annex import annex_of
from osprotocol._values.json import decode, digest, encode

LARGE_BYTES: Final = 65_536
"""JSON that is longer is kept once, however many records hold it."""
WHOLE_BYTES: Final = 1_048_576
"""Up to this size, programs get a large value whole in runs, steps, events and requests; above it, a preview."""
_PREVIEW_BYTES = 512
_MARK = ' {"digest":"'
_FOUND = re.compile(r' \{"digest":"([0-9a-f]{64})","size":([0-9]+),"preview":')
_CUT_NUMBER = re.compile(r"(?<![-+.0-9eE])[-+.0-9eE]{1,40}\Z")


class Large(str):
    """The text of a record, with its large value still at hand: nobody has to read it."""

    __slots__ = ("data",)
    data: bytes


def at_hand(text: str, data: bytes) -> Large:
    """The text of a record with the JSON of its large value."""
    made = Large(text)
    made.data = data
    return made


def stand_in(data: bytes) -> Large:
    """The text that stands for a value, from its JSON."""
    return at_hand(text_of(digest(data), len(data), preview_of(data)), data)


def is_large(text: str) -> bool:
    """Whether a value, as JSON, is kept apart from its records."""
    return 4 * len(text) > LARGE_BYTES and len(text.encode()) > LARGE_BYTES


def text_of(value_digest: str, size: int, preview: Any) -> str:
    """The text that stands for a value, from what is known of it."""
    return f'{_MARK}{value_digest}","size":{size},"preview":{encode(preview)}}}'


def preview_of(data: bytes) -> Any:
    """The beginning of a value, as far as it fits; a text that is cut stays a text."""
    begun = data[:_PREVIEW_BYTES].decode("utf-8", "ignore")
    try:
        return from_json(_CUT_NUMBER.sub("", begun), allow_partial="trailing-strings")
    except ValueError:
        return None


def is_away(text: str | None) -> bool:
    """Whether a record has a large value that would have to be read."""
    return text is not None and text[:1] == " " and type(text) is not Large


def found_in(text: str) -> tuple[str, int] | None:
    """Digest and size of the large value in a record; None if it has none."""
    found = _FOUND.search(text) if text[:1] == " " else None
    return None if found is None else (found[1], int(found[2]))


def is_all_of(text: str) -> bool:
    """Whether a record with a large value holds nothing else."""
    return text.startswith(_MARK)


def with_last(head: str, value: str) -> str:
    """An object whose last field is a value that may be large; `head` ends where the value begins."""
    text = f"{head}{value}}}"
    if value[:1] != " ":
        return text
    return at_hand(f" {text}", value.data) if isinstance(value, Large) else f" {text}"


def last_of(text: str) -> str:
    """The text that stands for the large value in a record that `with_last` made."""
    return text[text.index(_MARK) : -1]


def value_in(text: str, name: str) -> str | bytes:
    """JSON of the value in a record that `with_last` made, with its annex; a large one has to be at hand."""
    return text.data if isinstance(text, Large) else encode(decode(text)[name]) + annex_of(text[:-1])


def opened(text: str) -> str | bytes:
    """JSON of a record with everything in it; a large value has to be at hand."""
    if not isinstance(text, Large):
        return text
    if is_all_of(text):
        return text.data
    return b"%b%b}" % (text[1 : text.index(_MARK)].encode(), text.data)
