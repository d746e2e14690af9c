"""Rewrites the durations that people type in a JSON value, such as ``"2h"``, in ISO 8601, which pydantic reads."""

from __future__ import annotations

from contextlib import suppress
from datetime import timedelta
from functools import cache
from typing import Any

from pydantic_core import SchemaValidator, ValidationError, core_schema, to_json, to_jsonable_python

from osprotocol._foundation.durations import read_duration
from osprotocol._values.schemas.reader import OTHER_NAMES, Schema, child_branches, schemas_at, types_of

_TIMEDELTA = SchemaValidator(core_schema.timedelta_schema())


def with_iso_durations(value: Any, schema: Schema) -> Any:
    """Return a value with the texts rewritten that its schema allows only as durations, and that pydantic rejects."""
    if b'"format":"duration"' not in to_json(schema):
        return value
    return _Rewriter(schemas_at(schema), schema).rewrite(value)


class _Rewriter:
    """Rewrites the parts of a value that have the same schemas, such as a column. It reads those only once."""

    def __init__(self, branches: list[Schema], root: Schema) -> None:
        self._branches = branches
        self._root = root
        self._is_described = any(branches)
        formats = {branch.get("format") for branch in branches if "string" in types_of(branch) or not branch}
        self._is_duration = formats == {"duration"}
        self._prefix_length = max((len(branch.get("prefixItems", ())) for branch in branches), default=0)
        self._names = {
            name for branch in branches for key in ("properties", OTHER_NAMES) for name in branch.get(key, ())
        }
        self._child_by_step: dict[int | str | None, _Rewriter] = {}
        self._iso = cache(_iso)

    def rewrite(self, value: Any) -> Any:
        if not self._is_described:
            return value
        if isinstance(value, str):
            return self._iso(value) if self._is_duration else value
        if isinstance(value, list):
            return [self._child(min(index, self._prefix_length)).rewrite(item) for index, item in enumerate(value)]
        if isinstance(value, dict):
            return {
                name: self._child(name if name in self._names else None).rewrite(item) for name, item in value.items()
            }
        return value

    def _child(self, step: int | str | None) -> _Rewriter:
        """Return the rewriter of an item or a field. None stands for all fields that the schemas do not name."""
        if step not in self._child_by_step:
            self._child_by_step[step] = _Rewriter(child_branches(self._branches, step, self._root), self._root)
        return self._child_by_step[step]


def _iso(text: str) -> str:
    seconds = read_duration(text)
    if seconds is None or seconds >= timedelta.max.total_seconds():
        return text
    with suppress(ValidationError):
        _TIMEDELTA.validate_python(text)
        return text
    return str(to_jsonable_python(timedelta(seconds=seconds)))
