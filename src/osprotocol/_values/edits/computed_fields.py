"""Replaces the computed fields that an approver's edit has made stale.

A pydantic ``computed_field``, such as an order's total, is written to JSON but never read. The process that accepts an
edit has only the JSON Schema, and so cannot recompute the field. Other approvers must not see the old total beside new
items, so the field shows `PENDING` instead. `_lifecycle/edits.py` calls this module when it accepts an edit.
"""

from collections.abc import Mapping
from typing import Any, Final

from osprotocol._values.edits.unchanged_parts import paired_items
from osprotocol._values.identity.content import canonical
from osprotocol._values.schemas.reader import COMPUTED, branches_at

PENDING: Final = "(computed after approval)"
"""The text that approvers see in place of a computed field whose object was edited."""

Path = tuple[str | int, ...]
"""The keys and indexes that lead to a part of the payload, such as ``("items", 2)``. Empty for the whole payload."""


def without_stale_computed_fields(edited: Any, original: Any, schema: Mapping[str, Any]) -> Any:
    """Return edited JSON data in which no computed field is stale.

    A computed field gets its original value if nothing else in its object has changed, and `PENDING` otherwise.
    Whatever the approver sent for the field itself is ignored.

    Args:
        edited: the payload as the approver has changed it.
        original: the payload that the run asked about.
        schema: the payload's JSON Schema, which lists computed fields under `COMPUTED`.
    """

    def computed_at(path: Path) -> set[str]:
        """Return the names of the computed fields of the object at a path."""
        computed_names: list[Any] = []
        ordinary_names: set[str] = set()
        for branch in branches_at(schema, path):  # each subschema that may describe the object
            if isinstance(branch.get(COMPUTED), list):
                computed_names += branch[COMPUTED]
            if isinstance(branch.get("properties"), dict):
                ordinary_names.update(branch["properties"])
        # Another member of a union may have an ordinary field of the same name, which approvers can edit.
        return {name for name in computed_names if isinstance(name, str)} - ordinary_names

    def without_computed(value: Any, path: Path) -> Any:
        if isinstance(value, list):
            return [without_computed(item, (*path, index)) for index, item in enumerate(value)]
        if not isinstance(value, dict):
            return value
        computed = computed_at(path)
        return {key: without_computed(part, (*path, key)) for key, part in value.items() if key not in computed}

    def merge(new: Any, old: Any, path: Path) -> Any:
        """Return the edited part `new`, with its computed fields taken from `old` or marked as pending."""
        if not isinstance(new, dict | list):
            return new
        # The inputs are all that is not computed. If they are unchanged, the old computed fields still hold.
        new_inputs, old_inputs = without_computed(new, path), without_computed(old, path)
        if canonical(new_inputs) == canonical(old_inputs):
            return old
        if isinstance(new, list):
            # Align the lists as a diff does, so that an inserted item does not make all later ones look edited. An
            # added item has no old index, and so is merged with None.
            pairs = paired_items(old_inputs if isinstance(old, list) else [], new_inputs)
            old_by_new_index = {new_index: old[old_index] for old_index, new_index in pairs if old_index is not None}
            return [
                merge(item, old_by_new_index.get(new_index), (*path, new_index)) for new_index, item in enumerate(new)
            ]
        old_fields = old if isinstance(old, dict) else {}
        computed = computed_at(path)
        fields = {key: merge(part, old_fields.get(key), (*path, key)) for key, part in new.items()}
        return fields | {key: PENDING for key in (*old_fields, *new) if key in computed}

    return merge(edited, original, ())
