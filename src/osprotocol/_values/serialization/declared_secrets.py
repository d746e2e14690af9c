"""Records where a value has declared secrets, so that they can be redacted without the user's classes.

A class declares a field as secret through its JSON Schema, with ``writeOnly`` or ``format: password``. A server that
shows a stored value has only its JSON. So the writer adds a *mark* to the value's type metadata: a small JSON Schema
that flags the secret parts, such as ``{"properties": {"pin": {"writeOnly": true}}}``. The mark does not remove the
secrets from the stored JSON; `_values/redaction.py`, which calls it a *secrets schema*, hides them when the value is
shown.

`with_secrets_marked` builds the mark in two stages. It *masks* a throwaway copy of the JSON data, which puts the text
`MASK` in place of each secret. `_schema_of_masks` then describes where those texts are.
"""

from dataclasses import is_dataclass
from functools import lru_cache
from typing import Any

from pydantic import BaseModel, RootModel
from pydantic_core import from_json
from typing_extensions import is_typeddict

from osprotocol._values.inspection.kinds import kind_of, parts_of
from osprotocol._values.redaction import ALL_SECRET, MASK, mask_declared_secrets, with_secrets_schema
from osprotocol._values.schemas.reader import Schema
from osprotocol._values.serialization.compiled_type import compiled_type

_MAX_MARKED_KEYS = 32
"""If more keys than this hold secrets, one rule covers all keys, so that a mark does not grow with a large dict."""


def secrets_of_type(annotation: Any) -> Schema | None:
    """Return the JSON Schema of a type if it may declare a secret; otherwise None."""
    try:
        return compiled_type(annotation).secrets_schema
    # Compiling runs the class's own hooks, and a value that is only shown needs no schema.
    except Exception:  # noqa: BLE001
        return None


@lru_cache(maxsize=512)
def schema_with_secrets(cls: type) -> Schema | None:
    """Return the JSON Schema of a class with fields if it may declare a secret; None for any other class."""
    has_fields = issubclass(cls, BaseModel) or is_dataclass(cls) or hasattr(cls, "_fields") or is_typeddict(cls)
    return secrets_of_type(cls) if has_fields else None


def with_secrets_marked(text: str, value: Any, schema: Schema | None = None) -> str:
    """Return the JSON text of a value, with a mark for its declared secrets if it has any.

    Args:
        text: the value's JSON, with or without type metadata.
        value: the original value, whose classes may declare secrets.
        schema: the JSON Schema of the value's declared type, which may declare further ones.
    """
    # Mask first by the declared type (`mask_declared_secrets`), and then by the value's classes (`mask_secrets`).
    masked = mask_secrets(value, mask_declared_secrets(from_json(text), schema))
    return with_secrets_schema(text, _schema_of_masks(masked))


def mask_secrets(value: Any, data: Any) -> Any:
    """Return the JSON `data` of a value with `MASK` in place of each secret that the value's classes declare.

    The value and its data are walked side by side, because only the value knows the class of each part.
    """
    cls: type = type(value)
    data = mask_declared_secrets(data, schema_with_secrets(cls))
    if isinstance(value, RootModel):
        return mask_secrets(value.root, data)
    if not isinstance(data, dict | list):
        return data
    # The value's items or fields, by index, key or name. Data without such a part is paired with None below.
    parts = dict(parts_of(value))
    if isinstance(data, list):
        return [mask_secrets(parts.get(index), item) for index, item in enumerate(data)]
    if kind_of(value) == "mapping":  # JSON has turned the keys into strings, so also match them by position.
        parts = dict(zip(data, parts.values(), strict=False)) | parts
    # A model may have written a field under its alias.
    for name, field in getattr(cls, "__pydantic_fields__", {}).items():
        parts.setdefault(field.serialization_alias, parts.get(name))
    return {key: mask_secrets(parts.get(key), field_data) for key, field_data in data.items()}


def _schema_of_masks(*values: Any) -> Schema:
    """Return a JSON Schema that flags every place at which any of these JSON values has `MASK`; empty if there is none.

    The values are all those that one rule must cover. The items of a list share a rule, because an edit may reorder
    them. So ``[{"pin": MASK}, {"id": 1}]`` gives ``{"items": {"properties": {"pin": {"writeOnly": true}}}}``.
    """
    if MASK in values:
        return ALL_SECRET
    parts_by_key = dict[str, list[Any]]()
    for value in values:
        if isinstance(value, dict):
            for key, part in value.items():
                parts_by_key.setdefault(key, []).append(part)
    schema_by_key = {key: subschema for key, parts in parts_by_key.items() if (subschema := _schema_of_masks(*parts))}
    items = [item for value in values if isinstance(value, list) for item in value]
    schema = {"properties": schema_by_key, "items": _schema_of_masks(*items) if items else {}}
    if len(schema_by_key) > _MAX_MARKED_KEYS:
        shared_schema = _schema_of_masks(*(part for key in schema_by_key for part in parts_by_key[key]))
        schema |= {"properties": {}, "additionalProperties": shared_schema}
    return {keyword: subschema for keyword, subschema in schema.items() if subschema}
