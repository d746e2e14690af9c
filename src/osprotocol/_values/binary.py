"""`bytes` as JSON: a text if they are one, else a data URL, ``data:;base64,iVBORw0…``."""

from __future__ import annotations

from base64 import b64decode, b64encode
from types import UnionType
from typing import Annotated, Any, Literal, Union, get_args, get_origin

from pydantic import BeforeValidator, PlainSerializer

_URL = "data:;base64,"


def _to_text(value: bytes) -> str:
    try:
        text = value.decode()
    except UnicodeDecodeError:
        text = _URL
    return _URL + b64encode(value).decode() if text.startswith(_URL) else text


def _from_text(value: Any) -> Any:
    if isinstance(value, str) and value.startswith(_URL):
        return b64decode(value[len(_URL) :], validate=True)
    return value


_Bytes = Annotated[bytes, BeforeValidator(_from_text), PlainSerializer(_to_text, return_type=str, when_used="json")]


def with_any_bytes(annotation: Any) -> Any:
    """The same type, whose `bytes` may be anything. The fields of models keep what their own configuration says."""
    if annotation is bytes:
        return _Bytes
    origin, parts = get_origin(annotation), get_args(annotation)
    if origin is None or origin is Literal:
        return annotation
    if origin is Annotated:
        inner = with_any_bytes(parts[0])
        return annotation if inner is parts[0] else Annotated[(inner, *parts[1:])]
    made = tuple(map(with_any_bytes, parts))
    if all(new is old for new, old in zip(made, parts, strict=True)):
        return annotation
    return Union[made] if origin in (Union, UnionType) else origin[made]  # noqa: UP007 - made while it runs
