"""Finds the secrets that the classes in a value declare, for readers who have only its JSON."""

from __future__ import annotations

from dataclasses import is_dataclass
from functools import lru_cache
from typing import Any

from pydantic import BaseModel, RootModel

from osprotocol._values.inspection.kinds import kind_of, parts_of
from osprotocol._values.redaction import MASK, redact
from osprotocol._values.serialization.codec import Codec


@lru_cache(maxsize=512)
def schema_with_secrets(cls: type) -> dict[str, Any] | None:
    """Return the JSON Schema of a model or dataclass, if it may declare a secret."""
    if not (issubclass(cls, BaseModel) or is_dataclass(cls)):
        return None
    try:
        schema = Codec[Any](cls, cls.__name__).schema()
    except Exception:  # noqa: BLE001 - it runs the class's own hooks, and a value that is only shown needs no schema
        return None
    return schema if any(word in repr(schema) for word in ("'writeOnly'", "'password'")) else None


def masked(value: Any, data: Any) -> Any:
    """Return the JSON data of a value, without the secrets that the classes of its parts declare."""
    cls: type = type(value)
    if schema := schema_with_secrets(cls):
        data = redact(data, fully=True, schema=schema)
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


def schema_of_masks(*values: Any) -> dict[str, Any]:
    """Return a JSON Schema that marks what is masked in any of these values. Items count alike: edits move them."""
    if MASK in values:
        return {"writeOnly": True}
    parts_by_key = dict[str, list[Any]]()
    for key, part in (pair for one in values if isinstance(one, dict) for pair in one.items()):
        parts_by_key.setdefault(key, []).append(part)
    fields = {key: inner for key, parts in parts_by_key.items() if (inner := schema_of_masks(*parts))}
    items = [item for one in values if isinstance(one, list) for item in one]
    found = {"properties": fields, "items": items and schema_of_masks(*items)}
    return {word: inner for word, inner in found.items() if inner}
