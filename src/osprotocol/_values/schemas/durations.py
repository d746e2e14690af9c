"""Rewrites the durations that people type in a JSON value, such as ``"2h"``, in ISO 8601, which pydantic reads."""

from __future__ import annotations

from contextlib import suppress
from datetime import timedelta
from typing import Any

from pydantic_core import SchemaValidator, ValidationError, core_schema, to_jsonable_python

from osprotocol._foundation.durations import read_duration
from osprotocol._values.schemas.reader import Schema, schemas_at, types_of


def with_iso_durations(value: Any, schema: Schema, path: tuple[object, ...] = ()) -> Any:
    """Return a value with the texts rewritten that its schema allows only as durations, and that pydantic rejects."""
    if not isinstance(value, str | list | dict) or not any(branches := schemas_at(schema, path)):
        return value
    if isinstance(value, str):
        formats = {one.get("format") for one in branches if "string" in types_of(one) or not one}
        return _iso(value) if formats == {"duration"} else value
    if isinstance(value, list):
        return [with_iso_durations(item, schema, (*path, index)) for index, item in enumerate(value)]
    return {name: with_iso_durations(item, schema, (*path, name)) for name, item in value.items()}


def _iso(text: str) -> str:
    with suppress(ValidationError):
        SchemaValidator(core_schema.timedelta_schema()).validate_python(text)
        return text
    seconds = read_duration(text)
    if seconds is None or seconds >= timedelta.max.total_seconds():
        return text
    return str(to_jsonable_python(timedelta(seconds=seconds)))
