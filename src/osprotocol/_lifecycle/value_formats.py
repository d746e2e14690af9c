"""Decides which journal format a stored value requires, so that no older worker reads it as something else.

A value's type metadata says what its JSON cannot, such as which member of a union it is. Older releases ignore parts of
that metadata, and would then load a different value. `formats.py` explains how a format keeps their workers away:
`STABLE_REPLAY` excludes the releases up to 0.2.0, and `SAFE_RECOVERY` also 0.3.0.
"""

from collections.abc import Iterator
from contextlib import suppress
from functools import lru_cache
from itertools import combinations
from typing import Any

from osprotocol._lifecycle.formats import FIRST_FORMAT, SAFE_RECOVERY, STABLE_REPLAY
from osprotocol._values.json import decode
from osprotocol._values.serialization.provenance import Provenance
from osprotocol._values.serialization.restoration import is_too_new_for_0_2, is_too_new_for_0_3
from osprotocol._values.type_metadata import PROVENANCE, notes_in


def format_of(data: str | bytes, schema: str | None = None) -> int:
    """Return the lowest format whose workers read a stored value correctly.

    For a message or an answer, pass the JSON Schema of its receiver as `schema`.
    """
    with suppress(ValueError, TypeError, AttributeError):  # Damaged metadata is reported by whoever loads the value.
        notes = notes_in(data)
        provenance = Provenance(*notes.pop(PROVENANCE, ()))
        # The provenance names the value's classes (`layout`). Workers before `SAFE_RECOVERY` ignore it. They would
        # choose another member of a union (`is_needed`), or might because the receiver's union has members that look
        # alike.
        if provenance.is_needed or (provenance.layout and schema and _has_lookalikes(schema)):
            return SAFE_RECOVERY
        if notes and is_too_new_for_0_3(notes):
            return SAFE_RECOVERY
        if notes and is_too_new_for_0_2(notes):
            return STABLE_REPLAY
    return FIRST_FORMAT


@lru_cache(maxsize=256)
def _has_lookalikes(schema: str) -> bool:
    """Return whether a union in the schema has a member that accepts the JSON of a later member.

    For example, in ``Refund | Charge``, ``Refund`` may have all the fields of ``Charge`` and require no others.
    Pydantic would then read a ``Charge`` as a ``Refund``. A wrong yes only keeps older workers from the run.
    """
    root = decode(schema)
    definition_by_ref = {f"#/$defs/{name}": definition for name, definition in root.get("$defs", {}).items()}
    for union in _values_under("anyOf", root):
        # A class appears in a union as a ``$ref`` to its definition.
        members = [definition_by_ref.get(ref, {}) for ref in dict.fromkeys(_values_under("$ref", union))]
        for first, later in combinations(members, 2):
            if _accepts_json_of(first, later):
                return True
    return False


def _accepts_json_of(first: dict[str, Any], later: dict[str, Any]) -> bool:
    """Return whether the class with the schema `first` may accept the JSON of an instance of the class `later`."""
    first_fields = first.get("properties", {})
    later_fields = later.get("properties")
    if later_fields is None:
        return False
    # `later` must have every field that `first` requires, and none that `first` lacks.
    if not set(first.get("required", ())) <= later_fields.keys() <= first_fields.keys():
        return False
    # A field with a constant, such as ``kind: Literal["refund"]``, tells the two apart if the constants differ.
    constants = [name for name in later_fields if "const" in first_fields[name] and "const" in later_fields[name]]
    return all(first_fields[name]["const"] == later_fields[name]["const"] for name in constants)


def _values_under(key: str, part: Any) -> Iterator[Any]:
    """Yield every value that is stored under `key`, at any depth of some JSON data."""
    if isinstance(part, dict):
        if key in part:
            yield part[key]
        for inner in part.values():
            yield from _values_under(key, inner)
    elif isinstance(part, list):
        for inner in part:
            yield from _values_under(key, inner)
