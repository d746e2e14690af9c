"""Finds the secrets that the classes in a value declare, for readers who have only its JSON."""

from __future__ import annotations

from dataclasses import is_dataclass
from functools import lru_cache
from typing import Any

from pydantic import BaseModel, RootModel
from pydantic_core import from_json
from typing_extensions import is_typeddict

from osprotocol._values.inspection.kinds import kind_of, parts_of
from osprotocol._values.redaction import ALL_SECRET, MASK, hide, with_mark
from osprotocol._values.schemas.reader import Schema
from osprotocol._values.serialization.compiled_type import compiled_type

_MOST_FIELDS = 32
"""A mark treats more keys than this alike, so that it does not grow with a large dict."""


def secrets_of_type(annotation: Any) -> Schema | None:
    """Return the JSON Schema of a type, if it may declare a secret."""
    try:
        return compiled_type(annotation).secrets
    except Exception:  # noqa: BLE001 - it runs the class's own hooks, and a value that is only shown needs no schema
        return None


@lru_cache(maxsize=512)
def schema_with_secrets(cls: type) -> Schema | None:
    """As `secrets_of_type`, for a class with fields; None for any other."""
    has_fields = issubclass(cls, BaseModel) or is_dataclass(cls) or hasattr(cls, "_fields") or is_typeddict(cls)
    return secrets_of_type(cls) if has_fields else None


def marked(text: str, value: Any, schema: Schema | None = None) -> str:
    """Return the JSON of a value with a mark on what its classes, and the schema of its type, declare as secret."""
    return with_mark(text, _schema_of_masks(masked(value, hide(from_json(text), schema))))


def masked(value: Any, data: Any) -> Any:
    """Return the JSON data of a value, without the secrets that the classes of its parts declare."""
    cls: type = type(value)
    data = hide(data, schema_with_secrets(cls))
    if isinstance(value, RootModel):
        return masked(value.root, data)
    if not isinstance(data, dict | list):
        return data
    parts = dict(parts_of(value))
    if isinstance(data, list):
        return [masked(parts.get(index), one) for index, one in enumerate(data)]
    if kind_of(value) == "mapping":  # JSON has turned the keys into text
        parts = dict(zip(data, parts.values(), strict=False)) | parts
    for name, field in getattr(cls, "__pydantic_fields__", {}).items():
        parts.setdefault(field.serialization_alias, parts.get(name))
    return {key: masked(parts.get(key), one) for key, one in data.items()}


def _schema_of_masks(*values: Any) -> Schema:
    """Return a JSON Schema that marks what is masked in any of these values. Items count alike: edits move them."""
    if MASK in values:
        return ALL_SECRET
    parts_by_key = dict[str, list[Any]]()
    for key, part in (pair for one in values if isinstance(one, dict) for pair in one.items()):
        parts_by_key.setdefault(key, []).append(part)
    fields = {key: inner for key, parts in parts_by_key.items() if (inner := _schema_of_masks(*parts))}
    items = [item for one in values if isinstance(one, list) for item in one]
    found = {"properties": fields, "items": items and _schema_of_masks(*items)}
    if len(fields) > _MOST_FIELDS:
        alike = _schema_of_masks(*(part for key in fields for part in parts_by_key[key]))
        found |= {"properties": {}, "additionalProperties": alike}
    return {word: inner for word, inner in found.items() if inner}
