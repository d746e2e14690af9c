"""Computed fields in an edited value. Only the type can compute them, so an edit must not leave their old values."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from osprotocol._values.edits.unchanged_parts import paired_items
from osprotocol._values.identity.content import canonical
from osprotocol._values.schemas.reader import COMPUTED, schemas_at

PENDING: Final = "(computed after approval)"

Path = tuple[str | int, ...]


def without_stale(edited: Any, asked: Any, schema: Mapping[str, Any]) -> Any:
    """An edited JSON value in which each computed field has its first value, or `PENDING` if its object was changed."""

    def computed_at(path: Path) -> set[str]:
        branches = schemas_at(schema, path)
        listed = [name for one in branches if isinstance(names := one.get(COMPUTED), list) for name in names]
        declared = {name for one in branches if isinstance(fields := one.get("properties"), dict) for name in fields}
        return {name for name in listed if isinstance(name, str)} - declared

    def inputs(value: Any, path: Path) -> Any:
        if isinstance(value, list):
            return [inputs(item, (*path, index)) for index, item in enumerate(value)]
        if not isinstance(value, dict):
            return value
        computed = computed_at(path)
        return {key: inputs(part, (*path, key)) for key, part in value.items() if key not in computed}

    def merged(new: Any, old: Any, path: Path) -> Any:
        if not isinstance(new, dict | list):
            return new
        new_inputs, old_inputs = inputs(new, path), inputs(old, path)
        if canonical(new_inputs) == canonical(old_inputs):
            return old
        if isinstance(new, list):
            pairs = paired_items(old_inputs if isinstance(old, list) else [], new_inputs)
            olds = {at: old[was] for was, at in pairs if was is not None}
            return [merged(item, olds.get(at), (*path, at)) for at, item in enumerate(new)]
        before, computed = old if isinstance(old, dict) else {}, computed_at(path)
        fields = {key: merged(part, before.get(key), (*path, key)) for key, part in new.items()}
        return fields | {key: PENDING for key in (*before, *new) if key in computed}

    return merged(edited, asked, ())
