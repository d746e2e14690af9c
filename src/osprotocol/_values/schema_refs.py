"""Looks up a ``$ref`` within its own JSON Schema. References to other documents are never followed."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any
from urllib.parse import unquote


def resolve(reference: Any, root: Any) -> Any:
    """Return the subschema that a ``$ref`` such as ``#/$defs/Item`` points to; None if there is none."""
    if not isinstance(reference, str) or reference.partition("/")[0] != "#":
        return None
    target = root
    for part in unquote(reference).split("/")[1:]:
        if isinstance(target, list):
            target = {str(index): item for index, item in enumerate(target)}
        target = target.get(part.replace("~1", "/").replace("~0", "~")) if isinstance(target, Mapping) else None
    return target
