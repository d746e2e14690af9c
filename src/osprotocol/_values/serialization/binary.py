"""`bytes` as JSON: a plain string if they are UTF-8, otherwise a data URL, ``data:;base64,iVBORw0…``."""

from __future__ import annotations

from base64 import b64decode, b64encode
from types import UnionType
from typing import Annotated, Any, Literal, Union, get_args, get_origin

from pydantic import BeforeValidator, PlainSerializer

from osprotocol._values.problems import is_utf8

_DATA_URL_PREFIX = "data:;base64,"


class _DataUrl(bytes):
    """Bytes that are encoded already."""


def as_utf8(value: bytes) -> bytes:
    """Bytes that pydantic can write without a declared type: themselves, or their data URL."""
    return value if is_utf8(value) else _DataUrl(to_text(value).encode())


def to_text(value: bytes) -> str:
    """The JSON string for any bytes."""
    if type(value) is _DataUrl:
        return value.decode()
    text = value.decode() if is_utf8(value) else _DATA_URL_PREFIX
    return _DATA_URL_PREFIX + b64encode(value).decode() if text.startswith(_DATA_URL_PREFIX) else text


def from_text(value: Any) -> Any:
    """The bytes in a data URL; any other value as it is."""
    if isinstance(value, str) and value.startswith(_DATA_URL_PREFIX):
        return b64decode(value[len(_DATA_URL_PREFIX) :], validate=True)
    return value


_Bytes = Annotated[bytes, BeforeValidator(from_text), PlainSerializer(to_text, return_type=str, when_used="json")]


def with_any_bytes(annotation: Any) -> Any:
    """Return the type with its `bytes` accepting any binary data. Fields of models keep their own configuration."""
    if annotation is bytes:
        return _Bytes
    origin, parts = get_origin(annotation), get_args(annotation)
    if origin is None or origin is Literal:
        return annotation
    if origin is Annotated:
        inner = with_any_bytes(parts[0])
        return annotation if inner is parts[0] else Annotated[(inner, *parts[1:])]
    converted = tuple(map(with_any_bytes, parts))
    if all(new is old for new, old in zip(converted, parts, strict=True)):
        return annotation
    return Union[converted] if origin in (Union, UnionType) else origin[converted]  # noqa: UP007 - built at run time
