"""Writes `bytes` as JSON strings, and reads them back.

By default, pydantic can write only bytes that are valid UTF-8. Those are still stored as a readable string. Any others
are stored as a data URL, such as ``data:;base64,iVBORw0…``.

There are two ways in. `with_binary_support` rewrites a declared type, so that pydantic calls `to_text` and `from_text`.
`as_utf8` is for the bytes in a value itself, which `Codec.write` (`codec.py`) may replace before pydantic sees them.
"""

from base64 import b64decode, b64encode
from types import UnionType
from typing import Annotated, Any, Literal, Union, get_args, get_origin

from pydantic import BeforeValidator, PlainSerializer

from osprotocol._values.problems import is_utf8

_DATA_URL_PREFIX = "data:;base64,"


class _DataUrl(bytes):
    """Bytes that already hold a data URL, which `to_text` must not encode a second time."""


def as_utf8(value: bytes) -> bytes:
    """Return bytes that pydantic can write by itself: the same object if it is UTF-8, and otherwise its data URL."""
    return value if is_utf8(value) else _DataUrl(to_text(value).encode())


def to_text(value: bytes) -> str:
    """Return the string that is stored for some bytes."""
    if type(value) is _DataUrl:
        return value.decode()
    # Two cases need a data URL: bytes that are not UTF-8, and text that starts like a data URL and would be decoded by
    # mistake.
    if is_utf8(value):
        text = value.decode()
        if not text.startswith(_DATA_URL_PREFIX):
            return text
    return _DATA_URL_PREFIX + b64encode(value).decode()


def from_text(value: Any) -> Any:
    """Decode a data URL to bytes. Return any other value unchanged."""
    if isinstance(value, str) and value.startswith(_DATA_URL_PREFIX):
        return b64decode(value[len(_DATA_URL_PREFIX) :], validate=True)
    return value


_BinaryBytes = Annotated[bytes, BeforeValidator(from_text), PlainSerializer(to_text, return_type=str, when_used="json")]


def with_binary_support(annotation: Any) -> Any:
    """Return a type in which each `bytes` can store any binary data.

    Only the annotation and its type arguments are rewritten. The fields of models keep their own configuration.
    """
    if annotation is bytes:
        return _BinaryBytes
    origin, arguments = get_origin(annotation), get_args(annotation)
    # The arguments of a `Literal` are values, not types.
    if origin is None or origin is Literal:
        return annotation
    if origin is Annotated:
        inner = with_binary_support(arguments[0])
        return annotation if inner is arguments[0] else Annotated[(inner, *arguments[1:])]
    converted = tuple(map(with_binary_support, arguments))
    if all(new is old for new, old in zip(converted, arguments, strict=True)):
        return annotation
    # Rebuild the generic type with the new arguments. The origin of ``A | B`` cannot be subscripted.
    return Union[converted] if origin in (Union, UnionType) else origin[converted]  # noqa: UP007 - built at run time
