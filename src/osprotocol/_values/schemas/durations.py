"""Rewrites durations that people type, such as ``"2h"``, into ISO 8601, which pydantic reads as a `timedelta`.

The value's JSON Schema says which strings are durations. The *branches* of a part of the value are all the subschemas
that may describe it, such as the members of a union; see `reader.py`. An empty branch accepts anything.
"""

from contextlib import suppress
from datetime import timedelta
from functools import cache
from typing import Any

from pydantic_core import SchemaValidator, ValidationError, core_schema, to_json, to_jsonable_python

from osprotocol._foundation.durations import read_duration
from osprotocol._values.schemas.reader import OTHER_NAMES, Schema, branches_at, child_branches, types_of

_TIMEDELTA = SchemaValidator(core_schema.timedelta_schema())


def with_iso_durations(value: Any, schema: Schema) -> Any:
    """Return a JSON value with durations such as ``"2h"`` rewritten as ``"PT2H"``.

    A string is rewritten only if the schema allows no other kind of string in its place, and pydantic would reject it
    as it is.
    """
    # Most schemas have no duration, so the value need not be traversed.
    if b'"format":"duration"' not in to_json(schema):
        return value
    # Without a path, `branches_at` returns the branches of the whole value.
    return _DurationRewriter(branches_at(schema), schema).rewrite(value)


class _DurationRewriter:
    """Rewrites all the parts of a value that have the same branches, such as one field of every row in a list.

    The branches are analyzed once for all those parts. `root` is the whole schema, in which references are resolved.

    Attributes:
        _is_described: whether any branch says something about the parts. If none does, they hold no durations.
        _is_duration: whether every branch that accepts a string requires a duration.
        _prefix_length: how many leading items have schemas of their own, as in a tuple. Later items share a rewriter.
        _declared_keys: the keys that the branches name, including aliases. All other keys share a rewriter.
    """

    def __init__(self, branches: list[Schema], root: Schema) -> None:
        self._branches = branches
        self._root = root
        self._is_described = any(branches)
        formats = {branch.get("format") for branch in branches if "string" in types_of(branch) or not branch}
        self._is_duration = formats == {"duration"}
        self._prefix_length = max((len(branch.get("prefixItems", ())) for branch in branches), default=0)
        self._declared_keys = {
            name for branch in branches for keyword in ("properties", OTHER_NAMES) for name in branch.get(keyword, ())
        }
        self._child_by_key: dict[int | str | None, _DurationRewriter] = {}
        # Each distinct text is converted once. The cache ends with this rewriter.
        self._iso = cache(_to_iso)

    def rewrite(self, value: Any) -> Any:
        if not self._is_described:
            return value
        if isinstance(value, str):
            return self._iso(value) if self._is_duration else value
        if isinstance(value, list):
            return [self._child(min(index, self._prefix_length)).rewrite(item) for index, item in enumerate(value)]
        if isinstance(value, dict):
            return {
                name: self._child(name if name in self._declared_keys else None).rewrite(item)
                for name, item in value.items()
            }
        return value

    def _child(self, key: int | str | None) -> _DurationRewriter:
        """Return the rewriter of an item or a field. None stands for all fields that the schemas do not name."""
        if key not in self._child_by_key:
            self._child_by_key[key] = _DurationRewriter(child_branches(self._branches, key, self._root), self._root)
        return self._child_by_key[key]


def _to_iso(text: str) -> str:
    """Convert a duration to ISO 8601. Keep the text if it is no duration, is out of range, or is already valid."""
    seconds = read_duration(text)
    if seconds is None or seconds >= timedelta.max.total_seconds():
        return text
    # Keep a text that pydantic accepts as it is.
    with suppress(ValidationError):
        _TIMEDELTA.validate_python(text)
        return text
    return str(to_jsonable_python(timedelta(seconds=seconds)))
