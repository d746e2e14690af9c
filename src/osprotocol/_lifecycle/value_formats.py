"""Which format a run needs for a value, so that no older worker reads it as something else."""

from __future__ import annotations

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
    """Return the format for a stored value. A message or an answer comes with the JSON Schema of its receiver."""
    with suppress(ValueError, TypeError, AttributeError):  # whoever loads the value reports a damaged annex
        notes = notes_in(data)
        written = Provenance(*notes.pop(PROVENANCE, ()))
        if written.is_needed or (written.layout and schema and _has_lookalikes(schema)):
            return SAFE_RECOVERY
        if notes and is_too_new_for_0_3(notes):
            return SAFE_RECOVERY
        if notes and is_too_new_for_0_2(notes):
            return STABLE_REPLAY
    return FIRST_FORMAT


@lru_cache(maxsize=256)
def _has_lookalikes(schema: str) -> bool:
    """Return whether a member of a union has all the fields of a later one, so that pydantic would prefer it."""
    root = decode(schema)
    by_ref = {f"#/$defs/{name}": one for name, one in root.get("$defs", {}).items()}
    for union in _under("anyOf", root):
        for first, later in combinations([by_ref.get(ref, {}) for ref in dict.fromkeys(_under("$ref", union))], 2):
            own, given = first.get("properties", {}), later.get("properties")
            if given is not None and set(first.get("required", ())) <= given.keys() <= own.keys():
                constants = [name for name in given if "const" in own[name] and "const" in given[name]]
                if all(own[name]["const"] == given[name]["const"] for name in constants):
                    return True
    return False


def _under(key: str, part: Any) -> Iterator[Any]:
    if isinstance(part, dict) and key in part:
        yield part[key]
    for inner in part.values() if isinstance(part, dict) else part if isinstance(part, list) else ():
        yield from _under(key, inner)
