"""Rewrites the durations that people type in a JSON value, such as ``"2h"``, in ISO 8601, which pydantic reads."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from datetime import timedelta
from typing import Any

from pydantic_core import SchemaValidator, ValidationError, core_schema, to_jsonable_python

from osprotocol._durations import read_duration
from osprotocol._values.schemas.reader import branches


def with_iso_durations(value: Any, schema: Mapping[str, Any]) -> Any:
    """Return a value with the texts rewritten that its schema allows only as durations, and that pydantic rejects."""
    return _rewritten(value, [schema], schema)


def _rewritten(value: Any, schemas: list[Any], root: Mapping[str, Any]) -> Any:
    if not schemas or not isinstance(value, str | list | dict):
        return value
    kinds = [kind for one in schemas if isinstance(one, Mapping) for kind in branches(one, root)]
    if isinstance(value, str):
        formats = {one.get("format") for one in kinds if one.get("type") == "string" or not one}
        return _iso(value) if formats == {"duration"} else value
    if isinstance(value, list):
        return [_rewritten(item, _item_schemas(kinds, index), root) for index, item in enumerate(value)]
    return {name: _rewritten(item, _field_schemas(kinds, name), root) for name, item in value.items()}


def _item_schemas(kinds: list[Mapping[str, Any]], index: int) -> list[Any]:
    found = (
        one["prefixItems"][index] if index < len(one.get("prefixItems", ())) else one.get("items") for one in kinds
    )
    return [one for one in found if one is not None]


def _field_schemas(kinds: list[Mapping[str, Any]], name: str) -> list[Any]:
    found = (one.get("properties", {}).get(name, one.get("additionalProperties")) for one in kinds)
    return [one for one in found if one is not None]


def _iso(text: str) -> str:
    with suppress(ValidationError):
        SchemaValidator(core_schema.timedelta_schema()).validate_python(text)
        return text
    seconds = read_duration(text)
    if seconds is None or seconds >= timedelta.max.total_seconds():
        return text
    return str(to_jsonable_python(timedelta(seconds=seconds)))
